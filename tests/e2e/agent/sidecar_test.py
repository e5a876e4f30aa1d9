"""The proxy that `connect { sidecar_service {} }` registers beside a service."""
import subprocess
import unittest

from tests import support
from tests.support import Agent


class KeptAgent(Agent):
    """An agent with a data directory, whose sidecars have two ports."""

    def __init__(self, **options):
        self.first = support.free_ports(1)[0]
        super().__init__(config={"ports": {"sidecar_min_port": self.first,
                                           "sidecar_max_port": self.first + 1}}, mode="server", **options)

    def ports_of_services(self):
        return {name: one["Port"] for name, one in self.http.get("agent/services").json.items()}


class Sidecar(unittest.TestCase):
    def start(self, **options):
        agent = KeptAgent(**options)
        self.addCleanup(agent.__exit__)
        return agent.__enter__()

    def test_of_a_file(self):
        agent = self.start(definitions={
            "web.hcl": """service { name = "web" port = 80 tags = ["a"] connect { sidecar_service {
                proxy { upstreams { destination_name = "db" local_bind_port = 5000 }
                        config { protocol = "http" } } } } }""",
            "db.json": {"service": {"name": "db", "port": 81, "connect": {"sidecar_service": {
                "port": 1, "check": {"ttl": "1h", "status": "passing"}}}}}})
        self.assertEqual(agent.ports_of_services(), {
            "web": 80, "web-sidecar-proxy": agent.first, "db": 81, "db-sidecar-proxy": 1})
        sidecar = agent.http.get("agent/services").json["web-sidecar-proxy"]
        self.assertEqual((sidecar["Kind"], sidecar["Tags"]), ("connect-proxy", ["a"]))
        self.assertEqual(sidecar["Proxy"], {
            "DestinationServiceName": "web", "DestinationServiceID": "web",
            "LocalServiceAddress": "127.0.0.1", "LocalServicePort": 80,
            "Config": {"protocol": "http"}, "MeshGateway": {}, "Expose": {},
            "Upstreams": [{"DestinationType": "service", "DestinationName": "db",
                           "LocalBindPort": 5000, "MeshGateway": {}}]})
        checks = agent.http.get("agent/checks").json
        self.assertEqual({check["CheckID"]: (check["Name"], check["Type"])
                          for check in checks.values() if check["ServiceID"] == "web-sidecar-proxy"},
                         {"service:web-sidecar-proxy:1": ("Connect Sidecar Listening", "tcp"),
                          "service:web-sidecar-proxy:2": ("Connect Sidecar Aliasing web", "alias")})
        self.assertEqual(agent.dig("db.connect.consul", "SRV").rdata(),
                         ["1 1 1 agent-1.node.dc1.consul."])

        (agent.folder / "conf.d" / "web.hcl").write_text('service { name = "web" port = 80 }')
        self.assertEqual(agent.http.put("agent/reload").status, 200)
        self.assertEqual(set(agent.ports_of_services()), {"web", "db", "db-sidecar-proxy"})

    def test_over_http_is_kept_with_its_port_and_goes_with_its_service(self):
        agent = self.start()
        sidecar = {"Connect": {"SidecarService": {}}}
        for name in "a", "b":
            reply = agent.http.put("agent/service/register", {"Name": name, "Port": 7, **sidecar})
            self.assertEqual(reply.status, 200, reply.body)
        reply = agent.http.put("agent/service/register", {"Name": "c", **sidecar})
        self.assertEqual(reply.status, 400)
        self.assertIn(f"no free port from {agent.first} to {agent.first + 1} for", str(reply.body))
        wanted = {"a": 7, "a-sidecar-proxy": agent.first, "b": 7,
                  "b-sidecar-proxy": agent.first + 1}
        self.assertEqual(agent.ports_of_services(), wanted)

        self.assertEqual(agent.http.put("agent/service/deregister/a").status, 200)
        del wanted["a"], wanted["a-sidecar-proxy"]
        self.assertEqual(agent.ports_of_services(), wanted)
        agent.stop()
        agent.__enter__()
        self.assertEqual(agent.ports_of_services(), wanted)
        self.assertEqual(set(agent.http.get("catalog/services").json),
                         {"consul", "b", "b-sidecar-proxy"})

        agent.http.put("agent/service/deregister/b-sidecar-proxy")
        agent.stop()
        agent.__enter__()
        self.assertEqual(agent.ports_of_services(), {"b": 7})

    def test_the_command_line_registers_what_the_agent_makes_of_the_same_file(self):
        agent = self.start(definitions={"web.hcl": """
            service { name = "web" port = 80 connect { sidecar_service {
                proxy { upstreams { destination_name = "db" local_bind_port = 5000 } } } } }
            service { name = "db-proxy" kind = "connect-proxy" port = 81
                proxy { destination_service_name = "db" config { protocol = "tcp" } } }"""})

        def registered():
            return agent.http.get("agent/services").json, sorted(agent.http.get("agent/checks").json)

        wanted = registered()
        path = (agent.folder / "conf.d" / "web.hcl").rename(agent.folder / "web.hcl")
        self.assertEqual(agent.http.put("agent/reload").status, 200)
        self.assertEqual(registered(), ({}, []))
        subprocess.run([support.PHAROS, "services", "register", f"-http-addr=127.0.0.1:{agent.ports['http']}", path],
                       check=True)
        self.assertEqual(registered(), wanted)
        agent.stop()
        agent.__enter__()
        self.assertEqual(registered(), wanted)

    def test_what_no_sidecar_can_have(self):
        agent = self.start()
        for given, said in (({"ID": "x"}, "A SidecarService cannot specify an ID"),
                            ({"Connect": {"SidecarService": {}}}, "cannot have a nested"),
                            ({"Port": 70000}, "expected a port")):
            reply = agent.http.put("agent/service/register",
                                     {"Name": "web", "Connect": {"SidecarService": given}})
            self.assertEqual(reply.status, 400)
            self.assertIn(said, str(reply.body))
        self.assertEqual(agent.ports_of_services(), {})


if __name__ == "__main__":
    support.main()
