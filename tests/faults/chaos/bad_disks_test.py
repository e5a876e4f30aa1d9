"""Servers on disks and kernels that lack common features, or damage what was written. tests/faults/failures has failing disks."""
import pathlib
import subprocess
import tempfile
import unittest

from tests.support import namespace

namespace.enter()
from tests import support
from tests.support import Cluster, disks, until


class BadDisks(unittest.TestCase):
    def mounted(self, *options):
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="pharos-disk-"))
        subprocess.run(["mount", *options, "none", folder], check=True)
        self.addCleanup(namespace.take_off, folder)
        return pathlib.Path(folder)

    def alone(self, prefix=(), **config):
        self.cluster = self.enterContext(Cluster.of_servers(1, config=config, start=False))
        self.cluster[0].prefix = list(prefix)
        self.cluster[0].start()
        self.cluster.wait_ready()
        return self.cluster[0]

    def test_a_server_runs_on_a_file_system_without_sizes_or_fallocate(self):
        server = self.alone(data_dir=str(self.mounted("-t", "ramfs")))
        self.assertEqual(server.catalog_register("web", 7), 200)
        server.kill()
        server.start()
        until(lambda: server.port_of("web") == 7, "it has the service again")

    def test_a_server_writes_snapshots_without_proc(self):
        hide = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /proc && exec "$@"', "sh"]
        server = self.alone(hide, raft_snapshot_threshold=5)
        for port in range(10):
            self.assertEqual(server.catalog_register("web", port), 200)
        until(lambda: list(server.folder.rglob("snapshot-*")), "a snapshot is written")

    def test_a_fast_and_a_slow_server_elect_a_leader(self):
        cluster = self.enterContext(Cluster.of_servers(3, config={"performance": {"raft_multiplier": 5}}))
        leader = cluster.wait_leader()
        until(lambda: len(cluster.voters(leader)) == 3, "all servers vote")
        slow = next(server for server in cluster if server is not leader)
        with disks.tampered(slow.process, "fsync,fdatasync", "delay_enter=1500ms"):
            leader.kill()
            until(lambda: cluster.leader() not in (None, leader), "another server leads", 90)

    def test_a_damaged_snapshot_is_replaced_and_not_sent(self):
        cluster = self.enterContext(Cluster.of_servers(3, config={
            "raft_snapshot_threshold": 100, "raft_trailing_logs": 10, "autopilot": {"cleanup_dead_servers": False},
            "performance": {"raft_multiplier": 10}}))
        leader = cluster.wait_leader()
        follower = next(server for server in cluster if server is not leader)
        follower.kill()
        for port in range(150):
            self.assertEqual(leader.catalog_register("web", port), 200)
        until(lambda: leader.metric("pharos_raft_snapshots_taken_total") == 1, "a snapshot is written")
        snapshot, = until(lambda: list(leader.folder.rglob("snapshot-*")), "it is stored")
        data = bytearray(snapshot.read_bytes())
        data[len(data) // 2] ^= 1
        snapshot.write_bytes(data)
        follower.start()
        until(lambda: follower.port_of("web", "stale") == 149, "the follower catches up", 60)
        leader.wait_for_log("snapshot on this server's disk is damaged")


if __name__ == "__main__":
    support.main()
