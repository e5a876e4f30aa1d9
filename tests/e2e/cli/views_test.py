"""The health of services in the terminal and as metrics, and the names that are lost with a node."""
import json
import subprocess
import unittest

from tests import support
from tests.support import Agent, until
from tests.support.secured import MANAGER, deny, make_token, must


class Views(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.agent = cls.enterClassContext(Agent({"node_name": "here", "acl": deny(initial_management=MANAGER, dns=MANAGER)}))
        until(lambda: cls.agent.ask("GET", "acl/token/self", token=MANAGER).status == 200, "the first token exists")
        cls.register("app-1", "web", Tags=["v1"])
        cls.register("app-2", "web", "critical", Tags=["v2"], Address="2001:db8::7")
        cls.register("db-1", "ledger", "critical")

    @classmethod
    def register(cls, node, service, status="passing", **more):
        must(cls.agent, "PUT", "catalog/register", {
            "Node": node, "Address": "192.0.2.1", "Service": {"Service": service, "Port": 80, **more},
            "Check": {"CheckID": f"of-{service}", "Name": "ready", "ServiceID": service, "Status": status, "Output": "refused"}})

    def remove_later(self, node):
        self.addCleanup(must, self.agent, "PUT", "catalog/deregister", {"Node": node})

    def text(self, *words, token=MANAGER, status=0):
        got, said = self.agent.cli(*words, f"-token={token}")
        self.assertEqual(got, status, said)
        return said

    def json(self, *words):
        return json.loads(self.text(*words, "-format=json"))

    def test_services_list_has_the_rows_of_the_interface(self):
        self.assertRegex(self.text("services", "list"),
                         r"^Service +State +In DNS +Tags +Changed +First failing check\n"
                         r"ledger +critical +0/1 +- +20\S+ +db-1: ready: refused\n"
                         r"web +warning +1/2 +v1,v2 +20\S+ +app-2: ready: refused\nconsul +passing +1/1 ")
        self.assertEqual(self.json("services", "list")["Rows"], must(self.agent, "GET", "ui/services")["Rows"])
        for option, names in (("-filter=tag:v*", ["web"]), ("-status=not-in-dns", ["ledger"]), ("-sort=name", ["consul", "ledger", "web"])):
            self.assertEqual([row["Name"] for row in self.json("services", "list", option)["Rows"]], names)
        self.assertEqual(self.text("services", "list", "-filter=nothing"), "No services match.\n")
        self.assertIn("expected not-in-dns, partly", self.text("services", "list", "-status=down", status=1))

    def test_a_list_has_all_pages(self):
        self.remove_later("big")
        self.register("big", "s")
        self.assertEqual(self.json("changes", "-filter=node:big")["Total"], 1, "later instances are changes of their own")
        for first in range(0, 1100, 50):
            must(self.agent, "PUT", "txn", [{"Service": {"Verb": "set", "Node": "big", "Service": {"ID": f"s-{i}", "Service": "s"}}}
                                            for i in range(first, first + 50)])
        self.assertEqual(len({row["ID"] for row in self.json("services", "show", "s")["Rows"]}), 1101)
        self.assertRegex(self.text("changes", "-filter=node:big"), r"Warning: only 100 of 1101 rows are shown")
        self.assertEqual(self.text("changes", "-filter=node:big", "-limit=1050").count(" registered "), 1050)

    def test_services_show_says_why_instances_are_excluded(self):
        self.assertRegex(self.text("services", "show", "web"),
                         r"^In DNS: 1/2\nNot resolving: v2.web\n\nID .*\n"
                         r"web +app-2 +\[2001:db8::7\]:80 +critical +no +v2 +20\S+ +ready: refused\n"
                         r"web +app-1 +192.0.2.1:80 +passing +yes ")
        self.assertEqual([row["Node"] for row in self.json("services", "show", "web", "-status=left-out")["Rows"]], ["app-2"])
        for option in "-format=pretty", "-format=json":
            self.assertIn('no service "wbe" was found', self.text("services", "show", "wbe", option, status=1))

    def test_a_subset_without_instances_is_not_shown_as_in_dns(self):
        must(self.agent, "PUT", "config", {"Kind": "service-resolver", "Name": "web", "DefaultSubset": "new",
                                           "Subsets": {"new": {"Filter": "Service.Meta.version == 2"}}})
        self.addCleanup(must, self.agent, "DELETE", "config/service-resolver/web")
        self.assertRegex(self.text("services", "list"), r"\nweb +critical +steered; 1/2 healthy ")
        self.assertIn("no instance matches the subset's filter", self.agent.cli("explain", f"-token={MANAGER}", "web.service.consul")[1])

    def test_changes_finds_a_node_by_its_services(self):
        self.register("gone", "cache")
        self.assertEqual(self.json("changes", "-filter=node:gone")["Total"], 1)
        must(self.agent, "PUT", "catalog/deregister", {"Node": "gone"})
        self.assertRegex(self.text("changes", "-filter=service:cache"), r"Detail\n20\S+ +gone +- +- +deregistered +left +with 1 instance\n")

    def test_maint_lists_the_whole_datacenter(self):
        self.assertEqual(self.json("maint", "-all")["Rows"], [])
        self.remove_later("far")
        self.register("far", "cache")
        for check in {"CheckID": "_node_maintenance", "Notes": "kernel"}, {
                "CheckID": "_service_maintenance:cache", "ServiceID": "cache", "Notes": "new disk"}:
            must(self.agent, "PUT", "catalog/register", {
                "Node": "far", "Address": "192.0.2.1", "Check": {"Name": "drain", "Status": "critical", **check}})
        self.assertRegex(self.text("maint", "-all"), r"^Node .*\nfar +- +- +20\S+ +kernel\nfar +cache +cache +20\S+ +new disk\n$")
        self.assertEqual(self.json("maint", "-all", "-filter=node:app*")["Rows"], [])
        self.assertEqual(self.text("maint"), "", "without -all, it is about this node")
        self.assertIn("-all only lists", self.text("maint", "-all", "-enable", status=1))

    def test_a_list_says_that_acls_may_hide_something(self):
        token = make_token(self.agent, 'node_prefix "" { policy = "read" } service "web" { policy = "read" }')
        for command in ("services", "list"), ("changes",), ("maint", "-all"):
            said = self.text(*command, token=token)
            self.assertIn("Warning: results are filtered by ACLs", said)
            self.assertNotIn("ledger", said)
            self.assertIn("Warning: no ACL token was given", self.text(*command, token=""))

    def test_lost_names_are_those_that_dns_loses(self):
        self.remove_later("solo")
        self.remove_later("spare")
        self.register("solo", "primary")
        self.register("solo", "covered")
        self.register("solo", "web", Tags=["v3", "v1"])
        self.register("spare", "standby")
        for name, entry in ("alias", {"Redirect": {"Service": "primary"}}), ("covered", {"Failover": {"*": {"Service": "standby"}}}):
            must(self.agent, "PUT", "config", {"Kind": "service-resolver", "Name": name, **entry})
            self.addCleanup(must, self.agent, "DELETE", f"config/service-resolver/{name}")
        self.assertIn("Target: primary, 100 % of lookups, 1/1 healthy", self.text("services", "show", "alias"))
        at_risk = must(self.agent, "GET", "ui/lost?node=solo")["AtRisk"]
        must(self.agent, "PUT", "catalog/register", {"Node": "solo", "Address": "192.0.2.1", "Check": {"Name": "disk", "Status": "critical"}})
        lost = [name for name in ("alias", "covered", "primary", "standby", "v1.web", "v3.web", "web")
                if self.agent.dig(f"{name}.service.consul").status == "NXDOMAIN"]
        self.assertEqual(lost, ["alias", "primary", "v3.web"])
        self.assertEqual(at_risk, lost)
        self.assertEqual(must(self.agent, "GET", "ui/lost?node=solo")["NotResolving"], lost)
        self.assertEqual(must(self.agent, "GET", "ui/problems")["Rows"][0]["NotResolving"], lost)

    def test_metrics_are_valid_whatever_a_service_is_called(self):
        self.remove_later("odd")
        self.register("odd", 'a "b"\\\n} 1', "warning")
        text = must(self.agent, "GET", "prometheus/services")
        self.assertIn('pharos_service_instances{service="a \\"b\\"\\\\\\n} 1",state="warning"} 1\n', text)
        self.assertIn('pharos_service_instances{service="ledger",state="critical"} 1\n', text)
        checked = subprocess.run(["promtool", "check", "metrics"], input=text, text=True, capture_output=True, check=False)
        self.assertEqual((checked.returncode, checked.stderr), (0, ""))
        self.assertIn("\npharos_services_hidden 1\n", must(self.agent, "GET", "prometheus/services", token=""))


if __name__ == "__main__":
    support.main()
