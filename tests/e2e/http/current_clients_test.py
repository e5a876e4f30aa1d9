"""What tools that were written for current versions of Consul send and expect."""
import datetime
import socket
import tempfile
import time
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, secured, until
from tests.support.secured import MANAGER, SERVER_IP, call, must


class CurrentClients(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.collectors = {port: cls.enterClassContext(socket.socket(type=socket.SOCK_DGRAM)) for port in (8125, 8126)}
        for port, collector in cls.collectors.items():
            collector.bind(("127.0.0.1", port))
            collector.settimeout(30)
        cls.agent = cls.enterClassContext(Cluster()).start(
            "server", SERVER_IP, **SERVER, acl=secured.deny(initial_management=MANAGER, agent=MANAGER), log_level="debug",
            telemetry={"statsd_address": "localhost:8125", "dogstatsd_addr": "127.0.0.1:8126", "dogstatsd_tags": ["env:test"]},
            http_config={"read_timeout": "15m", "idle_timeout": "2m"}, raft_prevote_disabled=False)
        until(lambda: must(cls.agent, "GET", "health/node/server"), "the server is registered")

    def test_members_that_a_library_leaves_unset_are_accepted(self):
        for check in {"TTL": None, "HTTP": None}, {"TLSSkipVerify": False, "H2PingUseTLS": False, "Args": [], "Notes": ""}:
            must(self.agent, "PUT", "agent/service/register",
                 {"Name": "web", "Check": check, "Meta": {"version": None}, "Tags": ["blue", None]})
        service = must(self.agent, "GET", "agent/service/web")
        self.assertEqual((service["Tags"], service["Meta"]), (["blue", ""], {"version": ""}))
        self.assertEqual(must(self.agent, "GET", "agent/checks"), {})
        self.assertEqual(call(self.agent, "PUT", "agent/service/register", {"Name": "web", "Check": {"Name": "a"}}, MANAGER)[0], 400)

    def test_a_parameter_that_does_not_narrow_a_list_is_not_ignored_silently(self):
        for path in "acl/tokens?filter=Local==true", "acl/policies?name=a", "session/list?node=a", "config/ingress-gateway?filter=a":
            self.assertEqual(call(self.agent, "GET", path, token=MANAGER)[0], 400, path)
        self.assertTrue(must(self.agent, "GET", "acl/tokens?filter=&role="))
        self.assertTrue(must(self.agent, "GET", "catalog/service/consul?passing"))
        until(lambda: '"passing" does not narrow' in self.agent.log(), "a warning")

    def test_the_read_only_policy_reads_everything_and_cannot_be_changed(self):
        token = must(self.agent, "PUT", "acl/token", {"Policies": [{"Name": "builtin/global-read-only"}]})
        for path in "agent/self", "operator/raft/configuration", "acl/policy/name/builtin%252Fglobal-read-only":
            self.assertTrue(must(self.agent, "GET", path, token=token["SecretID"]), path)
        self.assertEqual(call(self.agent, "PUT", "kv/a", 1, token["SecretID"])[0], 403)
        for method in "PUT", "DELETE":
            self.assertEqual(call(self.agent, method, "acl/policy/" + token["Policies"][0]["ID"], {"Name": "a"}, MANAGER)[0], 400)

    def test_newer_options_of_commands(self):
        for name, status in ("server", 0), ("other", 2):
            self.assertEqual(self.agent.cli("members", "-token", MANAGER, f"-filter=Name == {name}", one_line=True)[0], status)
        self.agent.cli("services", "register", "-token", MANAGER, "-name=unix", "-socket=/run/a.sock", one_line=True)
        self.assertEqual(must(self.agent, "GET", "agent/service/unix")["SocketPath"], "/run/a.sock")

    def test_named_ports_in_dns(self):
        must(self.agent, "PUT", "acl/token/00000000-0000-0000-0000-000000000002", {"TemplatedPolicies": [{"TemplateName": "builtin/dns"}]})
        self.addCleanup(must, self.agent, "PUT", "acl/token/00000000-0000-0000-0000-000000000002", {})
        main = {"Name": "http", "Port": 80, "Default": True}
        for count in 2, 300:  # Large services are stored differently.
            name = f"of{count}"
            for i in range(count):
                ports = [{"Name": "Query", "Port": 9000 + i}] * (i == 1) + [main]
                must(self.agent, "PUT", "catalog/register", {"Node": "server2", "Address": "192.0.2.1", "Service": {
                    "ID": f"{name}-{i}", "Service": name, "Tags": ["v1"], "Ports": ports}})
            until(lambda: self.agent.dig(f"{name}.service.query.port.consul", "SRV").rdata(), "the service is there")
            for asked in f"{name}.service.query.port", f"v1.{name}.service.query.port.dc1", f"_{name}._tcp.service.query.port.dc1.dc":
                self.assertEqual(self.agent.dig(asked + ".consul", "SRV").rdata(), ["1 1 9001 server2.node.dc1.consul."], asked)
            self.assertEqual({each.split()[2] for each in self.agent.dig(f"{name}.service.consul", "SRV").rdata()}, {"80"})
            self.assertEqual(self.agent.dig(f"{name}.service.other.port.consul", "SRV").status, "NXDOMAIN")
        must(self.agent, "PUT", "catalog/deregister", {"Node": "server2"})
        for above in "port", "http.port", "query.port", "port.dc1", "service.http.port.dc1":
            self.assertEqual(self.agent.dig(above + ".consul").status, "NOERROR", above)
        for wrong in {"Ports": [main, main]}, {"Ports": [{**main, "Default": False}]}, {"Ports": [main], "Port": 81}:
            self.assertEqual(call(self.agent, "PUT", "agent/service/register", {"Name": "a", **wrong}, MANAGER)[0], 400, wrong)

    def test_a_token_may_last_for_years(self):
        token = must(self.agent, "PUT", "acl/token", {"ExpirationTTL": "17520h"})
        self.assertAlmostEqual(datetime.datetime.fromisoformat(token["ExpirationTime"]).timestamp(),
                               time.time() + 17520 * 3600, delta=60)
        self.assertEqual(call(self.agent, "PUT", "acl/token", {"ExpirationTime": "infinite-future"}, MANAGER)[0], 400)

    def test_a_list_of_login_tokens_has_no_others(self):
        self.assertEqual(must(self.agent, "GET", "acl/tokens?authmethod=jobs"), [])

    def test_acl_reads_say_how_fresh_they_are(self):
        for path in "acl/tokens", "acl/token/self?stale", "acl/policies", "acl/roles", "acl/templated-policies", "peerings":
            headers = call(self.agent, "GET", path, token=MANAGER)[2]
            self.assertEqual((headers["X-Consul-KnownLeader"], headers["X-Consul-LastContact"]), ("true", "0"), path)
            self.assertGreater(int(headers["X-Consul-Index"]), 0, path)

    def test_the_preview_of_each_template_is_a_valid_policy(self):
        templates = must(self.agent, "GET", "acl/templated-policies")
        self.assertEqual(len(templates), 5)
        for name, template in templates.items():
            self.assertEqual(must(self.agent, "GET", f"acl/templated-policy/name/{name}"), template)
            preview = must(self.agent, "POST", f"acl/templated-policy/preview/{name}", {"Name": "api"})
            self.assertEqual(preview["Rules"], template["Template"].replace("{{.Name}}", "api"))
            must(self.agent, "PUT", "acl/policy", {"Name": preview["Name"], "Rules": preview["Rules"]})
        preview = "acl", "templated-policy", "preview", f"-token={MANAGER}", "-name=builtin/node"
        self.assertIn('node "a" { policy = "write" }', self.agent.cli(*preview, "-var=name:a", one_line=True)[1])
        self.assertEqual(self.agent.cli(*preview, '-var=name:a" {}', one_line=True)[0], 1)

    def test_missing_features_are_named(self):
        self.assertEqual(must(self.agent, "GET", "peerings"), [])
        for path, status, feature in ("connect/intentions", 501, "the service mesh"), ("operator/license", 404, "licenses"):
            self.assertEqual(call(self.agent, "GET", path, token=MANAGER)[:2], (status, f"Pharos does not support {feature}"))

    def test_requests_are_logged_without_their_token(self):
        call(self.agent, "GET", f"catalog/service/logged?stale&token={MANAGER}")
        until(lambda: "method=GET url=/v1/catalog/service/logged?stale&token=<hidden> status=200" in self.agent.log(), "the line")
        self.assertNotIn(MANAGER, self.agent.log())

    def test_metrics_reach_a_unix_socket(self):
        path = f"{self.enterContext(tempfile.TemporaryDirectory())}/dsd.socket"
        self.enterContext(support.Agent({"telemetry": {"dogstatsd_addr": f"unix://{path}"}}))
        collector = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        collector.bind(path)
        collector.settimeout(30)
        until(lambda: b"consul.state.nodes:" in collector.recv(8192), "a gauge", 60)

    def test_the_host_name_is_in_gauges_for_statsd_but_not_for_dogstatsd(self):
        plain, dog = (self.enterContext(socket.socket(type=socket.SOCK_DGRAM)) for _ in range(2))
        for collector in plain, dog:
            collector.bind(("127.0.0.1", 0))
            collector.settimeout(30)
        self.enterContext(support.Agent({"telemetry": {
            "disable_hostname": False, "metrics_prefix": "mesh", "statsd_address": "%s:%d" % plain.getsockname(),
            "dogstatsd_addr": "%s:%d" % dog.getsockname()}}))
        for collector, line in ((plain, f"mesh.{socket.gethostname()}.state.nodes.dc1:1|g"),
                                (dog, "mesh.state.nodes:1|g|#datacenter:dc1")):
            until(lambda: line in collector.recv(2000).decode().splitlines(), line, 60)

    def test_metrics_are_pushed(self):
        for port, line in (8125, "consul.state.nodes.dc1:1|g"), (8126, "consul.state.nodes:1|g|#env:test,datacenter:dc1"):
            until(lambda: line in self.collectors[port].recv(2000).decode().splitlines(), line, 60)


if __name__ == "__main__":
    namespace.enter()
    support.main()
