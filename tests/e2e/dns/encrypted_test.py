"""What holds for both DNS over TLS and DNS over HTTPS: answers, padding and limits."""
import concurrent.futures
import json
import os
import pathlib
import re
import resource
import socket
import struct
import subprocess
import threading
import time

from tests import support
from tests.support import dnssec, secondaries, until, upstream, wire
from tests.support.encrypted_dns import SECONDS, WEB, WEB_ADDRESS, EncryptedDnsTest, addresses_in

PADDED = wire.opt(options=wire.option(wire.PADDING, bytes(20)))
RRSIG, DNSKEY = 46, 48
TRANSFERS = {"zone_transfer": {"keys": [secondaries.KEY_TEXT]}}


class Answers(EncryptedDnsTest):
    def start_with_recursor(self, dns_config=None):
        self.outside = self.enterContext(upstream.Upstream())
        return self.start(recursors=[self.outside.address], dns_config=upstream.PATIENT | (dns_config or {}))

    def test_no_answer_is_cut_to_the_size_of_a_datagram(self):
        agent = self.start_with_recursor()
        self.outside.truncate = True
        self.outside.add("many.example.com", "A",
                         *(wire.record("many.example.com", "A", 60, struct.pack("!I", 0xC0000000 + i)) for i in range(1500)))
        for i in range(60):
            agent.register("many", f"10.1.0.{i}", ID=f"many-{i}")
        until(lambda: len(agent.dig("many.service.consul", "A", "+tcp").answer) == 60, "all instances")
        for transport, _, connect in self.both():
            for name, count in ("many.service.consul", 60), ("many.example.com", 1500), ("many.example.com", 1500):
                for edns in None, wire.opt(512):
                    reply = connect().ask(wire.query(name, edns=edns))
                    self.assertEqual((len(addresses_in(reply)), wire.Head(reply).has(wire.TC)), (count, False), (transport, name))

    def test_signatures_are_checked_and_only_tls_carries_zones(self):
        agent = self.start(dns_config=TRANSFERS)
        signed = ("-y", secondaries.KEY_TEXT)
        for option, port in ("+tls", self.tls_port), ("+https", self.https_port):
            reply = support.dig(port, WEB, "A", option, "+tcp", "+padding=128", "+stats", *signed, server="127.0.0.1", seconds=SECONDS)
            self.assertEqual(reply.rdata(type="A"), [WEB_ADDRESS])
            self.assertNotRegex(reply.text, "(?i)verify|could not be validated")
            self.assertRegex(reply.text, r"(?s)TSIG.*rcvd: 468\n")
            wrong = support.dig(port, WEB, "A", option, "+tcp", "-y", "hmac-sha256:xfr:d3Jvbmc=", server="127.0.0.1", seconds=SECONDS)
            self.assertEqual(wrong.status, "NOTAUTH")
        until(lambda: secondaries.transfer(self.tls_port, options=("+tls", *signed))[0][f"{WEB}.", "0", "A", WEB_ADDRESS] and
              secondaries.transfer(self.tls_port, options=("+tls", *signed)) == secondaries.transfer(agent.dns_port, options=signed),
              "the same zone as over TCP")
        for qtype in 251, 252:
            transfer = wire.header() + wire.name("consul") + struct.pack("!HH", qtype, 1)
            self.assertEqual(wire.rcode(self.dot().ask(transfer)), wire.REFUSED)
            self.assertEqual(wire.rcode(self.http2().ask(transfer)), wire.NOTIMP)

    def test_recursion_and_limits_go_by_the_peer(self):
        self.start_with_recursor(dns_config={"allow_recursion": ["127.0.0.2"], "threads": 1, "tcp_connections_per_client_max": 2})
        for _, _, connect in self.both():
            allowed = connect(source="127.0.0.2")
            others = [connect(source="127.0.0.3") for _ in range(3)]
            self.assertEqual(wire.rcode(others[-1].ask(wire.query("example.com"))), wire.REFUSED)
            self.assertEqual(wire.rcode(allowed.ask(wire.query("example.com"))), wire.NXDOMAIN)
        self.assertEqual(self.agent.metric('pharos_dns_tcp_closed_total{reason="client cap"}'), 2)

    def test_the_unreported_client_of_a_trusted_proxy_is_a_stranger(self):
        agent = self.start_with_recursor(dns_config={"trusted_proxies": ["127.0.0.2"], "zone_transfer": {"allow": ["127.0.0.0/8"]}})
        for _, _, connect in self.both():
            self.assertEqual(wire.rcode(connect(source="127.0.0.3").ask(wire.query("example.com"))), wire.NXDOMAIN)
            proxy = connect(source="127.0.0.2")
            self.assertEqual(wire.rcode(proxy.ask(wire.query("example.com"))), wire.REFUSED)
            self.assert_resolves(proxy)
        transfer = wire.header() + wire.name("consul") + struct.pack("!HH", 252, 1)
        until(lambda: wire.rcode(self.dot(source="127.0.0.3").ask(transfer)) == wire.NOERROR, "another address gets the zone")
        self.assertEqual(wire.rcode(self.dot(source="127.0.0.2").ask(transfer)), wire.REFUSED)
        for transport in "+notcp", "+tcp":
            self.assertEqual(agent.dig("example.com", "A", "-b", "127.0.0.2", transport).status, "NXDOMAIN")

    def test_only_a_padded_and_encrypted_query_gets_padding(self):
        agent = self.start_with_recursor()
        for transport, _, connect in self.both():
            connection = connect()
            # A service, a missing name, and an external name from the recursor and from the cache.
            for name in WEB, "none.service.consul", f"{transport}.example.com", f"{transport}.example.com":
                reply = connection.ask(wire.query(name, edns=PADDED))
                self.assertEqual((len(reply), set(wire.options(reply)[wire.PADDING])), (468, {0}), name)
                self.assertEqual(wire.options(connection.ask(wire.query(name, edns=wire.opt()))), {})
        with wire.Tcp(agent.dns_port) as plain:
            plain.send(wire.query("tls.example.com", edns=PADDED))
            self.assertEqual(wire.options(plain.receive()), {})
        self.assertEqual(wire.options(wire.ask(agent.dns_port, wire.query(WEB, edns=PADDED))), {})

    def test_a_slow_recursor_holds_up_no_other_answer(self):
        self.start_with_recursor()
        for transport, _, connect in self.both():
            self.outside.hold = threading.Event()
            connection, leaving = connect(), connect()
            for each in connection, leaving:
                each.send(wire.query(f"{transport}.example.com", ident=1), wire.query(WEB, ident=2))
                self.assertEqual(wire.Head(each.receive()).ident, 2)
            leaving.socket.close()
            self.outside.hold.set()
            self.assertEqual(wire.Head(connection.receive()).ident, 1)

    def test_dnskey_needs_no_do_bit(self):
        dnssec.wait_for_keys(self.start(dns_config=dnssec.SIGNS))
        query = wire.header() + wire.name("consul") + struct.pack("!HH", DNSKEY, 1)
        for _, _, connect in self.both():
            self.assertEqual([rtype for _, rtype, *_ in wire.records(connect().ask(query))], [DNSKEY, DNSKEY])

    def test_a_signed_answer_is_padded_too(self):
        dnssec.wait_for_keys(self.start(mode="server", dns_config=dnssec.SIGNS))
        signed = wire.opt(flags=0x8000, options=wire.option(wire.PADDING, bytes(20)))
        for _, _, connect in self.both():
            for name in WEB, "none.service.consul":
                reply = connect().ask(wire.query(name, edns=signed))
                self.assertIn(RRSIG, [rtype for _, rtype, *_ in wire.records(reply)])
                self.assertEqual(len(reply) % 468, 0)

    def test_logs_and_metrics_name_the_transport(self):
        log = self.folder / "queries"
        agent = self.start(query_log={"file": str(log), "sample": 1})
        for transport, port, connect in ("tls", self.tls_port, self.dot), ("https", self.https_port, self.http2):
            until(lambda: f"Started DNS server: address=127.0.0.1:{port} network={transport}\n" in agent.log(), "the start in the log")
            self.assert_resolves(connect())
            self.assertEqual(agent.metric(f'pharos_dns_queries_total{{transport="{transport}"}}'), 1)
            self.assertEqual(agent.metric(f'pharos_dns_tls_connections{{transport="{transport}"}}'), 1)
            until(lambda: transport in [json.loads(line)["transport"] for line in log.read_text().splitlines()], "its line")
            socket.create_connection(("127.0.0.1", port)).close()  # A load balancer's check is not a failure.
            with wire.Tcp(port, "127.0.0.1") as plain:
                plain.send(wire.query(WEB))
                until(lambda: self.handshakes(transport, "failed") == 1, "one failed handshake")
        self.assertEqual(agent.metric('pharos_dns_queries_total{transport="tcp"}'), 0)


class Connections(EncryptedDnsTest):
    def test_timeouts_close_in_order_and_spare_pending_answers(self):
        outside = self.enterContext(upstream.Upstream())
        outside.hold = threading.Event()
        self.start(recursors=[outside.address], dns_config=upstream.PATIENT)
        waiting, http, began = self.dot(), self.http2(), time.monotonic()
        waiting.send(wire.query("slow.example.com"))
        idle = self.dot()
        stalled = [self.enterContext(socket.create_connection(("127.0.0.1", port), 30)) for port in (self.tls_port, self.https_port)]
        stalled[0].sendall(b"\x16\x03\x01")
        for each in stalled:
            self.assertEqual(each.recv(1), b"")
            self.assertGreater(time.monotonic() - began, 9.5)
        self.assertEqual(idle.socket.recv(1), b"")
        with idle.socket.unwrap() as plain:  # For 2 s after the 10 idle ones, its own close_notify must not cause a reset.
            self.assertTrue(plain.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == 0 or time.monotonic() - began > 12)
        self.assertEqual([self.handshakes(transport, "timeout") for transport in ("tls", "https")], [1, 1])
        outside.hold.set()
        self.assertEqual(wire.rcode(waiting.receive()), wire.NXDOMAIN)
        self.assert_resolves(http)
        self.agent.stop()
        self.assertEqual((http.goaway_code(), http.socket.recv(1), waiting.socket.recv(1)), (0, b"", b""))

    def test_a_connection_carries_any_number_of_queries(self):
        self.start()
        for _, _, connect in self.both():
            connection = connect()
            for _ in range(30):
                connection.send(*(wire.query(WEB, ident=i) for i in range(100)))
                self.assertEqual(sorted(wire.Head(connection.receive()).ident for _ in range(100)), list(range(100)))

    def test_unfinished_handshakes_count_as_connections(self):
        agent = self.start(dns_config={"threads": 1, "tcp_connections_max": 8})
        for port, connect in (self.tls_port, self.dot), (self.https_port, self.http2):
            for _ in range(20):
                self.enterContext(socket.create_connection(("127.0.0.1", port))).sendall(b"\x16")
            self.assert_resolves(connect())
        for transport in "tls", "https":
            self.assertLessEqual(agent.metric(f'pharos_dns_tls_connections{{transport="{transport}"}}'), 8)

    def test_a_handshake_that_is_stuck_delays_no_query(self):
        agent = self.start(dns_config={"threads": 1})
        established = self.dot()
        # The handshake that reads the key next blocks until the test writes it. The certificate would not do: the
        # agent also reads that to see when it expires.
        key = pathlib.Path(self.files["key_file"])
        text = key.read_bytes()
        os.mkfifo(self.folder / "pipe")
        os.link(self.folder / "pipe", self.folder / "same pipe")
        (self.folder / "same pipe").rename(key)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            stop = threading.Event()
            self.addCleanup(stop.set)
            handshakes = pool.submit(lambda: until(lambda: self.dot().socket.close() or stop.is_set(), "the end", 60, 0.1, strict=True))
            with open(self.folder / "pipe", "wb") as pipe:
                stop.set()
                self.assertEqual(wire.addresses(agent.dns_port, WEB, SECONDS), [WEB_ADDRESS])
                self.assert_resolves(established)
                self.assertFalse(handshakes.done())
                key.unlink()
                key.write_bytes(text)
                pipe.write(text)
            handshakes.result()

    def test_hundreds_of_connections_are_served_and_freed(self):
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        agent = self.start(dns_config={"tcp_connections_max": 4000, "tcp_connections_per_client_max": 0})
        context = self.context("h2")
        connections = [self.http2(context) for _ in range(min(1000, resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 32))]
        for connection in connections:
            self.assert_resolves(connection)
            connection.socket.close()
        until(lambda: agent.metric("pharos_dns_tcp_connections") == 0, "all are closed")
        self.assertEqual(agent.metric("pharos_dns_tls_handshake_queue_bytes"), 0)

    def test_a_restart_in_place_keeps_the_listening_sockets(self):
        agent = self.start(mode="server")

        def sockets():
            listening = subprocess.run(["ss", "-Hltne", f"sport = {self.tls_port} or sport = {self.https_port}"],
                                       capture_output=True, text=True, check=True).stdout
            return sorted(re.findall(r"ino:(\d+)", listening))
        before = sockets()
        self.assertGreaterEqual(len(before), 2)
        self.assertEqual(agent.cli("reload", "-restart", "-wait")[0], 0)
        self.assertEqual(sockets(), before)
        for _, _, connect in self.both():
            until(lambda: self.assert_resolves(connect()) is None, "web resolves")

    def test_the_plain_port_may_be_off(self):
        agent = self.start()
        agent.stop()
        agent.start(ports={**agent.settings["ports"], "dns": -1, "dns_https": -1})
        until(lambda: self.assert_resolves(self.dot()) is None, "web resolves")
        self.assertFalse(support.answers(agent.dns_port))


class OverTls(EncryptedDnsTest):
    def test_alpn_selects_dot_or_nothing(self):
        self.start()
        for offered, selected in ((), None), (("dot",), "dot"), (("h2", "dot"), "dot"), (("h2",), None):
            connection = self.dot(self.context(*offered))
            self.assertEqual(connection.socket.selected_alpn_protocol(), selected)
            self.assert_resolves(connection)

    def test_framing_is_independent_of_records(self):
        self.start()
        connection = self.dot()
        connection.send(*(wire.query(WEB, ident=i) for i in range(2000)))
        self.assertEqual([wire.Head(connection.receive()).ident for _ in range(2000)], list(range(2000)))
        for byte in wire.framed(wire.query(WEB)):
            connection.socket.sendall(bytes([byte]))
        self.assertEqual(addresses_in(connection.receive()), [WEB_ADDRESS])

    def test_a_client_that_has_finished_sending_gets_its_answers(self):
        outside = self.enterContext(upstream.Upstream())
        outside.hold = threading.Event()
        self.start(recursors=[outside.address], dns_config=upstream.PATIENT)
        connection = self.dot()
        connection.send(wire.query("slow.example.com"))
        socket.socket.shutdown(connection.socket, socket.SHUT_WR)
        until(lambda: outside.asked("slow.example.com"), "the query is forwarded")
        outside.hold.set()
        self.assertEqual(wire.rcode(connection.receive()), wire.NXDOMAIN)
        self.assertEqual(connection.socket.recv(1), b"")


if __name__ == "__main__":
    support.main()
