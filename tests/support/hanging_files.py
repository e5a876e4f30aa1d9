"""Files that cannot be opened for a while, as on a file server that does not respond."""
import contextlib
import fcntl
import os
import signal

from tests.support import until


def script(path, text="exit 0"):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return path


@contextlib.contextmanager
def leased(path):
    """For a program. The kernel ends a lease 45 seconds after the first attempt to open the file."""
    with path.open() as file:
        fcntl.fcntl(file, fcntl.F_SETSIG, signal.SIGURG)  # Which is ignored by default.

        def take():
            with contextlib.suppress(BlockingIOError):
                return fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK) == 0
            return False
        until(take, f"nobody else has {path} open")
        yield


@contextlib.contextmanager
def replaced_by_a_pipe(path):
    """For data. Those who have waited read an empty file."""
    saved, pipe = path.with_suffix(".saved"), path.with_suffix(".pipe")
    os.link(path, saved)
    os.mkfifo(pipe)
    pipe.rename(path)
    try:
        yield
    finally:
        writer = os.open(path, os.O_RDWR)
        saved.rename(path)
        os.close(writer)
