"""Another datacenter's snapshot replaces a cluster's data only on purpose."""
import json
import unittest

from tests import support
from tests.support import SERVER, Agent, until
from tests.support.cluster import Cluster


class ForeignSnapshot(unittest.TestCase):
    def start(self, datacenter):
        agent = self.enterContext(Agent({**SERVER, "datacenter": datacenter}, mode="server"))
        until(agent.leader, "a leader")
        return agent

    def test_a_cluster_with_data_refuses_it_without_force(self):
        east, west, new = map(self.start, ("east", "west", "new"))
        backup = east.folder / "backup"
        self.assertEqual(east.ask("PUT", "kv/owner", b"east").status, 200)
        self.assertEqual(east.cli("snapshot", "save", backup)[0], 0)
        self.assertEqual(new.cli("snapshot", "restore", backup), (0, "Restored snapshot\n"), "a new cluster loses nothing")
        self.assertEqual(west.ask("PUT", "kv/owner", b"west").status, 200)
        status, said = west.cli("snapshot", "restore", backup, one_line=True)
        self.assertEqual((status, west.ask("GET", "kv/owner?raw").text), (1, "west"), said)
        self.assertIn("the snapshot is of the datacenter east, and would replace the data of west", said)

        self.assertEqual(new.cli("snapshot", "save", new.folder / "own")[0], 0)
        self.assertEqual(new.cli("snapshot", "restore", new.folder / "own"), (0, "Restored snapshot\n"))
        self.assertEqual(west.cli("snapshot", "save", west.folder / "own")[0], 0)
        self.assertEqual(west.cli("snapshot", "restore", "-force", backup)[0], 0)
        self.assertEqual(west.ask("GET", "kv/owner?raw").text, "east")
        self.assertEqual(west.cli("snapshot", "restore", west.folder / "own"), (0, "Restored snapshot\n"))

    def test_the_restored_catalog_belongs_to_the_new_datacenter(self):
        east = self.start("east")
        external = {"Node": "ext", "Address": "10.1.1.1", "Service": {"Service": "web"}}
        self.assertEqual(east.ask("PUT", "catalog/register", external).status, 200)
        self.assertEqual(east.cli("snapshot", "save", east.folder / "backup")[0], 0)
        west = self.enterContext(Cluster.datacenter(1, 1, "west"))
        server, client = west.servers[0], west.clients[0]
        self.assertEqual(server.cli("snapshot", "restore", east.folder / "backup")[0], 0)
        until(lambda: client.dig("web.service.consul").rdata() == ["10.1.1.1"], "the client agent has the catalog")
        for agent in server, client:
            self.assertEqual(json.loads(agent.ask("GET", "catalog/node/ext").text)["Node"]["Datacenter"], "west")

        self.assertEqual(server.cli("snapshot", "save", server.folder / "own")[0], 0)
        status, said = east.cli("snapshot", "restore", server.folder / "own", one_line=True)
        self.assertEqual(status, 1, said)
        self.assertIn("the snapshot is of the datacenter west", said)


if __name__ == "__main__":
    support.main()
