"""Clients that ask all the time while a test breaks things, and remember what went wrong."""
import contextlib
import subprocess
import threading

from tests.support import until


@contextlib.contextmanager
def running(*command, **options):
    """A program that runs while in `with`."""
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
                          stderr=subprocess.DEVNULL, **options) as process:
        try:
            yield process
        finally:
            process.kill()


class Askers:
    """For use in `with`. `asks` are name -> function that raises, or returns something false, on failure."""

    pause_seconds = 0.1

    def __init__(self, asks):
        self.asks, self.failures = asks, []
        self._rounds = dict.fromkeys(asks, 0)
        self._end = threading.Event()

    def __enter__(self):
        for name, ask in self.asks.items():
            until(ask, f"{name} succeeds for the first time", 60, pause=0.2)
        self._threads = [threading.Thread(target=self._ask, args=item) for item in self.asks.items()]
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *unused):
        self._end.set()
        for thread in self._threads:
            thread.join()

    def _ask(self, name, ask):
        while not self._end.wait(self.pause_seconds):
            try:
                if not ask():
                    self.failures.append((name, "a wrong answer"))
            except (AssertionError, OSError) as error:
                self.failures.append((name, str(error)))
            self._rounds[name] += 1

    def failures_of(self, rounds):
        """Waits until each has asked so many more times; returns what failed since the last call."""
        before = dict(self._rounds)
        until(lambda: all(self._rounds[name] >= count + rounds for name, count in before.items()),
                  f"{rounds} more rounds", 120)
        failures, self.failures = self.failures, []
        return failures
