"""What balancers, monitoring and schedulers see of the catalog while agents come and go."""
import concurrent.futures
import json
import os
import time
import unittest

from tests import support
from tests.support import Cluster, until

QUICK = {"performance": {"raft_multiplier": 1, "rpc_hold_timeout": "1s"}}
# Reads that would name something, and how Consul's clients ask for them.
READS = ["catalog/services?stale", "catalog/nodes?stale", "catalog/service/web?stale",
         "catalog/node/alpha?stale", "catalog/node-services/alpha?stale",
         "health/service/web?stale&passing", "health/service/web?cached", "health/node/alpha?stale",
         "health/state/any?stale", "health/checks/web?stale", "query/q/execute?stale",
         "query?stale", "health/service/web", "prometheus/sd"]


def register(agent):
    assert agent.ask("PUT", "/v1/catalog/register", {
        "Node": "alpha", "Address": "10.0.0.1", "Service": {"Service": "web", "Port": 1},
        "Check": {"Name": "web", "ServiceID": "web", "Status": "passing"}}).status == 200
    assert agent.ask("POST", "/v1/query", {"Name": "q", "Service": {"Service": "web"}}).status == 200


def without_indexes(value):
    """An agent that keeps parts of the catalog counts the changes of these by itself."""
    if isinstance(value, list):
        return [without_indexes(each) for each in value]
    if isinstance(value, dict):
        return {key: without_indexes(each) for key, each in value.items()
                if not key.endswith("Index")}
    return value


class Consumers(unittest.TestCase):
    def answers(self, agent):
        """What the agent says to each of the reads, asked at once."""
        with concurrent.futures.ThreadPoolExecutor(len(READS)) as pool:
            asked = {path: pool.submit(agent.ask, "GET", f"/v1/{path}") for path in READS}
            return {path: answer.result() for path, answer in asked.items()}

    def assert_says_nothing_of_nothing(self, agent):
        for path, (status, body) in self.answers(agent).items():
            self.assertEqual((status, body), (500, "No cluster leader"), path)

    def test_who_has_heard_no_leader_does_not_say_that_there_is_nothing(self):
        with Cluster.of_servers(2, config=QUICK) as cluster:
            register(cluster[0])
            for server in cluster:
                until(lambda s=server: s.port_of("web", "stale") == 1, "it has the service")
            for server in cluster:
                server.kill()
            cluster[0].start()
            until(lambda: cluster[0].leader() == "", "it answers")
            self.assert_says_nothing_of_nothing(cluster[0])
            cluster[1].start()
            until(lambda: cluster[0].port_of("web", "stale") == 1, "it is back")
            for path, (status, body) in self.answers(cluster[0]).items():
                self.assertEqual(status, 200, path)
                self.assertTrue(json.loads(body), path)

    def test_without_servers_an_agent_answers_from_its_copy(self):
        with Cluster.datacenter(1, 2, config=QUICK) as dc:
            register(dc[0])
            agent, fresh = dc.clients
            cached = "/v1/health/service/web?cached"
            until(lambda: agent.get(cached), "the agent has the service")
            self.assertEqual(agent.ask("GET", cached).headers["age"], "0")
            fresh.kill()
            dc[0].kill()
            until(lambda: agent.leader() == "", "the agent knows of no server")
            reply = agent.ask("GET", cached)
            status, headers, body = reply.status, reply.headers, reply.body
            self.assertEqual((status, headers["x-cache"], len(json.loads(body))), (200, "HIT", 1))
            self.assertGreaterEqual(int(headers["age"]), 0)
            self.assertEqual(tuple(agent.ask("GET", "/v1/health/service/nope?stale")), (200, "[]"))
            self.assertEqual(agent.ask("GET", "/v1/health/service/web").status, 500)
            targets = agent.get("/v1/prometheus/sd")
            self.assertIn("10.0.0.1:1", [each["targets"][0] for each in targets])
            # The copy is no younger for a restart.
            agent.stop()
            for kept in (agent.folder / "data" / "replica").iterdir():
                os.utime(kept, (time.time() - 3600,) * 2)
            agent.start()
            until(lambda: agent.leader() == "", "the agent answers again")
            self.assertGreaterEqual(int(agent.ask("GET", cached).headers["age"]), 3600)
            # One that never heard of any server has no copy.
            for kept in fresh.folder.glob("data/replica/*"):
                kept.unlink()
            fresh.start()
            until(lambda: fresh.leader() == "", "the other agent answers")
            self.assert_says_nothing_of_nothing(fresh)

    def test_an_agent_without_the_whole_catalog_names_all_targets(self):
        with Cluster.datacenter(1, 1, client_config={"catalog_replica": "on-demand"}) as dc:
            register(dc[0])
            of_server = dc[0].get("/v1/prometheus/sd")
            self.assertGreater(len(of_server), 1)
            agent, cached = dc.clients[0], "/v1/health/service/web?cached"
            self.assertEqual(agent.get("/v1/prometheus/sd"), of_server)
            # What it was asked for it keeps, as a cache would.
            wanted = without_indexes(agent.get("/v1/health/service/web"))
            until(lambda: without_indexes(agent.get(cached)) == wanted, "its copy is as new")
            self.assertEqual(agent.get("/v1/health/service/nope?cached"), [])
            dc[0].kill()
            until(lambda: agent.leader() == "", "the agent knows of no server")
            reply = agent.ask("GET", cached)
            status, headers, body = reply.status, reply.headers, reply.body
            self.assertEqual((status, headers["x-cache"], without_indexes(json.loads(body))),
                             (200, "HIT", wanted))
            self.assertEqual(agent.ask("GET", "/v1/health/service/other?cached").status, 500)
            self.assertEqual(agent.ask("GET", "/v1/prometheus/sd").status, 500)


if __name__ == "__main__":
    support.main()
