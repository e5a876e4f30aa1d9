"""The limit of the servers' state: what is refused, what goes on, and how the operator is warned."""
import os
import queue
import resource
import unittest

from tests.support import grpc_client

grpc_client.use_debian_python()
from tests import support
from tests.support import Agent, Cluster, until
from tests.support.secured import MANAGER

import grpc

STUBS = grpc_client.make_stubs()
from proto import discovery_pb2 as pb
from proto import discovery_pb2_grpc as stubs

SETTING = "limits.state_max_bytes"
LIMIT = 1 << 20
WARNING = "The servers' state is nearly full"


def fill(agent):
    """Until not even an empty key fits."""
    number = 0
    for size in 100_000, 5_000, 200, 0:
        while agent.ask("PUT", f"kv/leak/{number}", b"x" * size).status == 200:
            number += 1
            assert number < 200, "nothing is refused"


class Hold:
    def __init__(self, registration):
        self.requests = queue.Queue()
        self.responses = registration.Hold(iter(self.requests.get, None), timeout=120)

    def ask(self, **request):
        self.requests.put(pb.HoldRequest(**request))
        return next(self.responses)


def instance(name):
    return pb.InstanceSpec(service=name, address="192.0.2.1")


class StateLimit(unittest.TestCase):
    def assert_refused_by_http(self, agent, path, body):
        reply = agent.ask("PUT", path, body, MANAGER)
        self.assertEqual(reply.status, 429, path)
        self.assertIn(SETTING, reply.text)

    def assert_refused_by_grpc(self, call):
        with self.assertRaises(grpc.RpcError) as raised:
            call()
        self.assertEqual(raised.exception.code(), grpc.StatusCode.RESOURCE_EXHAUSTED)
        self.assertIn(SETTING, raised.exception.details())

    def test_a_full_cluster_refuses_only_growth(self):
        cluster = Cluster.datacenter(3, 1, config={"acl": {"enabled": True, "tokens": {"initial_management": MANAGER}}})
        client, = cluster.clients
        grpc_port, = support.free_ports(1)
        client.configure(ports={**client.settings["ports"], "grpc": grpc_port})
        self.enterContext(cluster).wait_ready()
        registration = stubs.RegistrationStub(self.enterContext(
            grpc.insecure_channel(f"127.0.0.1:{grpc_port}", [("grpc.enable_http_proxy", 0)])))
        leader = cluster.wait_leader()

        def resolves(name):
            return bool(leader.addresses(f"{name}.service.consul"))

        small = next(server for server in cluster if server is not leader)
        small.stop()
        small.start(limits={"state_max_bytes": LIMIT})
        until(lambda: all(server.metric("pharos_state_max_bytes") == LIMIT for server in cluster.servers),
              "the lowest limit", 20)
        for name in "web", "db":
            client.register(name, "192.0.2.1", Check={"CheckID": name, "TTL": "1h", "Status": "passing"})
        hold = Hold(registration)
        hold.ask(open=pb.HoldOpen(ttl_ms=60_000, instances=[instance("held")]))
        session = leader.ask("PUT", "session/create", {"TTL": "1h"}).json["ID"]
        token = leader.ask("PUT", "acl/token", {}, MANAGER).json["AccessorID"]
        self.assertEqual(leader.ask("PUT", "kv/lock", b"a").status, 200)
        self.assertNotIn(WARNING, leader.log())

        fill(client)
        for agent in leader, small, client:
            for path, body in {
                    "kv/a-new-long-key": b"x",
                    "txn": [{"KV": {"Verb": "set", "Key": "a-new-long-key"}}],
                    "session/create": {},
                    "acl/token": {},
                    "acl/policy": {"Name": "new"},
                    "catalog/register": {"Node": "new", "Address": "192.0.2.2"},
                    "agent/service/register": {"Name": "new"},
                    "agent/check/register": {"Name": "new", "TTL": "1h"}}.items():
                self.assert_refused_by_http(agent, path, body)
        self.assert_refused_by_grpc(lambda: registration.Register(pb.RegisterRequest(instance=instance("new")), timeout=20))
        self.assert_refused_by_grpc(lambda: Hold(registration).ask(open=pb.HoldOpen(instances=[instance("new")])))
        self.assertIn(SETTING, hold.ask(register=pb.HoldRegister(instance=instance("new"))).error.message)
        self.assertEqual(set(client.get("agent/services")), {"web", "db", "held"})
        self.assertNotIn("new", client.get("agent/checks"))

        until(lambda: all(WARNING in server.log() for server in cluster.servers), "the warning")
        self.assertIn(WARNING, leader.cli("doctor", one_line=True)[1])
        self.assertGreater(leader.metric("pharos_state_bytes"), 0.8 * LIMIT)
        until(lambda: leader.metric("pharos_state_refused_writes_total") >= 27, "the refusals are counted")
        until(lambda: "are refused" in leader.cli("status", one_line=True)[1], "status tells of them")

        # The agent keeps a service of its files, and so has something that does not fit from here on.
        client.configure(service={"name": "late", "address": "192.0.2.2", "tags": ["t" * 500] * 20})
        self.assertEqual(client.ask("PUT", "agent/reload").status, 200)
        self.assertEqual(client.ask("PUT", f"session/renew/{session}").status, 200)
        self.assertIs(client.ask("PUT", f"kv/lock?acquire={session}", b"b").json, True)
        self.assertEqual(client.ask("DELETE", f"acl/token/{token}", token=MANAGER).status, 200)
        self.assertTrue(resolves("web") and resolves("db") and resolves("held"))
        client.ask("PUT", "agent/check/fail/web")
        client.ask("PUT", "agent/service/maintenance/db?enable=true")
        self.assertTrue(hold.ask(health=pb.HoldHealth(id="held", health=pb.HEALTH_CRITICAL)).HasField("done"))
        until(lambda: not any(map(resolves, ("web", "db", "held"))), "all leave DNS")
        # Only a comparison by the agent corrects this, such as the one after a refusal.
        self.assertEqual(leader.ask("PUT", "catalog/register", {
            "Node": client.name, "SkipNodeUpdate": True,
            "Check": {"CheckID": "web", "Name": "web", "ServiceID": "web", "Status": "passing"}}).status, 200)
        self.assert_refused_by_http(client, "agent/service/register", {"Name": "new", "Tags": ["t" * 500] * 20})
        self.assertTrue(hold.ask(deregister=pb.HoldDeregister(id="held")).HasField("done"))
        until(lambda: not resolves("web"), "the check is corrected")
        self.assertFalse(resolves("late"))

        self.assertEqual(client.ask("DELETE", "kv/leak/?recurse").status, 200)
        self.assertEqual(client.ask("PUT", "kv/again", b"x" * 100_000).status, 200)
        until(lambda: f"Resolved: {WARNING}" in leader.log(), "the warning ends")
        until(lambda: resolves("late"), "the refused service is registered", 90)

    def test_a_state_above_the_limit_opens(self):
        with Agent(mode="server") as server:
            for number in range(4):
                self.assertEqual(server.ask("PUT", f"kv/{number}", b"x" * 500_000).status, 200)
            server.kill()
            server.start(limits={"state_max_bytes": LIMIT})
            until(lambda: len(server.get("kv/?keys")) == 4, "all keys are there")
            self.assertEqual(server.ask("PUT", "kv/new", b"x").status, 429)
            self.assertEqual(server.ask("DELETE", "kv/0").status, 200)

    def test_a_restore_must_fit_into_the_smallest_server(self):
        with Cluster.datacenter(2, 0) as cluster:
            leader = cluster.wait_leader()
            fits, too_large = f"{cluster.folder}/fits", f"{cluster.folder}/too-large"
            for number in range(30):
                self.assertEqual(leader.ask("PUT", f"kv/{number}", b"x" * 500_000).status, 200)
            self.assertEqual(leader.cli("snapshot", "save", too_large)[0], 0)
            for number in range(20, 30):
                self.assertEqual(leader.ask("DELETE", f"kv/{number}").status, 200)
            self.assertEqual(leader.cli("snapshot", "save", fits)[0], 0)
            self.assertEqual(leader.ask("DELETE", "kv/?recurse").status, 200)
            self.assertEqual(leader.ask("PUT", "kv/own", b"x").status, 200)

            # With 72 MiB, the state is limited to 8 MiB, and a restore to 12 MiB.
            small = next(server for server in cluster if server is not leader)
            small.stop()
            script = f'mount -t tmpfs limit /sys/fs/cgroup && echo {72 << 20} >/sys/fs/cgroup/memory.max && exec "$@"'
            user = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
            small.prefix = ["unshare", *user, "--mount", "sh", "-c", script, "limited"]
            small.start()
            until(lambda: leader.metric("pharos_state_max_bytes") == 8 << 20, "the lowest limit", 20)
            status, said = leader.cli("snapshot", "restore", too_large, one_line=True)
            self.assertNotEqual(status, 0)
            self.assertRegex(said, r"needs about 150\d{5} bytes of memory, and the smallest server has room for 125\d{5} bytes")
            self.assertEqual(leader.get("kv/?keys"), ["own"])
            self.assertEqual(leader.cli("snapshot", "restore", fits)[0], 0)
            self.assertEqual(len(leader.get("kv/?keys")), 20)

    def test_the_default_follows_the_memory_limit(self):
        with Agent(mode="server") as server:
            before = int(until(lambda: server.metric("pharos_state_max_bytes"), "a limit"))
            resource.prlimit(server.process.pid, resource.RLIMIT_DATA, (before, before))
            until(lambda: server.metric("pharos_state_max_bytes") < 0.6 * before, "a lower limit")


if __name__ == "__main__":
    support.main()
