"""Access control in daily use, at a client agent: tokens that end or reach too far, the command line, and the
tools that say why a name is missing."""
import json
import pathlib
import subprocess
import unittest

from tests import support
from tests.support import Cluster, askers, until

MANAGER = "5ec5ec5e-0000-4000-8000-0000000000aa"
SECONDS = 20


class AtAClient(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster.datacenter(1, 1, config={"acl": {
            "enabled": True, "default_policy": "deny",
            "tokens": {"initial_management": MANAGER, "default": MANAGER}}}))
        self.server, self.client = self.cluster[0], self.cluster.clients[0]
        self.set_token("agent", self.token(f'node "{self.client.name}" {{ policy = "write" }}')["SecretID"])
        self.set_token("dns", MANAGER)
        self.set_token("default", "")

    def put(self, path, body=None, token=MANAGER):
        return self.client.ask("PUT", f"/v1/{path}?token={token}", body).status

    def get(self, path):
        return self.client.get(f"/v1/{path}?token={MANAGER}")

    def set_token(self, kind, secret):
        self.assertEqual(self.put(f"agent/token/{kind}", {"Token": secret}), 200)

    def acl(self, *words):
        status, said = self.client.cli("acl", *words, "-format=json", "-token", MANAGER)
        self.assertEqual(status, 0, said)
        return json.loads(said)

    def token(self, rules):
        policy = self.acl("policy", "create", f"-name=p{abs(hash(rules))}", "-rules", rules)
        made = self.acl("token", "create", "-policy-id", policy["ID"])
        until(lambda: self.knows(made), "the agent knows the token", SECONDS)
        return made

    def knows(self, token):
        return self.client.ask("GET", f"/v1/agent/services?token={token['SecretID']}").status == 200

    def wait_for(self, agent, name, status):
        until(lambda: agent.dig(f"{name}.consul").status == status, f"{name} is {status}", SECONDS)

    def test_a_service_whose_token_has_ended_still_leaves_dns(self):
        token = self.token('service "web" { policy = "write" }')
        self.assertEqual(self.put("agent/service/register", {
            "Name": "web", "Check": {"TTL": "1h", "Status": "passing"}}, token["SecretID"]), 200)
        self.wait_for(self.server, "web.service", "NOERROR")
        self.assertEqual(self.server.ask("DELETE", f"/v1/acl/token/{token['AccessorID']}").status, 200)
        until(lambda: not self.knows(token), "the token has ended", SECONDS)
        for path, status in (("check/fail/service:web", "NXDOMAIN"), ("check/pass/service:web", "NOERROR"),
                             ("service/deregister/web", "NXDOMAIN")):
            self.assertEqual(self.put(f"agent/{path}"), 200)
            self.wait_for(self.server, "web.service", status)

    def test_a_service_of_a_file_comes_as_soon_as_its_token_is_made(self):
        secret = "5ec5ec5e-0000-4000-8000-0000000000bb"
        path = self.client.folder / "config.json"
        path.write_text(json.dumps({**json.loads(path.read_text()), "services": [{"name": "web", "token": secret}]}))
        self.assertEqual(self.put("agent/reload"), 200)
        until(lambda: "blocked by ACLs" in self.client.log(), "it is kept out", SECONDS)
        self.acl("token", "create", "-secret", secret, "-service-identity", "web")
        self.wait_for(self.server, "web.service", "NOERROR")

    def test_a_token_reaches_no_service_that_it_is_denied(self):
        secret = self.token('service_prefix "" { policy = "write" } service "db" { policy = "deny" }')["SecretID"]
        node = {"Node": "ext", "Address": "10.0.0.1"}
        self.assertEqual(self.put("catalog/register", {**node, "Service": {"Service": "db"}, "Checks": [
            {"CheckID": "of-db", "Name": "a", "ServiceID": "db"}, {"CheckID": "of-node", "Name": "b"}]}), 200)
        proxy = {"Kind": "connect-proxy", "Port": 1, "Proxy": {"DestinationServiceName": "db"}}
        for check, status in ("of-db", 403), ("of-node", 403), ("own", 200):
            self.assertEqual(self.put("catalog/register", {**node, "Service": {"Service": "web"}, "Check": {
                "CheckID": check, "Name": "c", "ServiceID": "web", "Status": "passing"}}, secret), status, check)
        self.assertEqual(self.put("catalog/register", {**node, "Service": {"Service": "web", **proxy}}, secret), 403)
        for body, status in (({"Name": "DB"}, 403), (proxy, 403),
                             ({"Check": {"CheckID": "serfHealth", "TTL": "1h"}}, 403), ({}, 200)):
            self.assertEqual(self.put("agent/service/register", {"Name": "web", **body}, secret), status, body)

    def test_options_of_consuls_command_line(self):
        one, two = (self.acl("policy", "create", "-name", name, "-rules", 'acl = "read"') for name in ("one", "two"))
        self.assertEqual(self.acl("policy", "update", "-name=one", "-description=d")["Rules"], one["Rules"])
        self.assertEqual(self.acl("policy", "read", "-id=global-management", "-meta")["Name"], "global-management")
        self.assertEqual(self.acl("token", "read", "-id=anonymous")["SecretID"], "anonymous")
        role = self.acl("role", "create", "-name=r", "-policy-id", one["ID"][:13])
        self.assertEqual(len(self.acl("role", "update", "-id", role["ID"], "-policy-name=two")["Policies"]), 2)
        self.acl("role", "update", "-id", role["ID"], "-policy-name=two", "-no-merge")
        token = self.acl("token", "create", "-role-name=r", "-service-identity=a", "-expires-ttl=1h",
                         "-templated-policy=builtin/service", "-var=name:web")
        self.assertEqual(token["TemplatedPolicies"][0]["TemplateVariables"], {"name": "web"})
        which = "-accessor-id=" + token["AccessorID"]
        self.assertEqual(len(self.acl("token", "update", which, "-append-service-identity=b")["ServiceIdentities"]), 2)
        self.assertEqual(self.acl("token", "read", which, "-expanded")["ExpandedPolicies"], [two])
        self.assertEqual(self.acl("token", "clone", which)["ExpirationTime"], token["ExpirationTime"])

    def test_watches_ask_with_their_token_and_do_not_show_it(self):
        configured, typed = self.client.folder / "configured", self.client.folder / "typed"
        path = self.client.folder / "config.json"
        path.write_text(json.dumps({**json.loads(path.read_text()), "watches": [
            {"type": "services", "token": MANAGER, "handler": f"cat >{configured}"}]}))
        self.assertEqual(self.put("agent/reload"), 200)
        watch = self.enterContext(askers.running(
            support.PHAROS, "watch", f"-http-addr=127.0.0.1:{self.client.ports['http']}", "-token", MANAGER,
            f"-token={MANAGER}", "-type=services", f"cat >{typed}"))
        for file in configured, typed:
            until(lambda: "consul" in file.read_text(), f"the {file.name} watch sees services", SECONDS)
        self.assertNotIn(MANAGER, pathlib.Path(f"/proc/{watch.pid}/cmdline").read_text())

    def test_doctor_status_and_pages_name_the_token_that_hides_names(self):
        def doctor(*options):
            run = subprocess.run([support.PHAROS, "doctor", "-format=json", *options, "-config-file",
                                  self.client.folder / "config.json"], capture_output=True, check=False)
            return {each["Name"] for each in json.loads(run.stdout)} & {
                "token", "dns-token", "dns-silent", "agent-down", "port-taken"}

        def hidden():
            return {row["Name"]: row["Output"] for row in self.get("ui/problems")["Rows"] if row["Hidden"]}

        for name in "web", "a.b":
            self.assertEqual(self.put("agent/service/register", {"Name": name}), 200)
        self.assertEqual((doctor(), doctor("-token", MANAGER)), ({"token"}, set()))
        until(lambda: [(row["Name"], row["InDns"]) for row in self.get("ui/services")["Rows"] if row.get("ApiOnly")] == [("a.b", 0)],
              "a name with a dot is not in DNS", SECONDS)
        self.assertEqual(hidden(), {})
        for secret, status in ("", "NXDOMAIN"), ("gone", "SERVFAIL"):
            self.set_token("dns", secret)
            self.wait_for(self.client, "web.service", status)
            self.assertEqual(doctor("-token", MANAGER), {"dns-token"})
            self.assertIn("acl.tokens.dns", self.client.cli("status", "-token", MANAGER)[1])
            self.assertIn("acl.tokens.dns", hidden()["web"])
            self.assertEqual({row["InDns"] for row in self.get("ui/services")["Rows"]}, {0})

    def test_a_token_that_sees_a_gateway_has_its_ingress_names(self):
        self.set_token("dns", self.token('service "edge" { policy = "read" } node_prefix "" { policy = "read" }')["SecretID"])
        self.assertEqual(self.put("agent/service/register", {"Name": "edge", "Kind": "ingress-gateway", "Port": 1}), 200)
        self.assertEqual(self.put("config", {"Kind": "ingress-gateway", "Name": "edge", "Listeners": [
            {"Port": 80, "Protocol": "tcp", "Services": [{"Name": "web"}]}]}), 200)
        self.wait_for(self.client, "web.ingress", "NOERROR")


support.main()
