"""The kernel cache on loopback: what it answers, that its responses are the socket's, and what operators see of it."""
import collections
import itertools
import re
import signal
import socket
import time

from tests import support
from tests.support import namespace, until, upstream, wire
from tests.support.guide import Guide
from tests.support.kernel_cache import CAPABILITIES, QUERY, WEB, KernelCacheTest, addresses_in, instances, serial_in
from tests.support.xdp_agents import as_nobody

WWW = "www.example.com"
DNSSEC_OK = 0x8000


def network(count, prefix="10.9.0."):
    return [f"{prefix}{number + 1}" for number in range(count)]


class Responses(KernelCacheTest):
    def test_they_have_the_bytes_of_the_sockets(self):
        self.start(addresses={"dns": "127.0.0.1 ::1"}, dns_config={"service_ttl": {"*": "7s"}},
                   services=instances("six", ["fd00::6"], tags=["a"]))
        names = [WEB, "WeB.sErViCe.CoNsUl", "a.six.service.dc1.consul", "_six._tcp.service.consul", "none.service.consul"]
        shapes = [{}, {"flags": 0}, {"flags": wire.RD | wire.CD | wire.AD}, {"edns": wire.opt(4096, flags=DNSSEC_OK)}]
        for ident, (name, qtype, shape) in enumerate(itertools.product(names, ["A", "AAAA", "SRV"], shapes)):
            with self.subTest(name=name, type=qtype, **shape):
                message = wire.query(name, qtype, ident, **shape)
                from_socket = self.ask(message)
                self.assertEqual(self.wait_for_hit(message, server=["127.0.0.1", "::1"][ident % 2]), from_socket)

    def test_a_steered_name_goes_to_the_socket_from_the_write_on(self):
        self.start(services=instances("green", ["192.0.2.8"]))
        alias = wire.query("alias.service.consul")
        for name, message in ("web", QUERY), ("alias", alias):
            with self.subTest(name):
                before = self.wait_for_hit(message)
                entry = {"Kind": "service-resolver", "Name": name, "Redirect": {"Service": "green"}}
                self.assertEqual(self.agent.ask("PUT", "config", entry).status, 200)
                self.assertEqual(addresses_in(self.ask(message)), ["192.0.2.8"])
                self.assert_never_hit(message)
                self.wait_for_hit(wire.query("green.service.consul"))
                self.assertEqual(self.agent.ask("DELETE", f"config/service-resolver/{name}").status, 200)
                self.assertEqual(addresses_in(self.wait_for_hit(message)), addresses_in(before))

    def test_other_queries_go_to_the_socket(self):
        self.start(services=instances("named", ["www.example.com"]))
        self.wait_for_hit()
        for message in (wire.query(WEB, edns=wire.opt(options=wire.option(wire.COOKIE, bytes(8)))),
                        wire.query(WEB, edns=wire.opt(options=wire.option(wire.CLIENT_SUBNET, b"\0\1\x08\0\x0a"))),
                        wire.query(WEB, edns=wire.opt(version=1)), wire.query(WEB, "ANY"), QUERY + b"\0", QUERY[:-1],
                        wire.query("agent-1.node.consul"), wire.query("named.service.consul"),
                        wire.query("web.service.dc2.consul"), wire.query(f"{'a' * 60}.{'b' * 60}.service.consul")):
            with self.subTest(message=message):
                self.assert_never_hit(message)
        self.assertTrue(wire.is_ignored(self.agent.dns_port, wire.query(WEB, flags=wire.QR)))

    def test_a_change_is_visible_at_once_and_leaves_other_services_cached(self):
        agent = self.start(services=instances("other", ["192.0.2.8"]))
        other, aaaa = wire.query("other.service.consul"), wire.query("other.service.consul", "AAAA")
        for message in other, aaaa:
            self.wait_for_hit(message)
        stored, first_serial = self.count("stored"), serial_in(self.ask(aaaa))
        for number in itertools.count(1):
            self.wait_for_hit()
            agent.register("web", f"10.0.{number // 256}.{number % 256}", ID="web-0")
            self.assertEqual(addresses_in(self.ask()), [f"10.0.{number // 256}.{number % 256}"])
            serial = serial_in(self.wait_for_hit(aaaa))
            self.assertEqual(str(serial), agent.dig("consul", "SOA").rdata()[0].split()[2])
            if number >= 20 and serial > first_serial:
                break
        self.wait_for_hit(other)
        self.assertEqual(self.count("stored"), stored + number + 1)

    def test_it_neither_hides_nor_keeps_an_own_record(self):
        recursor = self.enterContext(upstream.Upstream())
        address = wire.record("edge.example", "A", 600, socket.inet_aton("192.0.2.80"))
        recursor.add("edge.example", "A", address)
        recursor.add("www.example", "A", wire.record("www.example", "CNAME", 600, wire.name("edge.example")), address)
        agent = self.start(recursors=[recursor.address])
        queries = [wire.query("edge.example"), wire.query("www.example")]
        for query in queries:
            self.assertEqual(addresses_in(self.wait_for_hit(query)), ["192.0.2.80"])
        for records in ["edge.example A 10.0.0.2"], []:
            agent.configure(dns_config={"kernel_cache": ["lo"], "records": records})
            self.assertEqual(agent.ask("PUT", "agent/reload").status, 200)
            for query in queries:
                self.assertEqual(addresses_in(self.ask(query)), ["10.0.0.2" if records else "192.0.2.80"])
                if records:
                    self.assert_never_hit(query)

    def test_a_reload_outdates_it_and_the_rate_limit_stops_it(self):
        agent = self.start()
        self.wait_for_hit()

        def reload(**config):
            agent.configure(**config)
            self.assertEqual(agent.ask("PUT", "agent/reload").status, 200)
        cache = {"kernel_cache": ["lo"], "service_ttl": {"web": "9s"}}
        reload(dns_config=cache)
        self.assertEqual([wire.records(reply)[0][3] for reply in (self.ask(), self.wait_for_hit())], [9, 9])
        for setting, config in (("dns_config.rate_limit", {"dns_config": {**cache, "rate_limit": {"responses_per_second": 500}}}),
                                ("query_log", {"dns_config": cache, "query_log": {"file": str(agent.folder / "queries")}})):
            reload(**config)
            self.assert_never_hit()
            self.assertIn(f"{setting} has to see every query", self.doctor()["kernel-cache-unused"]["What"])
        reload(query_log={})
        self.wait_for_hit()


class Balance(KernelCacheTest):
    def draw(self, message, count):
        with self.udp() as asker:
            return [(asker.send(message), asker.recv(4096))[1] for _ in range(count)]

    def assert_even(self, drawn, kinds):
        """Within six standard deviations, which chance exceeds once in 10^9 times for each."""
        counts = collections.Counter(drawn)
        expected = counts.total() / kinds
        self.assertEqual(len(counts), kinds)
        self.assertLess(max(abs(count - expected) for count in counts.values()), 6 * expected ** 0.5, counts)

    def test_orders_and_subsets_are_equally_likely(self):
        self.start(services=[*instances("three", network(3)), *instances("many", network(200)),
                             *instances("six", network(20, "fd00::"))])
        for name, qtype, size in ("three", "A", 3), ("many", "A", 200), ("six", "AAAA", 20), ("three", "SRV", 3):
            with self.subTest(name=name, type=qtype):
                message = wire.query(f"{name}.service.consul", qtype)
                self.wait_for_hit(message)
                before, replies = self.count(), self.draw(message, 10000)
                self.assertGreater(self.count() - before, 5000)
                if size == 3:
                    self.assert_even(replies, 6)
                    continue
                drawn = [addresses_in(reply) for reply in replies]
                self.assertEqual({len(set(addresses)) for addresses in drawn}, {3})
                for place in range(3):
                    self.assert_even([addresses[place] for addresses in drawn], size)

    def test_weights_locality_and_very_large_services_are_left_to_the_socket(self):
        agent = self.start(services=[*instances("heavy", network(2)), *instances("huge", network(200) + network(60, "10.9.1.")),
                                     {"name": "heavy", "address": "10.9.9.9", "weights": {"passing": 8, "warning": 1}},
                                     *instances("shared", [*network(2), *network(1)])])
        for name, why in ("heavy", "different weights"), ("huge", "more than 256"), ("shared", "share an address"):
            self.assert_never_hit(wire.query(f"{name}.service.consul"))
            self.assertIn(why, agent.cli("explain", f"{name}.service.consul", one_line=True)[1])


class External(KernelCacheTest):
    def setUp(self):
        self.recursor = self.enterContext(upstream.Upstream())
        self.query = wire.query(WWW)

    def serve(self, ttl, *addresses):
        self.recursor.add(WWW, "A", wire.record(WWW, "CNAME", ttl + 50, wire.name("edge.example.com")),
                          *(wire.record("edge.example.com", "A", ttl, socket.inet_aton(each)) for each in addresses))

    def test_ttls_count_down_addresses_take_turns_and_a_flush_empties_it(self):
        self.serve(100, "192.0.2.1", "192.0.2.2")
        agent = self.start(recursors=[self.recursor.address])
        ttls = lambda reply: [record[3] for record in wire.records(reply)]
        first = ttls(self.wait_for_hit(self.query))[1]
        later = until(lambda: (now := ttls(self.wait_for_hit(self.query)))[1] < first and now, "the TTL counts down", strict=True)
        self.assertEqual(later, [later[1] + 50, later[1], later[1]])
        self.assertGreaterEqual(later[1] + 1, agent.dig(WWW, "A", "+tcp").answer[1].ttl)
        self.assertEqual({addresses_in(self.wait_for_hit(self.query))[0] for _ in range(50)}, {"192.0.2.1", "192.0.2.2"})
        self.assertEqual(wire.Head(self.wait_for_hit(wire.query("none.example.com"))).rcode, wire.NXDOMAIN)
        self.serve(100, "192.0.2.3")
        self.assertEqual(agent.cli("cache", "flush", WWW)[0], 0)
        self.assertEqual(addresses_in(self.ask(self.query)), ["192.0.2.3"])

    def test_ttls_are_right_in_a_time_namespace(self):
        self.serve(100, "192.0.2.1")
        for offset in 100000, -1:
            with self.subTest(offset=offset):
                self.start(recursors=[self.recursor.address], prefix=["unshare", "--time", f"--monotonic={offset}", *CAPABILITIES])
                self.assertIn(wire.records(self.wait_for_hit(self.query))[1][3], range(50, 101))

    def test_its_hits_make_a_name_popular_enough_to_be_renewed(self):
        self.serve(15, "192.0.2.1")
        agent = self.start(recursors=[self.recursor.address], dns_config={"count_names": False})
        for _ in range(4):
            self.wait_for_hit(self.query)
        self.serve(15, "192.0.2.2")
        until(lambda: agent.get("dns/cache")["Prefetches"] == 1, "the name is renewed", 30)
        until(lambda: addresses_in(self.ask(self.query)) == ["192.0.2.2"], "the new answer is given", strict=True)

    def test_only_clients_in_allow_recursion_get_external_names(self):
        self.serve(100, "192.0.2.1")
        self.start(recursors=[self.recursor.address], dns_config={"allow_recursion": ["127.0.0.1/32"]})
        self.wait_for_hit(self.query)
        self.wait_for_hit(source="127.0.0.9")
        self.assertEqual(wire.Head(self.ask(self.query, source="127.0.0.9")).rcode, wire.REFUSED)
        self.assertEqual(self.count("no_recursion"), 1)

    def test_explain_says_whether_the_kernel_answers(self):
        self.serve(100, "192.0.2.1")
        agent = self.start(recursors=[self.recursor.address])

        def explain(parameters):
            return [step["Text"] for step in agent.get(f"dns/explain?name={parameters}")["Steps"] if step["Topic"] == "kernel"]
        self.assertEqual(explain(WWW), ["the kernel cache can answer it once the recursor's answer is cached"])
        self.wait_for_hit(self.query)
        self.assertEqual(explain(f"{WWW}&edns=0"), ["the kernel cache answers it on lo when it is repeated"])
        for parameters, why in (("agent-1.node.consul", "neither a service"), ("1.2.0.192.in-addr.arpa&type=PTR", "a reverse name"),
                                (f"{WEB}&type=ANY", "the type is ANY")):
            self.assertRegex(explain(parameters)[0], f"does not answer it: .*{why}")
        self.assertEqual([explain(f"{WEB}&transport=tcp"), explain(f"{WWW}&client=198.51.100.1")], [[], []])

    def test_its_answers_count_for_the_rates_of_names(self):
        agent = self.start()
        self.wait_for_hit(QUERY)

        def ask_and_read():
            for _ in range(200):
                self.ask(QUERY)
            rows = agent.get("dns/names")["Rows"]
            return rows and (rows[0], agent.get("agent/metrics/history")["Series"]["Queries"][-1])
        row, queries = until(ask_and_read, "an interval has ended", 30)
        self.assertEqual(row["Name"], WEB + ".")
        self.assertAlmostEqual(row["Rate"] / queries, 1, delta=0.2)

    def test_the_agents_counters_include_its_answers(self):
        self.serve(100, "192.0.2.1")
        agent = self.start(recursors=[self.recursor.address])
        missing = wire.query("none.service.consul", "AAAA")
        names = ['pharos_dns_queries_total{transport="udp"}', 'pharos_dns_questions_total{type="AAAA"}',
                 'pharos_dns_replies_total{rcode="NXDOMAIN"}', "pharos_dns_forwarded_total"]
        read = lambda: [*map(agent.metric, names), agent.get("dns/cache")["Hits"]]
        for message in self.query, missing:
            self.wait_for_hit(message)
        before = read()
        for message in [self.query] * 7 + [missing] * 5:
            self.ask(message)
        self.assertEqual([now - then for now, then in zip(read(), before)], [12, 5, 5, 7, 7])
        self.assertEqual(agent.metric("pharos_dns_kernel_cache_hits_total"), self.count())


class Operation(KernelCacheTest):
    def test_the_guides_configuration_works_and_doctor_and_explain_show_it(self):
        names = re.findall(r'"(\S+?)"', Guide("kernel-cache").block("kernel_cache", "hcl"))
        self.assertEqual(names, ["lo", "docker0", "br-*"])
        agent = self.start(names)
        self.wait_for_hit()
        findings = self.doctor()
        self.assertRegex(findings["kernel-cache"]["What"], r"has answered [1-9]\d* queries on lo$")
        self.assertIn("there is no interface docker0", findings["kernel-cache-unused"]["What"])
        self.assertIn("the kernel cache answers it on lo", agent.cli("explain", WEB, one_line=True)[1])

    def test_without_the_capabilities_the_sockets_answer(self):
        agent = self.start(prefix=as_nobody())
        self.assert_never_hit()
        agent.wait_for_log("lacks CAP_BPF, CAP_NET_ADMIN")
        self.assertIn("xdp.conf", str(self.doctor()["kernel-cache-unused"]))
        self.assertEqual(agent.metric('pharos_dns_kernel_cache_in_use{interface="lo"}'), 0)

    def test_a_frozen_agent_stops_answering_and_a_killed_one_is_refused(self):
        agent = self.start()
        self.wait_for_hit()
        agent.signal(signal.SIGSTOP)
        time.sleep(1)  # For this long the kernel may go on answering.
        with self.udp() as asker, self.assertRaises(TimeoutError):
            asker.settimeout(1)
            asker.send(QUERY)
            asker.recv(4096)
        agent.signal(signal.SIGCONT)
        self.wait_for_hit()
        agent.kill()
        self.assertRaises(ConnectionRefusedError, self.ask)

    def test_a_full_cache_evicts_and_a_flood_of_new_names_does_not_fill_it(self):
        agent = self.start(dns_config={"kernel_cache_bytes": 1 << 20})
        self.wait_for_hit()

        def ask_for_names(prefix, count, times):
            with self.udp() as asker:
                for number in range(count):
                    message = wire.query(f"{prefix}{number}.service.consul", ident=number)
                    for _ in range(times):
                        asker.send(message)
                        self.assertEqual(asker.recv(4096)[:len(message)][12:], message[12:])
        ask_for_names("once", 20000, 1)
        self.assertLess(agent.metric("pharos_dns_kernel_cache_bytes"), agent.metric("pharos_dns_kernel_cache_bytes_max"))
        self.assertLess(self.count("stored"), 20000 / 4)
        self.wait_for_hit()
        ask_for_names("twice", 10000, 2)
        self.assertEqual(agent.metric("pharos_dns_kernel_cache_bytes"), agent.metric("pharos_dns_kernel_cache_bytes_max"))
        self.assertEqual(addresses_in(self.wait_for_hit()), ["192.0.2.7"])


if __name__ == "__main__":
    namespace.enter()
    support.main()
