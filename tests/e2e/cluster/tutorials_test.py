"""The clusters that Consul's tutorials start."""
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, until


class Tutorials(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def start(self, number, *flags, **config):
        name = f"n{number}"
        agent = self.cluster.add(name, f"127.0.0.{number}", **{
            "server": True, "services": [{"name": name}], "performance": {"raft_multiplier": 5},
            "autopilot": {"server_stabilization_time": "1s"}, **config})
        agent.args += flags
        return agent.start()

    def expect_one_cluster(self, *agents):
        self.cluster.wait_for_voters(agents)
        until(lambda: all(agent.addresses(f"{other.name}.service.consul") == [other.address] for agent in agents for other in agents),
              "all services resolve everywhere", 40)

    def test_only_one_server_has_bootstrap_expect(self):
        self.expect_one_cluster(self.start(2, bootstrap_expect=3), *(self.start(n, retry_join=["127.0.0.2"]) for n in (3, 4)))

    def test_dev_agents_that_join_each_other_survive_the_loss_of_one(self):
        agents = [self.start(n, "-dev", retry_join=["127.0.0.2", "127.0.0.3", "127.0.0.4"]) for n in (2, 3, 4)]
        self.expect_one_cluster(*agents)
        until(lambda: agents[0].ask("PUT", "kv/a", 7).status == 200, "a write")
        leader = until(lambda: {each.raft_address: each for each in agents}[agents[0].leader()], "a leader")
        leader.kill()
        others = [each for each in agents if each is not leader]
        until(lambda: others[0].get("kv/a?raw&consistent") == 7, "the others have the key")
        self.assertGreater(sum(each.metric("consul_raft_state_candidate") for each in others), 0)
        # Each was the leader of its own cluster at first.
        self.assertGreater(sum(each.metric("consul_raft_state_leader") for each in others), 2)

    def test_a_dev_agent_joins_one_that_has_shortened_its_log(self):
        first = self.start(2, "-dev")
        until(first.leader, "a leader")
        for number in range(20):
            self.assertEqual(first.ask("PUT", f"kv/{number}", "x" * 400_000).status, 200)
        second = self.start(3, "-dev", "-join", first.address)
        self.expect_one_cluster(first, second)
        self.assertEqual(len(second.get("kv/?keys&stale")), 20)
        self.assertNotIn("damaged", first.log() + second.log())

    def test_a_server_with_a_disk_keeps_its_data_beside_an_older_dev_agent(self):
        dev = self.start(2, "-dev")
        until(dev.leader, "a leader")
        server = self.start(3, **SERVER)
        until(lambda: server.ask("PUT", "kv/a", 7).status == 200, "a write")
        self.assertEqual(server.cli("join", dev.address)[0], 0)
        self.expect_one_cluster(server, dev)
        until(lambda: dev.get("kv/a?raw") == 7, "the key")


if __name__ == "__main__":
    namespace.enter()
    support.main()
