"""A secured cluster under lookups, changes, reloads and restarts uses no more of anything once its caches are full.

PHAROS_SOAK_MINUTES  how long it runs (35). The first 20 fill the caches, because tombstones are kept for 15.
"""
import base64
import contextlib
import itertools
import os
import pathlib
import re
import signal
import statistics
import time
import unittest

from tests.support import namespace

namespace.enter()
from tests import support
from tests.faults.soak import load
from tests.faults.soak.load import HANG_S
from tests.support import Cluster, secured, until, upstream
from tests.support.secured import MANAGER, retried

MINUTES = int(os.environ.get("PHAROS_SOAK_MINUTES", "35"))
WARM_UP_S, ROUND_S = 20 * 60, 10
HISTORY_CHANGES = 10_000  # The catalog's history has to be full too.
SERVERS = [f"127.0.0.{number}" for number in (2, 3, 4)]
MIB = 1 << 20
# How much each may grow, as a factor and an amount. The log on disk grows and shrinks by a segment.
ALLOWED = {"memory": (1.05, MIB), "descriptors": (1, 3), "threads": (1, 2), "disk": (1.05, 2 * MIB)}


def measure(agent):
    process = pathlib.Path(f"/proc/{agent.process.pid}")
    disk = 0
    for folder, _, names in os.walk(agent.folder / "data"):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                disk += os.stat(os.path.join(folder, name)).st_blocks * 512
    memory = sum(int(kib) << 10 for kib in re.findall(r"(?:RssAnon|RssShmem|VmSwap):\s+(\d+)", (process / "status").read_text()))
    return {"memory": memory, "descriptors": len(os.listdir(process / "fd")), "threads": len(os.listdir(process / "task")),
            "disk": disk}


class Soak(unittest.TestCase):
    def setUp(self):
        self.recursor = self.enterContext(upstream.Upstream(5353))
        self.recursor.negative_ttl = 3600
        self.cluster = self.enterContext(Cluster())
        self.authority = secured.Authority(self.cluster.folder)
        key = base64.b64encode(os.urandom(32)).decode()
        server = {"server": True, "bootstrap_expect": 3, "raft_snapshot_bytes": MIB, "raft_trailing_bytes": MIB}
        # A restart hides what has leaked, so only two agents are restarted.
        roles = {"server-1": server, "server-2": server, "restarted-server": server, "client": {}, "restarted-client": {},
                 "on-demand": {"catalog_replica": "on-demand", "on_demand": {"max_topics": 512}}}
        for (name, role), address in zip(roles.items(), [*SERVERS, "127.0.0.10", "127.0.0.11", "127.0.0.12"], strict=True):
            agent = self.cluster.add(
                name, address, **role, retry_join=SERVERS, encrypt=key, performance={"raft_multiplier": 5}, gossip_lan={"profile": "lan"},
                acl=secured.deny(**dict.fromkeys(["agent", "dns", *(["initial_management"] if role is server else [])], MANAGER)),
                ports={**support.PORTS, "https": load.HTTPS_PORT, "grpc": -1, "grpc_tls": load.GRPC_PORT, "dns_tls": load.DOT_PORT},
                recursors=[self.recursor.address],
                dns_config={**upstream.PATIENT, "threads": load.DNS_THREADS, "cache_bytes": MIB, "dnssec": {"enabled": True}})
            agent.start(tls=self.new_certificate(agent))
        self.agents = self.cluster.agents
        self.restarted = [agent for agent in self.agents if agent.name.startswith("restarted")]
        self.cluster.wait_ready(self.agents, HANG_S)
        secured.register(self.agents[0], "steady", "192.0.2.9")

    def new_certificate(self, agent):
        name = secured.SERVER_NAME if agent.settings.get("server") else "client.dc1.consul"
        return {"defaults": {**self.authority.issue(name, agent.name), **secured.VERIFY}}

    def wait_until_serving(self):
        for agent in self.agents:
            retried(agent, "GET", "catalog/nodes?consistent")
            until(lambda: agent.dig("steady.service.consul", "A", "+dnssec").rdata(type="RRSIG"),
                  f"{agent.name} signs", HANG_S, pause=0.2)

    def operate(self, number):
        agent = self.agents[number % len(self.agents)]
        agent.configure(tls=self.new_certificate(agent))
        for agent in self.agents:
            agent.configure(services=[{"name": f"file-{number % 12}", "token": MANAGER}])
            retried(agent, "PUT", "agent/reload")
        agent, step = self.restarted[number // 12 % 2], number % 12
        if step == 2:
            agent.kill()
            agent.start()
        elif step == 5:
            agent.stop()
            agent.start()
        elif step == 8:
            starts = agent.log().count("Pharos agent running!")
            agent.signal(signal.SIGUSR2)
            until(lambda: agent.log().count("Pharos agent running!") > starts, f"{agent.name} has restarted", HANG_S, pause=0.2)
        elif step == 11:
            retried(self.agents[0], "PUT", "operator/raft/transfer-leader")

    def test_memory_descriptors_threads_and_disk_use_stay_level(self):
        users = load.Load(self.authority.issue("user"))
        self.wait_until_serving()
        for agent in set(self.agents) - set(self.restarted):
            users.fill_signature_cache(agent)
            users.fill_metric_labels(agent)
        began, samples = time.monotonic(), []
        for number in itertools.count():
            round_began = time.monotonic()
            if round_began - began > 60 * MINUTES:
                break
            self.wait_until_serving()
            users.run(self.agents)
            time.sleep(max(0, round_began + ROUND_S - time.monotonic()))  # Sets the rate of the load.
            sample = {(agent.name, what): value for agent in self.agents for what, value in measure(agent).items()}
            if round_began - began > WARM_UP_S and number * len(self.agents) * 2 * load.SERVICES > HISTORY_CHANGES:
                samples.append(sample)
            print(f"{round_began - began:5.0f} s", *(f"{value >> 10}K" if value > 9999 else value for value in sample.values()), flush=True)
            self.operate(number)
        self.expect_level(samples)

    def expect_level(self, samples):
        third = len(samples) // 3
        # Each third must include the restarts of both agents.
        self.assertGreaterEqual(third, 24, "too few rounds after the caches were full; raise PHAROS_SOAK_MINUTES")
        grown = []
        for name, what in samples[0]:
            # A restarted agent's memory follows its caches, which start empty each time. So it is compared at that point.
            typical = min if what == "memory" and name.startswith("restarted") else statistics.median
            first, last = (typical(sample[name, what] for sample in part) for part in (samples[:third], samples[-third:]))
            factor, amount = ALLOWED[what]
            print(line := f"{name}, {what}: {first:,.0f} in the first third, {last:,.0f} in the last")
            if last > first * factor + amount:
                grown.append(line)
        self.assertEqual(grown, [])


if __name__ == "__main__":
    support.main()
