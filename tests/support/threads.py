"""Holds single threads of an agent, as a blocked call would."""
import contextlib
import ctypes
import os
import pathlib
import signal

from tests.support import until

PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT, WAIT_ALL = 17, 0x4206, 0x4207, 0x40000000
# Of epoll_wait, poll and their variants, and of restart_syscall, which continues an interrupted poll.
WAIT_NUMBERS = {"x86_64": ("232", "281", "7", "219"), "aarch64": ("22", "73", "128")}


def _ptrace(request, thread):
    if ctypes.CDLL(None, use_errno=True).ptrace(request, thread, None, None) != 0:
        raise OSError(ctypes.get_errno(), f"ptrace of thread {thread}")


def _stop_if_idle(task):
    """Unless it waits for events, it might hold a lock that other threads need."""
    thread = int(task.name)
    _ptrace(PTRACE_SEIZE, thread)
    _ptrace(PTRACE_INTERRUPT, thread)
    os.waitpid(thread, WAIT_ALL)
    if (task / "syscall").read_text().split()[0] in WAIT_NUMBERS[os.uname().machine]:
        return True
    _ptrace(PTRACE_DETACH, thread)
    return False


@contextlib.contextmanager
def killed_under_a_tracer(pid):
    """Its parent sees that it has ended, but cannot reap it until the block ends."""
    _ptrace(PTRACE_SEIZE, pid)
    os.kill(pid, signal.SIGKILL)
    os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
    try:
        yield
    finally:
        os.waitpid(pid, WAIT_ALL)


@contextlib.contextmanager
def held(agent, *names):
    """The event loops with these names do not run until the block ends."""
    tasks = {}
    # A library's thread has the name of the one that started it, and is listed later.
    for task in pathlib.Path(f"/proc/{agent.process.pid}/task").iterdir():
        with contextlib.suppress(OSError):
            tasks.setdefault((task / "comm").read_text().strip(), task)
    with contextlib.ExitStack() as stack:
        for name in names:
            until(lambda task=tasks[name]: _stop_if_idle(task), f"{name} is idle", 60)
            stack.callback(_ptrace, PTRACE_DETACH, int(tasks[name].name))
        yield
