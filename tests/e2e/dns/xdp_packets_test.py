"""Which packets AF_XDP takes and which it passes to the kernel, and where its responses go."""
import json
import socket
import struct

from tests import support
from tests.support import namespace, until, upstream, veth, wire
from tests.support.polling import within_polls
from tests.support.xdp_agents import QUERY, SECONDS, WEB, XdpTest

IP_AT, UDP_AT = 14, 34
ANYCAST, REMOTE = "203.0.113.53", "198.51.100.9"


def flipped(frame, at):
    return frame[:at] + bytes([frame[at] ^ 1]) + frame[at + 1:]


class Packets(XdpTest):
    def exchange(self, frame, asker):
        """The IDs of the responses to the frame. A query on the same socket marks the end."""
        with self.raw() as raw:
            raw.send(frame)
        # With IP options it takes the kernel's path, and so cannot overtake the frame.
        with self.raw() as raw:
            raw.send(self.frame(wire.query(WEB, ident=99), asker.getsockname()[1], options=bytes(4)))
        return list(iter(lambda: wire.Head(asker.recv(4096)).ident, 99))

    def test_both_families_are_answered_and_reported(self):
        self.start()
        for version in 4, 6:
            server = veth.server_address(self.number, version)
            self.wait_until_taken(server=server)
            # The client's kernel verifies the checksums, of odd and even lengths.
            for name in WEB, "x" + WEB, ".":
                self.assertTrue(self.is_taken(wire.query(name), server=server), name)
            self.assertTrue(self.ask(server=server).endswith(socket.inet_aton("192.0.2.7")))
        self.assertEqual(self.metric("responses_total"), self.count())
        self.assertEqual(self.metric("mode", 'mode="copy"'), 1)
        self.assertEqual(self.metric("kernel_events_total", 'event="rx_dropped"'), 0)
        self.assertIn("bypass the firewall", self.agent.log(500))
        note, = self.doctor().values()
        self.assertEqual(note["Status"], "note")
        self.assertRegex(note["What"] + note["Means"], r"copy mode.*bypass the firewall.*\d+ next_hop")

    def test_the_shortest_query_is_answered_despite_padding(self):
        self.start()
        self.wait_until_taken()
        before = self.count()
        with self.udp() as asker, self.raw() as raw:
            raw.send(self.frame(wire.query(".", "NS"), asker.getsockname()[1]).ljust(64, b"\xff"))
            self.assertEqual(asker.recv(4096), self.ask(wire.query(".", "NS")))
        self.assertEqual(self.count(), before + 2)

    def test_odd_packets_go_to_the_kernel(self):
        self.start()
        self.wait_until_taken()
        with self.udp() as asker:
            port = asker.getsockname()[1]
            good = self.frame(port=port)
            padded = wire.query(WEB, edns=wire.opt(options=wire.option(wire.PADDING, bytes(600))))
            rows = [("checksum", flipped(good, len(good) - 10), []),
                    ("checksum", flipped(good, IP_AT + 8), []),
                    ("length", good[:-1], []),
                    ("length", flipped(good, UDP_AT + 4), []),
                    ("length", self.frame(QUERY[:11], port), []),
                    ("length", self.frame(padded, port), [1]),
                    ("vlan", good[:12] + struct.pack("!HH", 0x8100, 5) + good[12:], []),
                    ("other", flipped(good, 5), []),
                    ("ip_options", self.frame(port=port, options=b"\1\1\1\0"), [1])]
            for row, (reason, frame, responses) in enumerate(rows):
                with self.subTest(row=row, reason=reason):
                    taken, passed = self.count(), self.count(f"passed_{reason}")
                    self.assertEqual(self.exchange(frame, asker), responses)
                    self.assertEqual(self.count(), taken)
                    self.assertGreater(self.count(f"passed_{reason}"), passed + (reason == "ip_options"))
            with self.raw() as raw:
                raw.send(good[:UDP_AT + 6] + bytes(2) + good[UDP_AT + 8:])
            self.assertEqual((wire.Head(asker.recv(4096)).answers, self.count()), (1, taken + 1), "no checksum")

    def test_fragments_and_extension_headers_are_answered_by_the_kernel(self):
        self.start()
        large = wire.query(WEB, edns=wire.opt(options=wire.option(wire.PADDING, bytes(2000))))
        for version in 4, 6:
            server = veth.server_address(self.number, version)
            self.wait_until_taken(server=server)
            self.assertFalse(self.is_taken(large, server=server))
        self.assertEqual(self.count("passed_fragment"), 4)
        with self.udp(server) as asker, self.raw() as raw:
            raw.send(self.frame(port=asker.getsockname()[1], version=6, options=bytes([veth.UDP, 0, 1, 4, 0, 0, 0, 0])))
            self.assertEqual(wire.Head(asker.recv(4096)).answers, 1)
        self.assertEqual(self.count("passed_ip_options"), 1)

    def test_unfinished_checksums_are_answered_by_the_kernel(self):
        self.start()
        self.wait_until_taken()
        self.clients.sh(f"ethtool -K {self.link} tx on")
        self.assertFalse(self.is_taken())
        self.assertEqual(self.metric("passed_total", 'reason="checksum"'), 1)

    def test_only_addresses_that_dns_listens_on_are_taken(self):
        self.start(addresses={"dns": f"127.0.0.1 {self.server} {ANYCAST}"})
        other = self.server + "0"
        veth.sh(f"ip address add {other}/24 dev {self.link}")
        self.clients.sh(f"ip route add {ANYCAST} via {self.server}")
        self.wait_until_taken()
        with self.assertRaises(ConnectionRefusedError):
            self.ask(server=other)
        veth.sh(f"ip address add {ANYCAST}/32 dev lo")
        self.wait_until_taken(server=ANYCAST)
        veth.sh(f"ip address del {ANYCAST}/32 dev lo")

        def is_passed():
            before = self.count()
            with self.udp(ANYCAST) as asker:
                asker.send(QUERY)
            self.ask()
            return self.count() == before + 1
        until(is_passed, "the removed address is passed", SECONDS)

    def test_a_redirected_port_stays_with_the_kernel(self):
        self.start()
        veth.sh(f"""nft 'table ip dns {{ chain in {{ type nat hook prerouting priority dstnat; \
                    udp dport 53 redirect to :{self.agent.dns_port}; }}; }}'""")
        self.addCleanup(veth.sh, "nft delete table ip dns")
        self.wait_until_taken()
        self.assertFalse(self.is_taken(port=53))

    def test_responses_follow_the_route(self):
        self.start()
        self.assertEqual(veth.sh("sysctl -n net.ipv4.ip_forward"), "0\n")
        second, number = self.connect()
        veth.sh(f"sysctl -q net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.{self.link}.rp_filter=0")
        self.clients.sh(f"sysctl -q net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.{second}.rp_filter=0\n"
                        f"ip address add {REMOTE}/32 dev lo")
        veth.sh(f"ip route replace {REMOTE} via {self.client}")
        self.wait_until_taken(source=REMOTE)

        gateway = self.server + "54"
        veth.sh(f"ip neighbor add {gateway} lladdr 02:00:00:00:00:aa dev {self.link}\n"
                f"ip route replace {REMOTE} via {gateway}")
        for mac in "02:00:00:00:00:aa", "02:00:00:00:00:bb":
            veth.sh(f"ip neighbor replace {gateway} lladdr {mac} dev {self.link}")

            def goes_there():
                before = self.count()
                with self.raw() as raw:
                    raw.send(self.frame(source=REMOTE))
                    while socket.inet_aton(REMOTE) != (response := raw.recv(4096))[30:34]:
                        pass
                return self.count() > before and response.startswith(veth.ethernet(mac, veth.server_mac(self.number), veth.IPV4))
            # Sooner than the regular refresh.
            within_polls(goes_there, f"a response to {mac}", 3)

        veth.sh(f"ip route add default via {veth.client_address(number)} table 7\nip rule add from {self.server} to {REMOTE} lookup 7")
        until(lambda: not self.is_taken(source=REMOTE) and self.count("passed_route"), "the rule applies", SECONDS)
        self.wait_until_taken()

    def test_a_spoofed_local_source_gets_no_response(self):
        self.start()
        self.wait_until_taken()
        taken = self.count()
        with self.raw() as raw:
            for source in "127.0.0.1", self.server, "224.0.0.1", "0.0.0.0", self.server + "55":
                before = self.count("passed_route")
                until(lambda: raw.send(self.frame(source=source)) and self.count("passed_route") > before,
                          f"{source} is passed", SECONDS)
        self.assertEqual(self.count(), taken)

    def test_a_client_with_a_new_mac_address_loses_no_query(self):
        self.start()
        for last in range(0xa0, 0xa4):
            self.wait_until_taken()
            self.clients.sh(f"ip link set {self.link} address 02:00:00:00:00:{last:x}")
            self.assertEqual(wire.Head(self.ask()).answers, 1)

    def test_a_stale_neighbor_is_verified(self):
        self.start()
        self.wait_until_taken()
        veth.sh(f"ip neighbor replace {self.client} lladdr {veth.client_mac(self.number)} dev {self.link} nud stale")
        self.clients.sh(f"ip neighbor replace {self.server} lladdr {veth.server_mac(self.number)} dev {self.link}")
        passed = self.count("passed_next_hop")
        until(lambda: self.is_taken() and "STALE" not in veth.sh(f"ip neighbor show {self.client}"),
                  "the kernel verifies it", SECONDS, pause=0.2)
        self.assertEqual(self.count("passed_next_hop"), passed)

    def test_large_and_late_responses_leave_from_the_address_asked(self):
        recursor = self.enterContext(upstream.Upstream())
        recursor.add("a.example", "A", wire.record("a.example", "A", 60, bytes(4)))
        services = [{"name": name, "id": f"{name}{i}", "address": f"192.0.2.{i}"}
                    for name, count in (("large", 200), ("medium", 60)) for i in range(count)]
        self.start(definitions={"many.json": {"services": services}}, recursors=[recursor.address])
        second = self.server + "0"
        veth.sh(f"ip address add {second}/24 dev {self.link}")
        self.wait_until_taken(server=second)

        def answers(name):
            return wire.Head(self.ask(wire.query(name, edns=wire.opt(8192)), server=second)).answers
        until(lambda: answers("large.service.consul") == 200 and answers("medium.service.consul") == 60,
                  "all instances", SECONDS)
        taken, large = self.count(), self.metric("large_responses_total")
        self.assertEqual([answers(name) for name in ("large.service.consul", "medium.service.consul", "a.example")],
                         [200, 60, 1])
        self.assertEqual((self.count(), self.metric("large_responses_total")), (taken + 3, large + 1))
        veth.sh(f"ip route add {self.client} dev {self.link} mtu lock 600")
        until(lambda: answers("medium.service.consul") == 60 and self.metric("large_responses_total") > large + 1,
                  "the route's MTU applies", SECONDS)

    def test_responses_at_the_limit_of_the_mtu_and_of_the_frame_arrive(self):
        recursor = self.enterContext(upstream.Upstream())
        # Only this mode allows an MTU that is larger than a frame.
        self.start({"xdp_mode": "generic"}, recursors=[recursor.address])
        for mtu, version, limit in (1500, 4, 1472), (1500, 6, 1452), (9000, 4, 3798), (9000, 6, 3778):
            for run in self.clients.sh, veth.sh:
                run(f"ip link set {self.link} mtu {mtu}")
            server = veth.server_address(self.number, version)
            for size in limit, limit + 1:
                name = f"s{size}.example"
                query = wire.query(name, "TXT", edns=wire.opt(4096))
                rest = size - len(query) - 12
                recursor.add(name, "TXT", wire.record(name, "TXT", 60, (b"\1x" * rest)[:rest - rest % 2] + bytes(rest % 2)))

                def is_sent_as_expected():
                    counter = "responses_total" if size == limit else "large_responses_total"
                    before = self.metric(counter)
                    return len(self.ask(query, server=server)) == size and self.metric(counter) == before + 1
                until(is_sent_as_expected, f"{size} bytes over IPv{version}", SECONDS)
        self.assertEqual(self.metric("send_failed_total") + self.metric("kernel_events_total", 'event="tx_invalid_descs"'), 0)

    def test_own_records_are_answered(self):
        self.start({"records": ["nas.example A 10.0.0.2", f"git.example CNAME {WEB}"]})
        self.wait_until_taken()
        taken = self.count()
        self.assertEqual([wire.Head(self.ask(wire.query(name))).answers for name in ("nas.example", "git.example")], [1, 2])
        until(lambda: self.count() >= taken + 2, "AF_XDP has taken both")

    def test_the_guards_see_the_clients_address(self):
        recursor = self.enterContext(upstream.Upstream())
        agent = self.start({"allow_recursion": ["192.0.2.0/24"]}, recursors=[recursor.address])
        self.wait_until_taken()
        config = json.loads((agent.folder / "config.json").read_text())
        config["dns_config"]["rate_limit"] = {"responses_per_second": 1, "errors_per_second": 0, "slip": 1}
        agent.write("config.json", {**config, "query_log": {"file": str(agent.folder / "queries"), "sample": 1}})
        veth.sh(f"{support.PHAROS} reload -http-addr=127.0.0.1:{agent.ports['http']}")
        taken = self.count()
        self.assertEqual(wire.rcode(self.ask(wire.query("a.example"))), wire.REFUSED)
        self.assertTrue(any([wire.Head(self.ask()).has(wire.TC) for _ in range(20)]))
        cookie = bytes(8)
        for _ in range(5):
            response = self.ask(wire.query(WEB, edns=wire.opt(options=wire.option(wire.COOKIE, cookie))))
            self.assertEqual(wire.Head(response).answers, len(cookie) > 8, "a valid cookie lifts the limit")
            cookie = wire.options(response)[wire.COOKIE]
        self.assertEqual(self.count(), taken + 26)
        until(lambda: (agent.folder / "queries").read_text().count(f'"{self.client}') == 26, "the log", SECONDS)


if __name__ == "__main__":
    namespace.enter()
    support.main()
