"""Servers on disks and kernels that lack what libraft expects, or that damage what it wrote."""
import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

from tests.support import namespace

namespace.enter()
from tests import support
from tests.support import Cluster, until

# Runs its arguments with one system call failing with ENOSYS, as in a sandbox.
WITHOUT_CALL = """
import ctypes, os, struct, sys
steps = [(0x20, 0, 0, 0), (0x15, 0, 1, int(sys.argv[1])), (0x06, 0, 0, 0x50000 | 38), (0x06, 0, 0, 0x7fff0000)]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
assert ctypes.CDLL(None).prctl(22, 2, struct.pack("HP", len(steps), ctypes.addressof(code)), 0, 0) == 0
os.execv(sys.argv[2], sys.argv[2:])
"""
IO_SETUP, IO_SUBMIT = {"x86_64": (206, 209), "aarch64": (0, 2)}[os.uname().machine]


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

    def assert_keeps_writes(self, server):
        self.assertEqual(server.catalog_register("web", 7), 200)
        server.kill()
        server.start()
        until(lambda: server.port_of("web") == 7, "it has the service again")

    def test_a_server_runs_without_direct_io(self):
        self.assert_keeps_writes(self.alone(data_dir=str(self.mounted("-t", "ramfs"))))

    def test_a_server_runs_without_kernel_aio(self):
        for call in IO_SETUP, IO_SUBMIT:
            with self.subTest(call=call):
                server = self.alone([sys.executable, "-c", WITHOUT_CALL, str(call)])
                self.assert_keeps_writes(server)
                self.assertIn("instead of AIO", server.log())

    def test_a_server_writes_snapshots_without_proc(self):
        hide = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /proc && exec "$@"', "sh"]
        server = self.alone(hide, raft_snapshot_threshold=5)
        for port in range(10):
            self.assertEqual(server.catalog_register("web", port), 200)
        until(lambda: list(server.folder.rglob("snapshot-*")), "a snapshot is written")

    def test_a_server_with_a_full_disk_says_why_it_has_no_snapshot_and_stops(self):
        folder = self.mounted("-t", "tmpfs", "-o", "size=96m")
        server = self.alone(data_dir=str(folder), raft_snapshot_threshold=20)
        until(lambda: len(list(folder.rglob("open-*"))) == 3, "its segments are prepared")

        def fill():
            with open(folder / "ballast", "ab", buffering=0) as file, contextlib.suppress(OSError):
                while file.write(bytes(1 << 20)):
                    pass
        fill()
        for port in range(25):
            self.assertEqual(server.catalog_register("web", port), 200)
        until(lambda: "not enough space" in server.log(), "the log has the cause")
        self.assertEqual(server.ask("PUT", "/v1/agent/service/register", {"Name": "db"}).status, 500)
        self.assertRegex(support.unwrapped(server.cli("status")[1]), "could not be stored")
        self.assertIn(server.stop(seconds=support.STOP_SECONDS), (0, 1))
        fill()  # The stop has freed the unused segments.
        server.start()
        until(lambda: "This server is running as a client until" in
                          support.unwrapped(server.cli("status")[1]).partition("NOT healthy:")[2], "status names the disk")
        self.assertNotIn("did not stop in time", server.log())

    def test_a_damaged_snapshot_is_replaced_and_not_sent(self):
        cluster = self.enterContext(Cluster.of_servers(3, config={
            "raft_snapshot_threshold": 100, "raft_trailing_logs": 10, "autopilot": {"cleanup_dead_servers": False}}))
        leader = cluster.wait_leader()
        follower = next(server for server in cluster if server is not leader)
        follower.kill()
        for port in range(150):
            self.assertEqual(leader.catalog_register("web", port), 200)
        until(lambda: leader.metric("pharos_raft_snapshots_taken_total") == 1, "a snapshot is written")
        snapshot, = (file for file in leader.folder.rglob("snapshot-*") if file.suffix != ".meta")
        data = bytearray(snapshot.read_bytes())
        data[len(data) // 2] ^= 1
        snapshot.write_bytes(data)
        follower.start()
        until(lambda: follower.port_of("web", "stale", 1) == 149, "the follower catches up", 60)
        self.assertIn("snapshot on this server's disk is damaged", leader.log())


if __name__ == "__main__":
    support.main()
