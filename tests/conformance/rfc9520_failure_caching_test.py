"""RFC 9520, Negative Caching of DNS Resolution Failures, for names outside our zones."""
import socket
import time
import unittest

from tests import support
from tests.support import Agent, until, upstream, wire

WWW = "www.example.com"
QUICK = {"recursor_timeout": "300ms", "recursor_deadline": "1s"}  # For a recursor that never replies.
REPEAT_SECONDS = 2  # How long a failure keeps the agent from asking again.


class FailureCaching(unittest.TestCase):
    def start(self, timeouts=upstream.PATIENT):
        self.server = self.enterContext(upstream.Upstream())
        self.server.add(WWW, "A", wire.record(WWW, "A", 3600, socket.inet_aton("192.0.2.1")))
        # Random letter case would add a second query for each denial to the counts below.
        self.agent = self.enterContext(Agent(
            {"recursors": [self.server.address],
             "dns_config": {"threads": 1, "recursor_randomize_case": False, **timeouts}}))
        self.began = time.monotonic()

    def ask(self, name=WWW, rtype="A", *options):
        return self.agent.dig(name, rtype, *options, seconds=20).status

    def rounds(self):
        """How often the agent may have asked by now: once, unless the machine has stalled."""
        return 1 + (time.monotonic() - self.began) // REPEAT_SECONDS

    def test_section_3_1_a_query_is_sent_again_twice_at_most(self):
        self.start(QUICK)
        self.server.silent = True
        self.assertEqual(self.ask(), "SERVFAIL")
        self.assertLessEqual(len(self.server.received(WWW)), 3)

    def test_section_3_2_every_kind_of_failure_is_remembered(self):
        def silent():
            self.server.silent = True

        def servfail():
            self.server.rcode = wire.SERVFAIL

        def refused():
            self.server.rcode = wire.REFUSED

        for what, fail in (("no answer (2.3)", silent), ("SERVFAIL (2.1)", servfail),
                           ("REFUSED (2.2)", refused)):
            with self.subTest(what):
                self.start(QUICK if fail is silent else upstream.PATIENT)
                fail()
                self.assertEqual(self.ask(), "SERVFAIL")
                asked = len(self.server.received(WWW))
                self.assertGreaterEqual(asked, 1)
                # On a busy machine, five starts of dig can outlast the remembered failure.
                for _ in range(5):
                    self.assertEqual(wire.rcode(wire.ask(self.agent.dns_port, wire.query(WWW, edns=wire.opt()))), wire.SERVFAIL)
                # The three transmissions of the first query may outlast its client.
                self.assertLessEqual(len(self.server.received(WWW)), (3 if fail is silent else asked) * self.rounds())

    def test_section_3_2_many_clients_cause_one_query(self):
        self.start()
        self.server.rcode = wire.SERVFAIL
        with wire.udp(self.agent.dns_port) as asker:
            for ident in range(100):
                asker.send(wire.query(WWW, ident=ident))
            for _ in range(100):
                self.assertEqual(wire.Head(asker.recv(512)).rcode, wire.SERVFAIL)
        # One with EDNS, and one without: a server that never uses it may fail for that reason alone.
        self.assertTrue(2 <= len(set(self.server.received(WWW))) <= 2 * self.rounds())

    def test_section_3_2_a_failure_is_of_its_own_name_and_type_only(self):
        self.start()
        self.server.rcode = wire.SERVFAIL
        self.assertEqual(self.ask(), "SERVFAIL")
        self.server.rcode = None
        self.assertEqual(self.ask(WWW, "MX"), "NOERROR")
        self.assertEqual(self.ask("other.example.com"), "NXDOMAIN")
        self.assertTrue(self.ask() == "SERVFAIL" or self.rounds() > 1)

    def test_section_3_2_it_is_forgotten_after_seconds(self):
        self.start()
        self.server.rcode = wire.SERVFAIL
        self.assertEqual(self.ask(), "SERVFAIL")
        self.server.rcode = None
        before = self.server.lookups(WWW)
        # Remembered for a second at least and five minutes at most.
        until(lambda: self.ask() == "NOERROR", "the name resolves again", pause=0.5, strict=True)
        self.assertEqual(self.server.lookups(WWW), before + 1)

    def test_section_3_2_remembered_failures_push_out_no_answers(self):
        self.start()
        self.assertEqual(self.ask(), "NOERROR")
        self.server.rcode = wire.SERVFAIL
        with wire.udp(self.agent.dns_port) as asker:
            for number in range(5000):
                asker.send(wire.query(f"n{number}.example.com", ident=number))
                asker.recv(512)
        # The recursor fails every question by now, so this can only be from the cache.
        self.assertEqual(self.ask(), "NOERROR")


support.main()
