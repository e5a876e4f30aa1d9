"""An agent that restarts or stops while requests cross its threads. ASan sees what would only
sometimes crash."""
import itertools
import os
import socket
import threading
import unittest

from tests.support import grpc_client

grpc_client.use_debian_python()
# Python's gRPC takes 5 s to reconnect otherwise. The agents get os.environ, which putenv leaves alone.
os.putenv("GRPC_CLIENT_CHANNEL_BACKUP_POLL_INTERVAL_MS", "100")
STUBS = grpc_client.make_stubs()

import grpc
from proto import discovery_pb2, discovery_pb2_grpc

from tests import support
from tests.support import Cluster, until

PATHS = ["agent/self", "dns/explain?name=web.service.consul", "coordinate/nodes", "coordinate/datacenters",
         "agent/members", "agent/metrics", "agent/services", "operator/keyring", "health/service/web?consistent"]
ENDS = 4


class EndUnderLoad(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster.datacenter(1, 1, config={"performance": {"raft_multiplier": 1}})
        self.server, self.client = self.cluster[0], self.cluster.clients[0]
        for agent in self.server, self.client:
            agent.ports["grpc"], = support.free_ports(1)
            (agent.folder / "config.json").write_text((agent.folder / "config.json").read_text().replace(
                '"grpc": -1', f'"grpc": {agent.ports["grpc"]}'))
        self.cluster.__enter__()
        self.addCleanup(self.cluster.__exit__, None)
        self.done = threading.Event()
        self.answered = {"http": 0, "grpc": 0}

    def read(self, agent, paths):
        for path in itertools.cycle(paths):
            if self.done.is_set():
                return
            try:
                agent.ask("GET", f"/v1/{path}")
                self.answered["http"] += 1
            except OSError:
                self.done.wait(0.02)

    def register(self, agent):
        options = [("grpc.enable_http_proxy", 0), ("grpc.initial_reconnect_backoff_ms", 100),
                   ("grpc.max_reconnect_backoff_ms", 100)]
        with grpc.insecure_channel(f"127.0.0.1:{agent.ports['grpc']}", options) as channel:
            stub = discovery_pb2_grpc.RegistrationStub(channel)
            for number in itertools.count():
                if self.done.is_set():
                    return
                calls = [stub.Register.future(discovery_pb2.RegisterRequest(
                    request_id=f"{number}-{i}", instance=discovery_pb2.InstanceSpec(
                        id=f"web-{i}", service="web", port=number % 65536)), timeout=20) for i in range(16)]
                if any([call.exception() for call in calls]):
                    self.done.wait(0.02)
                else:
                    self.answered["grpc"] += 1

    def end_under_load(self, agent, end):
        threads = [threading.Thread(target=self.read, args=(agent, paths)) for paths in (PATHS, PATHS[:2], PATHS[1::-1])]
        threads.append(threading.Thread(target=self.register, args=(agent,)))
        for thread in threads:
            thread.start()
        try:
            for _ in range(ENDS):
                before = dict(self.answered)
                until(lambda: not agent.running or all(self.answered[way] > before[way] + 1 for way in before),
                                  "requests are answered", 60)
                self.assertTrue(agent.running, support.sanitizer_report(agent.log()) or agent.log()[-3000:])
                end(agent)
        finally:
            self.done.set()
            for thread in threads:
                thread.join()
        self.assertEqual(support.sanitizer_report(agent.log()), "")

    def restart(self, agent):
        starts = agent.log().count("Pharos agent running!")
        self.assertEqual(agent.cli("reload", "-restart")[0], 0)
        until(lambda: not agent.running or agent.log().count("Pharos agent running!") > starts, "it is back", 60)
        self.assertTrue(agent.running, support.sanitizer_report(agent.log()) or agent.process.returncode)

    def stop_and_start(self, agent):
        self.assertIn(agent.stop(seconds=support.STOP_SECONDS), (0, 1), support.sanitizer_report(agent.log()))
        agent.start()

    def test_a_server_restarts(self):
        self.end_under_load(self.server, self.restart)

    def test_a_client_restarts(self):
        self.end_under_load(self.client, self.restart)

    def test_a_server_stops(self):
        self.end_under_load(self.server, self.stop_and_start)

    def test_a_client_stops(self):
        self.end_under_load(self.client, self.stop_and_start)

    def test_stopping_while_blocking_queries_wait(self):
        for path in "catalog/service/none", "kv/none", "event/list", "coordinate/nodes":
            index = self.server.ask("GET", path).index
            waiting = self.enterContext(socket.create_connection((self.server.address, self.server.ports["http"])))
            waiting.sendall(f"GET /v1/{path}?index={index}&wait=5m HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        until(lambda: self.server.metric("pharos_http_blocking_queries") == 1 and
              self.server.metric("pharos_kv_blocking_queries") == 1, "they wait")
        self.server.stop()
        self.assertFalse(support.sanitizer_report(self.server.log()))


if __name__ == "__main__":
    support.main()
