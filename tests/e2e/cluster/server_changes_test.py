"""Servers in a gossip pool leave, come back, move and are cloned."""
import json
import shutil
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, until


class ServerChanges(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def check_cluster(self, *servers):
        peers = sorted(f"{each.address}:8300" for each in servers)
        for each in servers:
            until(lambda: sorted(each.get("status/peers") or []) == peers, f"{each.name} has {peers}", 60)
            until(lambda: each.ask("PUT", "catalog/register", {"Node": "n", "Address": "10.0.0.1"}).status == 200,
                 "a change is taken")

    def test_two_of_three_leave_in_turn_and_come_back(self):
        first, second, last = self.cluster.start_three_servers()
        for each in first, second:
            self.assertEqual(each.cli("leave", one_line=True)[0], 0)
        for each in first, second:
            each.wait_exit(60)
            self.assertNotIn("could not leave", each.log())
        self.check_cluster(last)
        self.check_cluster(first.start(), second.start(), last)

    def test_one_that_leaves_while_another_is_dead_can_bring_the_majority_back(self):
        first, second, dead = self.cluster.start_three_servers()
        self.assertEqual(first.cli("operator", "autopilot", "set-config", "-cleanup-dead-servers=false", one_line=True)[0], 0)
        dead.kill()
        until(lambda: "failed" in first.cli("members", one_line=True)[1], "it is missed", 60)
        status, said = first.cli("leave", one_line=True)
        self.assertEqual(status, 1)
        self.assertIn("is still a voter", said)
        first.wait_exit(60)
        self.assertIn("remove the dead servers first", first.log())
        first.start()
        until(lambda: second.ask("PUT", "catalog/register", {"Node": "n", "Address": "10.0.0.1"}).status == 200,
             "a change is taken", 60)

    def test_a_copy_of_a_disk_starts_only_when_its_server_is_gone(self):
        first, second, original = self.cluster.start_three_servers()
        original.kill()
        copy = self.cluster.add("copy", "127.0.0.5", server=True, bootstrap_expect=3, retry_join=["127.0.0.2"])
        shutil.copytree(original.folder / "data", copy.folder / "data")
        self.check_cluster(first, second, original.start())
        self.assertEqual(copy.start().wait_exit(20), 1)
        self.assertIn("a copy from server server-4, which is running at 127.0.0.4:8300", copy.log())
        original.kill()
        self.check_cluster(first, second, copy.start())

    def test_one_more_joins_after_hundreds_were_replaced(self):
        old = self.cluster.start("old", "127.0.0.2", **SERVER)
        self.check_cluster(old)
        old.kill()
        (old.folder / "data/raft/peers.json").write_text(json.dumps({"servers": [
            {"raft_id": str(i), "name": f"gone-{i}", "address": "127.0.0.9:8300"} for i in range(1, 256)]}))
        self.check_cluster(old.start(), self.cluster.start("new", "127.0.0.3", server=True, retry_join=["127.0.0.2"]))


if __name__ == "__main__":
    namespace.enter()
    support.main()
