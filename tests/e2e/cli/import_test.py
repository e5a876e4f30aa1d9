"""`pharos import` between two clusters with ACLs.

IMPORT_SOURCE  another binary for the source, such as Consul
"""
import os
import pathlib
import subprocess
import unittest

from tests import support
from tests.support import SERVER, Cluster, issuers, namespace, secured, until
from tests.support.secured import MANAGER, call, must

EXTERNAL = {"Node": "db", "Address": "10.0.0.5", "NodeMeta": {"rack": ""},
            "Service": {"Service": "sql", "Port": 5432, "Tags": ["main"]},
            "Check": {"Name": "up", "Status": "passing", "ServiceID": "sql"}}


class Import(unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(Cluster())
        acl = secured.deny(master=MANAGER, agent=MANAGER, default=MANAGER)
        self.source = cluster.add("old", "127.0.0.2", **SERVER, acl=acl)
        self.source.settings.update(gossip_lan={}, gossip_wan={}, ports=support.PORTS)
        self.source.binary = os.environ.get("IMPORT_SOURCE", support.PHAROS)
        self.source.start()
        self.target = cluster.start("new", "127.0.0.3", **SERVER, acl=acl)
        for agent in self.source, self.target:
            until(lambda: must(agent, "GET", f"health/node/{agent.name}"), "the server is registered")
        self.key = issuers.Key(cluster.folder, "key")
        self.token_file = pathlib.Path(cluster.folder) / "token"
        self.token_file.write_text(MANAGER)
        must(self.source, "PUT", "acl/policy", {"Name": "app", "Rules": 'key_prefix "app/" { policy = "read" }'})
        must(self.source, "PUT", "acl/role", {"Name": "apps", "Policies": [{"Name": "app"}]})
        self.secret = must(self.source, "PUT", "acl/token", {"Roles": [{"Name": "apps"}]})["SecretID"]
        must(self.source, "PUT", "acl/auth-method", {"Name": "ci", "Type": "jwt", "MaxTokenTTL": "5m", "Config": {
            "JWTValidationPubKeys": [self.key.pem]}})
        must(self.source, "PUT", "acl/binding-rule", {"AuthMethod": "ci", "BindType": "role", "BindName": "apps"})
        must(self.source, "PUT", "catalog/register", EXTERNAL)
        must(self.source, "POST", "query", {"Name": "sql", "Service": {"Service": "sql"}})
        must(self.source, "PUT", f"kv/app/a?flags={2**64 - 1}", "first")
        must(self.source, "PUT", "kv/app/large", "x" * 500_000)
        must(self.source, "PUT", f"kv/leader?acquire={must(self.source, 'PUT', 'session/create')['ID']}")

    def command(self, *words):
        return [support.PHAROS, "import", "-from=127.0.0.2:8500", f"-from-token-file={self.token_file}",
                "-http-addr=127.0.0.3:8500", f"-token={MANAGER}", *words]

    def copy(self, *words, status=0):
        done = subprocess.run(self.command(*words), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=30, check=False)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def value(self, key):
        return call(self.target, "GET", f"kv/{key}?raw", token=MANAGER)[1]

    def test_it_copies_once_and_says_what_it_leaves_out(self):
        planned = self.copy("-dry-run")
        for line in ('Skipped key "leader": a session holds it', 'Skipped node "old": it runs an agent',
                     "keys: 2 new,", "Not copied: sessions: 1"):
            self.assertIn(line, planned)
        self.assertEqual(self.value("app/a"), "")
        self.copy()
        self.assertEqual(must(self.target, "GET", "kv/app/a", token=self.secret)[0]["Flags"], 2**64 - 1)
        self.assertEqual(len(self.value("app/large")), 500_002)
        self.assertEqual(self.target.addresses("sql.query.consul"), ["10.0.0.5"])
        login = must(self.target, "POST", "acl/login", {"AuthMethod": "ci", "BearerToken": self.key.sign()})
        self.assertEqual(login["Roles"][0]["Name"], "apps")
        must(self.target, "POST", "acl/logout", token=login["SecretID"])
        must(self.target, "PUT", "kv/own", 1)
        self.assertEqual(self.copy().count(": 0 new, 0 changed, 0 deleted"), 8)
        self.assertIn("keys: 0 new, 0 changed, 0 deleted", self.copy("-prune", "-prefix=app/"))
        must(self.source, "DELETE", f"acl/token/{must(self.source, 'GET', 'acl/token/self', token=self.secret)['AccessorID']}")
        self.assertRegex(self.copy("-prune"), r"(?s)(Only in the target, and kept: token.*){2}keys: 0 new, 0 changed, 1 deleted")
        self.token_file.write_text(self.secret)
        self.assertIn("global-management", self.copy("-prune", status=1))

    def test_only_agents_leaves_external_nodes_alone(self):
        must(self.target, "PUT", "catalog/register", {"Node": "own", "Address": "10.0.0.6"})
        self.copy("-only=agents", "-prune")
        self.assertEqual([each["Node"] for each in must(self.target, "GET", "catalog/nodes")], ["new", "old", "own"])

    def test_it_follows_changes_and_keeps_those_of_the_target(self):
        must(self.source, "PUT", "agent/service/register", {"Name": "web", "Address": "10.0.0.8"})
        follower = self.enterContext(subprocess.Popen(self.command("-follow", "-agent-nodes"), stdout=subprocess.DEVNULL))
        self.addCleanup(follower.kill)
        until(lambda: self.value("app/large") and self.target.addresses("web.service.consul"), "the first copy is done")
        self.assertEqual(self.target.addresses("consul.service.consul"), ["127.0.0.3"])
        must(self.target, "PUT", "catalog/deregister", {"Node": "old"})
        until(lambda: self.target.addresses("web.service.consul"), "the copy of an agent's node is restored")
        must(self.target, "PUT", "kv/app/a", "newer")
        must(self.source, "DELETE", "kv/app/large")
        must(self.source, "PUT", "catalog/register", {**EXTERNAL, "Check": {**EXTERNAL["Check"], "Status": "critical"}})
        must(self.source, "PUT", "agent/service/deregister/web")
        until(lambda: not self.value("app/large") and not self.target.addresses("sql.service.consul") and
             not self.target.addresses("web.service.consul"), "the changes have arrived")
        self.assertEqual(self.value("app/a"), '"newer"')


if __name__ == "__main__":
    namespace.enter()
    support.main()
