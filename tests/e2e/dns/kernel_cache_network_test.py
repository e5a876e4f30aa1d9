"""The kernel cache with containers, NAT, firewalls and XDP."""
import itertools
import re
import socket

from tests import support
from tests.support import namespace, until, upstream, veth, wire
from tests.support.guide import Guide, redirect_command
from tests.support.kernel_cache import ANYWHERE, QUERY, NetworkTest, addresses_in
from tests.support.xdp_agents import ETH_P_ALL, as_nobody


class Loopback(NetworkTest):
    def test_behind_a_redirect_and_a_stateful_firewall(self):
        agent = self.start(addresses={"dns": "127.0.0.1 ::1"})
        self.nft(f"""chain out {{ type nat hook output priority -100; udp dport 53 redirect to :{agent.dns_port}; }}
                     chain in {{ type filter hook input priority 0; policy drop; ct state established accept;
                                 meta l4proto tcp accept; udp dport {agent.dns_port} accept; }}""")
        for server in "127.0.0.1", "127.0.0.53", "::1":
            with self.subTest(server=server):
                self.assertEqual(addresses_in(self.wait_for_hit(server=server, port=53)), ["192.0.2.7"])
                self.wait_for_hit(server=server.replace("53", "1"))
        # musl does not connect its socket, and compares the source of the response.
        with socket.socket(type=socket.SOCK_DGRAM) as asker:
            asker.settimeout(wire.SECONDS)
            before = self.count()
            until(lambda: self.assertEqual((asker.sendto(QUERY, ("127.0.0.53", 53)), asker.recvfrom(4096)[1])[1], ("127.0.0.53", 53))
                  or self.count() > before, "the kernel answers", strict=True)

    def test_behind_nat_that_changes_the_address(self):
        _, _, number = self.connect()
        own, cluster_ip = veth.server_address(number), veth.client_address(number)
        for listen, target in (f"127.0.0.1 {own}", f"dnat ip to {own}"), ("0.0.0.0", "redirect to "):
            with self.subTest(target=target):
                agent = self.start(addresses={"dns": listen})
                self.nft(f"chain out {{ type nat hook output priority -100; udp dport 53 {target}:{agent.dns_port}; }}")
                self.assertEqual(addresses_in(self.wait_for_hit(server=cluster_ip, port=53)), ["192.0.2.7"])
                veth.sh("nft flush ruleset")

    def test_only_addresses_that_dns_listens_on_are_answered(self):
        _, link, number = self.connect()
        own = veth.server_address(number)
        self.start(addresses={"dns": f"127.0.0.1 {own} {veth.server_address(number, 6)}"})
        for server in "127.0.0.1", own, veth.server_address(number, 6):
            self.wait_for_hit(server=server)
        for where in {"server": "127.0.0.2"}, {"server": "::1"}, {"port": 53}:
            self.assertRaises(ConnectionRefusedError, self.ask, **where)
        with socket.socket(type=socket.SOCK_DGRAM) as asker:
            asker.settimeout(wire.SECONDS)
            asker.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, link.encode())
            asker.sendto(QUERY, (own, self.agent.dns_port))
            self.assertEqual(addresses_in(asker.recv(4096)), ["192.0.2.7"])

    def test_a_link_local_address_is_left_to_the_socket(self):
        _, link, _ = self.connect()
        veth.sh(f"ip address add fe80::53/64 dev {link} nodad")
        self.start(addresses=ANYWHERE)
        self.wait_for_hit()
        with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as asker:
            asker.settimeout(wire.SECONDS)
            for _ in range(3):
                asker.sendto(QUERY, ("fe80::53", self.agent.dns_port, 0, socket.if_nametoindex(link)))
                self.assertEqual(addresses_in(asker.recv(4096)), ["192.0.2.7"])

    def test_a_client_that_the_firewall_blocks_gets_nothing(self):
        agent = self.start()
        for source in "127.0.0.1", "127.0.0.7":
            self.wait_for_hit(source=source)
        self.nft(f"chain in {{ type filter hook input priority 0; ip saddr 127.0.0.7 udp dport {agent.dns_port} drop; }}")
        until(lambda: not self.is_answered(source="127.0.0.7"), "the rule applies")
        self.wait_for_hit()
        self.assertFalse(self.is_answered(source="127.0.0.7"))

    def test_two_agents_answer_for_themselves(self):
        first = self.start()
        self.wait_for_hit()
        self.start().register("web", "192.0.2.8", ID="web-0")
        self.assertEqual(addresses_in(self.wait_for_hit()), ["192.0.2.8"])
        self.agent.stop()
        self.agent = first
        self.assertEqual(addresses_in(self.wait_for_hit()), ["192.0.2.7"])


class Containers(NetworkTest):
    def test_with_finished_and_unfinished_checksums(self):
        container, link, number = self.connect()
        self.start([link], addresses=ANYWHERE)
        # Without receive offload, the container verifies each checksum that is not left unfinished.
        container.sh(f"ethtool -K {link} rx off")
        for theirs, ours, version in itertools.product(["off", "on"], ["off", "on"], [4, 6]):
            with self.subTest(theirs=theirs, ours=ours, version=version):
                container.sh(f"ethtool -K {link} tx {theirs}")
                veth.sh(f"ethtool -K {link} tx {ours}")
                reply = self.wait_for_hit(server=veth.server_address(number, version), network=container)
                self.assertEqual(addresses_in(reply), ["192.0.2.7"])

    def test_frames_that_it_must_not_answer(self):
        container, link, number = self.connect()
        self.start([link], addresses=ANYWHERE)
        self.wait_for_hit(server=veth.server_address(number), network=container)
        head = veth.ethernet(veth.server_mac(number), veth.client_mac(number), veth.IPV4)
        ends = (veth.client_address(number), 4000), (veth.server_address(number), self.agent.dns_port)
        good = head + veth.packet(*ends, QUERY)
        flipped = lambda at: good[:at] + bytes([good[at] ^ 2]) + good[at + 1:]
        with container.inside():
            raw = self.enterContext(socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ETH_P_ALL)))
        raw.bind((link, 0))
        before = self.count()
        for frame in (flipped(5), flipped(11), flipped(24), flipped(40), flipped(42), good[:-1],
                      head + veth.packet(*ends, QUERY, b"\1\1\1\0"), good[:12] + b"\x81\0\0\5" + good[12:],
                      head + veth.packet(("10.77.0.1", 4000), ends[1], QUERY)):
            raw.send(frame)
        self.assertEqual(self.count(), before)
        until(lambda: raw.send(good) and self.count() > before, "the unchanged frame is answered")

    def test_on_a_bridge_with_a_redirect_and_a_port_that_is_added_later(self):
        self.add_docker0()
        agent = self.start(["docker0"], addresses=ANYWHERE)
        self.nft(f"chain in {{ type nat hook prerouting priority -100; udp dport 53 dnat ip to 172.17.0.1:{agent.dns_port}; }}")
        container, _ = self.connect_to_docker0()
        until(lambda: self.is_answered(server="172.17.0.1", network=container), "the bridge forwards")
        for where in {"server": "172.17.0.1"}, {"server": "172.17.0.1", "port": 53}, {"server": "10.96.0.10", "port": 53}:
            with self.subTest(**where):
                self.assertEqual(addresses_in(self.wait_for_hit(network=container, **where)), ["192.0.2.7"])
        self.assertEqual(self.state()["attached_docker0"], "1")

    def test_behind_nat_to_an_agent_that_listens_only_on_loopback(self):
        container, link, number = self.connect()
        agent = self.start([link], addresses={"dns": "127.0.0.1"})
        veth.sh(f"sysctl -qw net.ipv4.conf.{link}.route_localnet=1")
        self.nft(f"chain in {{ type nat hook prerouting priority -100; udp dport 53 dnat ip to 127.0.0.1:{agent.dns_port}; }}")
        reply = self.wait_for_hit(server=veth.server_address(number), port=53, network=container)
        self.assertEqual((addresses_in(reply), list(self.doctor())), (["192.0.2.7"], ["kernel-cache"]))

    def test_the_guides_redirect_serves_this_machine_and_a_container_and_spares_the_recursors(self):
        self.add_docker0()
        container, _ = self.connect_to_docker0()
        guide = Guide("dns-forwarding").section("Docker containers")
        self.addCleanup(veth.sh, "nft flush ruleset")
        veth.sh(redirect_command())
        recursor = self.enterContext(upstream.Upstream(host="127.0.0.2", port=53))
        recursor.add("www.example.com", "A", wire.record("www.example.com", "A", 100, socket.inet_aton("192.0.2.80")))
        [addresses] = re.findall(r'dns = "(.*)"', guide.block("addresses", "hcl"))
        self.start(["lo", "docker0"], addresses={"dns": addresses}, ports={"dns": 8600}, recursors=["127.0.0.2"])
        until(lambda: self.is_answered(server="172.17.0.1", network=container), "the bridge forwards")
        for where in {"server": "127.0.0.1"}, {"server": "172.17.0.1"}, {"server": "172.17.0.1", "network": container}:
            with self.subTest(**where):
                self.assertEqual(addresses_in(self.wait_for_hit(port=53, **where)), ["192.0.2.7"])
                self.assertEqual(addresses_in(self.wait_for_hit(wire.query("www.example.com"), port=53, **where)), ["192.0.2.80"])
        self.assertEqual(container.sh("dig +short +tcp @172.17.0.1 web.service.consul"), "192.0.2.7\n")

    def test_a_query_that_nat_sends_elsewhere_is_not_answered(self):
        container, link, number = self.connect("cali")
        agent = self.start(["cali*"], addresses=ANYWHERE)
        where = {"server": veth.server_address(number), "network": container}
        self.wait_for_hit(**where)
        self.nft(f"chain in {{ type nat hook prerouting priority -100; iifname {link} udp dport {agent.dns_port} redirect to :9; }}")
        until(lambda: not self.is_answered(**where), "the rule applies")
        self.assertFalse(any(self.is_answered(**where) for _ in range(3)))


class Xdp(NetworkTest):
    def start_with_xdp(self, mode):
        self.container, self.link, self.number = self.connect()
        self.start([self.link], {"xdp": [self.link], "xdp_mode": mode, "threads": 1}, addresses=ANYWHERE,
                   prefix=as_nobody("bpf", "net_admin", "net_raw", "ipc_lock"))

    def taken(self):
        return int(self.agent.get("agent/self")["Stats"][f"xdp_{self.link}"]["queries"])

    def wait_for_xdp_hit(self, version):
        """Once AF_XDP takes a client's queries, the tc program sees none of them."""
        where = {"server": veth.server_address(self.number, version), "network": self.container}
        before = self.taken()
        until(lambda: self.ask(wire.query("consul", "SOA"), **where) and self.taken() > before, "AF_XDP answers")
        self.assertEqual(addresses_in(self.wait_for_hit(**where)), ["192.0.2.7"])

    def test_it_answers_in_generic_mode(self):
        self.start_with_xdp("generic")
        for version in 4, 6:
            self.wait_for_xdp_hit(version)

    def test_a_veth_needs_a_program_at_its_other_end(self):
        self.start_with_xdp("auto")
        where = {"server": veth.server_address(self.number), "network": self.container}
        until(lambda: self.ask(wire.query("consul", "SOA"), **where) and self.taken() > 0, "AF_XDP answers")
        self.assert_never_hit(**where)
        until(lambda: "kernel-cache" not in self.doctor(), "the cache is not called in use")
        self.assertIn("other end has no XDP program", self.doctor()["kernel-cache-unused"]["What"])
        with self.container.inside():
            self.enterContext(support.Agent({"addresses": ANYWHERE, "dns_config": {"xdp": [self.link]}}))
        for version in 4, 6:
            self.wait_for_xdp_hit(version)
        until(lambda: list(self.doctor()) == ["kernel-cache"], "the cache is in use")


if __name__ == "__main__":
    namespace.enter()
    support.main()
