"""Access control that is written in one datacenter and counts in another."""
import json
import unittest

from tests import support
from tests.support import Cluster, until

MANAGER = "5ec5ec5e-0000-4000-8000-0000000000aa"
COPIES = "5ec5ec5e-0000-4000-8000-0000000000bb"
ASKS = "5ec5ec5e-0000-4000-8000-0000000000cc"
UNKNOWN = "5ec5ec5e-0000-4000-8000-0000000000dd"


def config(**tokens):
    return {"primary_datacenter": "dc1",
            "acl": {"enabled": True, "default_policy": "deny",
                    "tokens": {"agent": MANAGER, "default": ASKS, **tokens}}}


class SecondaryDatacenter(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.one = Cluster.datacenter(1, 0, "dc1", config(initial_management=MANAGER))
        cls.two = Cluster.datacenter(1, 1, "dc2", config(replication=COPIES), join_wan=cls.one.wan)
        for datacenter in (cls.one, cls.two):
            cls.addClassCleanup(datacenter.__exit__, None, None, None)
            for agent in datacenter.servers + datacenter.clients:
                agent.start()
        cls.home, cls.away, cls.client = cls.one[0], cls.two[0], cls.two.clients[0]

    def ask(self, agent, method, path, token=MANAGER, body=None):
        joint = "&" if "?" in path else "?"
        status, text = agent.ask(method, f"/v1/{path}{joint}token={token}", body)
        return status, text

    def wait_status(self, agent, path, token, status):
        until(lambda: self.ask(agent, "GET", path, token)[0] == status,
                      f"{path} is answered {status} at {agent.name}")

    def make(self, agent, secret, rules):
        name = f"for-{secret[-2:]}"
        for path, body in (("acl/policy", {"Name": name, "Rules": rules}),
                           ("acl/token", {"SecretID": secret, "Policies": [{"Name": name}]})):
            until(lambda path=path, body=body:
                          self.ask(agent, "PUT", path, body=body)[0] == 200, f"{path} {name}")

    def test_tokens_of_the_primary_count_and_go_on_without_it(self):
        home, away, client = self.home, self.away, self.client
        self.make(home, COPIES, 'acl = "read"')
        for agent in (away, client):
            self.wait_status(agent, "catalog/nodes", MANAGER, 200)
            self.assertEqual(self.ask(agent, "GET", "catalog/nodes", UNKNOWN), (403, "ACL not found"))
        until(lambda: json.loads(self.ask(away, "GET", "acl/replication")[1])["Running"],
                      "it says so")
        # What is written there is written in the primary, and comes back.
        self.make(client, ASKS, 'node_prefix "" { policy = "read" } node "vault" { policy = "deny" } '
                                'service "web" { policy = "read" }')
        self.assertEqual(self.ask(home, "GET", "acl/token/self", ASKS)[0], 200)
        self.wait_status(client, "catalog/nodes", ASKS, 200)
        # One that is marked as local stays where it was made.
        status, made = self.ask(away, "PUT", "acl/token", body={"Local": True})
        self.assertEqual(status, 200, made)
        secret = json.loads(made)["SecretID"]
        self.assertEqual(self.ask(away, "GET", "acl/token/self", secret)[0], 200)
        self.assertEqual(self.ask(home, "GET", "acl/token/self", secret)[0], 403)

        # Questions see of another datacenter what their token does.
        for node, last, name in ("far", 1, "shop"), ("vault", 2, "web"), ("far", 1, "web"):
            self.assertEqual(self.ask(away, "PUT", "catalog/register", body={
                "Node": node, "Address": f"10.2.0.{last}", "Service": {"Service": name}})[0], 200)
        for agent, name, token in (home, "near", ""), (away, "there", ""), (home, "lent", MANAGER):
            self.assertEqual(self.ask(agent, "POST", "query", body={"Name": name, "Token": token, "Service": {
                "Service": "shop", "Failover": {"Datacenters": ["dc2"]}}})[0], 200)
        for name in "web.service.dc2", "far.node.dc2", "lent.query":
            until(lambda: home.dig(f"{name}.consul", seconds=20).rdata(type="A") == ["10.2.0.1"], name)
        for name in "shop.service.dc2", "vault.node.dc2", "near.query", "there.query.dc2":
            self.assertEqual(home.dig(f"{name}.consul", seconds=20).status, "NXDOMAIN", name)

        home.kill()
        self.assertEqual(self.ask(client, "GET", "catalog/nodes", ASKS)[0], 200)
        until(lambda: not json.loads(self.ask(away, "GET", "acl/replication")[1])["Running"],
                      "it says that the primary is gone")
        self.assertEqual(self.ask(client, "GET", "catalog/nodes", ASKS)[0], 200)
        self.assertEqual(away.dig("web.service.consul").rdata(type="A"), ["10.2.0.1"])


if __name__ == "__main__":
    support.main()
