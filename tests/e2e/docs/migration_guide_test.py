"""docs/guides/migration.md, with ACLs. A second Pharos cluster stands in for Consul.

IMPORT_SOURCE  another binary for the old cluster, such as Consul
"""
import os
import shlex
import subprocess
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, until
from tests.support.guide import Guide
from tests.support.secured import MANAGER, READS, Node, deny, make_token, must, writes
from tests.support.shell import AgentShell

GUIDE = Guide("migration")
OLD_BINARY = os.environ.get("IMPORT_SOURCE", str(support.PHAROS))
OLD, NEW, NODE = "127.0.0.2", "127.0.0.3", "127.0.0.10"
NEW_MANAGER = "5ec5ec5e-0000-4000-8000-0000000000bb"


def localized(text):
    return text.replace("10.0.0.1", OLD).replace("10.0.1.1", NEW)


class Migration(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.old = self.start_old("consul-1", OLD, **SERVER, acl=deny(master=MANAGER, agent=MANAGER, default=MANAGER))
        self.new = self.cluster.start("pharos-1", NEW, **SERVER, acl=deny(master=NEW_MANAGER, agent=NEW_MANAGER, default=NEW_MANAGER))
        for server, token in (self.old, MANAGER), (self.new, NEW_MANAGER):
            until(lambda: server.get(f"health/node/{server.name}", token), "the server is registered", 30)
        token = make_token(self.old, READS + writes("node", "web-1") + writes("service", "web") + writes("key_prefix", "app/"))
        self.settings = {"node_name": "web-1", "acl": deny(default=token), "services": [{"name": "web", "port": 80}]}
        self.node = self.start_old("web-1", NODE, retry_join=[OLD], **self.settings)
        until(lambda: self.old.addresses("web.service.consul") and len(self.old.get("health/node/web-1", MANAGER)) == 1, "web runs", 30)
        must(self.old, "PUT", "kv/app/color", "blue")
        must(self.old, "PUT", "kv/shared/size", 1)
        self.shell = AgentShell(self.new)
        self.shell.add_command("consul", f'exec {OLD_BINARY} "$@"')
        (self.shell.home / "consul.token").write_text(MANAGER)
        (self.shell.home / "pharos.token").write_text(NEW_MANAGER)

    def start_old(self, name, address, **config):
        agent = self.cluster.add(name, address, **config)
        agent.settings.update(gossip_lan={}, gossip_wan={}, ports=support.PORTS)
        agent.binary = OLD_BINARY
        return agent.start()

    def run_block(self, section, part, succeeds=True):
        return self.shell.run(localized(GUIDE.section(section).block(part)), succeeds)

    def start_imports(self):
        imports = []
        for line in localized(GUIDE.block("-follow")).replace("\\\n", " ").splitlines():
            log = self.shell.home / f"import-{len(imports)}"
            with log.open("w") as output:
                imports.append(self.enterContext(subprocess.Popen([support.PHAROS, *shlex.split(line)[1:]], cwd=self.shell.home,
                                                                  stdout=output, stderr=output)))
            self.addCleanup(imports[-1].kill)
            until(lambda: "Following changes" in log.read_text(), log.read_text, 60)
        return imports

    def move_the_node(self):
        leave, force_leave, start = localized(GUIDE.block("force-leave")).splitlines()
        self.shell.run(f"export PHAROS_HTTP_ADDR= CONSUL_HTTP_ADDR={NODE}:8500; {leave}")
        self.assertEqual(self.node.wait_exit(30), 0)
        self.shell.run(force_leave)
        self.assertEqual(start, "pharos agent -config-dir=/etc/pharos.d")
        self.node = self.cluster.add("web-1-moved", NODE, kind=Node, retry_join=[NEW], **self.settings).start()

        def checks(server, token):
            return [each["CheckID"] for each in server.get("health/node/web-1", token)]

        until(lambda: checks(self.new, NEW_MANAGER) == ["serfHealth"] and checks(self.old, MANAGER) == ["imported-serfHealth"] and
              self.old.addresses("web.service.consul") == self.new.addresses("web.service.consul") == [NODE],
              "both clusters return the instance", 60)

    def move(self):
        self.assertIn("keys: 2 new", self.run_block("2. See what would be copied", "-dry-run"))
        imports = self.start_imports()
        self.assertIn("The clusters agree", self.run_block("3. Keep both clusters in step", "-verify"))
        self.move_the_node()
        must(self.node, "PUT", "kv/app/color", "green", token="")
        for each in imports:
            self.assertIsNone(each.poll())
            each.terminate()
            each.wait()

    def test_moving(self):
        self.move()
        self.run_block("6. Finish", "deregister")
        self.assertEqual(GUIDE.blocks[-1].text, GUIDE.section("6. Finish").block("-verify"))
        self.assertIn("services in DNS: 1 equal (0 without records)", self.run_block("6. Finish", "-verify"))
        self.assertEqual([each["Node"] for each in self.new.get("catalog/nodes", NEW_MANAGER)], ["pharos-1", "web-1"])

    def test_going_back(self):
        self.move()
        self.run_block("Going back", "-overwrite")
        self.assertEqual((self.old.get("kv/app/color?raw", MANAGER), self.old.get("kv/shared/size?raw", MANAGER)), ("green", 1))


if __name__ == "__main__":
    namespace.enter()
    support.main()
