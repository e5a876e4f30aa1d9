"""An agent that cannot read the servers' data is refused, and `status` on the server names it."""
import unittest

from tests import support
from tests.support import SERVER, Cluster, grpc_client, namespace
from tests.support.secured import MANAGER

grpc_client.use_debian_python()
STUBS = grpc_client.make_stubs([f"proto/{name}.proto" for name in ("acl", "catalog", "image", "kv", "log", "peer")])

import grpc  # noqa: E402
from proto import peer_pb2, peer_pb2_grpc  # noqa: E402


class OldAgent(unittest.TestCase):
    def setUp(self):
        acl = {"enabled": True, "default_policy": "deny", "tokens": {"initial_management": MANAGER, "agent": MANAGER}}
        self.server = self.enterContext(Cluster()).start("server", "127.0.0.2", **SERVER, acl=acl)
        self.stub = peer_pb2_grpc.CatalogServerStub(self.enterContext(grpc.insecure_channel(self.server.raft_address)))
        self.version = self.server.get("agent/self", MANAGER)["Config"]["Version"].partition("+pharos.")[2]

    def status(self):
        return self.server.cli("status", f"-token={MANAGER}", one_line=True)[1]

    def assert_names_both_versions(self, text):
        self.assertIn("runs Pharos 0.2.0 or earlier", text)
        self.assertIn(f"which runs {self.version};", text)

    def assert_refused(self, stream):
        with self.assertRaises(grpc.RpcError) as caught:
            next(stream)
        self.assertEqual(caught.exception.code(), grpc.StatusCode.FAILED_PRECONDITION)
        self.assert_names_both_versions(caught.exception.details())

    def test_a_client_agent(self):
        def follow(node, *metadata):
            return self.stub.Follow(peer_pb2.FollowRequest(datacenter="dc1", node=node), metadata=metadata, timeout=100)
        self.assertTrue(next(follow("current", ("pharos-log-version", "7"))).ByteSize())
        self.assertNotIn("too old", self.status())
        self.assert_refused(follow("silent"))
        self.assert_refused(follow("behind", ("pharos-log-version", "6")))
        status = self.status()
        self.assertIn("too old (silent)", status)
        self.assertIn("too old (behind)", status)
        self.assert_names_both_versions(status)

    def test_a_watch_from_another_datacenter(self):
        self.assert_refused(self.stub.Watch(peer_pb2.WatchRequest(datacenter="dc1", log_version=4), timeout=100))
        self.assertIn("too old (127.0.0.1)", self.status())
        self.assert_refused(self.stub.WatchParts(iter([peer_pb2.PartsRequest(log_version=4)]), timeout=100))

    def test_a_watch_of_the_last_release_gets_the_whole_service_after_each_change(self):
        stream = self.stub.Watch(peer_pb2.WatchRequest(datacenter="dc1", topic="sweb", log_version=7), timeout=100)
        self.addCleanup(stream.cancel)
        self.assertFalse(next(stream).part.records)
        for nodes in ["a"], ["a", "b"]:
            body = {"Node": nodes[-1], "Address": "192.0.2.1", "Service": {"Service": "web"}}
            self.assertEqual(self.server.ask("PUT", "/v1/catalog/register", body, MANAGER).status, 200)
            self.assertEqual([record.node.node.name for record in next(stream).part.records], nodes)

    def test_acl_replication(self):
        def copy(log_version):
            return self.stub.Http(peer_pb2.HttpRequest(
                datacenter="dc1", method="GET", path="/v1/acl/replication/copy",
                parameters=[{"name": "log-version", "value": log_version}],
                headers=[{"name": "x-consul-token", "value": MANAGER}]), timeout=100)
        self.assertEqual(copy("7").status, 200)
        refusal = copy("4")
        self.assertNotEqual(refusal.status, 200)
        self.assert_names_both_versions(refusal.body.decode())
        self.assertIn("too old (127.0.0.1)", self.status())


if __name__ == "__main__":
    namespace.enter()
    support.main()
