"""Each file of raft/, emptied, truncated, flipped and removed."""
import re
import shutil
import unittest

from tests import support
from tests.support import SERVER, Cluster, disks, namespace, until

THRESHOLD = 40
CONFIG = {"raft_snapshot_threshold": THRESHOLD, "raft_trailing_logs": 4, "autopilot": {"server_stabilization_time": "100ms"}}
DAMAGES = disks.damages("precious")
# Damage to these loses entries; the others can be repaired from what is left.
SNAPSHOT, SNAPSHOT_COPY = "log/snapshot-*-*-[1-9]*", "log/snapshot-*-0"
LOG_FILES = ["log/log.db", "log/log.db-wal", SNAPSHOT]
OTHER_FILES = ["log/last-write", "server.json", "known-servers.json", "copies/server.json", "copies/known-servers.json"]


class DamagedLog(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.keys = {}

    def write(self, server, count):
        for _ in range(count):
            key = f"key-{len(self.keys):04}"
            until(lambda: server.ask("PUT", f"kv/{key}", f"precious {key}").status == 200, "a write")
            self.keys[key] = f"precious {key}"

    def has_all_keys(self, server):
        return server.get("kv/key-?keys&stale") == list(self.keys) and all(
            server.ask("GET", f"kv/{key}?raw&stale").text == value for key, value in self.keys.items())

    def fill(self, writer, server):
        """Leaves entries in each of the log's files, and kills the server."""
        def has_recent_snapshot():
            """A snapshot empties the WAL, so none must be due during the last writes."""
            index = sorted(int(path.name.split("-")[2]) for path in server.folder.glob("data/raft/log/snapshot-*"))[-1]
            since = writer.metric("pharos_raft_applied_index") - index
            if 20 <= since <= THRESHOLD:
                self.write(writer, 1)
            return since < 20
        self.write(writer, THRESHOLD + 5)
        until(has_recent_snapshot, "a snapshot", 60)
        self.write(writer, 5)
        until(lambda: self.has_all_keys(server), "it has the keys")
        server.kill()

    @staticmethod
    def damage(server, name, how):
        path, = (server.folder / "data/raft").glob(name)
        DAMAGES[how](path)
        server.log_path.unlink()

    def test_a_member_repairs_itself(self):
        servers = self.cluster.start_three_servers(**CONFIG)
        for name in LOG_FILES + OTHER_FILES:
            for how in DAMAGES:
                with self.subTest(name=name, how=how):
                    leader = until(lambda: {each.raft_address: each for each in servers}[servers[0].leader()], "a leader")
                    server = next(each for each in servers if each is not leader)
                    self.fill(leader, server)
                    self.damage(server, name, how)
                    server.start()
                    self.write(leader, 1)
                    until(lambda: self.has_all_keys(server) and len(self.cluster.voters(leader)) == 3, "it is repaired", 40)
                    if name in OTHER_FILES:
                        self.assertNotIn("rejoins as a new member", server.log())
                    elif how in ("emptied", "removed") and name != SNAPSHOT:
                        server.wait_for_log("rejoins as a new member")
                        self.assertRegex(server.log(), f"damaged: \\S+/raft/{name}.* rejoins as a new member")
                        self.assertTrue(list(server.folder.glob("data/raft/log.old/*")))
                    self.assertTrue(self.has_all_keys(leader))
                    leader.ask("DELETE", "kv/key-?recurse")
                    self.keys.clear()

    def test_a_member_that_has_lost_entries_does_not_elect_one_that_never_had_them(self):
        servers = self.cluster.start_three_servers(autopilot={"cleanup_dead_servers": False})
        leader = until(lambda: {each.raft_address: each for each in servers}[servers[0].leader()], "a leader")
        behind, damaged = (each for each in servers if each is not leader)
        behind.kill()
        self.write(leader, 5)
        damaged.kill()
        leader.kill()
        self.damage(damaged, "log/log.db-wal", "emptied")
        behind.start()
        damaged.start()
        until(lambda: "rejoins as a new member" in damaged.log(), "it notices")
        self.assertEqual(until(lambda: behind.ask("PUT", "kv/other", "x"), "an answer").status, 500)
        leader.start()
        until(lambda: all(self.has_all_keys(each) for each in servers), "all have the keys", 60)

    def test_a_single_server_starts_whole_or_serves_what_is_intact_and_names_a_step_that_works(self):
        server = self.cluster.start("one", "127.0.0.2", **SERVER, **CONFIG)
        self.fill(server, server)
        data, intact = server.folder / "data", server.folder / "intact"
        shutil.copytree(data, intact)
        for name in [*LOG_FILES, SNAPSHOT_COPY, *OTHER_FILES]:
            for how in DAMAGES:
                with self.subTest(name=name, how=how):
                    server.kill()
                    shutil.rmtree(data)
                    shutil.copytree(intact, data)
                    self.damage(server, name, how)
                    server.start()
                    until(lambda: "Raft log is damaged" in server.log() or self.has_all_keys(server), "it starts")
                    if "Raft log is damaged" not in server.log():
                        until(lambda: server.ask("PUT", "kv/other", "x").status == 200, "it takes writes")
                        until(lambda: len(list(data.glob("raft/log/snapshot-*"))) == 2, "it has two copies of its snapshot")
                        continue
                    self.assertIn(name, ["log/log.db", "log/log.db-wal"])
                    self.assertRegex(server.log(), r"damaged: \S+/raft/log/log.db")
                    until(lambda: server.addresses("one.node.consul") == ["127.0.0.2"], "it answers from what is intact")
                    self.assertEqual(server.get("catalog/node/one?stale")["Node"]["Address"], "127.0.0.2")
                    self.assertEqual(server.dig("missing.service.consul").status, "SERVFAIL")
                    status, said = server.cli("status", one_line=True)
                    self.assertNotEqual(status, 0)
                    self.assertIn("pharos operator raft recover", said)
                    self.assertIn("systemctl stop pharos && pharos operator raft recover", server.cli("doctor", one_line=True)[1])
                    server.stop()
                    status, said = server.cli(*re.search("`pharos (operator raft recover .*?)`", server.log())[1].split())
                    self.assertEqual(status, 0, said)
                    server.start()
                    until(lambda: server.ask("PUT", "kv/other", "x").status == 200, "it takes writes")
                    self.assertEqual(server.ask("GET", "kv/key-0000?raw").text, "precious key-0000")

    def test_a_single_server_with_nothing_intact_does_not_start(self):
        server = self.cluster.start("one", "127.0.0.2", **SERVER)
        self.write(server, 1)
        server.kill()
        self.damage(server, "log/log.db", "emptied")
        server.start()
        self.assertEqual(server.wait_exit(), 1)
        self.assertIn(f"move {server.folder}/data/raft aside", server.log())


if __name__ == "__main__":
    namespace.enter()
    support.main()
