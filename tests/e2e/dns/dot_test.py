"""Recursors by DNS over TLS (RFC 7858): one connection for many questions, certificates verified,
and what happens when the connection breaks."""
import itertools
import pathlib
import signal
import socket
import ssl
import subprocess
import tempfile
import threading
import time
import unittest

from tests import support
from tests.support import Agent, until, upstream, wire

WWW = "www.example.com"
SILENCE_SECONDS = 0.7  # LivenessProbes::kProbeInterval: a silent connection is replaced after this long, and no sooner.
TRIAL_SECONDS = 0.3  # kTrialAfter: a query that is held up is copied to another connection after this long, and no sooner.


def connections_allowed(began):
    seconds = time.monotonic() - began
    return 1 + seconds // SILENCE_SECONDS + seconds // TRIAL_SECONDS


def make_certificate(folder, name, subject_alternatives):
    """A self-signed certificate, which is its own authority."""
    key, certificate = folder / f"{name}.key", folder / f"{name}.pem"
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
         "-nodes", "-days", "2", "-subj", f"/CN={name}", "-addext",
         f"subjectAltName={subject_alternatives}", "-keyout", key, "-out", certificate],
        check=True, capture_output=True)
    return certificate, key


class TlsUpstream(upstream.Upstream):
    """Speaks TLS on its TCP port."""

    def __init__(self, certificate, key):
        super().__init__()
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(certificate, key)
        self.connections = 0
        self.answers_each = None  # So many, and then it closes the connection.
        self.open = []
        self.messages = []
        self.backwards = set()    # The replies for these names are gathered and sent in the opposite order.
        self.stalled_handshakes = 0
        self.connections_max = None  # Further ones are closed before the handshake.
        self.on_query = None      # Called with the connection before each reply; false drops the query.

    def _serve_connection(self, connection):
        if self.connections == self.connections_max:
            connection.close()
            return
        if self.stalled_handshakes:
            self.stalled_handshakes -= 1
            with connection:
                while connection.recv(4096):
                    pass
            return
        try:
            with self.context.wrap_socket(connection, server_side=True) as tls:
                self.connections += 1
                self.open.append(tls)
                self._serve_tls(tls)
        except (OSError, ssl.SSLError):
            connection.close()

    def _serve_tls(self, tls):
        stream, answered, held = tls.makefile("rb"), 0, {}
        while not self._stop:
            length = stream.read(2)
            if len(length) < 2:
                return
            message = stream.read(int.from_bytes(length, "big"))
            self.tcp_count += 1
            self.messages.append(message)
            if self.on_query and not self.on_query(tls):
                continue
            reply = self._reply(message, False)
            if not reply:
                continue
            replies = [reply]
            if (name := message[12:message.index(b"\0", 12) + 1].lower()) in self.backwards:
                held.setdefault(name, reply)
                replies = list(held.values()) if len(held) == len(self.backwards) else []
            for each in reversed(replies):
                tls.sendall(wire.framed(each))
            answered += len(replies)
            if self.answers_each and answered >= self.answers_each:
                # Closed with what is unread, the system would take back what was sent.
                tls.shutdown(socket.SHUT_WR)
                while stream.read(4096):
                    pass
                return

    def close_all(self):
        for tls in self.open:
            try:
                tls.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass
        self.open = []


class Dot(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        folder = tempfile.TemporaryDirectory(prefix="pharos-test-")
        cls.addClassCleanup(folder.cleanup)
        cls.folder = pathlib.Path(folder.name)
        cls.named = make_certificate(cls.folder, "dns.example", "DNS:dns.example")
        cls.by_ip = make_certificate(cls.folder, "by-ip", "IP:127.0.0.1")

    def start_server(self, certificate):
        server = self.enterContext(TlsUpstream(*certificate))
        server.add(WWW, "A", wire.record(WWW, "A", 60, socket.inet_aton("192.0.2.1")))
        for number in range(200):
            name = f"n{number}.example.com"
            server.add(name, "A", wire.record(name, "A", 60, socket.inet_aton(f"10.0.1.{number}")))
        return server

    def start_agent(self, server, trusted, name="", **config):
        return self.enterContext(Agent({
            "recursors": [f"tls://{server.address}{name}"],
            "dns_config": {"threads": 1, "recursor_ca_file": str(trusted[0]),
                           "recursor_timeout": "1s", **config}}))

    def test_one_connection_carries_many_questions(self):
        server = self.start_server(self.named)
        agent = self.start_agent(server, self.named, "#dns.example", **upstream.PATIENT)
        began = time.monotonic()
        with wire.udp(agent.dns_port) as asker:
            for first in range(0, 50, 10):
                for number in range(first, first + 10):
                    asker.send(wire.query(f"n{number}.example.com", ident=number))
                self.assertEqual(sorted((wire.Head(reply).ident, reply[-4:]) for reply in [asker.recv(512) for _ in range(10)]),
                                 [(number, bytes([10, 0, 1, number])) for number in range(first, first + 10)])
        self.assertLessEqual(server.connections, connections_allowed(began))
        self.assertEqual(server.udp_count, 0)

    def test_replies_may_come_in_another_order(self):
        server = self.start_server(self.named)
        server.backwards = {wire.name(f"n{number}.example.com") for number in range(10)}
        agent = self.start_agent(server, self.named, "#dns.example", **upstream.PATIENT)
        with wire.udp(agent.dns_port) as asker:
            for number in range(10):
                asker.send(wire.query(f"n{number}.example.com", ident=number))
            for _ in range(10):
                reply = asker.recv(512)
                self.assertEqual(reply[-1], wire.Head(reply).ident)

    def send_names(self, agent, numbers):
        asker = self.enterContext(wire.udp(agent.dns_port))
        for number in numbers:
            asker.send(wire.query(f"n{number}.example.com", ident=number))
        return asker

    def check_replies(self, asker, numbers):
        replies = [asker.recv(512) for _ in numbers]
        self.assertEqual(sorted((wire.Head(reply).ident, reply[-4:]) for reply in replies),
                         [(number, bytes([10, 0, 1, number])) for number in numbers])

    def test_a_serial_recursor_gets_more_connections(self):
        server = self.start_server(self.named)
        agent = self.start_agent(server, self.named, "#dns.example", **upstream.PATIENT)
        busy, parallel = set(), threading.Event()

        def work(tls):
            busy.add(tls)
            if len(busy) >= 8:
                parallel.set()
            parallel.wait(0.1)
            busy.remove(tls)
            return True

        server.on_query = work
        self.check_replies(self.send_names(agent, range(150)), range(150))
        self.assertTrue(parallel.is_set())

    def test_a_busy_agent_leaves_some_of_20_connections_to_others(self):
        server = self.start_server(self.named)
        agent = self.start_agent(server, self.named, "#dns.example", **upstream.PATIENT)
        busy, counts = set(), []

        def work(tls):
            busy.add(tls)
            counts.append(len(busy))
            time.sleep(0.05)
            busy.remove(tls)
            return True

        server.on_query = work
        for names in range(100), range(100, 200):
            self.check_replies(self.send_names(agent, names), names)
        self.assertIn(max(counts), range(8, 17))

    def test_a_serial_recursor_with_one_connection_loses_nothing_and_is_logged(self):
        server = self.start_server(self.named)
        server.connections_max = 1
        agent = self.start_agent(server, self.named, "#dns.example", **upstream.PATIENT)
        warning = f"cannot keep up with the queries over TLS: address=tls://{server.address}"
        logged = threading.Event()
        server.on_query = lambda tls: logged.wait(0.1) or True
        asker = self.send_names(agent, range(150))
        agent.wait_for_log(warning)
        logged.set()
        self.check_replies(asker, range(150))
        self.assertEqual(agent.log().count(warning), 1)

    def test_dead_names_do_not_cost_a_pipelining_recursor_more_connections(self):
        server = self.start_server(self.named)
        agent = self.start_agent(server, self.named, "#dns.example", **upstream.PATIENT)
        server.on_query = lambda tls: b"dead" not in server.messages[-1].lower()
        began, numbers = time.monotonic(), itertools.count()
        with wire.udp(agent.dns_port) as asker:
            for number in range(20):
                asker.send(wire.query(f"dead{number}.example.com"))
            until(lambda: wire.ask(agent.dns_port, wire.query(f"n{next(numbers)}.example.com")) and
                  sum(b"dead0" in each.lower() for each in server.messages) > 1, "a retransmission")
        self.assertLessEqual(server.connections, 1 + (time.monotonic() - began) / SILENCE_SECONDS)
        self.assertNotIn("cannot keep up", agent.log())

    def test_certificates_are_verified(self):
        cases = (("by its name", self.named, self.named, "#dns.example", True),
                 ("another name", self.named, self.named, "#other.example", False),
                 ("by the address", self.by_ip, self.by_ip, "", True),
                 ("not for the address", self.named, self.named, "", False),
                 ("not for the name", self.by_ip, self.by_ip, "#dns.example", False),
                 ("another authority", self.named, self.by_ip, "#dns.example", False))
        for what, shown, trusted, name, good in cases:
            with self.subTest(what):
                server = self.start_server(shown)
                agent = self.start_agent(server, trusted, name, recursor_deadline="15m" if good else "1s")
                reply = agent.dig(WWW, seconds=20)
                self.assertEqual(reply.status, "NOERROR" if good else "SERVFAIL", reply)
                if not good:
                    until(lambda: "certificate verify failed" in agent.log(500), "the reason in the log")
                    self.assertEqual((server.tcp_count, server.udp_count), (0, 0),
                                     "no question is told to who is not known")

    def test_a_connection_that_was_closed_is_opened_again(self):
        server = self.start_server(self.named)
        agent = self.start_agent(server, self.named, "#dns.example")
        self.assertEqual(agent.dig("n1.example.com", seconds=20).rdata(), ["10.0.1.1"])
        server.close_all()
        self.assertEqual(agent.dig("n2.example.com", seconds=20).rdata(), ["10.0.1.2"])
        server.stop()
        self.assertEqual(agent.dig("n3.example.com", seconds=20).status, "SERVFAIL")
        server.__enter__()
        self.addCleanup(server.stop)
        until(lambda: agent.dig("n4.example.com", seconds=20).rdata() == ["10.0.1.4"] or
                   agent.dig("n5.example.com", seconds=20).rdata() == ["10.0.1.5"],
                   "it is asked again", seconds=20, strict=True)

    def test_questions_under_way_survive_a_server_that_closes_often(self):
        server = self.start_server(self.named)
        server.answers_each = 3
        # However long so many handshakes take.
        agent = self.start_agent(server, self.named, "#dns.example", recursor_timeout="30s",
                                 recursor_deadline="60s")
        with wire.udp(agent.dns_port) as asker:
            asker.settimeout(60)
            for number in range(30):
                asker.send(wire.query(f"n{number}.example.com", ident=number))
            for _ in range(30):
                reply = asker.recv(512)
                self.assertEqual((wire.Head(reply).rcode, reply[-1]),
                                 (wire.NOERROR, wire.Head(reply).ident))
        self.assertGreaterEqual(server.connections, 10)

    def test_a_silent_peer_is_given_up_in_time_and_its_connection_too(self):
        server = self.start_server(self.named)
        agent = self.start_agent(server, self.named, "#dns.example")
        began = time.monotonic()
        agent.dig(WWW, seconds=20)
        server.hold = threading.Event()
        self.assertEqual(agent.dig("n1.example.com", seconds=20).status, "SERVFAIL")
        until(lambda: server.connections >= 2, "a new connection")
        server.hold.set()
        self.assertEqual(agent.dig("n2.example.com", seconds=20).rdata(), ["10.0.1.2"])
        self.assertLessEqual(server.connections, connections_allowed(began))

    def test_a_reply_is_used_after_its_connection_was_replaced(self):
        server = self.start_server(self.named)
        # Only the first connection answers, and only once the agent has opened another.
        server.on_query = lambda tls: tls is server.open[0] and until(lambda: server.connections > 1, "a new connection")
        agent = self.start_agent(server, self.named, "#dns.example", recursor_timeout="30s", recursor_deadline="60s")
        self.assertEqual(agent.dig(WWW, seconds=60).rdata(), ["192.0.2.1"])

    def test_a_stalled_connection_or_handshake_is_replaced(self):
        server = self.start_server(self.named)
        server.stalled_handshakes = 1
        agent = self.start_agent(server, self.named, "#dns.example", recursor_deadline="60s")
        self.assertEqual(agent.dig("n1.example.com", seconds=60).rdata(), ["10.0.1.1"])
        stalled = list(server.open)
        server.on_query = lambda tls: tls not in stalled
        self.assertEqual(agent.dig("n2.example.com", seconds=60).rdata(), ["10.0.1.2"])

    def test_queries_are_padded(self):
        """RFC 7830 and RFC 8467 section 4.1: blocks of 128 octets."""
        server = self.start_server(self.named)
        agent = self.start_agent(server, self.named, "#dns.example")
        for name in WWW, "a-rather-long-name-that-needs-a-second-block." * 2 + "example.com":
            agent.dig(name, seconds=20)
        self.assertGreaterEqual(len(server.messages), 2)
        self.assertEqual({len(each) % 128 for each in server.messages}, {0})

    def test_a_file_that_cannot_be_used_stops_the_start_and_not_a_running_agent(self):
        server = self.start_server(self.named)
        broken = self.folder / "broken.pem"
        broken.write_text("no certificate")
        with self.assertRaisesRegex(AssertionError, "broken.pem"):
            self.start_agent(server, (broken,), "#dns.example")
        agent = self.start_agent(server, self.named, "#dns.example")
        agent.write("config.json", {
            "node_name": "agent-1", "bind_addr": "127.0.0.1", "ports": agent.ports,
            "recursors": [f"tls://{server.address}#dns.example"],
            "dns_config": {"threads": 1, "recursor_ca_file": str(broken)}})
        agent.signal(signal.SIGHUP)
        until(lambda: "broken.pem" in agent.log(500), "the reload is refused")
        self.assertEqual(agent.dig(WWW, seconds=20).status, "NOERROR")


support.main()
