"""Messages at the server port that exceed the server's memory."""
import pathlib
import re
import unittest
from typing import Any

from tests import support
from tests.support import SERVER, Cluster, grpc_client, namespace

grpc_client.use_debian_python()
STUBS = grpc_client.make_stubs([f"proto/{name}.proto" for name in ("acl", "catalog", "image", "kv", "log", "peer")])

import grpc  # noqa: E402
from proto import peer_pb2, peer_pb2_grpc  # noqa: E402

LEFT_BYTES = 200 << 20
TOO_LARGE_BYTES = 47 << 20  # One client may use 5/24 of the memory that is left.


class LittleMemory(unittest.TestCase):
    data_limit: int

    @classmethod
    def setUpClass(cls) -> None:
        with Cluster() as cluster:
            pid = cluster.start("server", "127.0.0.2", **SERVER).process.pid
            status = pathlib.Path(f"/proc/{pid}/status").read_text()
        cls.data_limit = (int(re.findall(r"VmData:\s*(\d+)", status)[0]) << 10) + LEFT_BYTES

    def setUp(self) -> None:
        self.server = self.enterContext(Cluster()).start("server", "127.0.0.2", ["prlimit", f"--data={self.data_limit}"], **SERVER)

    def connect(self) -> Any:
        return self.enterContext(grpc.insecure_channel(self.server.raft_address, [("grpc.use_local_subchannel_pool", 1)]))

    def assert_reaches_raft(self, method: Any, message: Any) -> None:
        """The server reads the whole message, and only then finds that the sender is a stranger."""
        self.assertEqual(method.future(iter([message]), timeout=100).code(), grpc.StatusCode.FAILED_PRECONDITION)

    def test_relayed_requests_are_refused_and_the_server_goes_on(self) -> None:
        stubs = [peer_pb2_grpc.CatalogServerStub(self.connect()) for _ in range(4)]
        request = peer_pb2.HttpRequest(datacenter="dc1", method="PUT", path="/v1/unknown", body=bytes(TOO_LARGE_BYTES))
        self.assertEqual(stubs[0].Http.future(request, timeout=100).code(), grpc.StatusCode.RESOURCE_EXHAUSTED)
        request.body = bytes(5 << 20)
        for call in [stub.Http.future(request, timeout=100) for stub in stubs * 25]:
            self.assertIn(call.code(), (grpc.StatusCode.OK, grpc.StatusCode.RESOURCE_EXHAUSTED))
        small = peer_pb2.HttpRequest(datacenter="dc1", method="GET", path="/v1/status/leader")
        self.assertEqual(stubs[0].Http(small, timeout=100).status, 200)

    def test_raft_messages_are_not_refused(self) -> None:
        peers = peer_pb2_grpc.PeersStub(self.connect())
        self.assert_reaches_raft(peers.Pipe, peer_pb2.Envelope(cluster_id="c" * TOO_LARGE_BYTES))

    def test_snapshots_are_not_refused(self) -> None:
        peers = peer_pb2_grpc.PeersStub(self.connect())
        self.assert_reaches_raft(peers.Snapshot, peer_pb2.SnapshotChunk(data=bytes(TOO_LARGE_BYTES)))


if __name__ == "__main__":
    namespace.enter()
    support.main()
