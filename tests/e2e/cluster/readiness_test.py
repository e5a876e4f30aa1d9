"""What works after the only waits that users have: READY, and /v1/status/ready. No request here is repeated."""
import unittest

from tests import support
from tests.support import Cluster, namespace, until
from tests.support.secured import CLIENT_IP, must

ADDRESSES = ["127.0.0.2", "127.0.0.3", "127.0.0.4"]
PATIENT = {"performance": {"rpc_hold_timeout": "10m"}}


class Readiness(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def start_servers(self, **config):
        return [self.cluster.add(f"server-{address[-1]}", address, server=True, bootstrap_expect=3, retry_join=ADDRESSES, **config).start()
                for address in ADDRESSES]

    def test_a_new_cluster_takes_a_registration_and_answers(self):
        agents = [*self.start_servers(), self.cluster.start("client", CLIENT_IP, retry_join=ADDRESSES)]
        self.cluster.wait_ready(agents)
        for agent in reversed(agents):
            agent.register(f"on-{agent.name}")
            self.assertEqual(agent.addresses(f"on-{agent.name}.service.consul"), [agent.address])

    def test_the_first_write_survives_the_loss_of_the_leader(self):
        servers = self.start_servers(**PATIENT)
        until(lambda: servers[0].get("agent/self"), "its port is open")
        must(servers[0], "PUT", "kv/first", 7)
        address = servers[0].leader()
        leader, *others = sorted(servers, key=lambda server: server.raft_address != address)
        leader.kill()
        self.assertEqual([server.get("kv/first?raw") for server in others], [7, 7])


if __name__ == "__main__":
    namespace.enter()
    support.main()
