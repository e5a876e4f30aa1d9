"""Clients that others wrote, with tokens, against an agent that denies what no rule allows."""
import pathlib
import shutil
import subprocess
import tempfile
import textwrap
import unittest

from tests import support
from tests.e2e.acl.acl_test import Secured
from tests.support import http_client, npm_client, until
from tests.support.guide import Guide

READER = [("service", "*", "read"), ("node", "*", "read")]

# Consul's own program sends what Go makes of its structures: times and durations as numbers, what is not
# set as null or nothing.
POLICY = {"ID": "", "Name": "web", "Description": "d", "Datacenters": None, "Hash": None, "CreateIndex": 0,
          "ModifyIndex": 0, "Rules": 'service "web" { policy = "write" } node_prefix "" { policy = "read" }'}
ROLE = {"ID": "", "Name": "r1", "Description": "", "Policies": [{"ID": "", "Name": "web"}],
        "ServiceIdentities": [{"ServiceName": "api"}], "Hash": None, "CreateIndex": 0, "ModifyIndex": 0}
TOKEN = {"CreateIndex": 0, "ModifyIndex": 0, "AccessorID": "", "SecretID": "", "Description": "tok",
         "Policies": [{"ID": "", "Name": "web"}], "Roles": [{"ID": "", "Name": "r1"}],
         "NodeIdentities": [{"NodeName": "srv1", "Datacenter": "dc1"}], "Local": False,
         "ExpirationTTL": 3600000000000, "CreateTime": "0001-01-01T00:00:00Z"}


class Clients(unittest.TestCase):
    def setUp(self):
        self.secured = self.enterContext(Secured("deny"))
        self.port = self.secured.agent.ports["http"]

    def run_program(self, *command, **options):
        run = subprocess.run([str(word) for word in command], capture_output=True, text=True,
                             timeout=60, check=False, **options)
        self.assertEqual(run.stdout.strip(), "ok", run.stderr)

    def test_python_consul(self):
        """It sends its token with some requests only, so it also has to do without."""
        writer = self.secured.token("writer", [("service", "py", "write"), ("node", "*", "read")])
        self.run_program("/usr/bin/python3", "-c", textwrap.dedent("""
            import sys, consul
            port, token = int(sys.argv[1]), sys.argv[2]
            client, nobody = consul.Consul(port=port, token=token), consul.Consul(port=port)
            assert client.agent.service.register("py", port=80, check={"ttl": "1h"})
            assert nobody.health.service("py")[1] == []
            index = None
            while not client.health.service("py", index=index, wait="5s")[1]:
                index = client.health.service("py")[0]
            assert list(client.catalog.services()[1]) == ["py"]
            assert nobody.catalog.services(token=token)[1] == client.catalog.services()[1]
            for asked in (lambda: client.agent.service.register("db"),
                          lambda: nobody.agent.service.register("py"),
                          lambda: nobody.catalog.services(token=token[::-1])):
                try:
                    asked()
                except consul.ACLPermissionDenied:
                    continue
                raise AssertionError("it was allowed")
            print("ok")"""), self.port, writer)

    def test_npm_consul(self):
        folder = npm_client.fetch()
        self.run_program("node", "client.js", self.port, self.secured.manager, cwd=folder)

    @unittest.skipUnless(shutil.which("prometheus"), "Debian's package prometheus is not installed")
    def test_prometheus(self):
        self.secured.manage("PUT", "/v1/catalog/register", {
            "Node": "app-1", "Address": "10.0.0.1", "Service": {"Service": "web", "Port": 80}})
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        port, = support.free_ports(1)
        url = f"http://127.0.0.1:{self.port}/v1/prometheus/sd"
        token = self.secured.token("reader", READER)
        (folder / "prometheus.yml").write_text(Guide("load-balancers").recipe("Prometheus", {
            "http://127.0.0.1:8500/v1/prometheus/sd":
            f"{url}\n        authorization: {{ type: Bearer, credentials: {token} }}", "10s": "1s"}))
        with open(folder / "log", "wb") as log:
            process = subprocess.Popen(
                ["prometheus", f"--config.file={folder}/prometheus.yml",
                 f"--storage.tsdb.path={folder}/data", f"--web.listen-address=127.0.0.1:{port}"],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.addCleanup(process.wait, support.STOP_SECONDS)
        self.addCleanup(process.terminate)

        def addresses():
            try:
                reply = http_client.Client(port).must("/api/v1/targets")
                return [target["discoveredLabels"]["__address__"]
                        for target in reply.json["data"]["activeTargets"]]
            except OSError:
                return []
        until(lambda: "10.0.0.1:80" in addresses(), "it is found", seconds=30, strict=True)

    def test_what_the_command_line_of_consul_sends(self):
        manage = self.secured.manage
        policy = manage("PUT", "/v1/acl/policy", POLICY)
        changed = manage("PUT", f"/v1/acl/policy/{policy['ID']}", {**POLICY, "ID": policy["ID"], "Description": "e"})
        self.assertEqual((changed["ID"], changed["Description"]), (policy["ID"], "e"))
        role = manage("PUT", "/v1/acl/role", ROLE)
        self.assertEqual(role["Policies"], [{"ID": policy["ID"], "Name": "web"}])
        token = manage("PUT", "/v1/acl/token", TOKEN)
        self.assertIn("ExpirationTime", token)
        # What was read is sent back with a change.
        token = manage("PUT", f"/v1/acl/token/{token['AccessorID']}", {**token, "Description": "new"})
        self.assertEqual(token["Description"], "new")
        clone = manage("PUT", f"/v1/acl/token/{token['AccessorID']}/clone", {"Description": "cl"})
        self.assertNotEqual(clone["SecretID"], token["SecretID"])
        service = {"Name": "web", "Port": 80, "Check": None, "Checks": None}
        self.assertEqual(self.secured.ask("PUT", "/v1/agent/service/register", token["SecretID"], service)[0], 200)
        self.assertEqual(self.secured.ask("PUT", "/v1/agent/service/register", token["SecretID"],
                                          {**service, "Name": "db"})[0], 403)
        for path in (f"token/{token['AccessorID']}", f"role/{role['ID']}", f"policy/{policy['ID']}"):
            self.assertIs(manage("DELETE", f"/v1/acl/{path}"), True)

    def test_what_is_built_in_may_be_sent_back(self):
        """Terraform and Consul's own program give the anonymous token its rights this way."""
        manage = self.secured.manage
        manage("PUT", "/v1/acl/policy", POLICY)
        for path in ("/v1/acl/policy/00000000-0000-0000-0000-000000000001",
                     "/v1/acl/token/00000000-0000-0000-0000-000000000002"):
            read = manage("PUT", path, manage("GET", path))
        manage("PUT", path, {**read, "Policies": [{"ID": "", "Name": "web"}]})
        self.assertEqual(len(self.secured.ask("GET", "/v1/catalog/nodes")[1]), 1)
        for other in {"SecretID": "anonymous"}, read:
            self.assertEqual(self.secured.ask("PUT", "/v1/acl/token", self.secured.manager, other)[0], 400)

    def test_what_terraform_sends(self):
        """Its provider reads each object after it has made it, and looks for a text in what is gone."""
        manage, ask, manager = self.secured.manage, self.secured.ask, self.secured.manager
        manage("PUT", "/v1/catalog/register?dc=dc1", {
            "Node": "db-host", "Address": "10.0.0.9", "Datacenter": "dc1", "NodeMeta": {"a": "b"},
            "TaggedAddresses": None, "Service": None, "Check": None, "Checks": None, "SkipNodeUpdate": False, "ID": ""})
        node = manage("GET", "/v1/catalog/node/db-host?dc=dc1")["Node"]
        manage("PUT", "/v1/catalog/register?dc=dc1", {
            "Node": "db-host", "Address": node["Address"], "Datacenter": "dc1", "SkipNodeUpdate": True, "ID": "",
            "Service": {"ID": "", "Service": "db", "Port": 5432, "Address": node["Address"], "Tags": None,
                        "Meta": {"external-source": "terraform"}, "Weights": {"Passing": 0, "Warning": 0},
                        "EnableTagOverride": False, "CreateIndex": 0, "ModifyIndex": 0},
            "Checks": [{"Node": "db-host", "CheckID": "db", "Name": "db", "Notes": "", "Status": "passing", "Output": "",
                        "ServiceID": "db", "ServiceName": "", "ServiceTags": None, "Type": "", "CreateIndex": 0, "ModifyIndex": 0,
                        "Definition": {"HTTP": "http://db", "Header": {}, "Method": "GET", "Body": "", "TLSSkipVerify": False,
                                       "TCP": "", "Interval": "10s", "Timeout": "5s", "DeregisterCriticalServiceAfter": "30s"}}]})
        self.assertEqual(manage("GET", "/v1/catalog/service/db?dc=dc1")[0]["ServiceID"], "db")
        self.assertEqual(manage("GET", "/v1/health/checks/db?dc=dc1")[0]["CheckID"], "db")

        policy = manage("PUT", "/v1/acl/policy?dc=dc1", {**POLICY, "Name": "db", "Datacenters": ["dc1"]})
        bare = {key: value for key, value in TOKEN.items()
                if key not in ("Policies", "Roles", "NodeIdentities", "ExpirationTTL")}
        made = manage("PUT", "/v1/acl/token?dc=dc1", {**bare, "Local": True})
        path = f"/v1/acl/token/{made['AccessorID']}"
        # An attachment is the token as it was read, with one policy more, or less.
        read = manage("GET", path)
        attached = manage("PUT", path, {**read, "Policies": [{"ID": "", "Name": "db"}]})
        self.assertEqual(attached["Policies"], [{"ID": policy["ID"], "Name": "db"}])
        detached = manage("PUT", path, {key: value for key, value in attached.items() if key != "Policies"})
        self.assertNotIn("Policies", detached)
        role = manage("PUT", "/v1/acl/role", {**ROLE, "Name": "db", "Policies": [{"ID": policy["ID"], "Name": ""}]})
        manage("DELETE", f"/v1/acl/role/{role['ID']}")
        self.assertEqual(ask("GET", f"/v1/acl/role/{role['ID']}", manager), (404, ""))
        for gone in (path, f"/v1/acl/policy/{policy['ID']}"):
            manage("DELETE", gone)
            status, text = ask("GET", gone, manager)
            self.assertEqual((status, "ACL not found" in text), (403, True), text)
        manage("PUT", "/v1/catalog/deregister?dc=dc1", {
            "Node": "db-host", "Address": "10.0.0.9", "Datacenter": "dc1", "ServiceID": "", "CheckID": ""})


if __name__ == "__main__":
    support.main()
