"""xDS, with gRPC's own xDS client (python3-grpcio) and by hand where that has none (incremental)."""
import json
import os
import subprocess
import queue
import threading

from tests.support import grpc_client, until

grpc_client.use_debian_python()
from tests import support

import grpc

STUBS = grpc_client.make_stubs(
    grpc_client.PROTOS + [str(path.relative_to(support.ROOT))
                          for path in sorted((support.ROOT / "proto" / "xds").glob("*.proto"))])
from proto import discovery_pb2 as pb
from proto import discovery_pb2_grpc as stubs
from proto.xds import ads_pb2
from proto.xds import ads_pb2_grpc
from proto.xds import endpoint_pb2

TOOLS = support.ROOT / "tests" / "grpc"
ENDPOINTS = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment"


class Process:
    """A program of tests/grpc whose lines of output are kept, for use in `with`."""

    def __init__(self, program, *arguments, env=None):
        self.lines = []
        self.process = subprocess.Popen(
            [grpc_client.DEBIAN_PYTHON, str(TOOLS / program), *arguments], text=True,
            stdout=subprocess.PIPE, env={**os.environ, **(env or {})})
        self.reader = threading.Thread(target=self._read)
        self.reader.start()

    def _read(self):
        for line in self.process.stdout:
            self.lines.append(line.strip())

    def __enter__(self):
        return self

    def __exit__(self, *unused):
        self.process.kill()
        self.process.wait()
        self.reader.join()
        self.process.stdout.close()

    def wait_for(self, what, seconds=60):
        """Waits until `what(lines)`, and returns the lines until then."""
        until(lambda: what(self.lines), lambda: f"the expected output; the last lines: {self.lines[-5:]}", seconds, strict=True)
        return list(self.lines)

    def drain(self):
        """Ends as a program should end."""
        self.process.terminate()
        return self.process.wait(60)


class XdsTest(support.AgentTest):
    # No ping is missed while a test runs, however busy the machine.
    config = {"grpc_config": {"keepalive_interval": "10m", "keepalive_timeout": "10m"}}

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.address = f"127.0.0.1:{cls.agent.ports['grpc']}"
        cls.channel = grpc.insecure_channel(cls.address)
        cls.addClassCleanup(cls.channel.close)

    def server(self, instance_id, service="orders"):
        process = Process("echo_server.py", self.address, STUBS.name, service, instance_id)
        self.addCleanup(process.__exit__)
        process.wait_for(lambda lines: any(line.startswith("ready") for line in lines))
        return process

    def caller(self, service="orders", pause=0.002, metadata=None, options=()):
        bootstrap = {"xds_servers": [{"server_uri": self.address,
                                      "channel_creds": [{"type": "insecure"}],
                                      "server_features": ["xds_v3"]}],
                     "node": {"id": "test", "metadata": metadata or {}}}
        process = Process("xds_caller.py", service, str(pause), *options,
                          env={"GRPC_XDS_BOOTSTRAP_CONFIG": json.dumps(bootstrap)})
        self.addCleanup(process.__exit__)
        return process


class NamesInDns(XdsTest):
    """Clients that know no xDS: gRPC's own resolver asks the agent's DNS."""

    def test_finds_instances_by_name(self):
        port = self.server("by-name", "named").lines[0].split()[1]
        target = f"dns://127.0.0.1:{self.agent.dns_port}/named.service.consul:{port}"
        with grpc.insecure_channel(target) as channel:
            say = channel.unary_unary("/test.Echo/Say")
            self.assertEqual(say(b"", timeout=60, wait_for_ready=True), b"by-name")


class RealClient(XdsTest):
    def test_survives_a_rolling_restart_without_a_failed_call(self):
        servers = [self.server(f"a{i}") for i in range(3)]
        caller = self.caller()
        caller.wait_for(lambda lines: {"a0", "a1", "a2"} <= set(lines))
        for i, server in enumerate(servers):
            self.server(f"b{i}")
            caller.wait_for(lambda lines, new=f"b{i}": new in lines)
            self.assertEqual(server.drain(), 0)
        seen = len(caller.lines)
        lines = caller.wait_for(lambda lines: len(lines) > max(seen + 200, 500))
        self.assertEqual([line for line in lines if line.startswith("FAILED")], [])
        self.assertEqual(set(lines[seen + 20:]), {"b0", "b1", "b2"})

    def test_delivers_a_split_and_follows_a_switch_without_a_failed_call(self):
        def steer(kind, **fields):
            self.assertEqual(self.agent.ask("PUT", "config", {"Kind": f"service-{kind}", "Name": "shop", **fields}).status, 200)

        def next_calls(count):
            seen = len(caller.lines)
            return caller.wait_for(lambda lines: len(lines) >= seen + count)[seen:]

        blue = self.server("blue", "blue")
        for instance in "green1", "green2":
            self.server(instance, "green")
        steer("resolver", Redirect={"Service": "blue"})
        caller = self.caller("shop", pause=0, options=["fail-fast"])
        self.assertEqual(set(next_calls(50)), {"blue"})
        steer("splitter", Splits=[{"Weight": 90, "Service": "blue"}, {"Weight": 10, "Service": "green"}])
        caller.wait_for(lambda lines: {"green1", "green2"} <= set(lines))
        calls = next_calls(2000)
        self.assertAlmostEqual(calls.count("blue") / len(calls), 0.9, delta=0.04)  # Six standard deviations.
        steer("resolver", Redirect={"Service": "green"})
        self.assertEqual(self.agent.ask("DELETE", "config/service-splitter/shop").status, 200)
        caller.wait_for(lambda lines: "blue" not in lines[-50:])
        self.assertEqual(blue.drain(), 0)
        self.assertEqual(set(next_calls(50)), {"green1", "green2"})
        self.assertEqual([line for line in caller.lines if line.startswith("FAILED")], [])

    def test_hears_of_a_killed_instance(self):
        killed, stays = self.server("k1", "killed"), self.server("k2", "killed")
        caller = self.caller("killed")
        caller.wait_for(lambda lines: {"k1", "k2"} <= set(lines))
        killed.process.kill()
        killed.process.wait()
        seen = len(caller.lines)
        lines = caller.wait_for(lambda lines: len(lines) > seen + 200)
        self.assertLessEqual(len([line for line in lines if line.startswith("FAILED")]), 1)
        self.assertEqual(set(lines[-100:]), {"k2"})
        self.assertIsNone(stays.process.poll())

    def test_waits_for_a_service_that_is_not_there_yet(self):
        caller = self.caller("later")
        until(lambda: 'name="later"' in self.agent.log(), "it has asked", 60)
        self.assertEqual(caller.lines, [])
        self.server("l1", "later")
        caller.wait_for(lambda lines: "l1" in lines)

    def test_understands_the_names_that_people_type(self):
        port = self.server("t1", "typed").lines[0].split()[1]
        self.server("d1", "shop.Typed")
        self.agent.register("portless", "127.0.0.1", Port=0)
        for name, instance in (("typed.service.consul", "t1"), ("typed.service.dc1.consul.:443", "t1"), ("typed:8080", "t1"),
                               (f"portless:{port}", "t1"), ("shop.Typed", "d1")):
            with self.subTest(name):
                caller = self.caller(name, pause=0.1)
                self.assertEqual(caller.wait_for(lambda lines: lines)[0], instance)
                caller.process.kill()


class Tokens(XdsTest):
    MANAGER = "5ec5ec5e-0000-4000-8000-000000000001"
    config = {**XdsTest.config, "acl": {"enabled": True, "default_policy": "deny",
                                        "tokens": {"initial_management": MANAGER, "default": MANAGER}}}

    def test_a_client_presents_one_in_its_node_and_follows_its_policy(self):
        def put(path, body):
            reply = self.agent.ask("PUT", path, body, self.MANAGER)
            self.assertEqual(reply.status, 200, reply.text)
            return reply.json

        policy = put("acl/policy", {"Name": "shop", "Rules": 'node_prefix "" { policy = "read" }'})
        token = put("acl/token", {"Policies": [{"Name": "shop"}]})
        self.server("a")
        self.caller(metadata={"x-consul-token": "no such token"})
        until(lambda: "Refused an xDS client's token" in self.agent.log(), "the unknown token is logged", 60)
        caller = self.caller(pause=0.1, metadata={"x-consul-token": token["SecretID"]})
        until(lambda: "service:read" in self.agent.log(), "the denial is logged", 60)
        self.assertNotIn("a", caller.lines)
        self.assertNotIn(token["SecretID"], self.agent.log())
        put(f"acl/policy/{policy['ID']}", {"Name": "shop", "Rules": policy["Rules"] + ' service "orders" { policy = "read" }'})
        caller.wait_for(lambda lines: "a" in lines)


class ByHand(XdsTest):
    def setUp(self):
        self.ads = ads_pb2_grpc.AggregatedDiscoveryServiceStub(self.channel)
        self.registration = stubs.RegistrationStub(self.channel)

    def register(self, instance_id, port, **fields):
        self.registration.Register(pb.RegisterRequest(instance=pb.InstanceSpec(
            service="hand", id=instance_id, address="10.0.0.1", port=port, **fields)))

    def endpoints(self, resource):
        assignment = endpoint_pb2.ClusterLoadAssignment()
        self.assertTrue(resource.Unpack(assignment))
        return sorted(
            (place.locality.zone, place.load_balancing_weight.value,
             each.endpoint.address.socket_address.port_value)
            for place in assignment.endpoints for each in place.lb_endpoints)

    def test_sends_increments(self):
        self.register("h1", 81, locality=pb.Locality(zone="a"), weights=pb.Weights(passing=5))
        requests = [ads_pb2.DeltaDiscoveryRequest(type_url=ENDPOINTS,
                                                  resource_names_subscribe=["hand"])]
        more = threading.Event()

        def ask():
            yield from requests
            more.wait(60)
        call = self.ads.DeltaAggregatedResources(ask(), timeout=120)
        self.assertEqual(self.endpoints(next(call).resources[0].resource), [("a", 5, 81)])
        self.register("h2", 82)
        self.assertEqual(self.endpoints(next(call).resources[0].resource),
                         [("", 1, 82), ("a", 5, 81)])
        more.set()
        call.cancel()

    def test_an_unknown_type_or_name_is_logged_once_and_the_stream_goes_on(self):
        requests = queue.Queue()
        self.addCleanup(requests.put, None)
        call = self.ads.StreamAggregatedResources(iter(requests.get, None), timeout=60)
        for _ in range(3):
            requests.put(ads_pb2.DiscoveryRequest(type_url="type.googleapis.com/envoy.Secret"))
            requests.put(ads_pb2.DiscoveryRequest(type_url=ENDPOINTS))
            requests.put(ads_pb2.DiscoveryRequest(type_url=ENDPOINTS, resource_names=["misspelt"], response_nonce="old"))
            self.assertEqual(self.endpoints(next(call).resources[0]), [])
        until(lambda: 'name="misspelt"' in self.agent.log(), "the name is logged", 60)
        self.assertEqual([self.agent.log().count(word) for word in ("envoy.Secret", "misspelt")], [1, 1])

    def test_counts_refusals(self):
        sent = threading.Event()

        def ask():
            yield ads_pb2.DiscoveryRequest(type_url=ENDPOINTS, resource_names=["hand"])
            sent.wait(60)
            request = ads_pb2.DiscoveryRequest(type_url=ENDPOINTS, resource_names=["hand"],
                                               response_nonce=nonce)
            request.error_detail.message = "not for me"
            yield request
        call = self.ads.StreamAggregatedResources(ask(), timeout=60)
        nonce = next(call).nonce
        sent.set()
        admin = stubs.AdminStub(self.channel)
        request = pb.GetMetricsRequest(prefix="pharos_grpc_xds_nacks_total")
        until(lambda: admin.GetMetrics(request).metrics[0].value >= 1, "the refusal is counted", 60)
        self.agent.wait_for_log("not for me")
        call.cancel()


if __name__ == "__main__":
    support.main()
