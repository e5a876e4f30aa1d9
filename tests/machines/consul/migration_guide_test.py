"""docs/guides/migration.md against a real Consul, with ACLs, TLS and a shared gossip key."""
import concurrent.futures
import shlex
import signal
import socket
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, until
from tests.support.consul import CONSUL_PANIC, Consul, Denials, following
from tests.support.guide import Guide
from tests.support.secured import MANAGER, READS, SERVER_NAME, VERIFY, Authority, call, deny, make_token, must, writes
from tests.support.shell import AgentShell

GUIDE = Guide("migration")
OLD, NEW, NODE = "127.0.0.2", "127.0.0.3", "127.0.0.10"
NEW_MANAGER = "5ec5ec5e-0000-4000-8000-0000000000bb"
GOSSIP_KEY = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
NAMES = ["web-1.node.consul", "web.service.consul", "orders.service.consul", "worker.service.consul"]


class Migration(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        authority = Authority(self.cluster.folder)
        secure = {"encrypt": GOSSIP_KEY, **VERIFY}
        self.old = self.cluster.start("consul-1", OLD, kind=Consul, **SERVER, **secure, **authority.issue(SERVER_NAME),
                                      acl=deny(master=MANAGER, agent=MANAGER, default=MANAGER))
        self.new = self.cluster.start("pharos-1", NEW, **SERVER, gossip_lan={}, **secure, **authority.issue(SERVER_NAME),
                                      acl=deny(master=NEW_MANAGER, agent=NEW_MANAGER, default=NEW_MANAGER))
        for server, token in (self.old, MANAGER), (self.new, NEW_MANAGER):
            until(lambda: server.get(f"health/node/{server.name}", token), "the server is registered", 60)
        until(lambda: call(self.old, "PUT", "acl/token", {}, MANAGER)[0] == 200, "Consul has its ACLs", 60)
        self.start_node({**secure, **authority.issue("client.dc1.consul")})
        must(self.old, "PUT", "kv/app/color", "blue")
        must(self.old, "PUT", "kv/shared/size", 1)
        self.shell = AgentShell(self.new)
        (self.shell.home / "consul.token").write_text(MANAGER)
        (self.shell.home / "pharos.token").write_text(NEW_MANAGER)

    def start_node(self, settings):
        """With a service from a file, and three from the API: one with a TCP check, one with a TTL, one in maintenance."""
        self.enterContext(socket.create_server((NODE, 8080), backlog=1000))
        tcp = {"tcp": f"{NODE}:8080", "interval": "3s"}
        agent_token = make_token(self.old, READS + writes("node", "web-1"))
        self.token = make_token(self.old, READS + 'service_prefix "" { policy = "write" }' + writes("key_prefix", "app/"))
        acl = deny(default=make_token(self.old, READS + writes("service", "web"))) | {"enable_token_persistence": True}
        self.node = self.cluster.add("web-1", NODE, kind=Consul, retry_join=[OLD], acl=acl, **settings)
        self.node.write("conf.d/web.json", {"service": {"name": "web", "port": 8080, "check": tcp}})
        self.node.start()

        def takes_token():
            if not self.node.running and CONSUL_PANIC in self.node.log(10):
                self.node.process = None
                self.node.start()
            return call(self.node, "PUT", "agent/token/agent", {"Token": agent_token}, MANAGER)[0] == 200
        until(takes_token, lambda: f"Consul runs\n{self.node.log(30)}", 60)
        self.register("orders", Check=tcp, Tags=["blue"], Meta={"a": "b"})
        self.register("worker", Check={"TTL": "10m"})
        self.register("old")
        must(self.node, "PUT", "agent/check/pass/service:worker?note=busy")
        must(self.node, "PUT", "agent/service/maintenance/old?enable=true&reason=retired")
        until(lambda: len([each for each in self.old.get("health/node/web-1", MANAGER) if each["Status"] == "passing"]) == 4,
              "the node is healthy", 90)

    def register(self, name, **more):
        must(self.node, "PUT", "agent/service/register", {"Name": name, "Port": 8080, **more}, self.token)

    def localized(self, text):
        text = text.replace("10.0.0.1", OLD).replace("10.0.1.1", NEW)
        return text.replace("pharos takeover", shlex.join(["pharos", "takeover", *self.node.move_options()]))

    def run_block(self, section, part):
        return self.shell.run(self.localized(GUIDE.section(section).block(part)))

    def start_imports(self):
        lines = self.localized(GUIDE.block("-follow")).replace("\\\n", " ").splitlines()
        return [self.enterContext(following(shlex.split(line)[1:], self.shell.home, f"import-{number}"))
                for number, line in enumerate(lines)]

    def held(self):
        """What the node's agent has."""
        services = {name: (each["Tags"] or [], each["Meta"] or {}) for name, each in must(self.node, "GET", "agent/services").items()}
        return services, {name: (each["Status"], each["Notes"]) for name, each in must(self.node, "GET", "agent/checks").items()}

    def move(self):
        before = self.held()
        self.assertIn("runs Pharos", self.run_block("5. Move the nodes", "takeover"))
        self.assertIn("pharos", must(self.node, "GET", "agent/self")["Config"]["Version"])
        self.assertEqual(self.held(), before)
        self.assertEqual(must(self.node, "GET", "agent/checks")["service:worker"]["Output"], "busy")

    def go_back(self, retries=2):
        try:
            self.assertIn("runs Consul again", self.run_block("Going back", "-undo"))
        except AssertionError as error:
            if not (retries and CONSUL_PANIC in str(error) and "runs Pharos again" in str(error)):
                raise
            self.go_back(retries - 1)

    def follows_health(self, server):
        for status, addresses in ("fail", []), ("pass", [NODE]):
            must(self.node, "PUT", f"agent/check/{status}/service:worker", token=self.token)
            until(lambda: server.addresses("worker.service.consul") == addresses, f"{server.name} has the status {status}", 60)

    def test_moving_going_back_and_finishing(self):
        self.assertIn("keys: 2 new", self.run_block("2. See what would be copied", "-dry-run"))
        imports = self.start_imports()
        self.assertIn("The clusters agree", self.run_block("3. Keep both clusters in step", "-verify"))
        self.assertEqual(self.run_block("4. Move DNS", "dig").split(), [NODE])
        with Denials([self.old, self.new], NAMES) as denials:
            self.move()
            self.assertEqual(self.new.addresses("consul.service.consul"), [OLD])
            self.register("added", Check={"TTL": "10m", "Status": "passing"})
            must(self.node, "PUT", "kv/app/color", "green", self.token)
            until(lambda: self.old.addresses("added.service.consul"), "Consul has the new service", 60)
            self.run_block("Going back", "-overwrite")
            # The reverse import is too late for the last change.
            support.send_signal(imports[1], signal.SIGSTOP)
            must(self.node, "PUT", "agent/service/deregister/old", token=self.token)
            until(lambda: not self.new.get("catalog/service/old", NEW_MANAGER), "Pharos has removed the service")
            before = self.held()
            with concurrent.futures.ThreadPoolExecutor() as pool:
                going_back = pool.submit(self.go_back)
                until(lambda: going_back.done() or (self.old.get("catalog/node/web-1", MANAGER) or {})["Node"]["ID"], "the move has begun", 60)
                imports[1].send_signal(signal.SIGCONT)
                going_back.result()
            self.assertEqual(self.old.get("catalog/service/old", MANAGER), [])
            self.assertNotIn("pharos", must(self.node, "GET", "agent/self")["Config"]["Version"])
            self.assertEqual(self.held(), before)
        self.assertEqual(denials.found, [])
        self.assertEqual((self.old.get("kv/app/color?raw", MANAGER), self.old.get("kv/shared/size?raw", MANAGER)), ("green", 1))
        self.follows_health(self.new)

        with Denials([self.old, self.new], NAMES) as denials:
            self.assertIn("runs Pharos", self.run_block("5. Move the nodes", "takeover"))
        self.assertEqual(denials.found, [])
        self.follows_health(self.old)
        for each in imports:
            self.assertIsNone(each.poll())
            each.terminate()
            each.wait()
        self.run_block("6. Finish", "deregister")
        self.assertIn("The clusters agree", self.run_block("6. Finish", "-verify"))
        self.assertEqual(self.new.addresses("consul.service.consul"), [NEW])
        self.assertEqual([each["Node"] for each in self.new.get("catalog/nodes", NEW_MANAGER)], ["pharos-1", "web-1"])


if __name__ == "__main__":
    namespace.enter()
    support.main()
