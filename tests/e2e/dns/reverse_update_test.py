"""nsupdate finds the primary server of a registered address's reverse name through the agent."""
import subprocess
import unittest

from tests import support
from tests.support import Agent, namespace, until, upstream, wire
from tests.support.resolvers import Bind

namespace.enter()  # nsupdate uses /etc/resolv.conf and port 53.

ZONE, NAME = "10.in-addr.arpa", "7.0.0.10.in-addr.arpa"


class ReverseUpdate(unittest.TestCase):
    def start_agent(self, **config):
        agent = self.enterContext(Agent(config))
        agent.register("web", "10.0.0.7")
        until(lambda: agent.dig(NAME, "PTR").rdata() == ["web.service.dc1.consul."], "the PTR record")
        return agent

    def start_primary(self):
        named = Bind(f'zone "{ZONE}" {{ type primary; file "zone"; allow-update {{ any; }}; }};', 1,
                     "recursion no; listen-on port 53 { 127.0.0.2; };")
        (named.folder / "zone").write_text("$TTL 60\n@ SOA primary.test. admin.test. 1 60 60 60 60\n@ NS primary.test.\n")
        subprocess.run(["ip", "address", "replace", "127.0.0.2/8", "dev", "lo"], check=True)
        self.enterContext(named)
        until(lambda: wire.rcode(wire.ask(named.port, wire.query(ZONE, "SOA"))) == wire.NOERROR, "the zone")
        return named

    def check_primary(self, agent, primary, qtype="SOA", *options, name=NAME):
        reply = agent.dig(name, qtype, *options, seconds=20)
        self.assertEqual((reply.status, reply.answer), ("NOERROR", []), reply)
        self.assertEqual([each.rdata.split()[0] for each in reply.authority], [primary], reply)

    def test_nsupdate_adds_and_replaces_the_record(self):
        named = self.start_primary()
        agent = self.start_agent(ports={"dns": 53}, forward_zones={ZONE: ["127.0.0.2"]}, dns_config=upstream.PATIENT)
        for name, text in ("resolv.conf", "nameserver 127.0.0.1\n"), ("hosts", "127.0.0.2 primary.test\n"):
            (named.folder / name).write_text(text)
            namespace.put_over(f"/etc/{name}", named.folder / name)
            self.addCleanup(namespace.take_off, f"/etc/{name}")
        for host in "first.test", "second.test":
            subprocess.run(["nsupdate"], input=f"del {NAME} PTR\nadd {NAME} 60 PTR {host}\nsend\n", text=True, check=True)
            self.assertIn(wire.name(host), wire.ask(named.port, wire.query(NAME, "PTR")))
            self.check_primary(agent, "primary.test.")
            agent.cli("cache", "flush")
        self.assertEqual(agent.dig(NAME, "PTR").rdata(), ["web.service.dc1.consul."])

    def test_other_queries_get_the_agents_soa_record(self):
        self.start_primary()
        refusing = self.enterContext(upstream.Upstream())
        refusing.rcode = wire.REFUSED
        agent = self.start_agent(
            recursors=["127.0.0.2"], dns_config={"allow_recursion": ["127.0.0.1/32"], **upstream.PATIENT},
            forward_zones={f"0.{ZONE}": ["127.0.0.2"], f"1.{ZONE}": [], f"2.{ZONE}": [refusing.address]})
        self.check_primary(agent, "primary.test.")
        self.check_primary(agent, "ns.consul.", "A")
        self.check_primary(agent, "ns.consul.", "SOA", "+norecurse")
        self.check_primary(agent, "ns.consul.", "SOA", "-b", "127.0.0.2")
        for number, what in enumerate(("no servers", "a server that fails", "no forward zone"), 1):
            with self.subTest(what):
                name = f"7.0.{number}.{ZONE}"
                agent.register(f"db{number}", f"10.{number}.0.7")
                until(lambda name=name: agent.dig(name, "PTR").answer, "the PTR record")
                self.check_primary(agent, "ns.consul.", name=name)


support.main()
