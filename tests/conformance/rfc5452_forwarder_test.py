"""RFC 5452, Measures for Making DNS More Resilient against Forged Answers, as the forwarder takes
them. What it makes of replies that lie is in tests/faults/chaos/forwarding_chaos_test.py, too."""
import concurrent.futures
import socket
import struct
import threading
import unittest

from tests import support
from tests.support import Agent, until, upstream, wire


class Interceptor(upstream.Upstream):
    def __init__(self):
        super().__init__()
        self.before = None  # Called with (socket, message, client) ahead of the reply.

    def _reply_udp(self, udp, message, client):
        if self.before:
            self.before(udp, message, client)
        super()._reply_udp(udp, message, client)


class Forwarder(unittest.TestCase):
    def setUp(self):
        self.server = self.enterContext(Interceptor())
        self.agent = self.enterContext(Agent(
            {"recursors": [self.server.address],
             "dns_config": {"threads": 1, **upstream.PATIENT}}))

    def add(self, name):
        """A name that exists is asked once; a denial would be checked in the client's spelling."""
        self.server.add(name, "A", wire.record(name, "A", 60, bytes([192, 0, 2, 1])))

    def ask_many(self, count):
        """The first query that reaches the recursor for each of so many names, with its source."""
        names = [f"n{number}.many-letters.example.com" for number in range(count)]
        with wire.udp(self.agent.dns_port) as asker:
            for number, name in enumerate(names):
                self.add(name)
                asker.send(wire.query(name, ident=number))
                asker.recv(512)
        return [self.server.received(name)[0] for name in names]

    def test_section_5_identical_questions_have_one_query_under_way(self):
        self.add("www.example.com")
        release = threading.Event()
        self.addCleanup(release.set)
        self.server.before = lambda udp, message, client: b"example" not in message.lower() or release.wait()
        with concurrent.futures.ThreadPoolExecutor(20) as pool:
            asked = [pool.submit(self.agent.dig, "www.example.com", seconds=60)
                     for _ in range(20)]
            until(lambda: self.agent.metric("pharos_forwarder_coalesced_total") == 19, "all wait", 60, strict=True)
            release.set()
            for each in asked:
                each.result()
        # The query starts again if the recursor was so slow with a probe that it counted as down.
        restarts = self.agent.log().count("Recursor is responding again")
        self.assertLessEqual(self.server.lookups("www.example.com"), 1 + restarts, "a birthday attack needs several")

    def test_section_9_1_replies_must_match_in_everything(self):
        def forge(udp, message, client):
            end = message.index(b"\0\0\1\0\1", 12) + 5
            evil = (b"\xc0\x0c" + struct.pack("!HHIH", 1, 1, 300, 4) +
                    socket.inet_aton("203.0.113.66"))
            ident = wire.Head(message).ident
            right = message[12:end]
            flags = wire.QR | wire.RA
            for what, header, question in (
                    ("QID", wire.header(ident ^ 1, flags, 1, 1), right),
                    ("QNAME", wire.header(ident, flags, 1, 1), wire.name("www.example.net") +
                     right[-4:]),
                    ("QTYPE", wire.header(ident, flags, 1, 1), right[:-4] + b"\0\x1c\0\1")):
                with self.subTest(what):
                    udp.sendto(header + question + evil, client)
            for source in "127.0.0.2", "127.0.0.1":  # Another address; another port.
                with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other:
                    other.bind((source, 0))
                    other.sendto(wire.header(ident, flags, 1, 1) + right + evil, client)
        self.server.before = forge
        self.server.add("www.example.com", "A",
                        wire.record("www.example.com", "A", 60, socket.inet_aton("192.0.2.1")))
        for _ in range(2):
            self.assertEqual(self.agent.dig("www.example.com", seconds=20).rdata(), ["192.0.2.1"])

    def test_section_9_2_each_query_has_a_port_and_an_id_of_its_own(self):
        queries = self.ask_many(200)
        ports = [client[1] for _, client in queries]
        ids = [wire.Head(message).ident for message, _ in queries]
        # Of 200 choices among 28,232 ports or 65,536 ids, a few may agree.
        for what, values in ("port", ports), ("id", ids):
            with self.subTest(what):
                self.assertGreater(len(set(values)), 190)
                steps = {after - before for before, after in zip(values, values[1:])}
                self.assertGreater(len(steps), 150, "no counting up")

    def test_section_9_2_ids_come_from_the_whole_range(self):
        queries = self.ask_many(200)
        ids = [wire.Head(message).ident for message, _ in queries]
        for bit in range(16):
            ones = sum(ident >> bit & 1 for ident in ids)
            self.assertTrue(50 < ones < 150, f"bit {bit} is set in {ones} of {len(ids)}")

    def test_letter_case_is_random_too(self):
        """draft-vixie-dnsext-dns0x20, in which RFC 5452 section 9.3 counts as entropy."""
        queries = self.ask_many(50)
        spelled = {message[14:60] for message, _ in queries}
        self.assertTrue(any(each != each.lower() for each in spelled))
        letters = b"".join(message[12:40] for message, _ in queries)
        upper = sum(65 <= octet <= 90 for octet in letters)
        lower = sum(97 <= octet <= 122 for octet in letters)
        self.assertGreater(upper, lower / 2)
        self.assertGreater(lower, upper / 2)


support.main()
