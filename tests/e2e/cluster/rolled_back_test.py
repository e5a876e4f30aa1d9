"""A majority of the servers returns with old disks, while the only server that has the later changes is down."""
import re
import shutil
import unittest

from tests import support
from tests.support import Cluster, until


class RolledBack(unittest.TestCase):
    def test_the_server_that_has_the_lost_changes_follows_the_others_and_its_advice_works(self):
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

            until(lambda: "The cluster has lost changes" in newer.cli("status", one_line=True)[1], "it says so", 60)
            until(lambda: newer.get("kv/later/29?stale&raw"), "it answers as the leader does", 60)
            until(lambda: newer.cli("status")[0] == 0 and newer.ask("GET", "status/ready").status == 200, "it votes again", 90, pause=0.5)
            advice = re.search("`pharos (snapshot restore .*?)`", newer.log())[1].split()
            until(lambda: newer.cli(*advice)[0] == 0, "the restore works", 60)
            until(lambda: older[1].get("kv/precious?raw"), "the lost key is back")
            self.assertNotIn("lost-changes.snap", newer.cli("status")[1])


if __name__ == "__main__":
    support.main()
