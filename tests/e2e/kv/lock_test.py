"""The command of `pharos lock` never outlives the lock, and otherwise runs as it would without it."""
import contextlib
import os
import pathlib
import pty
import re
import select
import signal
import subprocess
import unittest

from tests import support
from tests.e2e.kv.keys_test import environment, is_running
from tests.support import SERVER, Cluster, namespace, until


def count_signaling_pipes(pid):
    flags = (re.search(r"flags:\s+(\d+)", path.read_text())[1] for path in pathlib.Path(f"/proc/{pid}/fdinfo").iterdir())
    return sum(bool(int(each, 8) & os.O_ASYNC) for each in flags)


def kill_if_running(pid):
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)


class Lock(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(Cluster()).start("server", "127.0.0.2", **SERVER)
        until(lambda: cls.server.get("health/node/server"), "the server is registered")

    def start(self, name, script):
        """The lock, and the process IDs on the first line of the script's output."""
        lock = self.enterContext(subprocess.Popen([support.PHAROS, "lock", "-child-exit-code", name, script], text=True,
                                                  env=environment(self.server), stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                                  start_new_session=True))
        self.addCleanup(lock.kill)
        pids = [int(word) for word in lock.stdout.readline().split()]
        for pid in pids:
            self.addCleanup(kill_if_running, pid)
        return lock, *pids

    def assert_ends_while_held(self, name, pid):
        until(lambda: not is_running(pid), "the command has ended", 30)
        self.assertTrue(self.server.get(f"kv/{name}/.lock")[0]["Session"])

    def test_a_killed_lock_stops_a_command_that_resists(self):
        # `timeout` makes a process group of its own, and `setsid` a session.
        lock, worker = self.start("killed", "timeout 99 setsid -w sh -c 'trap \"\" TERM; echo $$; exec sleep 99'; true")
        os.killpg(lock.pid, signal.SIGKILL)
        self.assert_ends_while_held("killed", worker)

    def test_killing_both_processes_stops_the_command(self):
        lock, supervisor, worker = self.start("both", "sleep 99 & echo $PPID $!; wait")
        until(lambda: count_signaling_pipes(supervisor) == 2, "the supervisor has finished starting the command")
        for how in signal.SIGSTOP, signal.SIGKILL:
            os.kill(lock.pid, how)
            os.kill(supervisor, how)
        self.assert_ends_while_held("both", worker)

    def test_a_killed_supervisor_is_an_error(self):
        lock, supervisor, worker = self.start("supervisor", "timeout 99 sleep 99 & echo $PPID $!; wait")
        os.kill(supervisor, signal.SIGKILL)
        self.assertEqual(lock.wait(30), 1)
        self.assertFalse(is_running(worker))

    def test_a_frozen_lock_loses_its_command_before_its_session(self):
        lock, worker = self.start("frozen", "echo $$; exec sleep 99")
        support.send_signal(lock, signal.SIGSTOP)
        self.assert_ends_while_held("frozen", worker)
        lock.send_signal(signal.SIGCONT)
        self.assertEqual(lock.wait(30), 2)
        self.assertIn("Lock lost", lock.stderr.read())

    def test_what_the_command_leaves_keeps_running(self):
        lock, service = self.start("restart", "nohup sleep 99 >/dev/null 2>&1 & echo $!")
        self.assertEqual(lock.wait(30), 0)
        self.assertTrue(is_running(service))

    def test_a_daemon_survives_a_stopped_command(self):
        lock, daemon = self.start("daemon", "setsid -f sh -c 'echo $$; exec sleep 99 >&- 2>&-'; exec sleep 99")
        until(lambda: pathlib.Path(f"/proc/{daemon}/stat").read_text().split()[3] ==
              pathlib.Path(f"/proc/{lock.pid}/task/{lock.pid}/children").read_text().strip(), "the daemon is an orphan")
        lock.terminate()
        self.assertEqual(lock.wait(30), 0)
        self.assertTrue(is_running(daemon))

    def test_the_command_reads_the_terminal_and_ctrl_c_stops_all_of_it(self):
        lock, terminal = pty.fork()
        if lock == 0:
            os.execve(support.PHAROS, [support.PHAROS, "lock", "terminal",
                                       'sleep 99 & read answer </dev/tty; echo "got $answer $! ."; wait'], environment(self.server))
        self.addCleanup(os.close, terminal)
        os.write(terminal, b"yes\n")
        screen = b""
        while b" ." not in screen:
            self.assertTrue(select.select([terminal], [], [], 30)[0], screen)
            screen += os.read(terminal, 4096)
        os.write(terminal, b"\x03")
        self.assertEqual(os.waitpid(lock, 0)[1], 0)
        self.assertFalse(is_running(int(screen.partition(b"got yes ")[2].split()[0])))
        self.assertEqual(self.server.ask("GET", "kv/terminal/.lock").status, 404)


if __name__ == "__main__":
    namespace.enter()
    support.main()
