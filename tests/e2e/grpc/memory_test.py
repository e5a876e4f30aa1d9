"""gRPC calls on an agent that has little memory left."""
import pathlib
import queue
import re
import resource
from collections.abc import Iterator
from typing import Any

from tests.support import grpc_client, until

grpc_client.use_debian_python()
from tests import support

import grpc

STUBS = grpc_client.make_stubs()
from proto import discovery_pb2 as pb
from proto import discovery_pb2_grpc as stubs
from proto import rpc_status_pb2

INSTANCES = 50  # Of 60 kB each.
LEFT_BYTES = 256 << 20


def may_retry(error: Any) -> bool:
    details = dict(error.trailing_metadata()).get("grpc-status-details-bin", b"")
    return any(each.type_url.endswith("RetryInfo") for each in rpc_status_pb2.Status.FromString(details).details)


class LittleMemory(support.AgentTest):
    config = {"grpc_config": {"keepalive_interval": "10m", "keepalive_timeout": "10m"}}

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        for number in range(INSTANCES):
            cls.agent.register("large", id=f"i{number}", port=1 + number, meta={"n": "1"}, tags=["t" * 60_000])
        cls.channel = grpc.insecure_channel(f"127.0.0.1:{cls.agent.ports['grpc']}")
        cls.addClassCleanup(cls.channel.close)
        cls.discovery = stubs.DiscoveryStub(cls.channel)
        until(lambda: len(cls.lookup("large").instances) == INSTANCES, "all instances are registered")
        pid = cls.agent.process.pid
        used = re.findall(r"VmData:\s*(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text())[0]
        limit = (int(used) << 10) + LEFT_BYTES
        resource.prlimit(pid, resource.RLIMIT_DATA, (limit, limit))

    @classmethod
    def lookup(cls, service: str) -> Any:
        return cls.discovery.Lookup(pb.LookupRequest(selector={"service": service}), timeout=60)

    def unread(self, method: str, requests: list[Any]) -> list[Any]:
        """Starts calls whose responses stay in the agent until they are read."""
        channel = grpc.insecure_channel(f"127.0.0.1:{self.agent.ports['grpc']}", [("grpc.http2.bdp_probe", 0)])
        self.addCleanup(channel.close)
        call = channel.unary_stream(f"/pharos.discovery.v1.Discovery/{method}")
        calls = [call(request.SerializeToString()) for request in requests]
        for each in calls:
            each.initial_metadata()
        return calls

    def hold(self, service: str) -> tuple["queue.SimpleQueue[Any]", Iterator[Any]]:
        requests: queue.SimpleQueue[Any] = queue.SimpleQueue()
        requests.put(pb.HoldRequest(open={"instances": [{"service": service, "port": 1}]}))
        responses = stubs.RegistrationStub(self.channel).Hold(iter(requests.get, None))
        self.addCleanup(responses.cancel)  # Python would cancel it as soon as nothing refers to it.
        self.addCleanup(requests.put, None)
        self.assertTrue(next(responses).HasField("opened"))
        return requests, responses

    def assert_refused_alone(self, message: bytes, times: int, error: str, **options: Any) -> None:
        """Sends the message on the connection of ten leases, which must all stay."""
        leases = [self.hold("bystander") for _ in range(10)]
        register = self.channel.unary_unary("/pharos.discovery.v1.Registration/Register")
        for call in [register.future(message, timeout=60, **options) for _ in range(times)]:
            self.assertEqual(call.code(), grpc.StatusCode.RESOURCE_EXHAUSTED)
            self.assertIn(error, call.details())
        for requests, responses in leases:
            requests.put(pb.HoldRequest(register={"instance": {"service": "later", "port": 2}}))
            self.assertTrue(next(responses).HasField("done"))

    def test_a_message_that_is_too_large_ends_only_its_call(self) -> None:
        self.assert_refused_alone(bytes(150 << 20), 1, "larger than max (4456448 bytes)")

    def test_a_compressed_message_is_not_expanded_beyond_the_limit(self) -> None:
        self.assert_refused_alone(bytes(LEFT_BYTES), 1, "larger than max", compression=grpc.Compression.Gzip)
        request = pb.LookupRequest(selector={"service": "large", "filter": 'Service.ID == "i0"' + " " * 1000})
        for compression in grpc.Compression.Gzip, grpc.Compression.Deflate:
            self.assertEqual(len(self.discovery.Lookup(request, timeout=60, compression=compression).instances), 1)

    def test_many_large_messages_end_only_their_calls(self) -> None:
        request = pb.RegisterRequest(instance={"service": "x", "tags": [""] * 1_000_000, "meta": {"k": "v" * 2_000_000}})
        self.assert_refused_alone(request.SerializeToString(), 60, "memory")

    def test_equal_lookups_share_their_response(self) -> None:
        for call in self.unread("Lookup", [pb.LookupRequest(selector={"service": "large"})] * 100):
            self.assertEqual(len(pb.LookupResponse.FromString(next(call)).instances), INSTANCES)

    def test_watches_with_different_filters_share_their_instances(self) -> None:
        requests = [pb.WatchRequest(selector={"service": "large", "filter": f"Service.Port != {1000 + n}"})
                    for n in range(100)]
        for call in self.unread("Watch", requests):
            self.assertTrue(pb.WatchResponse.FromString(next(call)).full)

    def test_small_calls_work_while_large_ones_are_refused(self) -> None:
        # Each has its own random order, so they share next to nothing.
        calls = self.unread("Lookup", [pb.LookupRequest(selector={"service": "large"}, limit=INSTANCES - 1)] * 100)
        until(lambda: any(call.done() for call in calls), "a call is refused")
        refused = next(call for call in calls if call.done())
        self.assertEqual(refused.code(), grpc.StatusCode.RESOURCE_EXHAUSTED)
        self.assertTrue(may_retry(refused))
        self.hold("small")
        self.assertEqual(len(self.lookup("small").instances), 1)
        for call in calls:
            call.cancel()
        self.assertEqual(len(self.lookup("large").instances), INSTANCES)

    def test_a_change_that_can_never_fit_leaves_the_lease(self) -> None:
        requests, responses = self.hold("kept")
        requests.put(pb.HoldRequest(request_number=7, register={"instance": {"service": "x", "tags": [""] * 1_000_000}}))
        response = next(responses)
        self.assertEqual((response.request_number, response.error.code), (7, grpc.StatusCode.RESOURCE_EXHAUSTED.value[0]))
        self.assertIn("a retry cannot succeed", response.error.message)
        requests.put(pb.HoldRequest(register={"instance": {"service": "second", "port": 2}}))
        self.assertTrue(next(responses).HasField("done"))
        self.assertEqual(len(self.lookup("kept").instances), 1)


if __name__ == "__main__":
    support.main()
