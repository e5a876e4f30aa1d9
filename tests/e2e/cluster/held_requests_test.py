"""Which requests a client agent holds while it has no server, and which fail at once."""
import concurrent.futures
import unittest

from tests import support
from tests.support import Cluster, namespace, secured, until
from tests.support.secured import CLIENT_IP, MANAGER, SERVER_IP, deny, must


class HeldRequests(unittest.TestCase):
    def start(self, hold, **config):
        self.pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(8))
        self.cluster = self.enterContext(Cluster())
        self.server = secured.start_server(self.cluster)
        self.client = self.cluster.start("app", CLIENT_IP, retry_join=[SERVER_IP], acl=deny(agent=MANAGER),
                                         performance={"rpc_hold_timeout": hold}, **config)
        self.cluster.wait_ready([self.client])
        must(self.client, "GET", "agent/self")

    def lose_server(self):
        self.server.kill()
        until(lambda: not self.client.leader(), "the client has noticed")

    def send(self, *requests):
        """Futures of the replies, once the client agent has the requests."""
        def forwarded():
            return self.client.metric("pharos_forwarded_http_total", MANAGER)
        before = forwarded()
        replies = [self.pool.submit(self.client.ask, *request, token=MANAGER) for request in requests]
        until(lambda: forwarded() >= before + len(requests), "the requests have arrived")
        return replies

    def test_they_succeed_once_when_the_server_returns(self):
        self.start("10m")
        self.lose_server()
        replies = self.send(("PUT", "acl/token", {"Description": "held"}), ("PUT", "kv/a?cas=0", "1"), ("GET", "kv/?keys&stale"),
                            ("GET", "operator/raft/configuration"), ("GET", "snapshot"))
        self.server.start()
        self.assertEqual([reply.result().status for reply in replies], [200] * 5)
        self.assertIs(replies[1].result().json, True)
        self.assertEqual([token["Description"] for token in must(self.server, "GET", "acl/tokens")].count("held"), 1)

    def test_probes_and_stale_reads_do_not_wait(self):
        self.start("10m", catalog_replica="on-demand", discovery_max_stale="1h")
        self.lose_server()
        for path, status in {"status/leader": 200, "status/ready": 503, "operator/autopilot/health": 500,
                             "operator/raft/configuration?stale": 500, "catalog/nodes": 500}.items():
            self.assertEqual(self.client.ask("GET", path, token=MANAGER).status, status, path)
        self.assertIn("NOT healthy", self.client.cli("status", "-token", MANAGER)[1])

    def test_a_lost_or_unknown_datacenter_is_reported_without_a_wait(self):
        self.start("10m")
        far = self.cluster.start("far", "127.0.0.20", **support.SERVER, datacenter="dc2")
        must(self.server, "PUT", f"agent/join/{far.address}?wan=1")
        self.assertEqual([node["Node"] for node in must(self.client, "GET", "catalog/nodes?dc=dc2")], ["far"])
        far.kill()
        self.assertEqual(self.client.ask("GET", "catalog/nodes?dc=dc2").status, 500)
        for name in "dc3", "%ff":
            self.assertEqual(tuple(self.client.ask("GET", f"catalog/nodes?dc={name}")), (500, "No path to datacenter"))
        self.lose_server()
        self.assertEqual(tuple(self.client.ask("GET", "catalog/nodes?dc=dc3")), (500, "No path to datacenter"))

    def test_they_leave_connections_for_other_programs(self):
        self.start("10m", limits={"http_max_conns_per_client": 40})
        self.lose_server()
        early, = self.send(("GET", "acl/policies"))
        for _ in range(30):
            idle = secured.begin(self.client, "GET", "status/leader")
            self.addCleanup(idle.close)
            idle.getresponse().read()
        self.assertEqual(self.client.ask("GET", "acl/policies", token=MANAGER).status, 500)
        of_key, = self.send(("PUT", "kv/a", "1"))
        self.server.start()
        self.assertEqual((early.result().status, of_key.result().status), (200, 200))

    def test_they_fail_after_the_timeout(self):
        self.start("1s")
        self.lose_server()
        self.assertEqual(tuple(self.client.ask("GET", "acl/policies", token=MANAGER)), (500, 'no server in datacenter "dc1" can be reached'))

    def test_they_do_not_delay_a_stop(self):
        self.start("10m")
        self.lose_server()
        self.send(("PUT", "kv/a", "1"))
        self.assertEqual(self.client.stop(), 1)


if __name__ == "__main__":
    namespace.enter()
    support.main()
