"""Prepares gRPC for the process that it runs in, or says why it cannot work there. Otherwise it would hang or abort."""
import contextlib
import ctypes
import functools
import os
import pathlib
import queue
import sys
import time
from typing import Any

from ._agents import _misconfigured

GRPC_THREADS = ("default-executo", "event_engine", "grpc_global_tim", "lifeguard")
SHUTDOWN_TIMEOUT = 2.0  # In seconds. The threads stay if the program uses gRPC for something else.

_running: dict[object, int] = {}  # The process ID of each object whose thread has not ended.
_shutdown_deadline = 0.0


def uses_gevent() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return bool(monkey and monkey.is_module_patched("threading"))


@functools.cache
def _init_gevent(pid: int) -> None:
    from grpc.experimental import gevent  # Changes all of gRPC, so it is loaded only on demand.
    gevent.init_gevent()
    # In a forked child, a static destructor of gRPC would now wait for a thread of the parent. Python has finished by then.
    libc = ctypes.CDLL(None)
    if hasattr(libc, "on_exit"):
        os.register_at_fork(after_in_child=lambda: libc.on_exit(libc._exit, None))


def _check_fork() -> None:
    is_allowed = os.environ.get("GRPC_ENABLE_FORK_SUPPORT", "").lower() in ("1", "true", "yes")
    if not is_allowed and any(pid != os.getpid() for pid in list(_running.values())):
        raise _misconfigured(
            "this process was forked while its parent had a Registration or Watcher open, and gRPC does not survive a "
            "fork. Create them all in the workers (Gunicorn: without --preload, and in no hook of the master; "
            "uWSGI: with --lazy-apps), or start processes with multiprocessing's spawn method")


def uwsgi_warning() -> str:
    """Empty unless uWSGI may keep this library's threads from running, or fork while one of them holds the GIL."""
    uwsgi = sys.modules.get("uwsgi")
    if not uwsgi or not hasattr(uwsgi, "worker_id"):
        return ""
    if not uwsgi.has_threads:
        return "this library cannot reconnect while uWSGI is idle, and workers may hang; start it with --enable-threads and --lazy-apps"
    will_fork = os.getpid() == uwsgi.masterpid() or not uwsgi.masterpid() and uwsgi.numproc > 1
    if uwsgi.worker_id() == 0 and will_fork:
        return "uWSGI's workers cannot use this object, and may hang if forked while it is busy; use --enable-threads and --lazy-apps"
    return ""


def new_queue() -> "queue.SimpleQueue[Any]":
    """gevent's queue does not work between real threads, which remain after patch_all(thread=False)."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey.get_original("queue", "SimpleQueue")() if monkey and not uses_gevent() else queue.SimpleQueue()


def check_threads(had_gevent: bool) -> None:
    """`had_gevent` is whether gevent was in use when the caller's thread was created."""
    patcher = sys.modules.get("eventlet.patcher")
    if patcher and patcher.is_monkey_patched("thread"):
        raise _misconfigured("gRPC does not work with eventlet; use gevent or threads (Gunicorn: -k gevent or -k gthread)")
    if uses_gevent() and not had_gevent:
        raise _misconfigured("gevent patched this process after the object was created; create it after monkey.patch_all() "
                             "(Gunicorn: in the application or in post_worker_init)")


def enter(user: object) -> None:
    """Raises Error if gRPC cannot work here. Otherwise call leave() when the user has closed its channels."""
    _check_fork()
    check_threads(uses_gevent())
    if uses_gevent():
        _init_gevent(os.getpid())
    _running[user] = os.getpid()


def leave(user: object) -> None:
    global _shutdown_deadline
    del _running[user]
    _shutdown_deadline = time.monotonic() + SHUTDOWN_TIMEOUT


def _has_grpc_threads() -> bool:
    with contextlib.suppress(OSError):  # A thread has just ended, so look again.
        return any(name.read_text().startswith(GRPC_THREADS) for name in pathlib.Path("/proc/self/task").glob("*/comm"))
    return True


def _wait_for_shutdown() -> None:
    """gRPC shuts down in the background after the last close(). A child that is forked meanwhile would hang."""
    while not _running and time.monotonic() < _shutdown_deadline and _has_grpc_threads():
        time.sleep(0.005)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_wait_for_shutdown)
