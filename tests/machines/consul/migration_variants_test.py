"""The sections of docs/guides/migration.md on several datacenters, containers, and servers that run services."""
import shlex
import signal
import subprocess
import unittest

import yaml

from tests import support
from tests.support import PHAROS, SERVER, Cluster, namespace, until
from tests.support.consul import CONSUL, Consul, Denials, following
from tests.support.guide import Guide, replaced
from tests.support.secured import must
from tests.support.shell import AgentShell

GUIDE = Guide("migration")
OLD, NEW, NODE = "127.0.0.2", "127.0.0.3", "127.0.0.10"
CLUSTERS = [f"-from={OLD}:8500", f"-http-addr={NEW}:8500"]
NAMES = ["web-1.node.consul", "web.service.consul"]
WEB = {"retry_join": [OLD], "services": [{"name": "web"}]}


class Variants(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.old = self.cluster.start("consul-1", OLD, kind=Consul, **SERVER)
        self.new = self.cluster.start("pharos-1", NEW, **SERVER, gossip_lan={})
        for server in self.old, self.new:
            until(lambda: server.get(f"health/node/{server.name}"), "the server is registered", 60)
        self.start_import()
        self.enterContext(following(["import", f"-from={NEW}:8500", f"-http-addr={OLD}:8500", "-only=agents", "-follow"],
                                    self.cluster.folder, "back"))
        self.shell = AgentShell(self.new)

    def start_import(self):
        self.first_import = self.enterContext(following(["import", *CLUSTERS, "-agent-nodes", "-follow"], self.cluster.folder, "there"))

    def stop_import(self):
        self.first_import.terminate()
        self.first_import.wait()

    def takeover(self, node, succeeds=True):
        return self.shell.run(shlex.join(["pharos", "takeover", *CLUSTERS, *node.move_options()]), succeeds)

    def test_several_datacenters(self):
        far = {"datacenter": "dc2", "services": [{"name": "far"}], **SERVER}
        self.cluster.start("consul-2", "127.0.0.4", kind=Consul, retry_join_wan=[OLD], **far)
        self.cluster.start("pharos-2", "127.0.0.5", **far)
        node = self.cluster.start("web-1", NODE, kind=Consul, **WEB)
        until(lambda: node.addresses("far.service.dc2.consul") and self.new.addresses(NAMES[1]), "Consul reaches dc2", 60)
        self.assertIn("Would end: the names of dc2", self.takeover(node, succeeds=False))
        self.assertIn("dc1\ndc2", self.shell.run(GUIDE.recipe(
            "Several datacenters", {"10.0.1.1": NEW, "10.0.2.1": "127.0.0.5", "-token-file=pharos.token": ""})))
        self.takeover(node)
        self.assertEqual(self.shell.run(f"dig +short @{NODE} -p 8600 far.service.dc2.consul"), "127.0.0.5\n")

    def test_a_container(self):
        """The agents are plain processes, with the options that the images' entry points add."""
        node = self.cluster.start("web-1", NODE, kind=Consul, **WEB)
        words = yaml.safe_load(GUIDE.recipe("Agents in containers", {"10.0.1.1": NEW}))["command"].split()
        with Denials([self.new], NAMES) as denials:
            self.stop_import()
            node.signal(signal.SIGTERM)
            node.process.wait(60)
            until(lambda: not self.old.addresses(NAMES[1]), "Consul has removed the node", 60)
            moved = self.enterContext(subprocess.Popen([PHAROS, *words, f"-config-file={node.config_path}", f"-data-dir={node.folder}/new"],
                                                       stdout=subprocess.DEVNULL))
            self.addCleanup(moved.kill)
            until(lambda: "web-1" in self.shell.run("pharos members"), "the node has joined", 60, pause=0.2)
            self.start_import()
            until(lambda: self.old.addresses(NAMES[1]), "Consul has the node's copy", 60)
        self.assertEqual(denials.found, [])

    def test_a_server_that_runs_services(self):
        node = self.cluster.start("web-1", NODE, kind=Consul, server=True, **WEB)
        until(lambda: self.old.addresses(NAMES[1]), "the server has joined", 60)
        node.register("orders")
        with Denials([self.new], [*NAMES, "orders.service.consul"]) as denials:
            self.stop_import()
            self.shell.run(replaced(GUIDE.block("zz-client"), {
                "10.0.0.1": OLD, "/etc/consul.d": str(node.folder / "conf.d"), "consul leave": f"{CONSUL} leave -http-addr={NODE}:8500",
                "systemctl restart consul": ""}))
            node.wait_exit()
            node.start()
            until(lambda: self.old.addresses("orders.service.consul") and len(self.old.get("catalog/service/consul")) == 1,
                  "the client has reported", 90)
            self.start_import()
            self.takeover(node)
        self.assertEqual(denials.found, [])
        self.assertEqual(sorted(must(self.new, "GET", "catalog/node/web-1", token="")["Services"]), ["orders", "web"])


if __name__ == "__main__":
    namespace.enter()
    support.main()
