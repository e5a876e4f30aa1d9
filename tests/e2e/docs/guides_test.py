"""Runs the commands of the guides as they are written, with their placeholders filled in. The commands that need a
package, systemd or ssh are in tests/machines/system."""
import unittest

from tests import support
from tests.support import Cluster, namespace, secured, until
from tests.support.guide import Guide, replaced
from tests.support.shell import AgentShell
from tests.support.upstream import Upstream

LOCAL = "127.0.0.1"


def block(guide, part, language="sh"):
    return Guide(guide).block(part, language)


class Guides(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def run_shell(self, commands, succeeds=True):
        return self.shell.run(commands, succeeds)

    def start(self, name="web-1", **config):
        node = self.cluster.add(name, LOCAL, kind=secured.Node, **{**support.SERVER, **config})
        self.shell = AgentShell(node.start())
        until(lambda: node.get("status/leader"), "a leader")
        return node

    def test_registering_services(self):
        node, guide = self.start(), "registering-services"
        self.assertRegex(self.run_shell(block(guide, "services register")), r"8080 web-1.node.dc1.consul.\n127.0.0.1\n")
        (node.etc / "redis.hcl").write_text(block(guide, '"redis"', "hcl"))
        self.run_shell(block(guide, "pharos validate"))
        self.run_shell(block(guide, '"Name": "hello"'))
        self.assertEqual(sorted(node.get("agent/services")), ["hello", "redis"])
        self.run_shell(block(guide, "deregister/hello"))
        self.assertEqual(list(node.get("agent/services")), ["redis"])
        for line, in_maintenance in zip(block(guide, "pharos maint").splitlines(), (True, False)):
            self.run_shell(line)
            self.assertEqual("_service_maintenance:redis" in node.get("agent/checks"), in_maintenance)

    def test_the_complete_file_of_a_client_agent(self):
        server, recursor = self.cluster.start("server", "127.0.0.2", **support.SERVER), self.enterContext(Upstream())
        client = self.cluster.add("app", "127.0.0.10", kind=secured.Node)
        (client.etc / "pharos.hcl").write_text(replaced(block("client-agents", "recursors", "hcl"), {
            "/var/lib/pharos": str(client.folder / "data"), "{{ GetPrivateIP }}": client.address,
            '"10.0.0.1", "10.0.0.2", "10.0.0.3"': f'"{server.address}"', '"10.0.0.53", "10.0.1.53"': f'"{recursor.address}"'}))
        client.start()
        until(lambda: server.get("catalog/service/orders"), "the client agent has registered its service")
        self.assertEqual(client.addresses("consul.service.consul"), [server.address])
        self.assertEqual(client.dig("nothing.example.org").status, "NXDOMAIN", "from the recursor")

    def test_backup_and_restore(self):
        node = self.start()
        save, *others = block("recovery", "snapshot inspect").splitlines()
        self.run_shell(save)
        secured.register(node, "later", "10.0.0.5")
        self.run_shell("\n".join(others))
        until(lambda: node.dig("later.service.consul").status == "NXDOMAIN", "the restored catalog")

    def test_servers(self):
        node = self.start()
        for number in 2, 3:
            self.cluster.start(f"server-{number}", f"127.0.0.{number}", server=True, retry_join=[LOCAL])
        until(lambda: (node.get("operator/autopilot/health") or {}).get("FailureTolerance") == 1, "three healthy voters", 60)
        self.assertRegex(self.run_shell(block("servers", "list-peers\n")), r"(?s)server-3.*Healthy: +true")
        leader = node.get("status/leader")
        self.run_shell("pharos operator raft transfer-leader")
        until(lambda: node.get("status/leader") not in (leader, "", None), "another leader")

    def test_datacenters(self):
        node = self.start()
        self.cluster.start("web1", "127.0.0.2", datacenter="us-east-1", retry_join_wan=[LOCAL], **support.SERVER,
                           services=[{"name": "redis", "address": "10.0.0.5"}])
        until(lambda: node.addresses("redis.service.us-east-1.consul"), "the other datacenter")
        self.assertRegex(self.run_shell(block("datacenters", "catalog/datacenters")), r'(?s)10\.0\.0\.5.*"us-east-1".*"redis"')


if __name__ == "__main__":
    namespace.enter()
    support.main()
