"""Snapshots of a large store of keys are saved, forwarded and restored without copies in memory."""
import concurrent.futures
import contextlib
import os
import pathlib
import random
import re
import subprocess
import threading
import unittest

from tests import support
from tests.support import Cluster, until

KEYS = 160
VALUE_BYTES = 400_000
STORE_BYTES = KEYS * VALUE_BYTES
# What a server's peak memory may grow by in a restore, as a multiple of the store.
RESTORE_FACTOR = 0.5


def value(number, version):
    return random.Random(f"{number} {version}").randbytes(VALUE_BYTES)


def memory(agent, field):
    return int(re.search(rf"{field}:\s+(\d+)", pathlib.Path(f"/proc/{agent.process.pid}/status").read_text())[1]) << 10


class LargeSnapshot(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = cls.enterClassContext(Cluster.datacenter(1, 1, config={"log_level": "INFO", "raft_snapshot_bytes": 1 << 30}))
        cls.server, cls.client = cluster.servers[0], cluster.clients[0]
        cls.file = pathlib.Path(cluster.folder) / "backup"
        for number in range(KEYS):
            assert cls.server.ask("PUT", f"kv/big/{number}", value(number, "saved")).status == 200
        assert cls.server.catalog_register("web", 80) == 200
        assert cls.server.cli("snapshot", "save", cls.file)[0] == 0

    @contextlib.contextmanager
    def grows_less(self, agent, limit):
        pathlib.Path(f"/proc/{agent.process.pid}/clear_refs").write_text("5")  # Resets the peak.
        before = memory(agent, "VmRSS")
        yield
        self.assertLess(memory(agent, "VmHWM") - before, limit, agent.name)

    def peak_of_command(self, agent, *words):
        """Runs a command that must succeed."""
        with subprocess.Popen([support.PHAROS, *words], stdout=subprocess.DEVNULL,
                              env={**os.environ, "PHAROS_HTTP_ADDR": f"127.0.0.1:{agent.ports['http']}"}) as command:
            peak = 0
            with contextlib.suppress(TypeError, OSError):  # It has ended.
                while True:
                    status = pathlib.Path(f"/proc/{command.pid}/status").read_text()
                    peak = max(peak, int(re.search(r"RssAnon:\s+(\d+)", status)[1]) << 10)
                    with contextlib.suppress(subprocess.TimeoutExpired):
                        command.wait(0.01)
        self.assertEqual(command.returncode, 0)
        return peak

    def wait_for_no_spool(self):
        for agent in self.server, self.client:  # The server keeps the small catalog for client agents.
            until(lambda agent=agent: agent.metric("pharos_spool_bytes") < 100_000, "temporary files are closed")

    def test_saving_takes_little_memory_on_any_agent(self):
        for agent in self.server, self.client:
            file = self.file.with_name(agent.name)
            with self.grows_less(self.server, 0.3 * STORE_BYTES), self.grows_less(self.client, 0.3 * STORE_BYTES):
                self.assertLess(self.peak_of_command(agent, "snapshot", "save", file), 0.3 * STORE_BYTES)
            self.assertRegex(agent.cli("snapshot", "inspect", file)[1], rf"big/ +{KEYS} ")
        self.wait_for_no_spool()

    def test_inspecting_takes_little_memory(self):
        self.assertLess(self.peak_of_command(self.server, "snapshot", "inspect", self.file), 0.3 * STORE_BYTES)

    def test_keys_and_dns_answer_throughout_a_restore(self):
        self.assertEqual(self.server.ask("PUT", "kv/big/0", value(0, "later")).status, 200)
        self.assertEqual(self.server.ask("PUT", "kv/small", "later").status, 200)
        waits = f"kv/small?index={self.server.ask('GET', 'kv/small').index}"
        restored = threading.Event()

        def repeat(probe):
            while not restored.wait(0.02):
                probe()

        probes = [lambda: self.assertEqual(len(self.server.get("kv/big/?keys&stale")), KEYS),
                  lambda: self.assertEqual(self.server.ask("PUT", "txn?stale", [{"KV": {"Verb": "get", "Key": "big/1"}}]).status, 200),
                  lambda: self.assertEqual(self.server.addresses("web.service.consul"), ["10.0.0.1"])]
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            blocked = pool.submit(self.server.ask, "GET", waits, seconds=100)
            probing = [pool.submit(repeat, probe) for probe in probes]
            try:
                with self.grows_less(self.server, RESTORE_FACTOR * STORE_BYTES), self.grows_less(self.client, 0.3 * STORE_BYTES):
                    self.assertLess(self.peak_of_command(self.client, "snapshot", "restore", self.file), 0.3 * STORE_BYTES)
            finally:
                restored.set()
            for each in probing:
                each.result()
            self.assertEqual(blocked.result().status, 404)
        for number in 0, KEYS - 1:
            self.assertTrue(self.server.ask("GET", f"kv/big/{number}?raw").body == value(number, "saved"))
        self.wait_for_no_spool()

    def test_a_truncated_file_changes_nothing(self):
        self.assertEqual(self.server.ask("PUT", "kv/marker", "kept").status, 200)
        with self.file.open("rb") as file:
            start = file.read(3 << 20)
        for agent in self.server, self.client:
            status, text = agent.ask("PUT", "snapshot", start)
            self.assertEqual((status, text), (500, "failed to read snapshot file: the data is corrupt or not in gzip format"))
        self.assertEqual(self.server.ask("GET", "kv/marker?raw").text, "kept")
        self.wait_for_no_spool()

    def test_a_client_that_leaves_frees_the_temporary_file(self):
        with contextlib.closing(self.server.http.begin("GET", "snapshot", seconds=60)) as connection:
            with connection.getresponse() as response:
                self.assertGreater(response.length, STORE_BYTES)
                self.assertGreater(self.server.metric("pharos_spool_bytes"), STORE_BYTES)
        self.wait_for_no_spool()


class AbandonedRestore(unittest.TestCase):
    def test_the_next_leader_cancels_it_and_the_state_stays(self):
        # On a busy machine, the default build takes longer than the default timeout to load the store.
        with Cluster.of_servers(3, config={"performance": {"rpc_hold_timeout": "2m"}}) as cluster:
            leader = cluster.wait_leader()
            others = [server for server in cluster if server is not leader]
            file = pathlib.Path(cluster.folder) / "backup"
            for number in range(KEYS):
                self.assertEqual(leader.ask("PUT", f"kv/big/{number}", bytes(VALUE_BYTES)).status, 200)
            self.assertEqual(leader.cli("snapshot", "save", file)[0], 0)
            self.assertEqual(leader.ask("PUT", "kv/marker", "kept").status, 200)
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                restoring = pool.submit(leader.cli, "snapshot", "restore", file)
                until(lambda: others[0].metric("pharos_spool_bytes") > 0, "the first parts arrive", 60, pause=0.005)
                leader.kill()
                self.assertNotEqual(restoring.result()[0], 0)
            until(lambda: all(server.metric("pharos_spool_bytes") == 0 for server in others), "the parts are freed", 120, pause=0.5)
            for server in others:
                self.assertEqual(server.ask("GET", "kv/marker?raw&stale").text, "kept")
            follower = next(server for server in others if server is not cluster.wait_leader())
            status, said = follower.cli("snapshot", "restore", file)
            self.assertEqual(status, 0, said)
            for server in others:
                until(lambda: server.ask("GET", "kv/marker?stale").status == 404, "a later restore takes effect", 120)


if __name__ == "__main__":
    support.main()
