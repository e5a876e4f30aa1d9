"""After a power cut at any moment, a server starts, finds no damage, and has all that it acknowledged.

POWER_CUTS is the number of cuts in each test.
"""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import random
import shutil
import subprocess
import tarfile
import time
import unittest

from tests import support
from tests.support import SERVER, Cluster, disks, namespace, until

CUTS = int(os.environ.get("POWER_CUTS", "3"))
SNAPSHOTS = {"raft_snapshot_threshold": 16, "raft_trailing_logs": 4}


class PowerCuts(unittest.TestCase):
    def setUp(self):
        self.disk = self.enterContext(disks.Disk(400))
        self.cluster = self.enterContext(Cluster())
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(4))
        self.data = self.disk.path / "data"
        self.acknowledged, self.numbers = set(), itertools.count()
        self.random = random.Random(support.seed())

    def single(self, **config):
        return self.cluster.add("one", "127.0.0.2", data_dir=str(self.data), **SERVER, **config)

    def cut_within(self, seconds):
        time.sleep(self.random.uniform(0, seconds))
        for agent in self.cluster.agents:
            self.assertNotRegex(agent.log(), "damaged|Repairing|diverged")
        self.disk.cut_power(self.cluster.agents)

    def write(self, server, seconds=30):
        """Whether a new key was acknowledged."""
        key = f"written/{next(self.numbers)}"
        size = random.Random(f"{support.seed()} {key}").choice([10, 1000, 20000])  # Several threads write.
        with contextlib.suppress(OSError, http.client.HTTPException):
            if server.ask("PUT", f"kv/{key}", "x" * size, seconds=seconds).status == 200:
                self.acknowledged.add(key)
                return True
        return False

    def keep_writing(self, server):
        while server.process is not None:
            self.write(server)

    def cut_while_writing(self, server, seconds):
        writers = [self.pool.submit(self.keep_writing, server) for _ in range(2)]
        try:
            self.cut_within(seconds)
        finally:
            server.kill()
        for writer in writers:
            writer.result()

    def start_whole(self, *servers):
        for server in servers:
            server.start()
        until(lambda: self.write(servers[0]), "it takes a write", 30)
        for server in servers:
            self.assertNotRegex(server.log(), "damaged|Repairing")
            keys = until(lambda: server.get("kv/written/?keys&consistent"), "it answers")
            self.assertEqual(self.acknowledged - set(keys), set())

    def wait_for_file(self, pattern):
        until(lambda: any(self.data.glob(pattern)), pattern, pause=0.0005)

    def test_at_the_first_start(self):
        server = self.single()
        for _ in range(CUTS):
            server.start()
            self.wait_for_file("raft")
            self.cut_while_writing(server, self.random.choice([0.02, 0.1, 0.4]))
            self.start_whole(server)
            server.kill()
            shutil.rmtree(self.data)
            self.acknowledged.clear()
            self.sync()

    def sync(self):
        subprocess.run(["sync", "--file-system", self.disk.path], check=True)

    def test_during_the_migration(self):
        server = self.single()
        for _ in range(CUTS):
            with tarfile.open(pathlib.Path(support.ROOT, "tests/e2e/cluster/format-3.tar.gz")) as archive:
                archive.extractall(self.disk.path)
            self.sync()
            server.start()
            self.wait_for_file("raft/log.*")
            self.cut_within(self.random.choice([0.01, 0.04, 0.1]))
            self.start_whole(server)
            for path, (_, answer) in json.loads((self.disk.path / "answers.json").read_text()).items():
                if path.startswith("kv/") and answer:
                    found = server.get(path)
                    self.assertEqual([each for each in found if "written/" not in str(each)], answer, path)
            server.kill()
            shutil.rmtree(self.data)
            self.acknowledged.clear()

    def test_during_snapshots(self):
        server = self.single(**SNAPSHOTS)
        self.start_whole(server)
        for cut in range(CUTS):
            if cut % 10 == 9:
                self.assertEqual(server.ask("DELETE", "kv/written/?recurse").status, 200)
                self.acknowledged.clear()
            self.cut_while_writing(server, 0.5)
            self.start_whole(server)
        until(lambda: self.write(server) and any(self.data.glob("raft/log/snapshot-*")), "a snapshot was taken")

    def test_during_a_restore(self):
        server = self.single(**SNAPSHOTS)
        self.start_whole(server)
        for _ in range(40):
            self.assertEqual(server.ask("PUT", f"kv/saved/{next(self.numbers)}", self.random.randbytes(50000).hex()).status, 200)
        saved, backup = server.get("kv/saved/?keys"), server.ask("GET", "snapshot").body
        began = time.monotonic()
        self.assertEqual(server.ask("PUT", "snapshot", backup).status, 200)
        seconds = time.monotonic() - began
        for _ in range(CUTS):
            self.acknowledged.clear()  # The restore may remove them.
            self.assertEqual(server.ask("DELETE", "kv/saved/?recurse").status, 200)
            self.assertEqual(server.ask("PUT", "kv/saved/later", "x").status, 200)
            restore = self.pool.submit(server.ask, "PUT", "snapshot", backup)
            self.cut_within(1.5 * seconds)
            was_acknowledged = restore.exception() is None and restore.result().status == 200
            self.start_whole(server)
            self.assertIn(server.get("kv/saved/?keys"), [saved] if was_acknowledged else [saved, ["saved/later"]])

    def test_while_a_former_leader_truncates_its_log(self):
        addresses = [f"127.0.0.{i}" for i in (2, 3, 4)]
        servers = [self.cluster.add(f"server-{address[-1]}", address, data_dir=str(self.data / address), server=True,
                                    bootstrap_expect=3, retry_join=addresses, autopilot={"cleanup_dead_servers": False})
                   for address in addresses]
        self.start_whole(*servers)
        self.cluster.wait_ready(servers, 60)
        for _ in range(CUTS):
            leader = until(lambda: {each.raft_address: each for each in servers}[servers[0].leader()], "a leader")
            followers = [each for each in servers if each is not leader]
            for follower in followers:
                follower.kill()
            self.assertFalse(any(self.pool.map(lambda _: self.write(leader, 0.1), range(4))))
            leader.kill()
            self.start_whole(*followers)
            leader.start()
            until(lambda: leader.ask("GET", "status/leader"), "it runs", pause=0.001)
            self.cut_while_writing(followers[0], 0.4)
            self.start_whole(*servers)


if __name__ == "__main__":
    namespace.enter()
    support.main()
