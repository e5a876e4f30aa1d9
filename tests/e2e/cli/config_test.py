"""`pharos config`, and how `pharos import` copies the entries."""
import json
import subprocess
import unittest

from tests import support
from tests.support import Agent, until

RESOLVER = """kind = "service-resolver"
name = "web"
subsets "v1" { filter = "Service.Meta.version == 1" }
subsets "v2" { filter = "Service.Meta.version == 2" }
subsets "v3" { filter = "Service.Meta.verison == 3" }
failover "v3" { service = "standby" }
"""
SPLITTER = """Kind = "service-splitter"
Name = "web"
Splits = [{ Weight = 90, ServiceSubset = "v1" }, { Weight = 9.5, ServiceSubset = "v2" }, { Weight = 0.5, ServiceSubset = "v3" }]
"""
WEB = "-kind", "service-resolver", "-name", "web"


class Config(unittest.TestCase):
    def setUp(self):
        self.agent = self.enterContext(Agent())

    def write(self, text, *words):
        self.agent.write("entry", text)
        return self.agent.cli("config", "write", *words, self.agent.folder / "entry")

    def test_write_shows_where_the_name_leads(self):
        for version in "123":
            self.agent.register("web", ID=version, Meta={"version": version})
        self.agent.register("standby")
        until(lambda: len(self.agent.get("catalog/service/web")) == 3 and self.agent.get("catalog/service/standby"), "all are registered")
        subsets = ("Subset  Healthy  Filter\n"
                   "v1      1 of 1   Service.Meta.version == 1\n"
                   "v2      1 of 1   Service.Meta.version == 2\n"
                   "v3      0 of 0   Service.Meta.verison == 3\n")
        self.assertEqual(self.write(RESOLVER.replace("failover", "#")), (0, "Config entry written: service-resolver/web\n\n" + subsets))
        self.assertIn("Warning: no healthy instance", self.write(RESOLVER.replace("failover", 'default_subset = "v3" #'))[1])
        self.write(RESOLVER)
        self.assertEqual(self.write(SPLITTER), (0, "Config entry written: service-splitter/web\n\n"
                                                   "Target          Share  Healthy\n"
                                                   "web, subset v1  90%    1 of 1\n"
                                                   "web, subset v2  9.5%   1 of 1\n"
                                                   "web, subset v3  0%     0 of 0   configured: 0.5%\n"
                                                   "standby         0.5%   1 of 1   failover in use\n\n" + subsets))

    def test_read_list_and_delete(self):
        self.write(RESOLVER)
        read = self.agent.cli("config", "read", *WEB)[1]
        index = str(json.loads(read)["ModifyIndex"])
        again = subprocess.run([support.PHAROS, "config", "write", f"-http-addr=127.0.0.1:{self.agent.ports['http']}", "-cas",
                                "-modify-index", index, "-"], input=read, text=True, capture_output=True, check=False)
        self.assertEqual(again.returncode, 0, again.stderr)
        self.assertEqual(self.write(read, "-cas", "-modify-index", index), (1, "Config entry not updated: service-resolver/web\n"))
        self.assertEqual(self.agent.cli("config", "delete", *WEB, "-cas", "-modify-index", index),
                         (1, "Config entry not deleted: service-resolver/web\n"))
        self.assertEqual(self.agent.cli("config", "list", *WEB[:2]), (0, "web\n"))
        self.assertEqual(self.agent.cli("config", "delete", "-filename", self.agent.folder / "entry"),
                         (0, "Config entry deleted: service-resolver/web\n"))
        for (status, said), word in [(self.write(RESOLVER + RESOLVER), "entry:7:1: kind is given twice"), (self.write("Name = "), "entry:1:"),
                                     (self.write(RESOLVER, "-modify-index=3"), "without -cas"), (self.write(SPLITTER), '400 (service "web"'),
                                     (self.agent.cli("config", "read", *WEB), "not found"), (self.agent.cli("config", "list"), "-kind")]:
            self.assertEqual(status, 1, said)
            self.assertIn(word, said)
        self.write('Kind = "ingress-gateway"\nName = "in"\nListeners {\n Port = 80\n Services { Name = "web" }\n}\n')
        self.assertEqual([(each["Port"], each["Service"]["Name"]) for each in self.agent.get("catalog/gateway-services/in")], [(80, "web")])

    def test_a_write_succeeds_although_its_targets_cannot_be_shown(self):
        self.agent = self.enterContext(Agent({"http_config": {"block_endpoints": ["/v1/ui/"]}}))
        status, said = self.write(RESOLVER)
        self.assertEqual(status, 0, said)
        self.assertIn("The entry is stored, but its targets cannot be shown", said)

    def test_import_finds_an_order_that_the_target_accepts(self):
        def put(kind, name, **fields):
            self.assertEqual(tuple(self.agent.ask("PUT", "config", {"Kind": f"service-{kind}", "Name": name, **fields})), (200, "true"))

        def lead_to(subset):
            put("resolver", "alias", Redirect={"Service": "web", "ServiceSubset": subset})
            put("splitter", "web", Splits=[{"Weight": 100, "ServiceSubset": subset}])
            put("resolver", "web", Subsets={subset: {}})

        def copy(counts):
            source = f"-from=127.0.0.1:{self.agent.ports['http']}"
            for words, line in ([], f"entries: {counts}, 0 skipped, 0 failed\n"), (["-verify", "-only=entries"], "The clusters agree"):
                status, said = target.cli("import", source, *words)
                self.assertEqual(status, 0, said)
                self.assertIn(line, said)
                self.assertNotIn("Not copied", said)

        target = self.enterContext(Agent({"node_name": "target"}))
        put("resolver", "web", Subsets={"v1": {}})
        lead_to("v1")
        copy("3 new, 0 changed, 0 deleted")
        put("resolver", "web", Subsets={"v1": {}, "v2": {}})
        lead_to("v2")
        copy("0 new, 3 changed, 0 deleted")
        for path in "service-splitter/web", "service-resolver/alias", "service-resolver/web":
            self.agent.ask("DELETE", f"config/{path}")
        copy("0 new, 0 changed, 3 deleted")


if __name__ == "__main__":
    support.main()
