"""The clusters that Consul's tutorials start."""
import datetime
import os
import signal
import time
import unittest
from unittest import mock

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
        until(lambda: all(agent.addresses(f"{other.name}.service.consul") == [other.address] for agent in agents for other in agents),
              "all services resolve everywhere", 90)
        if len(agents) > 2:
            # A -dev agent is ready without a vote.
            until(lambda: all(len(self.cluster.voters(each, query="?stale")) == len(agents) for each in agents), "all servers vote", 60)

    def expect_restart_keeps_the_key(self, first, dev):
        # A server with a disk would be a voter by then.
        until(lambda: any(each["Name"] == dev.name and each["Healthy"] and
                          time.time() - datetime.datetime.fromisoformat(each["StableSince"]).timestamp() > 3
                          for each in first.get("operator/autopilot/health")["Servers"]), "it has been stable", 60)
        until(lambda: dev.ask("GET", "status/ready").status == 200, "it is ready")
        dev.kill()
        until(lambda: first.ask("PUT", "kv/b", 8).status == 200, "a write without it")
        dev.start(retry_join=[first.address])
        until(lambda: dev.get("kv/b?raw") == 8, "it has joined again", 90)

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

    def test_an_empty_dev_agent_joins_a_later_one_that_has_data(self):
        empty = self.start(2, "-dev")
        until(empty.leader, "a leader")
        filled = self.start(3, "-dev")
        until(lambda: filled.ask("PUT", "kv/a", 7).status == 200, "a write")
        self.assertEqual(empty.cli("join", filled.address)[0], 0)
        self.expect_one_cluster(empty, filled)
        self.assertEqual([agent.get("kv/a?raw") for agent in (empty, filled)], [7, 7])

    def test_a_bootstrapped_token_counts_as_data(self):
        acls = '-hcl=acl { enabled = true, default_policy = "allow" }'
        first = self.start(2, "-dev", acls)
        token = until(lambda: first.ask("PUT", "acl/bootstrap").json["SecretID"], "a token")
        second = self.start(3, "-dev", acls)
        until(lambda: second.ask("PUT", "kv/a", 7).status == 200, "a write")
        self.assertEqual(second.cli("join", first.address)[0], 0)
        self.expect_one_cluster(first, second)
        self.assertEqual(first.ask("GET", "acl/token/self", token=token).status, 200)

    def test_either_of_two_dev_agents_restarts(self):
        first = self.start(2, "-dev")
        until(first.leader, "a leader")
        second = self.start(3, "-dev", retry_join=[first.address])
        self.expect_restart_keeps_the_key(first, second)
        first.kill()
        self.expect_one_cluster(first.start(), second)
        self.assertEqual(first.get("kv/b?raw"), 8)

    def test_a_dev_agent_keeps_its_data_when_both_others_restart(self):
        agents = [self.start(n, "-dev", retry_join=["127.0.0.2", "127.0.0.3", "127.0.0.4"]) for n in (2, 3, 4)]
        self.expect_one_cluster(*agents)
        for survivor in agents[:2]:
            until(lambda: survivor.ask("PUT", f"kv/{survivor.name}", 7).status == 200, "a write")
            others = [each for each in agents if each is not survivor]
            for each in others:
                each.kill()
            for each in others:
                each.start()
            until(lambda: all(each.get(f"kv/{survivor.name}?raw&consistent") == 7 for each in agents), "all have the key", 90)
            self.expect_one_cluster(*agents)

    def test_a_new_dev_agent_displaces_neither_a_paused_one_nor_its_follower(self):
        first = self.start(2, "-dev")
        until(lambda: first.ask("PUT", "kv/a", 7).status == 200, "a write")
        second = self.start(3, "-dev", retry_join=[first.address])
        self.expect_one_cluster(first, second)
        first.signal(signal.SIGSTOP)
        third = self.start(4, "-dev", retry_join=[second.address])
        until(lambda: int(second.ask("GET", "kv/a?stale").headers["X-Consul-LastContact"]) > 15_000, "it has long had no leader", 60)
        self.assertEqual(second.get("kv/a?raw&stale"), 7)
        self.assertIn("waits for the others", second.cli("status", one_line=True)[1])
        first.signal(signal.SIGCONT)
        until(lambda: all(each.get("kv/a?raw") == 7 for each in (first, second, third)), "all have the key", 120)

    def test_a_dev_agent_joins_the_replacement_of_its_leader(self):
        self.enterContext(mock.patch.dict(os.environ, PHAROS_TEST_TIMEOUT_FACTOR="1"))
        first = self.start(2, "-dev")
        until(first.leader, "a leader")
        second = self.start(3, "-dev", retry_join=[first.address])
        self.expect_one_cluster(first, second)
        first.kill()
        self.expect_one_cluster(second, self.start(4, "-dev", retry_join=[second.address]))

    def test_a_server_with_a_disk_keeps_its_data_beside_an_older_dev_agent(self):
        dev = self.start(2, "-dev")
        until(dev.leader, "a leader")
        server = self.start(3, **SERVER)
        until(lambda: server.ask("PUT", "kv/a", 7).status == 200, "a write")
        self.assertEqual(server.cli("join", dev.address)[0], 0)
        self.expect_one_cluster(server, dev)
        until(lambda: dev.get("kv/a?raw") == 7, "the key")
        self.expect_restart_keeps_the_key(server, dev)


if __name__ == "__main__":
    namespace.enter()
    support.main()
