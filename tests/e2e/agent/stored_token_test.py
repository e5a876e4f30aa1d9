"""A service that was registered by gRPC keeps its token across a restart of its agent."""
import shutil
import unittest

from tests.support import grpc_client

grpc_client.use_debian_python()
STUBS = grpc_client.make_stubs()
import grpc
from proto import discovery_pb2, discovery_pb2_grpc

from tests import support
from tests.support import Agent, until

TOKEN = "5ec5ec5e-0000-4000-8000-000000000001"


class StoredToken(unittest.TestCase):
    def test_the_service_returns_to_a_catalog_that_lacks_it(self):
        acl = {"enabled": True, "default_policy": "deny", "tokens": {"initial_management": TOKEN}}
        with Agent({"acl": acl}, mode="server") as agent:
            until(lambda: agent.get("acl/token/self", TOKEN), "the token exists")
            request = discovery_pb2.RegisterRequest(instance=discovery_pb2.InstanceSpec(service="web", address="192.0.2.1"))
            with grpc.insecure_channel(f"127.0.0.1:{agent.ports['grpc']}", [("grpc.enable_http_proxy", 0)]) as channel:
                discovery_pb2_grpc.RegistrationStub(channel).Register(request, timeout=60, metadata=[("x-consul-token", TOKEN)])
            agent.stop()
            shutil.rmtree(agent.folder / "data/raft")
            agent.start()
            until(lambda: agent.get("catalog/service/web", TOKEN), "the agent registers it again")


if __name__ == "__main__":
    support.main()
