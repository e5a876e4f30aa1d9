"""Runs the procedures of the DNSSEC guide. Trust anchors of resolvers are in tests/machines/system/setup_test.py."""
import itertools
import re
import subprocess
import unittest

from tests import support
from tests.support import SERVER, Agent, Cluster, namespace, secondaries, until, validators
from tests.support.dnssec import SteppedCluster, anchors_of, tags, validates, wait_for_keys
from tests.support.guide import Guide, run_procedure
from tests.support.secured import Node
from tests.support.shell import AgentShell

GUIDE = Guide("dnssec")
NAME = "consul.service.consul"


class SigningKnot(secondaries.Knot):
    def config(self):
        return super().config() + GUIDE.block("dnssec-signing", "").replace("dnssec-signing", "    dnssec-signing")


class DnssecGuide(unittest.TestCase):
    def test_sign_on_a_secondary(self):
        with Cluster.of_servers(1, config={"dns_config": {"zone_transfer": {"allow": ["127.0.0.1"]}}}) as cluster:
            agent = cluster[0]
            until(lambda: agent.addresses(NAME), "it has registered itself")
            with SigningKnot(agent.dns_port) as knot:
                until(lambda: knot.dig(NAME).rdata(type="A"), lambda: f"Knot has the zone\n{knot.log()}")
                said = run_procedure(GUIDE.section("Sign on a secondary"), AgentShell(agent),
                                     values={"keymgr": f"/usr/sbin/keymgr -c {knot.folder}/config"})
                anchors = validators.parse_anchors(said.upper().replace("CONSUL", "consul"))
                for name in NAME, "none.service.consul":
                    self.assertTrue(validates(knot.port, name, anchors), said)

    def test_doctor_reports_only_the_signing_secondary_that_lags(self):
        ports = support.free_ports(2)
        transfer = {"allow": ["127.0.0.1"], "notify": [f"127.0.0.1:{port}" for port in ports]}
        agent = self.enterContext(Agent({"dns_config": {"zone_transfer": transfer}}))
        until(lambda: agent.addresses(NAME), "it has registered itself")
        following, frozen = (self.enterContext(SigningKnot(agent.dns_port, port)) for port in ports)
        for knot in following, frozen:
            until(lambda: knot.dig(NAME).rdata(type="A"), lambda: f"Knot has the zone\n{knot.log()}")
        subprocess.run(["/usr/sbin/knotc", "-c", frozen.folder / "config", "-b", "zone-freeze"], check=True, capture_output=True)

        def doctor():
            agent.register(f"web-{next(numbers)}", "10.0.0.1")
            return agent.cli("doctor", one_line=True)[1]
        numbers = itertools.count()
        said = until(lambda: re.findall(r"127.0.0.1:(\d+) \(zone consul.\) lags", doctor()), "a secondary lags", 60, pause=1)
        self.assertEqual(said, [str(frozen.port)])

    def test_sign_on_agents(self):
        cluster = self.enterContext(SteppedCluster())
        agent = cluster.add("server", "127.0.0.2", kind=Node, **SERVER)
        until(agent.start().leader, "it leads")
        shell, settings = AgentShell(agent), agent.etc / "dnssec.hcl"

        settings.write_text(GUIDE.block("enabled", "hcl"))
        said = run_procedure(GUIDE.section("Sign on agents"), shell, steps={"delv": lambda: wait_for_keys(agent)})
        self.assertIn("fully validated", said)

        first = anchors_of(agent)
        said = run_procedure(GUIDE.section("Replace the zone key"), shell)
        self.assertIn("The next zone key starts to sign", said)

        def key_age():
            return 720 * 3600 - agent.metric("pharos_dnssec_key_expiry_seconds")

        def wait_for_the_rollovers():
            cluster.take_step(agent)
            cluster.take_step(agent)
            until(lambda: "try again in" in agent.ask("PUT", "operator/dnssec/rotate?ksk&finish").text, "the agent has the keys")
            until(lambda: key_age() < 300, "the metric shows these keys")
            cluster.skip_wait()
            until(lambda: key_age() > 300, "its clock is stepped")
        run_procedure(GUIDE.section("Replace the key-signing key"), shell, steps={"-finish": wait_for_the_rollovers})
        self.assertEqual(len({*first, *anchors_of(agent)}), 2)

        stolen = wait_for_keys(agent)
        run_procedure(GUIDE.section("Replace a stolen key"), shell, invariants=[
            lambda: wait_for_keys(agent) != stolen, lambda: validates(agent.dns_port, NAME, anchors_of(agent))])
        self.assertNotIn(stolen, tags(agent, "zone").values())

        last = anchors_of(agent)
        settings.write_text(settings.read_text().replace("enabled = true", GUIDE.inline("enabled")))
        run_procedure(GUIDE.section("Stop signing"), shell)
        until(lambda: not (agent.folder / "data/dnssec-key").exists(), "the key is removed")
        self.assertFalse(validates(agent.dns_port, NAME, last))
        self.assertEqual(anchors_of(agent), last)


if __name__ == "__main__":
    namespace.enter()
    support.main()
