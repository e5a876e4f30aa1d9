"""A rotation of the gossip key covers every pool, or says which it left out, and a removed key stays removed."""
import base64
import json
import os
import signal
import unittest

from tests import support
from tests.support import Cluster, namespace, secured, until
from tests.support.secured import CLIENT_IP, MANAGER, OTHER_IP, SERVER_IP, deny, must


def new_key():
    return base64.b64encode(os.urandom(32)).decode()


def keys_of(agent, pool="local"):
    return json.loads((agent.folder / "data" / "serf" / f"{pool}.keyring").read_text())


def keyring(agent, *words):
    return agent.cli("keyring", "-token", MANAGER, *words)


def states(agent, pool=""):
    return sorted(member["Status"] for member in must(agent, "GET", f"agent/members{pool}"))


class Rotation(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.old, self.new = new_key(), new_key()
        self.server = secured.start_server(self.cluster, encrypt=self.old)
        self.client = self.cluster.start("app", CLIENT_IP, retry_join=[SERVER_IP], encrypt=self.old, acl=deny(agent=MANAGER))
        until(lambda: states(self.client) == [1, 1] == states(self.server), "the client has joined")

    def change(self, agent, *words):
        status, said = keyring(agent, *words)
        self.assertEqual(status, 0, said)
        return said

    def test_a_client_rotates_the_key_of_every_datacenter(self):
        far = self.cluster.start("far", OTHER_IP, **support.SERVER, datacenter="east", primary_datacenter="dc1",
                                 retry_join_wan=[SERVER_IP], encrypt=self.old, acl=deny(replication=MANAGER))
        until(lambda: "east" in self.client.datacenters() and must(self.client, "GET", "catalog/nodes?dc=east"), "two datacenters")
        for words in ("-install", self.new), ("-use", self.new), ("-remove", self.old):
            self.change(self.client, *words)
        self.assertEqual([keys_of(self.client), keys_of(self.server), keys_of(self.server, "remote"), keys_of(far),
                          keys_of(far, "remote")], [[self.new]] * 5)
        for agent in self.client, far:
            rings = must(agent, "GET", "operator/keyring")
            self.assertEqual([(ring["WAN"], ring["Keys"]) for ring in rings],
                             [(True, {self.new: 2}), (False, {self.new: 2}), (False, {self.new: 1})])
        self.assertEqual([ring["Datacenter"] for ring in must(self.server, "GET", "operator/keyring?local-only=true")], ["dc1"])

        far.kill()
        status, said = keyring(self.server, "-install", self.old)
        self.assertEqual((status, "datacenter east" in said), (1, True), said)
        self.assertRegex(self.change(self.server, "-list"), r"east \(LAN\):\n  ===> servers: ")

    def test_a_node_that_was_down_is_named_and_brought_up_to_date(self):
        leaked = new_key()
        self.change(self.server, "-install", leaked)
        self.client.kill()
        until(lambda: states(self.server) == [1, 4], "the client has failed", 60)
        self.assertIn("app: is down", self.change(self.server, "-remove", leaked))
        self.change(self.server, "-install", self.new)
        self.server.stop(signal.SIGKILL)
        self.server.start()
        until(lambda: must(self.server, "GET", "catalog/nodes?consistent"), "the server leads")
        self.client.start()
        until(lambda: keys_of(self.client) == [self.old, self.new], "the client has the pool's keys")
        self.assertEqual(keys_of(self.server), [self.old, self.new])
        # An operator may still bring it back.
        self.change(self.server, "-install", leaked)
        self.assertIn(leaked, keys_of(self.client))


if __name__ == "__main__":
    namespace.enter()
    support.main()
