"""The package's single server on loopback becomes a member of a cluster by a change of configuration alone."""
import subprocess
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, until

ADDRESSES = [f"10.9.0.{i}" for i in (1, 2, 3)]


class PackageDefault(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        for address in ADDRESSES:
            subprocess.run(["ip", "address", "add", address, "dev", "lo"], check=True)

    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def install(self, number):
        agent = self.cluster.start(f"n{number}", f"127.0.0.{number}", **SERVER)
        until(lambda: agent.get("status/leader"), "it leads")
        agent.register(f"web{number}")
        until(lambda: agent.addresses(f"web{number}.service.consul"), "the service resolves")
        return agent

    def reconfigure(self, agent, address, **config):
        agent.kill()
        agent.address = address
        agent.start(bind_addr=address, client_addr=address, retry_join=ADDRESSES, **config)

    def test_three_become_one_cluster_with_the_services_of_all(self):
        agents = [self.install(number) for number in (1, 2, 3)]
        for agent, address in zip(agents, ADDRESSES):
            self.reconfigure(agent, address, bootstrap_expect=3, datacenter="east")
        until(lambda: all(len(agent.get("catalog/services") or []) == 4 for agent in agents), "one catalog", 60)
        self.assertTrue((agents[0].folder / "data/raft.unused/log").is_dir())

    def test_a_server_and_a_client_join_an_existing_cluster(self):
        first = self.cluster.start("first", ADDRESSES[0], **SERVER)
        self.reconfigure(self.install(2), ADDRESSES[1], bootstrap_expect=0)
        self.reconfigure(self.install(3), ADDRESSES[2], bootstrap_expect=0, server=False)
        until(lambda: len(first.get("catalog/services") or []) == 3, "both services arrive", 60)
        until(lambda: len(first.get("status/peers") or []) == 2, "two servers vote", 60)

    def test_one_with_data_keeps_it(self):
        for number, (method, path, body, listing) in enumerate((
                ("PUT", "catalog/register", {"Node": "kept", "Address": "10.0.0.9"}, "catalog/nodes"),
                ("PUT", "kv/kept", 1, "kv/?keys"),
                ("POST", "query", {"Name": "kept", "Service": {"Service": "web"}}, "query")), 1):
            with self.subTest(path):
                agent = self.install(number)
                self.assertEqual(agent.ask(method, path, body).status, 200)
                self.reconfigure(agent, ADDRESSES[number - 1], bootstrap_expect=3)
                until(lambda: "kept" in agent.ask("GET", listing).text, "the data is there")
                until(lambda: "Keeping the single-server cluster" in agent.log(), "the log says so")
                agent.kill()


if __name__ == "__main__":
    namespace.enter()
    support.main()
