"""How long lookups take when recursors fail."""
import itertools
import socket

from tests.support import namespace

namespace.enter()
from tests import support
from tests.faults.deadlines.base import AT_ONCE, SETUP_SECONDS, DeadlineTest
from tests.support import SERVER, until, upstream, wire

RECURSOR_TIMEOUT = 2
CLIENT_TIMEOUT = 5  # That of glibc.
RECOVERY_SECONDS = 5
DOWN_SECONDS = 9
FIRST, SECOND = "192.0.2.1", "192.0.2.2"


class Recursors(DeadlineTest):
    def setUp(self):
        super().setUp()
        self.first, self.second = self.enterContext(upstream.Upstream()), self.enterContext(upstream.Upstream())
        self.agent, = self.start_datacenter(1, 0, recursors=[self.first.address, self.second.address])
        self.numbers = itertools.count()
        self.resolves(self.agent, self.new_name(), FIRST)

    def new_name(self):
        name = f"host-{next(self.numbers)}.example"
        for recursor, address in (self.first, FIRST), (self.second, SECOND):
            recursor.add(name, "A", wire.record(name, "A", 3600, socket.inet_aton(address)))
        return name

    def test_a_silent_recursor_soon_costs_little_and_is_used_again(self):
        with self.always_resolving([self.agent]):
            self.first.silent = True
            with self.within(RECURSOR_TIMEOUT + AT_ONCE, "the second recursor answers"):
                self.assertEqual(self.resolve(self.agent, self.new_name(), SETUP_SECONDS).addresses, [SECOND])
            with self.within(DOWN_SECONDS, "the first one is down"):
                until(lambda: self.agent.get("dns/cache")["Upstreams"][0]["State"] == "down", "it is down", SETUP_SECONDS)
            for _ in range(5):
                self.resolves(self.agent, name := self.new_name(), SECOND)
            with self.within(RECOVERY_SECONDS, "the first one's answer is back"):
                self.first.silent = False
                until(lambda: self.resolves(self.agent, name, FIRST), "its answer", SETUP_SECONDS)

    def test_servfail_comes_before_the_client_gives_up(self):
        self.resolves(self.agent, cached := self.new_name(), FIRST)
        self.first.silent = self.second.silent = True
        self.assertEqual(self.resolve(self.agent, self.new_name(), CLIENT_TIMEOUT).rcode, wire.SERVFAIL)
        self.resolves(self.agent, cached, FIRST)

    def test_refusals_are_not_waited_for(self):
        self.first.rcode = self.second.rcode = wire.REFUSED
        self.assertEqual(self.resolve(self.agent, self.new_name()).rcode, wire.SERVFAIL)

    def test_a_loop_ends_before_the_client_gives_up(self):
        pair = [self.start(number, **SERVER, recursors=[f"127.0.0.{other}:8600"]) for number, other in ((20, 21), (21, 20))]
        until(lambda: all(self.resolves(agent, agent.service_name, agent.address) for agent in pair), "both run", SETUP_SECONDS)
        self.assertEqual(self.resolve(pair[0], "www.example", CLIENT_TIMEOUT).rcode, wire.SERVFAIL)


if __name__ == "__main__":
    support.main()
