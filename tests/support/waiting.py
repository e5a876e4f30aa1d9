"""Waiting for a condition."""
import time

SECONDS = 20
# What a condition raises while a server is down, or while its answer is not yet the expected one.
_NOT_YET = (AssertionError, AttributeError, LookupError, OSError, TypeError, ValueError)


def until(condition, what, seconds=SECONDS, pause=0.02, strict=False):
    """Returns the first true result of `condition`, or fails with the last result or error.

    An error of the condition counts as a false result. With `strict` it fails the wait at once: use that
    if the server must answer throughout. `what` describes the condition; a function is called on failure.
    """
    deadline = time.monotonic() + seconds
    while True:
        try:
            if last := condition():
                return last
        except _NOT_YET as error:
            if strict:
                raise
            last = error
        if time.monotonic() > deadline:
            raise AssertionError(f"not within {seconds} s: {what() if callable(what) else what}; last: {last!r:.2000}")
        time.sleep(pause)
