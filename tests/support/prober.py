"""Looks names up all the time, as a program without a cache would, and records each failure."""
import functools
import socket
import time

from tests.support import wire
from tests.support.askers import Askers

TIMEOUT = 5  # The default of glibc, which also tries twice.


def _now():
    return time.strftime("%H:%M:%S", time.gmtime())


class Prober(Askers):
    """For use in `with`. `expected` is name -> IPv4 addresses.

    A lookup fails on an error, two timeouts, an empty answer or an unexpected address. `retried` has those whose first query
    timed out, and `partial` those that lacked some of the addresses.
    """

    def __init__(self, server, expected):
        super().__init__({name: functools.partial(self._look_up, name, set(addresses)) for name, addresses in expected.items()})
        self.server, self.retried, self.partial, self.seconds = server, [], [], []

    def __enter__(self):
        super().__enter__()
        # Attempts before the first success do not count.
        self.retried, self.partial = [], []
        return self

    def _query(self, name):
        with socket.socket(socket.AF_INET6 if ":" in self.server else socket.AF_INET, socket.SOCK_DGRAM) as asker:
            asker.settimeout(TIMEOUT)
            asker.connect((self.server, 53))
            asker.send(wire.query(name))
            return asker.recv(65535)

    def _look_up(self, name, expected):
        when, began = _now(), time.monotonic()
        try:
            try:
                reply = self._query(name)
            except TimeoutError:
                self.retried.append((name, when))
                reply = self._query(name)
        except OSError as error:
            raise OSError(f"{when}: {error}") from None
        self.seconds.append(time.monotonic() - began)
        found = {socket.inet_ntoa(rdata) for section, rtype, _, _, rdata in wire.records(reply)
                 if section == "answer" and rtype == wire.TYPES["A"]}
        assert wire.rcode(reply) == wire.NOERROR and found and found <= expected, f"{when}: RCODE {wire.rcode(reply)}, {sorted(found)}"
        if found != expected:
            self.partial.append((name, when))
        return True

    def summary(self):
        return (f"{len(self.seconds)} replies, the slowest after {max(self.seconds):.1f} s; "
                f"{len(self.retried)} retried {self.retried[:5]}; {len(self.partial)} partial {self.partial[:1] + self.partial[1:][-1:]}")
