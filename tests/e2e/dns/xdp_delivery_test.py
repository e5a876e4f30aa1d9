"""AF_XDP sends a response only if it arrives as that of a socket would."""
import re
import socket

from tests import support
from tests.support import namespace, until, veth, wire
from tests.support.polling import within_polls
from tests.support.xdp_agents import QUERY, SECONDS, XdpTest

FAR = {version: veth.client_address(200, version) for version in (4, 6)}
BIG = wire.query("big.service.consul", edns=wire.opt(4096))


class DeliveryTest(XdpTest):
    def change(self, command, undo):
        veth.sh(command)
        self.addCleanup(veth.sh, undo)

    def address(self, version):
        return veth.server_address(self.number, version)

    def wait_for_problem(self, reason):
        until(lambda: reason in self.state()["problem"], lambda: f"the problem {reason!r}; {self.state()}", SECONDS)
        self.assertIn(reason, self.agent.log(500))
        self.assertIn(reason, self.doctor()["xdp-fallback"]["What"])


class Sizes(DeliveryTest):
    def start_with(self, instances):
        """The response to BIG then takes 47 bytes, and 16 for each instance."""
        services = [{"name": "big", "id": f"big{i}", "address": f"192.0.2.{i}"} for i in range(instances)]
        self.start(definitions={"big.json": {"services": services}})
        until(lambda: wire.Head(self.ask(BIG)).answers == instances, "all instances", SECONDS)

    def move_clients_behind_a_router(self, mtu):
        router, far = self.clients, self.enterContext(veth.Network())
        with router.inside():
            far.connect("far", 200)
        for link in "far", self.link:
            router.sh(f"ip address add fe80::1/64 dev {link} nodad")  # For neighbor discovery.
        router.sh(f"ip link set far mtu {mtu}\nsysctl -q net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1")
        for version in 4, 6:
            far.sh(f"ip route add default via {veth.server_address(200, version)}")
            veth.sh(f"ip route replace {FAR[version]} via {veth.client_address(self.number, version)}")
        self.clients = far

    def check_path_mtu(self, version, mtu, instances):
        self.start_with(instances)
        self.move_clients_behind_a_router(mtu)
        server = self.address(version)
        self.wait_until_taken(server=server)
        with self.udp(server) as asker:
            asker.send(BIG)  # The router drops the response, and says why.
        # Some kernels lock a small IPv4 path MTU at a higher value, and let routers fragment.
        until(lambda: re.search(f"mtu ({mtu}|lock) ", veth.sh(f"ip route get {FAR[version]}")), "the path MTU is known", SECONDS)
        self.assertEqual(wire.Head(self.ask(BIG, server=server)).answers, instances)

    def test_an_ipv4_path_mtu_applies_to_the_next_response(self):
        self.check_path_mtu(4, 576, 32)

    def test_an_ipv6_path_mtu_applies_to_the_next_response(self):
        self.check_path_mtu(6, 1280, 75)

    def leaves_through_the_socket(self, message, **where):
        before = self.metric("large_responses_total")
        return self.is_taken(message, **where) and self.metric("large_responses_total") > before

    def test_the_ipv6_mtu_of_the_interface_applies(self):
        self.start_with(75)
        server = self.address(6)
        self.wait_until_taken(server=server)
        self.assertFalse(self.leaves_through_the_socket(BIG, server=server))
        veth.sh(f"sysctl -q net.ipv6.conf.{self.link}.mtu=1280")
        within_polls(lambda: self.leaves_through_the_socket(BIG, server=server), "the MTU applies", 3)

    def test_responses_that_routers_may_fragment_leave_through_the_socket(self):
        self.start()
        self.wait_until_taken()
        veth.sh(f"ip route add {self.client} dev {self.link} mtu lock 1400")
        until(lambda: self.leaves_through_the_socket(QUERY), "the lock applies", SECONDS)
        veth.sh(f"ip route del {self.client}")
        until(lambda: self.is_taken() and not self.leaves_through_the_socket(QUERY), "the lock is gone", SECONDS)
        self.change("sysctl -q net.ipv4.ip_no_pmtu_disc=1", "sysctl -q net.ipv4.ip_no_pmtu_disc=0")
        until(lambda: self.leaves_through_the_socket(QUERY), "the sysctl applies", SECONDS)


class HopLimits(DeliveryTest):
    def hop_limit(self, version):
        """That of a response that AF_XDP has sent; None if the socket has."""
        before = self.metric("responses_total")
        with self.udp(self.address(version)) as asker:
            ip_recvttl = 12
            option = (socket.IPPROTO_IP, ip_recvttl) if version == 4 else (socket.IPPROTO_IPV6, socket.IPV6_RECVHOPLIMIT)
            asker.setsockopt(*option, 1)
            asker.send(QUERY)
            (_, _, value), = asker.recvmsg(512, 64)[1]
        return memoryview(value).cast("i")[0] if self.metric("responses_total") > before else None

    def wait_for(self, limits):
        until(lambda: (self.hop_limit(4), self.hop_limit(6)) == limits, f"the hop limits {limits}", SECONDS)

    def test_they_follow_the_sysctls_and_the_route(self):
        self.start()
        self.wait_for((64, 64))
        self.change(f"sysctl -q net.ipv4.ip_default_ttl=200 net.ipv6.conf.{self.link}.hop_limit=255",
                    "sysctl -q net.ipv4.ip_default_ttl=64")
        self.wait_for((200, 255))
        for version, limit in (4, 1), (6, 9):
            veth.sh(f"ip route add {veth.client_address(self.number, version)} dev {self.link} hoplimit {limit}")
        self.wait_for((1, 9))


class Policies(DeliveryTest):
    def test_rules_that_a_lookup_cannot_evaluate_are_left_to_the_kernel(self):
        self.start()
        rows = [(4, "fwmark 7", "fwmark"), (6, "fwmark 7", "fwmark"), (4, "fwmark 0/1", "fwmark"),
                (4, "not to 192.0.2.1 fwmark 7", "fwmark"), (4, "tos 0x10", "tos"),
                (4, f"to {self.client} iif lo sport {self.agent.dns_port} dport 1024-2047", "dport")]
        for version, rule, selector in rows:
            with self.subTest(rule, version=version):
                self.wait_until_taken(server=self.address(version))
                until(lambda: not self.state()["problem"], "no problem", SECONDS)
                passed = self.count("passed_policy")
                veth.sh(f"ip -{version} rule add pref 50 {rule} lookup 7")
                try:
                    self.wait_for_problem(f"IPv{version} routing rule 50 depends on {selector}")
                    until(lambda: not self.is_taken(server=self.address(version))
                          and self.count("passed_policy") > passed, "the reason is counted", SECONDS)
                    self.wait_until_taken(server=self.address(10 - version))
                finally:
                    veth.sh(f"ip -{version} rule del pref 50")

    def test_a_rule_for_all_responses_means_sockets(self):
        self.change("ip rule add pref 50 fwmark 7 lookup 7", "ip rule del pref 50")
        self.start(addresses={"dns": f"127.0.0.1 {self.server}"})
        self.wait_for_fallback("depends on fwmark")
        self.assertNotIn("AF_XDP answers", self.agent.log(500))

    def test_policies_for_other_packets_change_nothing(self):
        for rule in "from 192.0.2.0/24", f"iif {self.link}", f"oif {self.link}", "ipproto tcp", "sport 7":
            self.change(f"ip rule add pref 50 {rule} fwmark 7 lookup 7", "ip rule del pref 50")
        self.change("ip xfrm policy add dir out proto tcp action block\nip xfrm policy add dir fwd action block\n"
                    f"ip xfrm policy add dir out dst {self.client}", "ip xfrm policy flush")
        self.start()
        self.wait_until_taken()
        self.assertEqual(self.state()["problem"], "")
        self.change("ip rule add pref 50 to 192.0.2.0/24 fwmark 7 lookup 7", "ip rule del pref 50")
        self.wait_for_problem("depends on fwmark")
        self.wait_until_taken()

    def test_a_rule_for_the_agents_user_is_followed(self):
        second, number = self.connect()
        veth.sh("sysctl -q net.ipv4.conf.all.rp_filter=0")
        self.clients.sh(f"sysctl -q net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.{second}.rp_filter=0")
        self.start()
        self.wait_until_taken()
        self.change(f"ip route add default via {veth.client_address(number)} table 8\n"
                    f"ip rule add pref 50 to {self.client} uidrange 0-0 lookup 8", "ip rule del pref 50")
        until(lambda: not self.is_taken() and self.count("passed_route"), "the rule applies", SECONDS)

    def test_ipsec_policies_are_left_to_the_kernel(self):
        self.start()
        self.addCleanup(veth.sh, "ip xfrm policy flush")
        port = self.agent.dns_port
        for version, policy in ((4, f"dir out dst {self.client} proto udp sport {port} tmpl proto esp"),
                                (6, f"dir in src {veth.client_address(self.number, 6)} action block")):
            with self.subTest(policy):
                self.wait_until_taken(server=self.address(version))
                until(lambda: not self.state()["problem"], "no problem", SECONDS)
                taken, passed = self.count(), self.count("passed_policy")
                veth.sh(f"ip xfrm policy add {policy}")
                self.wait_for_problem("IPsec policy")
                with self.udp(self.address(version)) as asker:
                    until(lambda: asker.send(QUERY) and self.count("passed_policy") > passed, "it is passed", SECONDS)
                self.assertEqual(self.count(), taken)
                veth.sh("ip xfrm policy flush")


class Transmission(DeliveryTest):
    queues = 4

    def test_queues_without_a_transmit_side_stay_with_the_sockets(self):
        veth.sh(f"ethtool -L {self.link} rx 4 tx 2")
        self.start()
        self.wait_for_problem(f"only 2 of the 4 receive queues of {self.link} have a transmit queue")
        self.wait_until_taken()
        self.assertEqual({self.is_taken() for _ in range(40)}, {True, False})
        veth.sh(f"ethtool -L {self.link} tx 4")
        until(lambda: self.count("bound_queues") == 4, "all queues are bound", SECONDS)
        self.assertEqual(list(self.doctor()), ["xdp"])

    def test_a_ring_that_does_not_drain_falls_back_until_the_link_changes(self):
        for run in veth.sh, self.clients.sh:
            run(f"ethtool -L {self.link} rx 1 tx 1")
        # AF_XDP bypasses the queueing discipline of its own interface, but not that of a bridge's port.
        port, self.link = self.link, f"bridge{self.number}"
        veth.sh(f"ip link add {self.link} address {veth.server_mac(self.number)} up type bridge\n"
                f"ip address flush {port}\nip link set {port} master {self.link}\n"
                f"ip address add {self.server}/24 dev {self.link}")
        self.start({"xdp_mode": "generic"})
        self.wait_until_taken()
        veth.sh(f"tc qdisc add dev {port} root tbf rate 8bit burst 200 limit 10000000")
        with self.udp() as asker:
            for _ in range(3000):
                asker.send(QUERY)
        self.wait_for_problem(f"the transmit ring of queue 0 of {self.link} does not drain")
        veth.sh(f"tc qdisc del dev {port} root")
        self.assertEqual((self.is_taken(), self.state()["mode"]), (False, "sockets"))
        veth.sh(f"ip link set {self.link} mtu 1400")
        self.wait_until_taken()

    def test_a_macvlan_is_refused(self):
        lower, self.link = self.link, f"macvlan{self.number}"
        veth.sh(f"ip address flush {lower}\nip link add {self.link} link {lower} up type macvlan\n"
                f"ip address add {self.server}/24 dev {self.link}")
        self.start({"xdp_mode": "generic"})
        self.wait_for_fallback("is of type macvlan")
        self.assertFalse(self.is_taken())
        self.assertNotIn("AF_XDP answers", self.agent.log(500))


if __name__ == "__main__":
    namespace.enter()
    support.main()
