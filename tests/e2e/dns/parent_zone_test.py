"""DS queries for the apex of our zones and of forward zones belong to the parent zone (RFC 4035 section 3.1.4.1)."""
import signal
import unittest

from tests import support
from tests.support import Agent, until, upstream, wire


def owners(reply):
    return [record.owner for record in reply.authority]


class ParentZone(unittest.TestCase):
    def server(self, key_tag, *names):
        """Has a DS record with the key tag for each name."""
        server = self.enterContext(upstream.Upstream())
        for name in names:
            server.add(name, "DS", wire.record(name, "DS", 300, bytes([0, key_tag, 13, 2]) + bytes(32)))
        return server

    def key_tag(self, agent, name):
        """The same the first time and from the cache."""
        first, second = (agent.dig(name, "DS").rdata() for _ in range(2))
        self.assertEqual(first, second)
        return int(first[0].split()[0]) if first else None

    def test_each_apex_is_asked_of_its_parent(self):
        names = "consul", "sd.corp.example", "corp.example", "lab.corp.example", "x.lab.corp.example", "10.in-addr.arpa"
        recursor, corp, lab = (self.server(key_tag, *names) for key_tag in (1, 2, 3))
        agent = self.enterContext(Agent({"recursors": [recursor.address], "alt_domain": "sd.corp.example", "forward_zones": {
            "corp.example": [corp.address], "lab.corp.example": [lab.address], "10.in-addr.arpa": [lab.address]}}))
        self.assertEqual([self.key_tag(agent, name) for name in names], [1, 2, 1, 2, 3, 1])
        self.assertEqual(owners(agent.dig("service.consul", "DS")), ["consul."])
        self.assertEqual(owners(agent.dig("consul", "DS", "+norecurse")), ["consul."])

    def test_the_parents_nxdomain_does_not_deny_the_zone(self):
        recursor, corp = self.server(1), self.server(2)
        agent = self.enterContext(Agent({"recursors": [recursor.address], "forward_zones": {"corp.example": [corp.address]}}))
        for name in ["consul", "corp.example"] * 2:
            reply = agent.dig(name, "DS")
            self.assertEqual((reply.status, owners(reply)), ("NOERROR", ["example.com."]), reply)
        self.assertEqual(agent.dig("other.example", "DS").status, "NXDOMAIN")

    def test_without_access_to_the_parent_the_zone_answers(self):
        recursor, corp = self.server(1, "consul"), self.server(2, "corp.example")
        zones = {"forward_zones": {"corp.example": [corp.address]}}
        for config in {}, {"recursors": [recursor.address], "dns_config": {"allow_recursion": []}}, zones:
            with self.subTest(config), Agent(config) as agent:
                reply = agent.dig("consul", "DS")
                self.assertEqual((reply.status, owners(reply)), ("NOERROR", ["consul."]), reply)
                if config is zones:
                    self.assertEqual(self.key_tag(agent, "corp.example"), 2)
        self.assertEqual(recursor.asked("consul"), 0)

    def test_explain_names_the_servers_that_are_asked(self):
        recursor, corp = self.server(1), self.server(2)
        zones = {"forward_zones": {"corp.example": [corp.address]}}
        both, zone_only = (self.enterContext(Agent(config)) for config in ({"recursors": [recursor.address], **zones}, zones))
        own = "the servers of its forward zone"
        for agent, name, qtype, servers in ((both, "corp.example", "DS", "the recursors"), (both, "consul", "DS", "the recursors"),
                                            (both, "corp.example", "A", own), (both, "a.corp.example", "DS", own),
                                            (zone_only, "corp.example", "DS", own)):
            with self.subTest(name=name, type=qtype, servers=servers):
                self.assertIn(f"forwarded to {servers},", str(agent.get(f"dns/explain?name={name}&type={qtype}")["Steps"]))

    def test_a_reload_evicts_the_answer_of_the_former_parent(self):
        before, after, corp = (self.server(key_tag, "corp.example") for key_tag in (1, 2, 3))
        agent = self.enterContext(Agent({"recursors": [before.address], "forward_zones": {"corp.example": [corp.address]}}))
        self.assertEqual(self.key_tag(agent, "corp.example"), 1)
        agent.configure(recursors=[after.address])
        agent.signal(signal.SIGHUP)
        until(lambda: agent.dig("corp.example", "DS").rdata()[0].startswith("2 "), "the new recursor's answer")


support.main()
