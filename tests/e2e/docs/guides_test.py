"""Runs the commands of the guides as they are written, with their placeholders filled in. The commands that need a
package, systemd or ssh are in tests/system."""
import os
import pathlib
import re
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
import clusters
import lib
import namespace
import secured
from clusters import wait

LOCAL = "127.0.0.1"


def block(guide, part, language="sh"):
    """The only block of the guide that contains `part`."""
    text = (lib.ROOT / "docs" / "guides" / f"{guide}.md").read_text()
    (found,) = [each for each in re.findall(rf"^ *```{language}\n(.*?)```", text, re.DOTALL | re.MULTILINE) if part in each]
    return found


class Guides(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(clusters.Clusters())
        self.token = ""

    def run_shell(self, commands, succeeds=True):
        done = subprocess.run(["bash", "-e", "-c", commands], cwd=self.cluster.path, text=True, timeout=60, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              env={"PATH": f"{lib.PHAROS.parent}:{os.environ['PATH']}", "PHAROS_HTTP_TOKEN": self.token})
        self.assertEqual(done.returncode == 0, succeeds, f"{commands}\n{done.stdout}")
        return done.stdout

    def start(self, name="web-1", **config):
        node = secured.Node(self.cluster.path, name, LOCAL, **{**clusters.SERVER, **config})
        self.cluster.agents.append(node.start())
        wait(lambda: node.get("status/leader"), "a leader")
        return node

    def test_registering_services(self):
        node, guide = self.start(), "registering-services"
        self.assertRegex(self.run_shell(block(guide, "services register")), r"8080 web-1.node.dc1.consul.\n127.0.0.1\n")
        (node.etc / "redis.hcl").write_text(block(guide, '"redis"', "hcl"))
        self.run_shell(block(guide, "pharos validate").replace("/etc/pharos.d", str(node.etc)))
        self.run_shell(block(guide, '"Name": "hello"'))
        self.assertEqual(sorted(node.get("agent/services")), ["hello", "redis"])
        self.run_shell(block(guide, "deregister/hello"))
        self.assertEqual(list(node.get("agent/services")), ["redis"])
        for line, in_maintenance in zip(block(guide, "pharos maint").splitlines(), (True, False)):
            self.run_shell(line)
            self.assertEqual("_service_maintenance:redis" in node.get("agent/checks"), in_maintenance)

    def test_backup_and_restore(self):
        node = self.start()
        save, *others = block("recovery", "snapshot save").splitlines()
        self.run_shell(save)
        secured.register(node, "later", "10.0.0.5")
        self.run_shell("\n".join(others))
        wait(lambda: node.dig("later.service.consul").status == "NXDOMAIN", "the restored catalog")

    def test_tokens(self):
        node = self.start(acl=secured.deny())

        def field(name, output):
            return re.search(rf"{name}: +(\S+)", output)[1]
        self.token = field("SecretID", self.run_shell(block("security", "export PHAROS_HTTP_TOKEN")))
        created = ""
        for line in (block("security", "set-agent-token") + block("security", "-service-identity web")).splitlines():
            output = self.run_shell(line.replace("SECRET", field("SecretID", created)) if "SECRET" in line else line)
            created = output if "token create" in line else created
        wait(lambda: node.addresses("web.service.consul"), "the service resolves")
        self.assertEqual(node.ask("PUT", "agent/maintenance?enable=true")[0], 403)
        self.run_shell(block("security", "token delete").replace("ACCESSOR", field("AccessorID", created)))
        self.assertEqual(secured.call(node, "GET", "acl/token/self", token=field("SecretID", created))[0], 403)
        refused, reset = block("security", "acl-bootstrap-reset").split("\n", 1)
        index = re.search(r"reset index: (\d+)", self.run_shell(refused, succeeds=False))[1]
        reset = reset.replace("13", index).replace("/var/lib/pharos", str(node.folder / "data"))
        self.assertNotEqual(field("SecretID", self.run_shell(reset)), self.token)

    def test_servers_and_upgrades(self):
        node = self.start(performance={"raft_multiplier": 5})
        for number in 2, 3:
            self.cluster.start(f"server-{number}", f"127.0.0.{number}", server=True, retry_join=[LOCAL],
                               performance={"raft_multiplier": 5})
        wait(lambda: (node.get("operator/autopilot/health") or {}).get("FailureTolerance") == 1, "three healthy voters", 60)
        self.assertRegex(self.run_shell(block("servers", "list-peers\n")), r"(?s)server-3.*Healthy: +true")
        leader = node.get("status/leader")
        self.run_shell(block("upgrades", "transfer-leader"))
        wait(lambda: node.get("status/leader") not in (leader, "", None), "another leader")
        self.run_shell("pharos tls create")
        check = block("upgrades", "openssl").replace("/etc/pharos.d/server.pem", "dc1-server-consul-0.pem")
        self.assertIn("does match", self.run_shell(check))

    def test_datacenters(self):
        node = self.start()
        self.cluster.start("web1", "127.0.0.2", datacenter="us-east-1", retry_join_wan=[LOCAL], **clusters.SERVER,
                           services=[{"name": "redis", "address": "10.0.0.5"}])
        wait(lambda: node.addresses("redis.service.us-east-1.consul"), "the other datacenter")
        self.assertRegex(self.run_shell(block("datacenters", "catalog/datacenters")), r'(?s)10\.0\.0\.5.*"us-east-1".*"redis"')


if __name__ == "__main__":
    namespace.enter()
    lib.main()
