"""During the upgrade of a secondary datacenter, a client agent loses its server and goes on with one of the last release."""
import concurrent.futures
import unittest

from tests.support import namespace

namespace.enter()
from tests import support
from tests.support import Cluster, releases, until
from tests.support.secured import MANAGER, call, deny, must, retried

PRIMARY, OLD, NEW = "127.0.0.2", ["127.0.0.3", "127.0.0.4"], "127.0.0.5"
SECONDARY = {"datacenter": "dc2", "primary_datacenter": "dc1"}


class AclFailover(unittest.TestCase):
    def test_an_acknowledged_deletion_reaches_the_primary(self):
        cluster = self.enterContext(Cluster())
        primary = cluster.start("primary", PRIMARY, server=True, bootstrap_expect=1, primary_datacenter="dc1",
                                acl=deny(initial_management=MANAGER, agent=MANAGER))
        server = {**SECONDARY, "server": True, "retry_join": OLD, "retry_join_wan": [PRIMARY], "acl": deny(agent=MANAGER, replication=MANAGER)}
        old = [cluster.add(f"old-{address[-1]}", address, bootstrap_expect=2, **server) for address in OLD]
        for agent in old:
            agent.binary = releases.PROGRAM
            agent.start()
        retried(old[0].wait_started(), "GET", "catalog/nodes?consistent")
        new = cluster.start("new", NEW, **server)
        until(lambda: len(must(new, "GET", "status/peers")) == 3, "three servers vote", 60)
        clients = [cluster.start(f"client-{number}", f"127.0.0.1{number}", retry_join=[NEW], acl=deny(agent=MANAGER), **SECONDARY)
                   for number in range(4)]
        tokens = {client: [must(primary, "PUT", "acl/token", {}) for _ in range(10)] for client in clients}
        for client in clients:
            until(lambda client=client: call(client, "GET", "agent/services", token=tokens[clients[-1]][-1]["SecretID"])[0] == 200,
                  f"{client.name} knows the tokens", 60)
        new.stop()

        def delete_all(client):
            return [token for token in tokens[client] if call(client, "DELETE", f"acl/token/{token['AccessorID']}", token=MANAGER)[0] == 200]

        with concurrent.futures.ThreadPoolExecutor(len(clients)) as pool:
            deleted = [token for each in pool.map(delete_all, clients) for token in each]
        self.assertTrue(deleted)
        self.assertEqual({call(primary, "GET", "acl/token/self", token=token["SecretID"])[0] for token in deleted}, {403})


if __name__ == "__main__":
    support.main()
