"""A majority of the servers returns with old disks, while the only server that has the later changes is down."""
import shutil
import unittest

from tests import support
from tests.support import Cluster, until


class RolledBack(unittest.TestCase):
    def test_the_server_that_has_the_lost_changes_keeps_them_and_its_advice_works(self):
        with Cluster.of_servers(3) as cluster:
            newer, *older = cluster.agents

            def put(server, key):
                until(lambda: server.ask("PUT", f"kv/{key}", "1").status == 200, f"{key} is written", 60)

            put(newer, "earlier")
            # Both histories then go on with the same term, unless an election is repeated.
            for server in cluster.agents:
                server.stop()
            for server in older:
                shutil.copytree(server.folder / "data", server.folder / "image")
            for server in cluster.agents:
                server.start()
            put(newer, "precious")
            until(lambda: newer.get("kv/precious?consistent"), "it is applied")
            for server in cluster.agents:
                server.stop()
            for server in older:
                shutil.rmtree(server.folder / "data")
                (server.folder / "image").rename(server.folder / "data")
                server.start()
            # More than were lost, so that the newer server cannot be elected.
            for number in range(30):
                put(older[0], f"later/{number}")
            newer.start()

            until(lambda: "the cluster has lost changes" in newer.cli("status", one_line=True)[1], "it says so", 60)
            backup = str(newer.folder / "lost.pharos")
            self.assertEqual(newer.cli("snapshot", "save", "-stale", backup)[0], 0)
            until(lambda: older[0].cli("snapshot", "restore", backup)[0] == 0, "the restore works", 60)
            until(lambda: older[1].get("kv/precious?raw"), "the lost key is back")


if __name__ == "__main__":
    support.main()
