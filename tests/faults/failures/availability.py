"""Queries every agent throughout a cell. One wrong or missing answer fails it."""
import itertools
import threading
import time

from tests.faults.failures.base import OLD
from tests.faults.failures.deployment import RELOADED_TTL
from tests.support import wire

REPLY_SECONDS = 5  # As long as glibc waits.
START_SECONDS = 30  # To reply and to catch up, even if each fsync takes half a second.
STALL_SECONDS = 1  # A stall of the machine that can make the agent's own timeouts expire.
RIGHT, WRONG, DENIED, SERVFAIL, SILENT = "the right answer", "a wrong answer", "a denial", "SERVFAIL", "no answer"


def classify(name, answer):
    if answer.addresses:
        has_right_ttl = answer.ttls == {RELOADED_TTL} or not name.endswith(".consul")
        return RIGHT if answer.addresses == [OLD] and has_right_ttl else WRONG
    if answer.rcode == wire.SERVFAIL or answer.truncated:
        return SERVFAIL
    return DENIED if answer.rcode in (wire.NOERROR, wire.NXDOMAIN) else WRONG


class AvailabilityMonitor:
    """For use in `with`. `exceptions(agent, name, is_starting)` returns the other outcomes than RIGHT that are allowed now."""

    def __init__(self, deployment, names, exceptions):
        self._clock, self._names, self._exceptions = deployment.clock, sorted(names), exceptions
        self._ended = threading.Event()
        self._threads = [threading.Thread(target=self._watch, args=[agent]) for agent in deployment.agents]
        self._answering = {agent: agent.started_at for agent in deployment.agents}  # The last start after which it replied.
        self._resolved = set()
        self._violation = None

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, error, *unused):
        self._ended.set()
        for thread in self._threads:
            thread.join()
        if not error:
            self.check()

    def check(self):
        if self._violation:
            raise RuntimeError(self._violation)  # until() would take an AssertionError for "not yet".

    def _watch(self, agent):
        try:
            for tick in itertools.count():
                if self._ended.wait(0.025):
                    return
                # The first answers after a start are the most likely to be wrong.
                if tick % 20 == 0 or self._answering[agent] != agent.started_at:
                    for name in self._names:
                        with agent.monitored_query:
                            if not self._query(agent, name):
                                break
        except Exception as error:
            self._violation = self._violation or f"{agent.name}: {error}"

    def _query(self, agent, name):
        """Returns whether the agent replied."""
        if (started_at := agent.started_at) is None:
            return False
        is_starting = (agent.starts > 1 and (agent, started_at, name) not in self._resolved and
                       self._clock.now() - started_at < START_SECONDS)
        allowed = {RIGHT, *self._exceptions(agent, name, is_starting)}
        if is_starting and self._answering[agent] != started_at:
            allowed.add(SILENT)
        stalled_before = time.monotonic() - self._clock.now()
        try:
            answer = agent.resolve(name, REPLY_SECONDS, self._clock.now)
            outcome, self._answering[agent] = classify(name, answer), started_at
        except OSError as error:
            outcome, answer = SILENT, error
        if time.monotonic() - self._clock.now() - stalled_before > STALL_SECONDS:
            allowed.add(SERVFAIL)
        if outcome == RIGHT:
            self._resolved.add((agent, started_at, name))
        assert outcome in allowed, f"{outcome} for {name}, {self._clock.now() - started_at:.1f} s after its start: {answer}"
        return outcome != SILENT
