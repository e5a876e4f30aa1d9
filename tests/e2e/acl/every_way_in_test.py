"""Every route and every gRPC method, as the agent itself lists them, asked without a token, with one that
does not exist, and with one for something else: who may not is refused, or finds nothing."""
import itertools
import json
import unittest

from tests.support import grpc_client

grpc_client.use_debian_python()
from tests import support
from tests.support import Agent

import grpc

STUBS = grpc_client.make_stubs()
from google.protobuf import descriptor, descriptor_pb2, descriptor_pool, message_factory
from proto import discovery_pb2
from proto import discovery_pb2_grpc
from proto import health_pb2
from proto import health_pb2_grpc
from tests.grpc import reflection_pb2
from tests.grpc import reflection_pb2_grpc

MANAGER = "5ec5ec5e-0000-4000-8000-000000000001"
UNKNOWN = "deadbeef-0000-4000-8000-000000000000"
# One name for all that is hidden: whatever a route's argument is about, this finds it.
HIDDEN = "ledger"
# What nobody can say who has not been told it.
SECRETS = ["10.66.66.66", "disk is full", "hidden-tag"]
NARROW = """service_prefix "web" { policy = "write" } node "web-1" { policy = "write" }
            event "web" { policy = "write" } query "web" { policy = "write" } agent "web-1" { policy = "write" }"""

# What requests that write say; who adds a route adds its body.
SERVICE = {"Name": HIDDEN, "ID": HIDDEN, "Port": 1}
CHECK = {"Name": "c", "TTL": "1h", "ServiceID": HIDDEN}
POLICY, ROLE, TOKEN = {"Name": "p"}, {"Name": "r"}, {"Description": "t"}
KEY = {"Key": "ICEiIyQlJicoKSorLC0uLzAxMjM0NTY3ODk6Ozw9Pj8="}
ENTRY_KINDS = ["ingress-gateway", "service-resolver", "service-splitter"]
BODIES = {
    "/v1/acl/policy": POLICY, "/v1/acl/role": ROLE, "/v1/acl/token": TOKEN,
    "/v1/agent/check/register": CHECK,
    "/v1/agent/check/update/": {"Status": "passing"},
    "/v1/agent/service/register": SERVICE,
    "/v1/agent/token/": {"Token": "x"},
    "/v1/catalog/deregister": {"Node": HIDDEN},
    "/v1/catalog/register": {"Node": HIDDEN, "Address": "10.0.0.1"},
    "/v1/config": [{"Kind": "ingress-gateway", "Name": HIDDEN, "Listeners": []}, {"Kind": "service-resolver", "Name": HIDDEN},
                   {"Kind": "service-resolver", "Name": "web", "Failover": {"*": {"Service": HIDDEN}}},
                   {"Kind": "service-splitter", "Name": "web", "Splits": [{"Weight": 100, "Service": HIDDEN}]}],
    "/v1/coordinate/update": {"Node": HIDDEN, "Coord": {"Vec": [0.0] * 8, "Error": 1.5, "Adjustment": 0, "Height": 1e-5}},
    "/v1/operator/autopilot/configuration": {"CleanupDeadServers": True},
    "/v1/operator/keyring": KEY,
    "/v1/query": {"Name": HIDDEN, "Service": {"Service": HIDDEN}},
    "/v1/query/": {"Name": HIDDEN, "Service": {"Service": HIDDEN}},
    "/v1/internal/acl/authorize": [{"Resource": "service", "Segment": HIDDEN, "Access": "read"}],
    "/v1/txn": [{"KV": {"Verb": "delete", "Key": HIDDEN}}, {"Node": {"Verb": "delete", "Node": {"Node": HIDDEN}}}],
}
ARGUMENTS = {"/v1/agent/token/": ["default"],
             "/v1/config/": [f"{kind}/{HIDDEN}" for kind in ENTRY_KINDS],
             "/v1/health/state/": ["any", "critical"],
             "/v1/query/": ["{query}"],
             **{f"/v1/session/{verb}/": ["{session}"] for verb in ("destroy", "info", "renew")}}
READS = {"/v1/query/": ["{query}", f"{HIDDEN}/execute", f"{HIDDEN}/explain"],
         "/v1/config/": ENTRY_KINDS + ARGUMENTS["/v1/config/"]}
PARAMETERS = {
    "/v1/agent/maintenance": "enable=true", "/v1/agent/service/maintenance/": "enable=true",
    "/v1/dns/explain": f"name={HIDDEN}.service.consul", "/v1/ui/find": f"q={HIDDEN}",
    "/v1/ui/instances": f"service={HIDDEN}", "/v1/operator/raft/peer": "id=x",
    "/v1/ui/lost": f"node={HIDDEN}",
    "/v1/ui/targets": f"service={HIDDEN}", "/v1/kv/": "raw", "/v1/event/list": f"name={HIDDEN}"}
# Who asks what it may do is told that it may not.
HARMLESS = {"/v1/internal/acl/authorize"}


class EveryWayIn(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.agent = Agent({"acl": {"enabled": True, "default_policy": "deny",
                                       "tokens": {"initial_management": MANAGER}}})
        cls.agent.__enter__()
        cls.addClassCleanup(cls.agent.__exit__)
        while cls.ask("GET", "/v1/acl/token/self", MANAGER)[0] != 200:
            pass  # The first token is made by who leads.
        cls.manage("PUT", "/v1/catalog/register", {
            "Node": HIDDEN, "Address": SECRETS[0],
            "Service": {"Service": HIDDEN, "ID": HIDDEN, "Tags": [SECRETS[2]], "Port": 80},
            "Check": {"CheckID": HIDDEN, "Name": HIDDEN, "ServiceID": HIDDEN, "Status": "passing",
                      "Output": SECRETS[1]}})
        # DNS has no token, so only a name that it cannot query depends on the node.
        cls.manage("PUT", "/v1/catalog/register", {"Node": HIDDEN, "Address": SECRETS[0], "Service": {"Service": f"{SECRETS[2]}.api"}})
        cls.manage("PUT", "/v1/catalog/register", {"Node": "drained", "Address": SECRETS[0], "Check": {
            "CheckID": "_node_maintenance", "Name": "drain", "Status": "critical", "Notes": SECRETS[1]}})
        cls.manage("PUT", "/v1/agent/service/register", {
            "Name": HIDDEN, "Address": SECRETS[0], "Tags": [SECRETS[2]],
            "Check": {"CheckID": HIDDEN, "TTL": "1h", "Notes": SECRETS[1]}})
        cls.query = cls.manage("POST", "/v1/query", {"Name": HIDDEN, "Service": {"Service": HIDDEN}})["ID"]
        cls.manage("PUT", "/v1/config", {"Kind": "service-resolver", "Name": HIDDEN, "DefaultSubset": "all",
                                         "Subsets": {"all": {"Filter": f'"{SECRETS[2]}" in Service.Tags'}}})
        cls.manage("PUT", "/v1/config", {"Kind": "service-splitter", "Name": HIDDEN, "Splits": [{"Weight": 100}]})
        cls.session = cls.manage("PUT", "/v1/session/create", {"Node": HIDDEN, "NodeChecks": [], "Name": SECRETS[1]})["ID"]
        cls.manage("PUT", f"/v1/kv/{HIDDEN}", SECRETS[1])
        cls.manage("PUT", f"/v1/event/fire/{HIDDEN}")
        cls.manage("PUT", "/v1/acl/policy", {"Name": "narrow", "Rules": NARROW})
        narrow = cls.manage("PUT", "/v1/acl/token", {"Policies": [{"Name": "narrow"}]})["SecretID"]
        cls.tokens = {"no token": "", "a token that does not exist": UNKNOWN,
                      "one for something else": narrow}

    @classmethod
    def ask(cls, method, path, token, body=None):
        reply = cls.agent.ask(method, path, body, token, seconds=20)
        return reply.status, reply.body.decode(errors="replace")

    @classmethod
    def manage(cls, method, path, body=None):
        status, text = cls.ask(method, path, MANAGER, body)
        assert status == 200, f"{method} {path}: {status} {text}"
        return json.loads(text) if text else None

    def state(self):
        """All that a request might have changed."""
        return [self.manage("GET", path) for path in (
            f"/v1/catalog/node-services/{HIDDEN}", "/v1/agent/services", "/v1/query", "/v1/acl/tokens",
            "/v1/acl/policies", "/v1/acl/roles", "/v1/event/list", "/v1/kv/?recurse", "/v1/session/list",
            "/v1/operator/autopilot/configuration", *(f"/v1/config/{kind}" for kind in ENTRY_KINDS))]

    def requests(self):
        """Of every route: its right, and requests about what is hidden."""
        for route in self.manage("GET", "/v1/agent/routes"):
            path = route["Path"]
            arguments = [""]
            if path.endswith("/") and path != "/":
                arguments = ARGUMENTS.get(path, [HIDDEN])
                if route["Method"] == "GET":
                    arguments = READS.get(path, arguments)
            for argument in arguments:
                whole = path + argument.replace("{query}", self.query).replace("{session}", self.session)
                if path in PARAMETERS:
                    whole += "?" + PARAMETERS[path]
                body = BODIES.get(path, {}) if route["Method"] in ("PUT", "POST") else None
                for each in body if path == "/v1/config" else [body]:
                    yield route, whole, each

    def assert_hides(self, text, asked):
        names = [] if HIDDEN in asked or self.query in asked else [HIDDEN]
        for secret in SECRETS + names:
            self.assertNotIn(secret, text)

    def test_no_route_tells_or_does_what_a_token_does_not_allow(self):
        before = self.state()
        refused = 0
        for (who, token), (route, path, body) in itertools.product(self.tokens.items(),
                                                                   self.requests()):
            with self.subTest(who=who, method=route["Method"], path=path):
                right = route["Right"]
                status, text = self.ask(route["Method"], path, token, body)
                if right == "none":
                    self.assert_hides(text, path)
                elif right != "a known token" or token == UNKNOWN:
                    self.assertIn(status, (403, 429), text)
                elif path in HARMLESS:
                    self.assertNotIn("true", text)
                elif path == "/v1/txn":
                    self.assertEqual((status, text.count("Permission denied")), (409, 2), text)
                elif route["Method"] != "GET":
                    self.assertEqual(status, 403, text)
                elif status != 403:
                    self.assertIn(status, (200, 404), text)
                    self.assert_hides(text, path)
                refused += status == 403
        self.assertGreater(refused, 100)
        self.assertEqual(self.state(), before)

    def test_managers_are_told(self):
        """Else the test above would prove nothing."""
        told = {route["Path"] for route, path, _ in self.requests()
                if route["Method"] == "GET" and route["Right"] == "a known token" and
                any(secret in self.ask("GET", path, MANAGER)[1] for secret in SECRETS + [HIDDEN])}
        silent = {route["Path"] for route, _, _ in self.requests()
                  if route["Method"] == "GET" and route["Right"] == "a known token"} - told
        self.assertEqual(silent, {
            "/v1/acl/token/self", "/v1/agent/members", "/v1/catalog/connect/",
            "/v1/catalog/gateway-services/", "/v1/coordinate/node/", "/v1/coordinate/nodes",
            "/v1/health/connect/", "/v1/health/ingress/", "/v1/operator/import", "/v1/peerings"})


# Fields by name, in whatever message of a request.
FIELDS = {"service": HIDDEN, "id": HIDDEN, "name": HIDDEN, "resource_names": HIDDEN,
          "resource_names_subscribe": HIDDEN, "port": 80, "passing": 1, "warning": 1,
          "type_url": "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment"}
# They say nothing of what is registered, or are about whoever asks.
OPEN = {"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
        "/hashicorp.consul.dataplane.DataplaneService/GetSupportedDataplaneFeatures",
        "/pharos.discovery.v1.Admin/GetLeader"}


class EveryMethod(EveryWayIn):
    """The same by gRPC."""

    test_no_route_tells_or_does_what_a_token_does_not_allow = None
    test_managers_are_told = None

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.channel = grpc.insecure_channel(f"127.0.0.1:{cls.agent.ports['grpc']}")
        cls.addClassCleanup(cls.channel.close)
        cls.pool = descriptor_pool.DescriptorPool()
        cls.factory = message_factory.MessageFactory(cls.pool)
        reflection = reflection_pb2_grpc.ServerReflectionStub(cls.channel)
        request = reflection_pb2.ServerReflectionRequest
        listed, = reflection.ServerReflectionInfo(iter([request(list_services="")]))
        cls.services = [each.name for each in listed.list_services_response.service]
        files = {}
        for answer in reflection.ServerReflectionInfo(
                request(file_containing_symbol=name) for name in cls.services):
            for octets in answer.file_descriptor_response.file_descriptor_proto:
                file = descriptor_pb2.FileDescriptorProto.FromString(octets)
                files[file.name] = file
        while files:  # Each after those that it builds on.
            ready = [file for file in files.values() if not set(file.dependency) & set(files)]
            for file in ready:
                cls.pool.Add(file)
                del files[file.name]

    def methods(self):
        for name in self.services:
            yield from self.pool.FindServiceByName(name).methods

    def fill(self, message):
        """A request about what is hidden; of several kinds, the first."""
        chosen = set()
        for field in message.DESCRIPTOR.fields:
            if field.containing_oneof is not None:
                if field.containing_oneof.name in chosen:
                    continue
                chosen.add(field.containing_oneof.name)
            repeated = field.label == descriptor.FieldDescriptor.LABEL_REPEATED
            if field.message_type is not None:
                if field.message_type.GetOptions().map_entry or field.message_type.file.package.startswith("google"):
                    continue
                self.fill(getattr(message, field.name).add() if repeated else getattr(message, field.name))
                getattr(message, field.name).SetInParent() if not repeated else None
            elif field.name in FIELDS and repeated:
                getattr(message, field.name).append(FIELDS[field.name])
            elif field.name in FIELDS:
                setattr(message, field.name, FIELDS[field.name])
        return message

    def call(self, method, token):
        """The status, and the first response as text."""
        input_type, output_type = (self.factory.GetPrototype(each)
                                   for each in (method.input_type, method.output_type))
        path = f"/{method.containing_service.full_name}/{method.name}"
        proto = descriptor_pb2.MethodDescriptorProto()
        method.CopyToProto(proto)
        many = {(False, False): self.channel.unary_unary, (False, True): self.channel.unary_stream,
                (True, True): self.channel.stream_stream}[(proto.client_streaming, proto.server_streaming)]
        call = many(path, request_serializer=lambda message: message.SerializeToString(),
                    response_deserializer=output_type.FromString)
        request = self.fill(input_type())
        try:
            answer = call(iter([request]) if proto.client_streaming else request, timeout=60,
                          metadata=[("x-consul-token", token)] if token else [])
            if proto.server_streaming:
                answer = next(answer, "")
            return path, grpc.StatusCode.OK, str(answer)
        except grpc.RpcError as error:
            return path, error.code(), error.details()

    def test_no_method_tells_or_does_what_a_token_does_not_allow(self):
        before = self.state()
        refused = set()
        for (who, token), method in itertools.product(self.tokens.items(), self.methods()):
            with self.subTest(who=who, method=method.full_name):
                path, code, text = self.call(method, token)
                if path in OPEN:
                    continue
                for secret in SECRETS:
                    self.assertNotIn(secret, text)
                if token == UNKNOWN:
                    self.assertEqual(code, grpc.StatusCode.PERMISSION_DENIED, text)
                if "Registration" in path or "GetMetrics" in path:
                    self.assertEqual(code, grpc.StatusCode.PERMISSION_DENIED, text)
                if code != grpc.StatusCode.OK:
                    refused.add(path)
                elif HIDDEN in text and "endpoint" not in text:
                    self.fail(text)
        self.assertGreater(len(refused), 8)
        self.assertEqual(self.state(), before)

    def test_managers_are_told(self):
        told = {path for path, code, text in (self.call(method, MANAGER) for method in self.methods()
                                              if method.containing_service.name != "Registration")
                if code == grpc.StatusCode.OK and HIDDEN in text}
        self.assertEqual({path.split("/")[-1] for path in told}, {
            "Lookup", "Watch", "ListServices", "WatchServices", "StreamAggregatedResources",
            "DeltaAggregatedResources"})

    def test_a_watch_ends_when_its_token_is_gone_or_allows_something_else(self):
        manage = self.manage
        rules = lambda level: f'service_prefix "" {{ policy = "{level}" }} node_prefix "" {{ policy = "read" }}'
        policy = manage("PUT", "/v1/acl/policy", {"Name": "watcher", "Rules": rules("read")})
        made = manage("PUT", "/v1/acl/token", {"Policies": [{"Name": "watcher"}]})
        metadata = [("x-consul-token", made["SecretID"])]
        watches = [
            lambda: discovery_pb2_grpc.DiscoveryStub(self.channel).WatchServices(
                discovery_pb2.WatchServicesRequest(), metadata=metadata, timeout=60),
            lambda: health_pb2_grpc.HealthStub(self.channel).Watch(
                health_pb2.HealthCheckRequest(service=HIDDEN), metadata=metadata, timeout=60)]

        def ends_of(change):
            streams = [watch() for watch in watches]
            first = [str(next(stream)) for stream in streams]
            change()
            codes = []
            for stream in streams:
                with self.assertRaises(grpc.RpcError) as ended:
                    while True:
                        next(stream)
                codes.append(ended.exception.code())
            return first, codes

        first, codes = ends_of(lambda: manage("PUT", f"/v1/acl/policy/{policy['ID']}", {
            "Name": "watcher", "Rules": rules("deny")}))
        self.assertIn(HIDDEN, first[0])
        self.assertEqual(codes, [grpc.StatusCode.UNAVAILABLE] * 2)
        first, codes = ends_of(lambda: manage("DELETE", f"/v1/acl/token/{made['AccessorID']}"))
        self.assertNotIn(HIDDEN, first[0])
        self.assertEqual(codes, [grpc.StatusCode.PERMISSION_DENIED] * 2)


if __name__ == "__main__":
    support.main()
