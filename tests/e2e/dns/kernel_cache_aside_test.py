"""The kernel cache leaves to the socket the queries for which it might not give the same result, and says so."""
import functools
import itertools
import socket
import time

from tests import support
from tests.support import namespace, tc_programs, until, veth, wire
from tests.support.kernel_cache import ANYWHERE, CAPABILITIES, QUERY, WEB, NetworkTest, addresses_in

INPUT = "chain in { type filter hook input priority 0; %s; }"
OUTPUT = "chain out { type filter hook output priority 0; %s; }"
REDIRECT = "chain redirected { type nat hook output priority -100; udp dport 53 redirect to :8600; }"


class NodeTest(NetworkTest):
    """An agent on port 8600, with the cache on loopback and on a bridge with a container."""

    prefix = CAPABILITIES

    def setUp(self):
        self.add_docker0()
        container, self.port = self.connect_to_docker0()
        self.start(["lo", "docker0"], addresses=ANYWHERE, ports={"dns": 8600}, prefix=self.prefix)
        self.bridged = {"server": "172.17.0.1", "network": container}
        until(lambda: self.is_answered(**self.bridged), "the bridge forwards")

    def replace_rules(self, chains):
        """Returns when the agent has read them."""
        veth.sh("nft flush ruleset")
        self.nft(INPUT.replace("chain in", "chain marker") % "meta length 1 drop")
        self.wait_until_aside("chain marker")
        veth.sh(f"nft 'flush ruleset; table inet test {{ {chains}; }}'")
        until(lambda: "chain marker" not in self.explain(), "the rules are read")

    def expect_hits_only(self, *names):
        for name, where in ("lo", {}), ("docker0", self.bridged):
            (self.wait_for_hit if name in names else self.assert_never_hit)(**where)
            self.assertEqual(self.state()[f"problem_{name}"] == "", name in names)


class OtherPrograms(NodeTest):
    def test_it_stands_aside_while_one_is_attached(self):
        kinds = {"filter": tc_programs.tc_filter, "last": tc_programs.tcx, "first": functools.partial(tc_programs.tcx, first=True)}
        for link, hook, kind in itertools.product([self.port, "docker0", "lo"], ["ingress", "egress"], kinds):
            with self.subTest(link=link, hook=hook, kind=kind):
                self.expect_hits_only("lo", "docker0")
                with kinds[kind](link, hook, tc_programs.NEXT):
                    self.wait_until_aside(f"{link} has another tc")
                    self.expect_hits_only("docker0" if link == "lo" else "lo")

    def test_doctor_names_the_one_port_on_which_a_program_ends_the_chain(self):
        other, _ = self.connect_to_docker0(3)
        with tc_programs.tcx(self.port, "ingress", tc_programs.PASS, first=True):
            until(lambda: self.is_answered(server="172.17.0.1", network=other), "the bridge forwards")
            self.wait_for_hit(server="172.17.0.1", network=other)
            self.wait_until_aside(f"on docker0 it stands aside where {self.port} has another tcx program")
            self.assertIn(self.port, self.doctor()["kernel-cache-partial"]["What"])

    def test_a_response_that_the_egress_drops_is_not_a_hit_and_its_query_reaches_the_socket(self):
        def attempt():
            self.wait_for_hit(**self.bridged)
            read = lambda: [self.count(), *map(self.agent.metric, [
                "pharos_dns_kernel_cache_send_failed_total", 'pharos_dns_queries_total{transport="udp"}'])]
            hits, failed, queries = read()
            with self.udp(**self.bridged) as asker, tc_programs.tcx(self.port, "egress", tc_programs.DROP):
                asker.send(QUERY)
                until(lambda: read()[2] > queries, "the socket gets the query")
            self.assertEqual(read()[0], hits)
            return read()[1] > failed
        until(attempt, "a query comes before the agent has found the program", strict=True)


class Firewall(NodeTest):
    def test_where_rules_may_tell_a_clients_queries_apart(self):
        raw = "chain raw { type filter hook %s priority raw; %s; }"
        for chains, hits in (
                (INPUT % "udp dport 8600 limit rate over 1000/second drop", []),
                (INPUT % "iif lo accept; udp dport { 53, 8000-9000 } meter m { ip saddr limit rate over 1000/second } drop", ["lo"]),
                (INPUT % "policy drop; meta l4proto tcp accept; limit rate 1000/second accept", []),
                (INPUT % "meta l4proto vmap { udp : jump more }" + "; chain more { udp length 999 drop; }", []),
                (INPUT % "udp dport 8600 jump more" + "; chain more { limit rate 1000/second return; drop; }", []),
                (INPUT % "udp sport & 1 == 1 ip saddr 10.9.9.9 drop", []),
                (OUTPUT % "oifname docker0 udp sport 8600 quota over 1 mbytes drop", ["lo"]),
                (raw % ("output", "udp sport 8600 notrack"), ["docker0"]),
                (raw % ("prerouting", "udp sport 8600 ct state invalid drop"), ["docker0"]),
                (INPUT % "udp sport 8600 ip daddr 127.0.0.9 drop", ["docker0"]),
                (INPUT % "ct status dnat accept; udp dport 8600 ip saddr 10.9.9.9 drop", ["docker0"]),
                ("chain in { type nat hook input priority 100; udp dport 8600 ip saddr 10.9.9.9 snat ip to 10.9.9.8; }", ["lo"]),
                # These concern other traffic, or have no effect.
                (INPUT % "tcp dport 22 limit rate over 1/minute drop; udp dport { 123, 500 } limit rate over 1/minute drop;"
                 "iifname eth9 limit rate over 1/minute drop; udp sport 67 udp dport 68 limit rate over 1/minute drop;"
                 "icmp type echo-request limit rate over 1/minute drop; limit rate 1/minute counter", ["lo", "docker0"]),
                (INPUT % "policy drop; ct state vmap { established : accept, invalid : drop }; iif lo accept;"
                 "ip saddr 172.17.0.0/16 udp dport 8600 accept" + ";" + OUTPUT % "udp dport { 53, 123 } counter accept", ["lo", "docker0"]),
                ("chain through { type filter hook forward priority 0; limit rate over 1/minute drop; }", ["lo", "docker0"])):
            with self.subTest(chains=chains):
                self.replace_rules(chains)
                self.expect_hits_only(*hits)

    def test_a_rule_for_a_source_port_applies(self):
        for chains in INPUT % "udp sport { 20000, 60000-60100 } drop", OUTPUT % "udp dport 20000 drop; udp dport 60000-60100 drop":
            self.replace_rules(chains)
            for where in {}, self.bridged:
                until(lambda: self.is_answered(source_port=30000, **where) and self.hit(source_port=30001, **where), "a hit")
                self.assertEqual([self.is_answered(source_port=port, **where) for port in (20000, 60050)], [False, False])
            self.assertIn("for source ports outside 20001-59999", self.explain())

    def test_an_established_flow_does_not_admit_new_ones(self):
        for where in {}, self.bridged:
            self.replace_rules(INPUT % "ct state established accept")
            with self.udp(**where) as old:
                exchange = lambda: old.send(QUERY) and old.recv(4096)
                exchange()
                self.replace_rules(INPUT % "ct state established accept; udp dport 8600 drop")
                before = self.count()
                until(lambda: exchange() and self.count() > before, "the kernel answers the old flow", strict=True)
                self.assertFalse(self.is_answered(**where))
            veth.sh("nft flush ruleset")

    def test_on_loopback_responses_that_get_a_mark_come_from_the_socket(self):
        self.replace_rules(OUTPUT % "udp sport 8600 meta mark set 1")
        self.assert_never_hit()
        self.assertIn("for responses that the firewall marks", self.explain())

    def test_an_address_that_nat_spreads_over_servers_is_left_to_the_socket(self):
        self.replace_rules("""chain spread { meta l4proto udp dnat ip to numgen inc mod 2 map { 0 : 172.17.0.1, 1 : 172.17.0.1 }; }
                              chain in { type nat hook prerouting priority -100; ip daddr 10.96.0.10 udp dport 8600 jump spread; }""")
        self.wait_for_hit(**self.bridged)
        self.assert_never_hit(**{**self.bridged, "server": "10.96.0.10"})
        self.assertIn("NAT spreads over several servers", self.explain())


class Iptables(NodeTest):
    prefix = []  # Only root can list the legacy tables of a kernel that has them built in.

    def test_dockers_rules_leave_it_on_and_a_rate_limit_stops_it(self):
        for program in "iptables-nft", "iptables-legacy", "ip6tables-nft", "ip6tables-legacy":
            with self.subTest(program=program):
                self.addCleanup(veth.sh, f"{program} -F; {program} -t nat -F")
                veth.sh(f"""{program} -t nat -N DOCKER; {program} -t nat -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
                    {program} -t nat -A POSTROUTING -m mark --mark 9 ! -o docker0 -j MASQUERADE
                    {program} -N DNS; {program} -A DNS -m limit --limit 1000/s --limit-burst 1000 -j RETURN; {program} -A DNS -j DROP
                    {program} -A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT
                    {program} -A INPUT -p udp -m multiport --dports 123,500:600 -j DNS; {program} -A INPUT -p tcp --dport 22 -j DNS
                    {program} -A INPUT -i docker+ -p udp --dport 8600 -j DNS""")
                self.wait_until_aside("chain DNS of")
                self.expect_hits_only("lo")
                veth.sh(f"{program} -D INPUT 4")
                self.expect_hits_only("lo", "docker0")


class SourceNat(NodeTest):
    def test_on_loopback_translated_queries_are_left_to_the_socket(self):
        veth.sh("ip address add 10.7.0.1/32 dev lo; ip address add fd00:7::1/128 dev lo; ip address add fd00:7::2/128 dev lo")
        self.addCleanup(veth.sh, "ip address flush dev lo scope global")
        for rule, server, translated in (("ip saddr 172.17.0.0/16 oifname != docker0 masquerade", "172.17.0.1", "10.7.0.1"),
                                         ("ip saddr 172.17.0.1 snat ip to 127.0.0.9", "172.17.0.1", "127.0.0.9"),
                                         ("ip6 saddr fd00:7::1 snat ip6 to fd00:7::2", "fd00:7::1", "fd00:7::2")):
            with self.subTest(rule=rule):
                self.replace_rules(f"{REDIRECT}; chain post {{ type nat hook postrouting priority 100; {rule}; }}")
                self.wait_for_hit(server=translated, source=translated, port=53)
                self.assert_never_hit(server=server, port=53)
                before = self.count()
                for _ in range(3):  # As musl asks.
                    with socket.socket(socket.AF_INET6 if ":" in server else socket.AF_INET, socket.SOCK_DGRAM) as asker:
                        asker.settimeout(wire.SECONDS)
                        asker.sendto(QUERY, (server, 53))
                        self.assertEqual(addresses_in(asker.recv(4096)), ["192.0.2.7"])
                self.assertEqual(self.count(), before)
                self.wait_for_hit(**self.bridged)
                self.assertIn("on lo it stands aside for queries that source NAT may change", self.explain())


class LostResponses(NodeTest):
    def test_a_client_that_repeats_its_query_is_left_to_the_socket(self):
        idents = itertools.count(2)

        def ask_twice(where):
            self.wait_for_hit(**where)
            before, message = self.count("lost"), wire.query(WEB, ident=next(idents))
            with self.udp(**where) as asker:
                for pause in 0.15, 0:
                    asker.send(message)
                    asker.recv(4096)
                    time.sleep(pause)  # A resolver's timeout.
            return self.count("lost") > before
        for link, where in ("lo", {}), (self.port, self.bridged):
            with self.subTest(link=link):
                # A change of the network in between makes the cache forget its clients.
                until(lambda: ask_twice(where) and not any(self.hit(**where) for _ in range(5)), "the loss is noticed", strict=True)
                self.assertIn(f"for a client on {link} that did not get a response", self.explain())
        self.assertEqual(self.agent.metric("pharos_dns_kernel_cache_lost_total"), self.count("lost"))

    def test_a_client_that_never_changes_its_id_gets_hits(self):
        self.wait_for_hit()
        with self.udp() as asker:
            def is_hit():
                before = self.count()
                return asker.send(QUERY) and asker.recv(4096) and self.count() > before
            for _ in range(3):
                until(is_hit, "the kernel answers", seconds=20, pause=0.15, strict=True)
                time.sleep(0.15)


if __name__ == "__main__":
    namespace.enter()
    support.main()
