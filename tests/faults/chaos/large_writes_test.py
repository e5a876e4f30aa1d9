"""Servers under large writes: they catch up, keep their leader, and their memory levels off.

PHAROS_WRITES is how many large writes the last test makes (100); a server is away for a tenth of them at a time.
"""
import os
import pathlib
import re
import subprocess
import unittest

from tests.support import namespace

namespace.enter()
from tests import support
from tests.support import Cluster, until

WRITES = int(os.environ.get("PHAROS_WRITES", "100"))
MEMORY_MAX = 512 << 20


def write(server, number, checks=100, size=4000):
    outputs = [{"Name": f"c{i}", "Output": str(number).ljust(size, "x")} for i in range(checks)]
    return server.ask("PUT", "/v1/catalog/register", {"Node": "busy", "Address": "10.0.0.9", "Checks": outputs}).status


def term(server):
    return int(server.get("/v1/agent/self")["Stats"]["raft"]["term"])


def memory(server, field):
    return int(re.search(rf"{field}:\s+(\d+)", pathlib.Path(f"/proc/{server.process.pid}/status").read_text())[1]) << 10


class LargeWrites(unittest.TestCase):
    def start(self, **config):
        # The longest election timeout: a bandwidth limit drops packets, and TCP takes 200 ms or more to send a heartbeat again.
        self.cluster = self.enterContext(Cluster.of_servers(3, config={
            "autopilot": {"cleanup_dead_servers": False}, "performance": {"raft_multiplier": 10, "rpc_hold_timeout": "60s"}, **config}))
        self.leader = self.cluster.wait_leader()
        self.follower = next(server for server in self.cluster if server is not self.leader)

    def limit_bandwidth(self, rate):
        subprocess.run("ip link set lo mtu 1500".split(), check=True)
        subprocess.run(f"tc qdisc add dev lo root tbf rate {rate} burst 256k latency 20ms".split(), check=True)
        self.addCleanup(subprocess.run, "tc qdisc del dev lo root".split(), check=True)

    def healthy(self):
        return self.leader.ask("GET", "/v1/operator/autopilot/health").status == 200

    def wait_until_caught_up(self, port):
        self.assertEqual(self.leader.catalog_register("web", port), 200)
        until(lambda: self.follower.port_of("web", "stale") == port, "it catches up", 90)

    def test_a_server_that_catches_up_slowly_is_unhealthy_until_it_has(self):
        self.start()
        self.follower.kill()
        for number in range(100):
            self.assertEqual(write(self.leader, number), 200)
        self.limit_bandwidth("30mbit")
        self.follower.start()
        until(lambda: self.follower.metric("pharos_raft_applied_index") > 30, "it begins to catch up", 60)
        until(lambda: self.follower.metric("pharos_raft_applied_index") > 60, "it goes on", 60)
        if self.healthy():
            self.assertGreater(self.follower.metric("pharos_raft_applied_index"), 100, "it is healthy before it has caught up")
        self.wait_until_caught_up(1)
        until(self.healthy, "it is healthy")

    def test_an_entry_that_takes_seconds_to_send_causes_no_election(self):
        self.start()
        self.limit_bandwidth("40mbit")
        before = term(self.leader)
        self.assertEqual(write(self.leader, 0, checks=100, size=60000), 200)
        self.wait_until_caught_up(1)
        self.assertEqual([term(server) for server in self.cluster], [before] * 3)

    def test_a_link_so_slow_that_pings_wait_behind_an_entry_still_carries_it(self):
        self.start()
        self.follower.kill()
        self.assertEqual(write(self.leader, 0, checks=40, size=60000), 200)
        self.limit_bandwidth("2mbit")
        self.follower.start()
        self.wait_until_caught_up(1)

    def test_a_snapshot_above_the_limit_is_refused_with_the_name_of_the_limit(self):
        self.start(raft_snapshot_bytes=1 << 20, raft_trailing_logs=1, raft_incoming_snapshot_bytes=1 << 20)
        self.follower.kill()
        for number in range(4):
            self.assertEqual(write(self.leader, number, size=20000), 200)
        until(lambda: self.leader.metric("pharos_raft_snapshots_taken_total") > 0, "a snapshot")
        other = next(server for server in self.cluster if server not in (self.leader, self.follower))
        until(lambda: other.metric("consul_autopilot_healthy") == 0, "the other follower knows")
        self.follower.start()
        until(lambda: "exceeds this server's raft_incoming_snapshot_bytes" in self.leader.log(), "it is refused")
        until(lambda: not self.healthy(), "it is unhealthy")
        # In some starts it hears the leader before it registers itself, which it cannot complete.
        for _ in range(5):
            self.follower.kill()
            starts = self.follower.log().count("Pharos agent running!")
            self.follower.start()
            until(lambda: self.follower.log().count("Pharos agent running!") > starts, "it starts without catching up", 40)

    def test_memory_levels_off_while_a_server_comes_and_goes(self):
        small = {"raft_snapshot_bytes": 4 << 20, "raft_trailing_bytes": 2 << 20} if WRITES < 300 else {}
        self.start(**small)
        number, logs = 0, []
        before = term(self.leader)
        while number < WRITES:
            for away in True, False:
                self.follower.kill() if away else self.follower.start()
                for _ in range(WRITES // 10):
                    number += 1
                    self.assertEqual(write(self.leader, number), 200)
                    self.assertEqual(self.leader.catalog_register("small", number % 65536), 200)
            self.wait_until_caught_up(number % 65536)
            logs.append(self.leader.metric("pharos_raft_log_bytes"))
            print(f"{number} writes; MiB in use: {[memory(server, 'RssAnon') >> 20 for server in self.cluster]}", flush=True)
            self.assertLess(max(memory(server, "VmHWM") for server in self.cluster), MEMORY_MAX)
        self.assertGreater(self.leader.metric("pharos_raft_snapshots_taken_total"), 1)
        self.assertLess(max(logs), 2 * (sum(small.values()) or 96 << 20))
        self.assertEqual(term(self.leader), before)


if __name__ == "__main__":
    support.main()
