"""A source and a target for `pharos import`, both with ACLs.

IMPORT_SOURCE  another binary for the source, such as Consul
"""
import base64
import os
import pathlib
import random
import subprocess
import unittest

from tests import support
from tests.support import SERVER, Cluster, issuers, secured, until
from tests.support.secured import MANAGER, call, must

EXTERNAL = {"Node": "db", "Address": "10.0.0.5", "NodeMeta": {"rack": ""},
            "Service": {"Service": "sql", "Port": 5432, "Tags": ["main"]},
            "Check": {"Name": "up", "Status": "passing", "ServiceID": "sql"}}


class TwoClusters(unittest.TestCase):
    def setUp(self):
        cluster = self.cluster = self.enterContext(Cluster())
        acl = secured.deny(master=MANAGER, agent=MANAGER, default=MANAGER)
        self.source = cluster.add("old", "127.0.0.2", **SERVER, acl=acl, limits={"kv_max_value_size": 1_000_000})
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
                              timeout=120, check=False)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def value(self, key):
        return call(self.target, "GET", f"kv/{key}?raw", token=MANAGER)[1]

    def faults(self):
        return must(self.target, "GET", "operator/import")

    def follow(self, *words):
        """The process, once its first round is done. `said()` is its output."""
        log = self.token_file.with_name(f"import-{random.random()}")
        with log.open("w") as output:
            follower = self.enterContext(subprocess.Popen(self.command("-follow", *words), stdout=output, stderr=output))
        self.addCleanup(follower.kill)
        follower.said = log.read_text
        until(lambda: "Following" in follower.said(), follower.said, 120)
        return follower

    @staticmethod
    def write(agent, values):
        """Through transactions, which take any name. None deletes."""
        operations = [{"KV": {"Verb": "delete" if value is None else "set", "Key": key,
                              "Value": base64.b64encode((value or "").encode()).decode()}} for key, value in values.items()]
        for at in range(0, len(operations), 64):
            must(agent, "PUT", "txn", operations[at:at + 64])

    @staticmethod
    def keys(agent, prefix):
        found = call(agent, "GET", f"kv/{prefix}?recurse", token=MANAGER)[1] or []
        return {each["Key"]: base64.b64decode(each["Value"] or "").decode() for each in found}
