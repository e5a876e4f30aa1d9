"""All servers are killed and come back one by one, while the neighbours of a node's agent go on, each
configured as the manual has it."""
import json
import pathlib
import sys
import unittest

from tests import support
from tests.support import Cluster, askers, behind, http_client, namespace, resolvers, until, wire
from tests.support.guide import Guide

namespace.enter()

WEB, BALANCER, PROMETHEUS = 8080, 8081, 9090


def fetch(port, path):
    return http_client.Client(port).must(f"/{path}").body


class Outage(unittest.TestCase):
    def start_forwarders(self, port):
        outside = self.enterContext(behind.Outside()).port
        recipes = {resolvers.Bind: behind.recipe("BIND", port)[0],
                   resolvers.Unbound: behind.recipe("unbound", port)[0],
                   resolvers.Dnsmasq: behind.recipe("dnsmasq", port)[0],
                   resolvers.KnotResolver: behind.recipe("Knot Resolver", port)[0],
                   resolvers.Recursor: behind.recipe("PowerDNS Recursor", port)}
        started = [self.enterContext(kind(recipe, outside)) for kind, recipe in recipes.items()]
        return {each.program: lambda each=each:
                wire.addresses(each.port, "web.service.consul", seconds=20) == ["127.0.0.1"] for each in started}

    def start_haproxy(self, folder, port):
        (folder / "page").write_text("web")
        self.enterContext(askers.running(sys.executable, "-m", "http.server", "-b", "127.0.0.1", str(WEB), cwd=folder))
        (folder / "haproxy.cfg").write_text(
            "defaults\n mode http\n timeout connect 30s\n timeout client 30s\n timeout server 30s\n"
            f"frontend in\n bind 127.0.0.1:{BALANCER}\n default_backend web\n" +
            Guide("load-balancers").recipe("HAProxy", {"8600": str(port)}))
        self.enterContext(askers.running("/usr/sbin/haproxy", "-db", "-f", folder / "haproxy.cfg"))
        return lambda: fetch(BALANCER, "page") == b"web"

    def start_prometheus(self, folder, port):
        (folder / "prometheus.yml").write_text(Guide("load-balancers").recipe("Prometheus", {"8500": str(port), "10s": "1s"}))
        self.enterContext(askers.running(
            "prometheus", f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/series",
            f"--web.listen-address=127.0.0.1:{PROMETHEUS}"))
        return lambda: any(target["discoveredLabels"]["__meta_consul_service"] == "web" for target in
                           json.loads(fetch(PROMETHEUS, "api/v1/targets"))["data"]["activeTargets"])

    def test_no_name_and_no_target_is_lost(self):
        cluster = self.enterContext(Cluster.datacenter(3, 2, config={"gossip_lan": {"profile": "lan"}}))
        asked, other = cluster.clients
        self.assertEqual(other.ask("PUT", "/v1/agent/service/register", {"Name": "web", "Port": WEB}).status, 200)
        until(lambda: asked.dig("web.service.consul").rdata(), "the service is known")
        folder = pathlib.Path(cluster.folder)
        neighbours = self.enterContext(askers.Askers({
            **self.start_forwarders(asked.ports["dns"]),
            "haproxy": self.start_haproxy(folder, asked.ports["dns"]),
            "prometheus": self.start_prometheus(folder, asked.ports["http"])}))
        for server in cluster:
            server.kill()
        until(lambda: "EDE: 3" in asked.dig("web.service.consul").text, "the catalog is stale", 60)
        self.assertEqual(neighbours.failures_of(40), [], "without servers")
        for server in cluster:
            server.start()
            until(lambda: support.answers(server.ports["dns"]), "it has started")
            self.assertEqual(neighbours.failures_of(30), [], f"{server.name} is back")
        cluster.wait_ready([asked])
        self.assertEqual(neighbours.failures_of(40), [], "with all servers")


support.main()
