"""A seeded mix of the largest allowed requests, on every interface, against agents with the chart's memory and a nearly full
store. No agent exceeds its memory, no acknowledged write is lost, and every lookup is answered.

PHAROS_MIX_MINUTES  how long the mix runs (10)
"""
import collections
import contextlib
import hashlib
import http.client
import json
import os
import random
import socket
import threading
import time
import unittest

from tests.support import grpc_client, namespace

grpc_client.use_debian_python()
namespace.enter()
STUBS = grpc_client.make_stubs()
import grpc

from proto import discovery_pb2 as pb
from proto import discovery_pb2_grpc as stubs
from tests import support
from tests.support import Cluster, capped, lookups, seeds, until, wire
from tests.support.secured import must, retried

SECONDS = 60 * float(os.environ.get("PHAROS_MIX_MINUTES", "10"))
SERVERS = [f"127.0.0.{number}" for number in (2, 3, 4)]
SERVER_CAP, CLIENT_CAP = 1024, 512
GRPC_PORT, WORKERS, VALUE_BYTES, INSTANCES = 8502, 24, 512 << 10, 3000
HANG_S = 120


def value_of(key, version):
    return hashlib.sha256(f"{key} {version}".encode()).digest() * (VALUE_BYTES // 32)


class Worker(threading.Thread):
    """A client with an address and keys of its own. Each `do_` method is one kind of request, and returns its outcome."""

    def __init__(self, number, agents, keys, deadline):
        super().__init__()
        self.random, self.source = random.Random(f"{seeds.seed()} {number}"), f"127.0.1.{1 + number % 6}"
        self.number, self.agents, self.deadline = number, agents, deadline
        self.versions = {key: [0] for key in keys}  # The last acknowledged one, and later ones whose outcome is unknown.
        self.outcomes, self.faults, self.writes = collections.Counter(), [], 0
        self.held = collections.deque()

    def run(self):
        kinds = [name for name in dir(self) if name.startswith("do_")]
        while time.monotonic() < self.deadline:
            kind, agent = self.random.choice(kinds), self.random.choice(self.agents)
            try:
                self.outcomes[kind, getattr(self, kind)(agent)] += 1
            except (OSError, http.client.HTTPException) as error:
                self.outcomes[kind, type(error).__name__] += 1
            except Exception as error:
                self.faults.append(f"{kind} at {agent.name}: {error!r}")
            while len(self.held) > 60:
                self.held.popleft()()
        for close in self.held:
            close()

    def ask(self, agent, method, path, body=None):
        with contextlib.closing(http.client.HTTPConnection(agent.address, agent.ports["http"], HANG_S, (self.source, 0))) as link:
            link.request(method, f"/v1/{path}", body, {"Accept-Encoding": self.random.choice(["gzip", "identity"])})
            reply = link.getresponse()
            for _ in range(64):  # Longer responses are abandoned.
                if not reply.read(1 << 20):
                    break
            return reply.status

    def stall(self, agent, port, message, count):
        for _ in range(count):
            link = socket.create_connection((agent.address, port), HANG_S, (self.source, 0))
            self.held.append(link.close)
            link.settimeout(0.2)
            with contextlib.suppress(OSError):
                link.sendall(message)
        return "sent"

    def do_write_values(self, agent):
        for key in self.random.sample(sorted(self.versions), 4):
            self.writes += 1
            self.versions[key].append(self.writes)
            status = self.ask(agent, "PUT", f"kv/{key}", value_of(key, self.writes))
            if status == 200:
                self.versions[key] = [self.writes]
            elif status == 429:
                self.versions[key].pop()
        return status

    def do_read_tree(self, agent):
        return self.ask(agent, "GET", f"kv/{self.random.choice(['', 'app/00', 'app/001'])}?recurse")

    def do_transaction(self, agent):
        read = {"KV": {"Verb": "get-tree", "Key": self.random.choice(["a", "app/001", "app/0010"])}}
        write = [{"KV": {"Verb": "delete", "Key": "absent"}}] * self.random.randrange(2)
        return self.ask(agent, "PUT", "txn", json.dumps(write + [read] * self.random.choice([1, 127])))

    def do_read_catalog(self, agent):
        return self.ask(agent, "GET", self.random.choice(["health/service/large", "health/state/any", "catalog/service/large"]) +
                        f"?pretty&unique={self.random.random()}")

    def do_register(self, agent):
        service = {"Service": "tagged", "ID": f"tagged-{self.number}", "Tags": [f"{n:04}" + "x" * 15_000 for n in range(1024)]}
        return self.ask(agent, "PUT", "catalog/register", json.dumps({"Node": "tagged", "Address": "192.0.2.2", "Service": service}))

    def do_stall_reading(self, agent):
        path = self.random.choice(["kv/?recurse", "kv/app/001?recurse", f"health/service/large?unique={self.random.random()}"])
        return self.stall(agent, agent.ports["http"], f"GET /v1/{path} HTTP/1.1\r\nHost: {agent.address}\r\n\r\n".encode(), 4)

    def do_stall_header(self, agent):
        return self.stall(agent, agent.ports["http"], b"GET / HTTP/1.1\r\nA: " + b"a" * 1_000_000, 10)

    def do_stall_dns(self, agent):
        return self.stall(agent, agent.dns_port, wire.framed(wire.query("large.service.consul", "SRV")) * 128, 5)

    def do_grpc(self, agent):
        channel = grpc.insecure_channel(f"{agent.address}:{GRPC_PORT}", [("grpc.enable_http_proxy", 0),
                                                                         ("grpc.max_receive_message_length", -1)])
        discovery, selector = stubs.DiscoveryStub(channel), pb.Selector(service="large")
        watches = [discovery.Watch(pb.WatchRequest(selector=selector)) for _ in range(5)]
        self.held.append(lambda: ([watch.cancel() for watch in watches], channel.close()))
        calls = [discovery.Lookup.future(pb.LookupRequest(selector=selector), timeout=HANG_S) for _ in range(20)]
        return max(call.code().name for call in calls)


class LargestRequests(unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(Cluster())
        shared = {"retry_join": SERVERS, "performance": {"raft_multiplier": 10}, "gossip_lan": {"profile": "wan"},
                  "ports": {**support.PORTS, "grpc": GRPC_PORT, "grpc_tls": -1}}
        self.servers = [cluster.add(f"server-{address[-1]}", address, capped.cap(SERVER_CAP), server=True, bootstrap_expect=3, **shared)
                        for address in SERVERS]
        self.agents = [*self.servers, cluster.add("client", "127.0.0.10", capped.cap(CLIENT_CAP), **shared),
                       cluster.add("on-demand", "127.0.0.11", capped.cap(CLIENT_CAP), catalog_replica="on-demand", **shared)]
        cluster.wait_ready([agent.start() for agent in self.agents], HANG_S)

    def fill(self):
        """Returns the keys."""
        server, keys = self.servers[0], []
        retried(server, "PUT", "catalog/register", {"Node": "steady", "Address": "192.0.2.9", "Service": {"Service": "steady"}})
        for first in range(0, INSTANCES, 100):
            must(server, "PUT", "txn", [{"Service": {"Verb": "set", "Node": "steady", "Service": {
                "Service": "large", "ID": f"large-{n}", "Address": f"10.0.{n >> 8}.{n & 255}", "Port": 80, "Meta": {"note": "x" * 400}}}}
                for n in range(first, first + 100)], "")
        while len(keys) % 20 or server.metric("pharos_state_bytes") < 0.9 * server.metric("pharos_state_max_bytes"):
            keys.append(f"app/{len(keys):05}")
            until(lambda: server.ask("PUT", f"kv/{keys[-1]}", value_of(keys[-1], 0)).status == 200, "a value is stored", HANG_S)
        return keys

    def test_no_request_ends_an_agent(self):
        with capped.peaks(*self.agents) as peaks:
            keys = self.fill()
            deadline = time.monotonic() + SECONDS
            workers = [Worker(number, self.agents, keys[number::WORKERS], deadline) for number in range(WORKERS)]
            session = must(self.servers[0], "PUT", "session/create", {"TTL": "600s", "NodeChecks": []}, "")["ID"]
            for worker in workers:
                self.addCleanup(worker.join)
                worker.start()
            while time.monotonic() < deadline:
                for agent in self.agents:
                    self.assertEqual(lookups.resolve(agent, "steady.service.consul", 10).addresses, ["192.0.2.9"], agent.name)
                    self.assertNotEqual(agent.ask("PUT", f"session/renew/{session}", seconds=HANG_S).status, 429, agent.name)
                time.sleep(0.2)
            for worker in workers:
                worker.join()
        outcomes = sum((worker.outcomes for worker in workers), collections.Counter())
        print(peaks, *(f"{kind} {outcome}: {count}" for (kind, outcome), count in sorted(outcomes.items(), key=str)), sep="\n")
        self.assertEqual([fault for worker in workers for fault in worker.faults], [])
        self.assertGreater(outcomes["do_write_values", 200], 0)
        for agent in self.agents:
            self.assertLess(peaks[agent.name], SERVER_CAP if agent in self.servers else CLIENT_CAP, agent.name)
        for worker in workers:
            for key, versions in worker.versions.items():
                stored = until(lambda key=key: self.servers[0].http.must(f"kv/{key}?raw&consistent").body, f"{key} is read", HANG_S)
                self.assertTrue(any(stored == value_of(key, version) for version in versions), key)


if __name__ == "__main__":
    support.main()
