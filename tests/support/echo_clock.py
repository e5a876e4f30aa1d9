"""A clock for deadlines, which tells a silent agent from a stalled machine."""
import socket
import subprocess
import threading
import time

INTERVAL = 0.05


class EchoClock:
    """For use in `with`. It advances only while another process echoes UDP datagrams promptly."""

    def __enter__(self):
        self._socket = socket.socket(type=socket.SOCK_DGRAM)
        with socket.socket(type=socket.SOCK_DGRAM) as far_end:
            far_end.bind(("127.0.0.1", 0))
            self._socket.connect(far_end.getsockname())
            far_end.connect(self._socket.getsockname())
            self.echo = subprocess.Popen(["setpriv", "--pdeathsig=KILL", "dd", "bs=1"], stdin=far_end, stdout=far_end)
        self._last_echo = time.monotonic(), 0  # When it came, and this clock's time then.
        self._ended, self._thread = threading.Event(), threading.Thread(target=self._run, daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *unused):
        has_worked = self._thread.is_alive() and self.echo.poll() is None
        self._ended.set()
        self._socket.shutdown(socket.SHUT_RD)
        self._thread.join()
        self._socket.close()
        self.echo.kill()
        self.echo.wait()
        assert has_worked, "the echo has ended, so no deadline was checked"

    def _run(self):
        while not self._ended.wait(INTERVAL):
            self._socket.send(b"?")
            self._socket.recv(1)
            self._last_echo = time.monotonic(), self.now()

    def now(self):
        came, then = self._last_echo
        return then + min(time.monotonic() - came, 2 * INTERVAL)
