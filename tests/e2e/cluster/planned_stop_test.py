"""No request at another agent fails while servers stop, restart or leave, one at a time."""
import concurrent.futures
import functools
import signal
import unittest
import uuid

from tests import support
from tests.support import PORTS, SERVER, Cluster, namespace, until
from tests.support.askers import Askers
from tests.support.secured import must

# A stall of the machine must not start an election, or end a request.
PATIENT = {"performance": {"raft_multiplier": 10, "rpc_hold_timeout": "1m"}}


def write_and_read(agent):
    """A write that is carried out twice returns false."""
    return (must(agent, "PUT", f"kv/{uuid.uuid4()}?cas=0&dc=dc1", 1)
            and must(agent, "PUT", "catalog/register", {"Datacenter": "dc1", "Node": "outside", "Address": "192.0.2.1"})
            and agent.get("operator/raft/configuration?stale&dc=dc1") and agent.get("catalog/nodes?consistent&dc=dc1"))


class PlannedStop(unittest.TestCase):
    def test_a_rolling_restart_and_a_scale_down(self):
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor())
        cluster = self.enterContext(Cluster())
        servers = cluster.start_three_servers(**PATIENT)
        join = [server.address for server in servers]
        agents = [cluster.start(replica, f"127.0.0.{number}", retry_join=join, catalog_replica=replica, **PATIENT)
                  for number, replica in ((10, "full"), (11, "on-demand"))]
        agents.append(cluster.start("far", "127.0.0.20", **SERVER, datacenter="dc2", retry_join_wan=join))
        must(servers[0], "PUT", "kv/watched", 1)
        index = servers[0].ask("GET", "kv/watched").index

        def stop_and_start(server):
            server.stop()
            cluster.wait_ready([server.start().wait_started()])

        def restart(server):
            status, said = server.cli("reload", "-restart", "-wait")
            self.assertEqual(status, 0, said)

        def leave(server):
            self.assertEqual((server.cli("leave")[0], server.wait_exit()), (0, 0))
            servers.remove(server)

        def leader():
            return until(lambda: [server for server in servers if server.leader() == server.raft_address], "a leader")[0]

        with Askers({agent.name: functools.partial(write_and_read, agent) for agent in agents}) as askers:
            watches = [pool.submit(agent.get, f"kv/watched?raw&dc=dc1&index={index}", seconds=600) for agent in agents]
            for server in servers:
                stop_and_start(server)
                self.assertEqual(askers.failures_of(2), [], f"the stop of {server.name}")
            for step in restart, leave, leave:
                step(leader())
                self.assertEqual(askers.failures_of(2), [], step.__name__)
        must(servers[0], "PUT", "kv/watched", 2)
        self.assertEqual([watch.result() for watch in watches], [2, 2, 2])

    def test_a_server_is_not_ready_while_it_hands_over(self):
        cluster = self.enterContext(Cluster())
        servers = cluster.start_three_servers(**PATIENT)
        leader, = [server for server in servers if server.leader() == server.raft_address]
        # A client agent makes the handover last. Without gossip, it follows the server that it is given.
        client = cluster.start("app", "127.0.0.10", retry_join=[leader.address], ports={**PORTS, "serf_lan": -1, "grpc": -1, "grpc_tls": -1})
        cluster.wait_ready([client])
        leader.signal(signal.SIGTERM)
        client.wait_for_log("Server is stopping")
        with self.assertRaises(OSError):
            leader.http.must("status/ready")
        self.assertEqual(leader.wait_exit(), 1)


if __name__ == "__main__":
    namespace.enter()
    support.main()
