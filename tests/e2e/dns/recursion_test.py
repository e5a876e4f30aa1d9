"""Names outside our zones: whom the agent asks, for whom, and what it keeps of the answers."""
import re
import signal
import socket
import subprocess
import time
import unittest

from tests import support
from tests.support import Agent, secured, until, upstream, wire

WWW, CORP = "www.example.com", "db.corp.example"
ALIAS = "alias.example.com"


def cname(name, target):
    return wire.record(name, "CNAME", 60, wire.name(target))


def a(name, address, ttl=60):
    return wire.record(name, "A", ttl, socket.inet_aton(address))


class SlowLoopingUpstream(upstream.Upstream):
    """Sends the names in 10.in-addr.arpa back to the agent at `agent_port`, and takes 150 ms for each other name."""
    agent_port = None

    def _reply(self, message, truncate):
        if wire.name("10.in-addr.arpa") in message.lower():
            return wire.ask(self.agent_port, message)
        time.sleep(0.15)
        return super()._reply(message, truncate)


class RecursionTest(unittest.TestCase):
    maxDiff = None

    def start_upstream(self, address="192.0.2.1"):
        server = self.enterContext(upstream.Upstream())
        server.add(WWW, "A", a(WWW, address))
        server.add(CORP, "A", a(CORP, address))
        return server

    def start_agent(self, *servers, zones=None, definitions=None, **config):
        return self.enterContext(Agent(self.config(*servers, zones=zones, **config),
                                           definitions))

    @staticmethod
    def config(*servers, zones=None, **config):
        return {"recursors": [each.address for each in servers],
                "forward_zones": zones or {},
                "dns_config": {"threads": 1, **upstream.PATIENT, **config}}

    def reload(self, agent, config, done):
        agent.write("config.json", {"node_name": "agent-1", "bind_addr": "127.0.0.1",
                                    "ports": agent.ports, **config})
        agent.signal(signal.SIGHUP)
        until(done, "the reload has taken effect", strict=True)


class ForwardZones(RecursionTest):
    def test_names_below_go_to_their_servers_and_do_not_leak(self):
        recursor, corp = self.start_upstream("192.0.2.1"), self.start_upstream("10.0.0.7")
        agent = self.start_agent(recursor, zones={"corp.example": [corp.address],
                                                  "10.in-addr.arpa": [corp.address]})
        self.assertEqual(agent.dig(CORP).rdata(), ["10.0.0.7"])
        self.assertEqual(agent.dig(WWW).rdata(), ["192.0.2.1"])
        ptr = "7.0.0.10.in-addr.arpa"
        corp.add(ptr, "PTR", wire.record(ptr, "PTR", 60, wire.name(CORP)))
        self.assertEqual(agent.dig(ptr, "PTR").rdata(), [CORP + "."])
        corp.stop()
        self.assertEqual(secured.reload(agent, dns_config={"threads": 1, "recursor_deadline": "1s"})[0], 200)
        self.assertEqual(agent.dig("new.corp.example", seconds=20).status, "SERVFAIL")
        self.assertEqual((recursor.asked(CORP), recursor.asked("new.corp.example"),
                          recursor.asked(ptr)), (0, 0, 0))

    def test_an_alias_into_a_failing_zone_is_not_denied(self):
        recursor, corp = self.start_upstream(), self.start_upstream()
        recursor.add("alias.example.com", "A", wire.record("alias.example.com", "CNAME", 60, wire.name(CORP)),
                     rcode=wire.NXDOMAIN)
        corp.rcode = wire.SERVFAIL
        agent = self.start_agent(recursor, zones={"corp.example": [corp.address]})
        self.assertEqual(agent.dig("alias.example.com").status, "SERVFAIL")

    def test_an_alias_into_a_zone_is_cached_whatever_the_recursor_says_about_its_target(self):
        recursor, corp = self.start_upstream(), self.start_upstream("10.0.0.7")
        recursor.add(ALIAS, "A", cname(ALIAS, CORP), a(CORP, "192.0.2.1"))
        recursor.add("denied.example", "A", cname("denied.example", CORP), rcode=wire.NXDOMAIN)
        agent = self.start_agent(recursor, zones={"corp.example": [corp.address]},
                                 definitions={"db.hcl": f'service {{ name = "db" address = "{ALIAS}" }}'})
        for recursor.rcode in None, wire.SERVFAIL:
            for name in ALIAS, "denied.example", "db.service.consul":
                self.assertEqual(agent.dig(name).rdata()[:1], ["10.0.0.7"], name)

    def test_an_alias_into_a_zone_moves_while_the_first_recursor_fails(self):
        first, second, corp = self.start_upstream(), self.start_upstream(), self.start_upstream("10.0.0.7")
        first.add(ALIAS, "A", wire.record(ALIAS, "CNAME", 1, wire.name("old.corp.example")), rcode=wire.NXDOMAIN)
        second.add(ALIAS, "A", cname(ALIAS, CORP), rcode=wire.NXDOMAIN)
        agent = self.start_agent(first, second, zones={"corp.example": [corp.address]})
        self.assertEqual(agent.dig(ALIAS).rdata(), ["old.corp.example."])
        first.rcode = wire.SERVFAIL
        until(lambda: "10.0.0.7" in agent.dig(ALIAS).rdata(), "the new target")

    def test_a_flush_and_a_new_zone_evict_the_aliases_of_their_names(self):
        recursor, corp = self.start_upstream(), self.start_upstream("10.0.0.7")
        agent = self.start_agent(recursor)
        for address in "192.0.2.1", "192.0.2.2":
            recursor.add(ALIAS, "A", cname(ALIAS, CORP), a(CORP, address))
            self.assertEqual(agent.cli("cache", "flush", "corp.example")[0], 0)
            self.assertEqual(agent.dig(ALIAS).rdata(), [address, CORP + "."])
        self.reload(agent, self.config(recursor, zones={"corp.example": [corp.address]}),
                    lambda: agent.dig(CORP).rdata() == ["10.0.0.7"])
        self.assertEqual(agent.dig(ALIAS).rdata(), ["10.0.0.7", CORP + "."])

    def test_an_alias_out_of_a_zone_is_followed_unless_its_server_knows_the_target(self):
        recursor, corp = self.start_upstream(), self.start_upstream()
        corp.add("out.corp.example", "A", cname("out.corp.example", WWW), rcode=wire.NXDOMAIN)
        corp.add("own.corp.example", "A", cname("own.corp.example", WWW), a(WWW, "10.0.0.7"))
        agent = self.start_agent(recursor, zones={"corp.example": [corp.address]})
        for _ in range(2):
            self.assertEqual(agent.dig("out.corp.example").rdata(), ["192.0.2.1", WWW + "."])
            self.assertEqual(agent.dig("own.corp.example").rdata(), ["10.0.0.7", WWW + "."])

    def test_a_zones_denial_of_an_alias_stands_if_the_recursors_fail(self):
        recursor, corp = self.start_upstream(), self.start_upstream()
        corp.add("out.corp.example", "A", cname("out.corp.example", WWW), rcode=wire.NXDOMAIN)
        agent = self.start_agent(recursor, zones={"corp.example": [corp.address]})
        recursor.stop()
        self.assertEqual(agent.dig("out.corp.example").status, "NXDOMAIN")

    def test_an_alias_without_addresses_or_an_soa_record_is_not_cached(self):
        corp = self.start_upstream()
        agent = self.start_agent(zones={"corp.example": [corp.address]})
        for addresses in [], ["10.0.0.7"]:
            corp.add(CORP, "A", cname(CORP, WWW), *(a(WWW, each) for each in addresses))
            self.assertEqual(agent.dig(CORP).rdata(), [*addresses, WWW + "."])

    def test_an_alias_leads_to_our_own_domain_below_a_zone(self):
        recursor, corp = self.start_upstream(), self.start_upstream()
        recursor.add(ALIAS, "A", cname(ALIAS, "agent-1.node.consul.corp.example"), rcode=wire.NXDOMAIN)
        config = self.config(recursor, zones={"corp.example": [corp.address]})
        agent = self.enterContext(Agent({**config, "alt_domain": "consul.corp.example"}))
        for _ in range(2):
            self.assertIn("127.0.0.1", agent.dig(ALIAS).rdata())

    def test_status_and_doctor_name_a_failing_zone_until_it_answers(self):
        recursor, corp = self.start_upstream(), self.start_upstream()
        agent = self.start_agent(recursor, zones={"corp.example": [corp.address], "empty.example": []})

        def reported():
            return [re.findall(r"Forward zone (\S+) is failing", agent.cli(command)[1]) for command in ("status", "doctor")]

        corp.rcode = wire.SERVFAIL
        for kind in "A", "AAAA":
            agent.dig("a.corp.example", kind)
        self.assertEqual(reported(), [[], []])
        for name in "b.corp.example", "a.empty.example", "b.empty.example":
            agent.dig(name)
        self.assertEqual(reported(), [["corp.example"]] * 2)
        self.assertEqual(agent.cli("status")[0], 0)
        corp.rcode = None
        self.assertEqual(agent.dig(CORP).status, "NOERROR")
        self.assertEqual(reported(), [[], []])

    def test_alone_they_are_all_that_is_forwarded(self):
        corp = self.start_upstream("10.0.0.7")
        agent = self.start_agent(zones={"corp.example": [corp.address]})
        reply = agent.dig(CORP)
        self.assertEqual((reply.rdata(), "ra" in reply.flags), (["10.0.0.7"], True), reply)
        self.assertEqual(agent.dig(WWW).status, "REFUSED")
        self.assertEqual(agent.dig("1.2.0.192.in-addr.arpa", "PTR").status, "NXDOMAIN")
        self.assertIn("ra", agent.dig("consul", "SOA").flags)

    def test_what_is_registered_here_is_answered_here(self):
        corp = self.start_upstream()
        agent = self.start_agent(
            zones={"10.in-addr.arpa": [corp.address]},
            definitions={"web.hcl": 'service { name = "web" port = 80 address = "10.0.0.9" }'})
        self.assertEqual(agent.dig("9.0.0.10.in-addr.arpa", "PTR").rdata(),
                         ["web.service.dc1.consul."])
        self.assertEqual(corp.asked(), 0)

    def test_a_reload_adds_and_removes_them(self):
        corp = self.start_upstream("10.0.0.7")
        agent = self.start_agent()
        self.assertEqual(agent.dig(CORP).status, "REFUSED")
        self.reload(agent, self.config(zones={"corp.example": [corp.address]}),
                    lambda: agent.dig(CORP).rdata() == ["10.0.0.7"])
        self.reload(agent, self.config(), lambda: agent.dig(CORP).status == "REFUSED")


class AllowRecursion(RecursionTest):
    services = {"s.hcl": f'service {{ name = "ext" port = 80 address = "{WWW}" }}'}

    def test_others_are_refused_but_for_our_own_names(self):
        server = self.start_upstream()
        agent = self.start_agent(server, definitions=self.services,
                                 allow_recursion=["127.0.0.2", "192.0.2.0/24"])
        refused = agent.dig(WWW)
        self.assertEqual((refused.status, "ra" in refused.flags, "aa" in refused.flags),
                         ("REFUSED", False, False), refused)
        self.assertIn("EDE: 18", refused.text)
        self.assertEqual(agent.dig(WWW, "A", "+tcp").status, "REFUSED")
        self.assertEqual(server.asked(), 0)
        self.assertEqual(agent.dig(WWW, "A", "-b", "127.0.0.2").rdata(), ["192.0.2.1"])
        self.assertEqual(agent.dig("agent-1.node.consul").status, "NOERROR")
        self.assertEqual(agent.dig("ext.service.consul").types("answer"), ["CNAME", "A"])

    def test_a_reload_changes_who_may(self):
        server = self.start_upstream()
        agent = self.start_agent(server)
        self.assertEqual(agent.dig(WWW).status, "NOERROR")
        self.reload(agent, self.config(server, allow_recursion=[]),
                    lambda: agent.dig(WWW).status == "REFUSED")


class Rebinding(RecursionTest):
    def test_private_addresses_of_outside_names_are_withheld(self):
        server = self.start_upstream("10.0.0.1")
        agent = self.start_agent(
            server, zones={"corp.example": [server.address]}, rebind_protection=True,
            rebind_allow=["lab.example.com"],
            definitions={"s.hcl": f'service {{ name = "ext" port = 80 address = "{WWW}" }}'})
        for _ in range(2):
            reply = agent.dig(WWW)
            self.assertEqual((reply.status, reply.answer, reply.authority),
                             ("NOERROR", [], []), reply)
            self.assertIn("EDE: 15", reply.text)
        self.assertEqual(agent.dig(CORP).rdata(), ["10.0.0.1"])
        server.add("a.lab.example.com", "A", a("a.lab.example.com", "10.0.0.2"))
        self.assertEqual(agent.dig("a.lab.example.com").rdata(), ["10.0.0.2"])
        server.add("pub.example.com", "A", a("pub.example.com", "198.51.100.1"))
        self.assertEqual(agent.dig("pub.example.com").rdata(), ["198.51.100.1"])
        # The operator has chosen where a service is.
        self.assertEqual(agent.dig("ext.service.consul").types("answer"), ["CNAME", "A"])

    def test_is_off_unless_asked_for(self):
        agent = self.start_agent(self.start_upstream("10.0.0.1"))
        self.assertEqual(agent.dig(WWW).rdata(), ["10.0.0.1"])


class Cache(RecursionTest):
    def api(self, agent, method="GET", query=""):
        reply = agent.ask(method, f"dns/cache{query}")
        self.assertEqual(reply.status, 200, reply)
        return reply.json

    def pharos(self, agent, *arguments):
        return subprocess.run(
            [support.PHAROS, "cache", arguments[0], f"-http-addr=127.0.0.1:{agent.ports['http']}",
             *arguments[1:]], capture_output=True, text=True, timeout=60, check=False)

    def test_figures(self):
        server = self.start_upstream()
        agent = self.start_agent(server)
        agent.dig(WWW)
        agent.dig(WWW)
        stats = self.api(agent)
        self.assertEqual((stats["Entries"], stats["Hits"], stats["Misses"]), (1, 1, 1), stats)
        self.assertTrue(0 < stats["Bytes"] < stats["BytesMax"], stats)
        [recursor] = stats["Upstreams"]
        self.assertEqual((recursor["Address"], recursor["State"], server.lookups(WWW)), (server.address, "up", 1))
        # Retransmissions and probes count too.
        self.assertTrue(1 <= recursor["Replies"] <= recursor["Queries"] <= len(server.received()), recursor)
        shown = self.pharos(agent, "stats")
        self.assertEqual((shown.returncode, shown.stderr), (0, ""))
        self.assertIn(f"{server.address}  up", shown.stdout)
        self.assertRegex(shown.stdout, r"Hits: +1 \(50\.0 %\)")

    def test_flush_of_a_name_and_of_all(self):
        server = self.start_upstream()
        agent = self.start_agent(server)
        for name in WWW, CORP, "none.example.com":
            agent.dig(name)
        flushed = self.pharos(agent, "flush", "Example.com")
        self.assertEqual((flushed.returncode, flushed.stdout), (0, "Flushed 2 cached answers\n"),
                         flushed)
        for name in WWW, CORP:
            server.add(name, "A", a(name, "192.0.2.2"))
        self.assertEqual([agent.addresses(name) for name in (WWW, CORP)], [["192.0.2.2"], ["192.0.2.1"]])
        self.assertEqual(self.api(agent, "DELETE"), {"Flushed": 2})
        self.assertEqual(agent.addresses(CORP), ["192.0.2.2"])

    def test_flush_of_a_wildcard_covers_its_domain(self):
        agent = self.start_agent(self.start_upstream())
        for name in WWW, CORP, "none.example.com":
            agent.dig(name)
        self.assertEqual(self.api(agent, "DELETE", "?name=*.example.com"), {"Flushed": 2})
        self.assertEqual(self.api(agent, "DELETE", "?name=*"), {"Flushed": 1})

    def test_flush_says_what_is_wrong_with_a_name(self):
        agent = self.start_agent()
        status, text = agent.ask("DELETE", "dns/cache?name=a..b")
        self.assertEqual(status, 400)
        self.assertIn("a..b", text)
        self.assertEqual(self.pharos(agent, "flush", "a..b").returncode, 1)

    def test_its_bound_changes_on_reload(self):
        server = self.start_upstream()
        agent = self.start_agent(server)
        agent.dig(WWW)
        self.reload(agent, self.config(server, cache_octets=0),
                    lambda: self.api(agent)["Entries"] == 0)

    def test_the_limit_on_negative_answers_changes_on_reload(self):
        server = self.start_upstream()
        agent = self.start_agent(server, cache_negative_ttl_max="20s")
        self.assertEqual(agent.dig("new.example.com").authority[0].ttl, 20)
        agent.dig(WWW)
        self.reload(agent, self.config(server, cache_negative_ttl_max="0s"),
                    lambda: self.api(agent)["Entries"] == 1)
        self.assertEqual(agent.dig("new.example.com").authority[0].ttl, 0)
        server.add("new.example.com", "A", wire.record("new.example.com", "A", 60, bytes([192, 0, 2, 9])))
        self.assertEqual(agent.dig("new.example.com").rdata(), ["192.0.2.9"])


class Circles(RecursionTest):
    def looping(self, agent):
        return [each["State"] for each in agent.get("dns/cache")["Upstreams"]]

    def start_circle(self, count, *more):
        """Agents of which each asks the next, and the first `more` besides."""
        agents = [Agent() for _ in range(count)]
        for one, other in zip(agents, agents[1:] + agents[:1]):
            extra = [each.address for each in more] if one is agents[0] else []
            one.write("conf.d/recursors.json", {
                "recursors": [f"127.0.0.1:{other.dns_port}", *extra],
                "dns_config": {"threads": 1, **upstream.PATIENT}})
        for agent in agents:
            self.enterContext(agent)
        return agents

    def test_is_found_out_and_broken(self):
        for count in 2, 3:
            with self.subTest(agents=count):
                agents = self.start_circle(count)
                self.assertEqual(agents[0].dig(WWW, seconds=20).status, "SERVFAIL")
                until(lambda: any("looping" in self.looping(each) for each in agents),
                           "the circle is found out", strict=True)
                looping = next(each for each in agents if "looping" in self.looping(each))
                self.assertEqual(looping.dig("other.example.com").status, "SERVFAIL")
                self.assertIn("Forwarding loop detected, skipping the recursor", looping.log(500))

    def test_another_recursor_answers_in_spite_of_it(self):
        server = self.start_upstream()
        agents = self.start_circle(2, server)
        self.assertEqual(agents[0].dig(WWW, seconds=20).rdata(), ["192.0.2.1"])
        self.assertEqual(agents[0].dig("agent-1.node.consul").status, "NOERROR")

    def test_doctor_sends_few_queries_to_a_slow_recursor_to_find_the_looping_zones(self):
        recursor = self.enterContext(SlowLoopingUpstream())
        agent = self.start_agent(recursor)
        recursor.agent_port = agent.dns_port
        self.assertEqual(agent.dig("1.0.0.10.in-addr.arpa", "PTR", seconds=20).status, "NXDOMAIN")
        self.assertIn("10.in-addr.arpa", agent.cli("doctor")[1])
        probes = [message for message, _ in recursor.received() if wire.name("168.192.in-addr.arpa") in message]
        self.assertIn(len(probes), (1, 2))


support.main()
