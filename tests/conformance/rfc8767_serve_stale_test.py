"""RFC 8767, Serving Stale Data to Improve DNS Resiliency: names outside our zones, whose recursors
answer no more."""
import socket
import time
import unittest

from tests import support
from tests.support import Agent, secured, until, upstream, wire

WWW = "www.example.com"
STALE = "Stale Answer"
REPEAT_SECONDS = 2  # A query that has failed is repeated at most this often.


def a(name, address, ttl):
    return wire.record(name, "A", ttl, socket.inet_aton(address))


class ServeStale(unittest.TestCase):
    def setUp(self):
        self.start()

    def start(self, **config):
        self.server = self.enterContext(upstream.Upstream())
        self.server.negative_ttl = 1
        self.server.add(WWW, "A", a(WWW, "192.0.2.1", 1))
        self.agent = self.enterContext(Agent(
            {"recursors": [self.server.address],
             "dns_config": {"threads": 1, **upstream.PATIENT, **config}}))

    def fill(self):
        reply = self.agent.dig(WWW)
        self.assertEqual((reply.rdata(), reply.answer[0].ttl), (["192.0.2.1"], 1), reply)

    def until_stale(self):
        """Asks until the answer has expired, which its TTL of one second says when."""
        def stale():
            reply = self.agent.dig(WWW, seconds=20)
            return reply if STALE in reply.text else None
        return until(stale, "a stale answer", pause=0.2, strict=True)

    def test_section_4_expired_data_is_given_when_nobody_answers(self):
        self.fill()
        self.server.stop()
        reply = self.until_stale()
        self.assertEqual((reply.status, reply.rdata()), ("NOERROR", ["192.0.2.1"]), reply)

    def test_section_4_refusals_and_failures_count_as_no_answer(self):
        for rcode in wire.SERVFAIL, wire.REFUSED:
            with self.subTest(rcode=rcode):
                self.start()
                self.fill()
                self.server.rcode = rcode
                self.assertEqual(self.until_stale().rdata(), ["192.0.2.1"])

    def test_section_4_the_ttl_is_greater_than_zero(self):
        self.fill()
        self.server.stop()
        self.assertEqual(self.until_stale().answer[0].ttl, 1)

    def test_section_4_a_new_answer_takes_the_place_of_the_old_one(self):
        self.fill()
        del self.server.zone[WWW, wire.TYPES["A"]]
        until(lambda: self.agent.dig(WWW).status == "NXDOMAIN", "NXDOMAIN", pause=0.2, strict=True)
        self.server.stop()
        # It expires in turn, and then it is what is given: not the address from before it.

        def stale():
            reply = self.agent.dig(WWW, seconds=20)
            self.assertEqual((reply.status, reply.rdata()), ("NXDOMAIN", []), reply)
            return self.count("Stale") > 0
        until(stale, "a stale answer", pause=0.2, strict=True)

    def count(self, what):
        return self.agent.get("dns/cache")[what]

    def test_section_5_fresh_data_is_asked_for_first(self):
        self.fill()
        self.server.add(WWW, "A", a(WWW, "192.0.2.2", 300))

        def is_new():
            reply = self.agent.dig(WWW)
            self.assertEqual(self.count("Stale"), 0, reply)
            return reply.rdata() == ["192.0.2.2"]
        until(is_new, "the new address", pause=0.2, strict=True)

    def test_section_5_a_client_gets_it_before_it_gives_up(self):
        self.start(recursor_timeout="2s")  # The deadline is longer than dig waits below.
        self.fill()
        self.server.silent = True
        self.assertEqual(self.until_stale().rdata(), ["192.0.2.1"])

    def test_section_5_the_recursors_are_not_asked_again_at_once(self):
        self.fill()
        self.server.rcode = wire.SERVFAIL
        self.until_stale()
        asked, began = self.server.lookups(WWW), time.monotonic()
        for _ in range(20):
            self.assertEqual(wire.addresses(self.agent.dns_port, WWW), ["192.0.2.1"])
        # Each time with EDNS and without.
        self.assertLessEqual(self.server.lookups(WWW) - asked, 2 * (1 + (time.monotonic() - began) // REPEAT_SECONDS))

    def test_section_5_a_client_that_joins_a_refresh_gets_it_too(self):
        self.start(recursor_timeout="2s")
        self.server.add(WWW, "A", a(WWW, "192.0.2.1", 3))
        self.agent.dig(WWW)
        self.server.silent = True
        self.assertEqual(self.until_stale().rdata(), ["192.0.2.1"])

    def test_section_5_uncached_names_do_not_crowd_it_out(self):
        self.start(forwards_per_client_max=1, recursor_timeout="2s")
        self.fill()
        self.server.silent = True
        with wire.udp(self.agent.dns_port) as asker:
            asker.send(wire.query("uncached.example.com"))
            until(lambda: self.server.asked("uncached.example.com"), "the client's only place is taken")
            self.assertEqual(self.until_stale().rdata(), ["192.0.2.1"])
            self.assertEqual(wire.rcode(asker.recv(512)), wire.SERVFAIL)

    def test_section_6_only_names_that_were_asked_have_stale_data(self):
        self.fill()
        self.server.stop()
        self.assertEqual(secured.reload(self.agent, dns_config={"threads": 1, "recursor_deadline": "1s"})[0], 200)
        self.assertEqual(self.agent.dig("never.example.com", seconds=20).status, "SERVFAIL")


support.main()
