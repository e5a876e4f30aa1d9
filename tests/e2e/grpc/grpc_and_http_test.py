"""gRPC and HTTP treat a program alike: in what it may register, and in how its heartbeats fare."""
import json
import queue
import unittest

from tests.support import grpc_client

grpc_client.use_debian_python()
from tests import support
from tests.support import Cluster, until, wire

import grpc

STUBS = grpc_client.make_stubs()
from proto import discovery_pb2 as pb
from proto import discovery_pb2_grpc as stubs


class Hold:
    """A Hold stream that is open."""

    def __init__(self, registration, *instances):
        self.requests = queue.Queue()
        self.responses = registration.Hold(iter(self.requests.get, None), timeout=60)
        self.ask(open=pb.HoldOpen(instances=instances))

    def ask(self, **request):
        self.requests.put(pb.HoldRequest(**request))
        response = next(self.responses)
        assert not response.HasField("error"), response
        return response


class GrpcAndHttp(unittest.TestCase):
    def setUp(self):
        dc = Cluster.datacenter(1, 1, client_config={"performance": {"rpc_hold_timeout": "10m"}})
        self.server, self.client = dc.servers[0], dc.clients[0]
        path = self.client.folder / "config.json"
        config = json.loads(path.read_text())
        (config["ports"]["grpc"],) = support.free_ports(1)
        path.write_text(json.dumps(config))
        self.dc = self.enterContext(dc)
        channel = self.enterContext(grpc.insecure_channel(
            f"127.0.0.1:{config['ports']['grpc']}", [("grpc.enable_http_proxy", 0)]))
        self.registration = stubs.RegistrationStub(channel)

    def put(self, path, body=None):
        status, said = self.client.ask("PUT", "/v1/agent/" + path, body)
        self.assertEqual(status, 200, said)

    def catalog(self):
        services = self.server.get(f"/v1/catalog/node/{self.client.name}")["Services"]
        return [(each["ID"], each["Service"], each["Address"], each["Tags"])
                for each in services.values()]

    def test_grpc_accepts_what_http_accepts(self):
        for fields in ({"service": "redis_cache"}, {"service": "-a.b c/ü-"}, {"service": "s" * 512},
                       {"id": "i" * 512}, {"address": "db_1." + "x" * 300}, {"address": "fe80::1%eth0"},
                       {"tags": ["", "a\tb", "t" * 512]}, {"tags": [f"t{i}" for i in range(1024)]}):
            with self.subTest(str(fields)[:60]):
                spec = pb.InstanceSpec(**{"service": "web", "id": "one", **fields})
                self.put("service/register", {"ID": spec.id, "Name": spec.service,
                                              "Address": spec.address, "Tags": list(spec.tags)})
                by_http = self.catalog()
                self.registration.Deregister(pb.DeregisterRequest(id=spec.id), timeout=60)
                self.registration.Register(pb.RegisterRequest(instance=spec), timeout=60)
                self.assertEqual(self.catalog(), by_http)
                self.registration.Deregister(pb.DeregisterRequest(id=spec.id), timeout=60)
                hold = Hold(self.registration, spec)
                self.assertEqual(self.catalog(), by_http)
                hold.ask(health=pb.HoldHealth(id=spec.id, output="ü" * 100_000))
                hold.ask(release=pb.HoldRelease())
        for ttl_ms in 500, 48 * 3_600_000:
            self.registration.Register(
                pb.RegisterRequest(instance=pb.InstanceSpec(service="web"), ttl_ms=ttl_ms), timeout=60)
        self.put("service/register", {"Name": "named", "Check": {"CheckID": "beat", "TTL": "1h"}})
        self.registration.UpdateHealth(pb.UpdateHealthRequest(id="named", output="o" * 100_000), timeout=60)
        self.assertEqual(self.client.get("/v1/agent/checks")["beat"]["Status"], "passing")

    def test_heartbeats_do_not_wait_for_servers(self):
        self.put("service/register", {"Name": "by-http", "Check": {"TTL": "1h"}})
        self.registration.Register(
            pb.RegisterRequest(instance=pb.InstanceSpec(service="by-grpc"), ttl_ms=3_600_000), timeout=60)
        hold = Hold(self.registration, pb.InstanceSpec(service="held"))
        self.server.kill()
        until(lambda: self.client.metric("pharos_replica_connected") == 0, "no server")
        # The first change stays in flight for longer than any call waits, and all that follow queue behind it.
        for word, health in ("fail", pb.HEALTH_CRITICAL), *[("pass", pb.HEALTH_PASSING)] * 2:
            self.put(f"check/{word}/service:by-http")
            self.registration.UpdateHealth(pb.UpdateHealthRequest(id="by-grpc", health=health), timeout=60)
            hold.ask(health=pb.HoldHealth(id="held", health=health))
            for name in "by-http", "by-grpc", "held":
                until(lambda name=name, word=word: (word == "pass") == bool(wire.addresses(
                    self.client.ports["dns"], f"{name}.service.consul")), f"{name}: {word}")


if __name__ == "__main__":
    support.main()
