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
        self.channel = self.enterContext(grpc.insecure_channel(self.server.raft_address))
        self.stub = peer_pb2_grpc.CatalogServerStub(self.channel)
        self.version = self.server.get("agent/self", MANAGER)["Config"]["Version"].partition("+pharos.")[2]

    def status(self):
        return self.server.cli("status", f"-token={MANAGER}", one_line=True)[1]

    def assert_names_both_versions(self, text):
        self.assertIn("runs Pharos 0.6.0 or earlier", text)
        self.assertIn(f"which runs {self.version};", text)

    def assert_refused(self, stream):
        with self.assertRaises(grpc.RpcError) as caught:
            next(stream)
        self.assertEqual(caught.exception.code(), grpc.StatusCode.FAILED_PRECONDITION)
        self.assert_names_both_versions(caught.exception.details())

    def test_a_client_agent(self):
        def follow(node, *metadata):
            return self.stub.Follow(peer_pb2.FollowRequest(datacenter="dc1", node=node), metadata=metadata, timeout=100)
        self.assertTrue(next(follow("current", ("pharos-log-version", "8"))).ByteSize())
        self.assertNotIn("too old", self.status())
        self.assert_refused(follow("silent"))
        self.assert_refused(follow("behind", ("pharos-log-version", "7")))
        status = self.status()
        self.assertIn("too old (silent)", status)
        self.assertIn("too old (behind)", status)
        self.assert_names_both_versions(status)

    def test_a_watch_from_another_datacenter(self):
        watch = self.channel.unary_stream("/pharos.peer.v1.CatalogServer/Watch")
        self.assert_refused(watch(b"\x0a\x03dc1\x12\x04sweb\x18\x07", timeout=100))  # As 0.6.0 asks for `web`.
        self.assertIn("too old (127.0.0.1)", self.status())
        self.assert_refused(self.stub.WatchParts(iter([peer_pb2.PartsRequest(log_version=7)]), timeout=100))

    def test_acl_replication(self):
        def copy(log_version):
            return self.stub.Http(peer_pb2.HttpRequest(
                datacenter="dc1", method="GET", path="/v1/acl/replication/copy",
                parameters=[{"name": "log-version", "value": log_version}],
                headers=[{"name": "x-consul-token", "value": MANAGER}]), timeout=100)
        self.assertEqual(copy("8").status, 200)
        refusal = copy("7")
        self.assertNotEqual(refusal.status, 200)
        self.assert_names_both_versions(refusal.body.decode())
        self.assertIn("too old (127.0.0.1)", self.status())


if __name__ == "__main__":
    namespace.enter()
    support.main()
