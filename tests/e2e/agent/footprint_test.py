"""What a client agent costs its node and its servers."""
import os
import pathlib
import signal
import subprocess
import unittest

from tests import support
from tests.support import Cluster, namespace, secured, until
from tests.support.cluster import PORTS, SERVER

SECONDS = 60


class Footprint(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.server = self.cluster.start("server", "127.0.0.2", **SERVER)
        until(self.server.leader, "the server leads", SECONDS)

    def start_client(self, **config):
        return self.cluster.start("client", "127.0.0.3", retry_join=[self.server.address], **config)

    def wait_for_client(self, client):
        client.wait_for_log("Pharos agent running!")
        until(lambda: client.get("catalog/node/client"), "the client is in the catalog", SECONDS)

    def connections(self):
        listed = subprocess.check_output(["ss", "-Htn", "state", "established", "dst", self.server.raft_address], text=True)
        return [line.split()[2] for line in listed.splitlines()]

    def test_an_idle_client_has_few_threads_and_descriptors_also_after_reloads(self):
        client = self.start_client(dns_config={"threads": 2}, http_config={"threads": 1},
                                   watches=[{"type": "event", "args": ["true"]}])
        self.wait_for_client(client)
        for _ in range(20):
            self.assertEqual(client.ask("PUT", "/v1/agent/reload").status, 200)
        process = pathlib.Path(f"/proc/{client.process.pid}")

        def own_threads():
            """The number of gRPC's depends on the cores. liburcu's has the name of its creator."""
            names = [file.read_text().strip() for file in process.glob("task/*/comm")]
            return [name for name in names if not name.startswith(("grpc_", "event_engine", "timer_manager")) and "-execut" not in name]

        until(lambda: len(own_threads()) <= 10, "the pool has shrunk", SECONDS)
        self.assertEqual(set(own_threads()) - {"pool", "disk-writer", "child"},
                         {"pharos", "control", "remote", "replica", "gossip", "dns-0", "dns-1", "http-0"})
        until(lambda: len(os.listdir(process / "fd")) <= 56, "at most 56 descriptors are open", SECONDS)
        self.assertGreater(client.metric("pharos_control_longest_callback_seconds"), 0)

    def test_it_keeps_the_handshake_with_a_slow_server(self):
        self.server.signal(signal.SIGSTOP)
        self.addCleanup(self.server.signal, signal.SIGCONT)
        client = self.start_client(ports={**PORTS, "serf_lan": -1})
        first = until(self.connections, "it connects", SECONDS)
        until(lambda: client.metric("pharos_replica_failures_total") >= 2, "it has waited twice", SECONDS)
        self.server.signal(signal.SIGCONT)
        self.wait_for_client(client)
        self.assertEqual(self.connections(), first)


class Start(unittest.TestCase):
    def test_an_on_demand_agent_starts_while_its_dns_token_arrives(self):
        acl = secured.deny(initial_management=secured.MANAGER, agent=secured.MANAGER, default=secured.MANAGER)
        with Cluster() as cluster:
            server = cluster.start("server", "127.0.0.2", **SERVER, acl=acl)
            until(lambda: server.addresses("consul.service.consul"), "the server answers", SECONDS)
            # More DNS threads take longer to start, so the token arrives at a different step each time.
            for number in range(3, 23):
                client = cluster.start(f"client-{number}", f"127.0.0.{number}", retry_join=[server.address], acl=acl,
                                       catalog_replica="on-demand", dns_config={"threads": 8 * number})
                found = until(lambda client=client: client.addresses("consul.service.consul"), "the client answers", SECONDS)
                self.assertEqual(found, [server.address])
                client.kill()


if __name__ == "__main__":
    namespace.enter()
    support.main()
