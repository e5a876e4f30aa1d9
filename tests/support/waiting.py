"""Waiting for a condition."""
import json
import os
import resource
import signal
import time

SECONDS = 20
# What a condition raises while a server is down, replies with an error text, or lacks the expected entry.
_NOT_YET = (AssertionError, json.JSONDecodeError, LookupError, OSError)


def _cpu_of_programs():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def until(condition, what, seconds=SECONDS, pause=0.02, strict=False, now=time.monotonic):
    """Returns the first true result of `condition`, or fails with the last result or error.

    The errors in _NOT_YET count as a false result; any other is a mistake in the test. With `strict` all fail the wait at once:
    use that if the server must answer throughout. `what` describes the condition; a function is called on failure.

    `seconds` only ends a hang: the last attempt begins after it has passed, so that one slow attempt fails nothing.
    For a real deadline, pass the `now` of an EchoClock.
    A condition that runs programs is tried less often as the wait goes on, down to a tenth of a core or twice a second.
    """
    began = now()
    while True:
        waited, cpu = now() - began, _cpu_of_programs()
        try:
            if last := condition():
                return last
        except _NOT_YET as error:
            if strict:
                raise
            last = error
        if waited >= seconds:
            raise AssertionError(f"not within {seconds} s: {what() if callable(what) else what}; last: {last!r:.2000}")
        time.sleep(max(pause, min(10 * (_cpu_of_programs() - cpu), waited / 2, 0.5)))


def send_signal(process, number):
    """After SIGSTOP, waits until all threads have stopped. The others run on until one of them has taken the signal."""
    process.send_signal(number)
    if number == signal.SIGSTOP:
        os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
