"""A program under valgrind's callgrind, of which the instructions of one thread are counted."""
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence

WAIT_SECONDS = 120


class Counted:
    """Runs until `close`. It is not instrumented, and so several times as fast, until `instrument`.

    `options` are further ones for callgrind.
    """

    def __init__(self, command: Sequence[str | pathlib.Path], folder: pathlib.Path, options: Sequence[str] = ()) -> None:
        self.folder, self.log = folder, folder / "log"
        self.task = pathlib.Path()
        self.thread_number = self.dumps = 0
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                ["valgrind", "--tool=callgrind", "--instr-atstart=no", "--separate-threads=yes", *options,
                 f"--callgrind-out-file={folder}/profile", f"--vgdb-prefix={folder}/vgdb", *command],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()

    def select_thread(self, name: str) -> None:
        tasks = [task for task in pathlib.Path(f"/proc/{self.process.pid}/task").iterdir()
                 if _read_or_empty(task / "comm").strip() == name]
        if len(tasks) != 1:
            raise SystemExit(f"{len(tasks)} threads are named {name}; expected 1")
        self.task = tasks[0]
        threads = self._command("v.info", "scheduler") + self.log.read_text(errors="replace")
        number = re.search(rf"Thread (\d+): status .*\(lwpid {self.task.name}\)", threads)
        if not number:
            raise SystemExit(f"valgrind does not list thread {self.task.name}:\n{threads}")
        self.thread_number = int(number[1])

    def instrument(self, on: bool = True) -> None:
        self._command("instrumentation", "on" if on else "off")

    def zero(self) -> None:
        self.wait_until_idle()
        self._command("zero")

    def dump(self) -> tuple[int, pathlib.Path]:
        """The thread's instructions since `zero`, and its profile for callgrind_annotate."""
        self.wait_until_idle()
        self._command("dump")
        self.dumps += 1
        profile = self.folder / f"profile.{self.dumps}-{self.thread_number:02}"
        return _total_of(profile), profile

    def dump_all(self, function: str = "") -> int:
        """The instructions of all threads since `zero`, or of those that have run `function`."""
        self.dump()
        profiles = [each for each in self.folder.glob(f"profile.{self.dumps}-*") if function.encode() in each.read_bytes()]
        if not profiles:
            raise SystemExit(f"no thread has run {function}")
        return sum(map(_total_of, profiles))

    def wait_for_pool(self) -> None:
        """Returns once the pool's threads sleep in futex(2), and none works on the DNS token's view."""
        def is_busy(task: pathlib.Path) -> bool:
            name = _read_or_empty(task / "comm").strip()
            return name == "dns-catalog" or (name == "pool" and _read_or_empty(task / "syscall").split()[:1] != [futex])

        futex = {"x86_64": "202", "aarch64": "98"}[os.uname().machine]
        self._wait_until(lambda: not any(map(is_busy, self.task.parent.iterdir())))

    def wait_until_idle(self) -> None:
        """Returns once the thread sleeps in its event loop, so has nothing left to read."""
        self._wait_until(self._waits_for_work)

    def _wait_until(self, is_idle: Callable[[], bool]) -> None:
        deadline = time.monotonic() + WAIT_SECONDS
        while not is_idle():
            if self.process.poll() is not None or time.monotonic() > deadline:
                raise SystemExit(f"the thread does not return to its event loop:\n{self.log.read_text()}")
            time.sleep(0.0005)

    @contextlib.contextmanager
    def paused(self) -> Iterator[None]:
        """The thread finds all that is sent in this block at once, however busy the machine is."""
        self.wait_until_idle()
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def _waits_for_work(self) -> bool:
        # "running", or the number of a system call, which differs by architecture, and its arguments.
        call = _read_or_empty(self.task / "syscall").split()
        with contextlib.suppress(OSError):
            return len(call) > 3 and os.readlink(self.task / f"fd/{int(call[1], 16)}").endswith("[eventpoll]")
        return False

    def _command(self, *words: str) -> str:
        run = subprocess.run(["vgdb", f"--vgdb-prefix={self.folder}/vgdb", f"--pid={self.process.pid}", *words],
                             stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                             text=True, timeout=WAIT_SECONDS, check=False)
        if run.returncode != 0:
            raise SystemExit(f"vgdb {' '.join(words)} failed:\n{run.stdout}")
        return run.stdout


def _total_of(profile: pathlib.Path) -> int:
    total = re.search(r"^totals: (\d+)", profile.read_text(errors="replace"), re.MULTILINE)
    if not total:
        raise SystemExit(f"{profile} has no total")
    return int(total[1])


def _read_or_empty(path: pathlib.Path) -> str:
    """Empty for a thread that has ended."""
    try:
        return path.read_text()
    except (FileNotFoundError, ProcessLookupError):
        return ""
