"""`pharos explain` and /v1/dns/explain: what they say is what DNS then does."""
import json
import re
import subprocess
import unittest

from tests import support
from tests.support import Agent, Cluster, http_client, until

SERVICES = [
    {"Node": "n%d" % i, "Address": "10.0.0.%d" % i,
     "Service": {"Service": "web", "Port": 80, "Tags": ["v1"] if i < 6 else ["v2"]},
     "Check": {"CheckID": "alive", "Name": "alive", "ServiceID": "web",
               "Status": "critical" if i == 1 else "passing",
               "Output": "connection refused" if i == 1 else "ok"}}
    for i in range(1, 8)
] + [
    {"Node": "n8", "Address": "10.0.0.8",
     "Service": {"Service": "hosted", "Port": 1, "Address": "www.example.net"}},
    {"Node": "n8", "Address": "10.0.0.8", "Service": {"Service": "Go.micro.web"}},
]


class ExplainTest(support.AgentTest):
    config = {"dns_config": {"service_ttl": {"web": "5s"}}}

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.http = http_client.Client(cls.agent.ports["http"])
        for service in SERVICES:
            assert cls.http.put("catalog/register", service).status == 200
        query = {"Name": "best", "Service": {"Service": "web", "Tags": ["v2"]}}
        assert cls.http.ask("POST", "query", query).status == 200

    def steps(self, parameters):
        reply = self.http.get("dns/explain?" + parameters)
        self.assertEqual(reply.status, 200, reply)
        return ["%s: %s" % (step["Topic"], step["Text"]) for step in reply.json["Steps"]]

    def test_a_check_that_nobody_runs_is_named(self):
        self.http.put("catalog/register", {"Node": "n8", "Address": "10.0.0.8", "Service": {"Service": "outside"}, "Check": {
            "CheckID": "port", "Name": "port", "ServiceID": "outside", "Status": "passing", "Definition": {"TCP": "10.0.0.8:1"}}})
        self.addCleanup(self.http.put, "catalog/deregister", {"Node": "n8", "ServiceID": "outside"})
        self.assertIn('instance: outside on n8 (10.0.0.8 port 0), passing: included; check "port" was registered in the catalog, '
                      "so no agent runs it", self.steps("name=outside.service.consul"))

    def test_the_cause_of_an_answer_without_records(self):
        self.http.put("catalog/register", {"Node": "n8", "Address": "10.0.0.8", "Service": {"Service": "ported", "Address": "10.0.0.9:83"}})
        self.addCleanup(self.http.put, "catalog/deregister", {"Node": "n8", "ServiceID": "ported"})
        for name, cause in (
                ("ported.service.consul", 'the address "10.0.0.9:83" of ported is not an IP address or host name; '
                                          "register it without a port or URL scheme"),
                ("blue.web.service.consul", '7 instances are registered, none with the tag "blue" (known tags: v1, v2)'),
                ("nosuch.service.consul", "nothing is registered under this name"),
                ("web.service.consul", "")):
            self.assertEqual(self.http.get(f"dns/explain?name={name}").json["Cause"], cause)

    def test_steps(self):
        rows = [
            ("name=web.service.consul&edns=0", [
                'name: web.service.consul. is a service lookup: "web"',
                "instances: 7 of 7 instances match; 6 healthy; critical instances are excluded",
                'instance: web on n1 (10.0.0.1 port 80), critical: excluded, check "alive" is '
                "critical: connection refused",
                "instance: web on n2 (10.0.0.2 port 80), passing: included",
                "order: random",
                "ttl: the answer's TTL is 5 s",
                "limit: 3 of 6 records are returned: the limit for UDP without EDNS is 3 "
                "(udp_answer_limit 3)",
                "reply: NOERROR with 3 answers; records were omitted without setting TC because "
                "enable_truncate is off"]),
            ("name=web.service.consul&type=SRV&transport=tcp", ["limit: all 6 records are returned"]),
            ("name=v2.web.service.consul", [
                'name: v2.web.service.consul. is a service lookup: "web", with tag "v2"',
                'instance: web on n2 (10.0.0.2 port 80), passing: excluded, does not have the tag "v2"',
                "reply: NOERROR with 2 answers"]),
            ("name=web.service.consul&type=AAAA", [
                "instance: web on n2 (10.0.0.2 port 80), passing: healthy, but has no address for "
                "this record type",
                "reply: NODATA: the name exists but has no records of this type; may be cached "
                "for 0 s (soa.min_ttl)"]),
            ("name=nosuch.service.consul", [
                "instances: nothing is registered under this name",
                "reply: NXDOMAIN: no such name; may be cached for 0 s (soa.min_ttl)"]),
            ("name=wep.service.consul", [
                'instances: nothing is registered under this name; did you mean "web"?']),
            ("name=v3.web.service.consul", [
                'instances: 7 instances are registered, none with the tag "v3" (known tags: v1, v2); '
                'did you mean "v1"?']),
            *((f"name={name}.service.consul", [
                'instances: the service "go.micro.web" is registered, but DNS reads what precedes its last dot as a tag; '
                "find it through the HTTP API, or register it under a name without dots"]) for name in ("go.micro.WEB", "v1.go.micro.web")),
            ("name=agen-1.node.consul", ['node: no node has this name; did you mean "agent-1"?']),
            ("name=web.servce.consul", ['form: "servce" is not a lookup type; did you mean "service"?']),
            ("name=web.service.consl", [
                "domain: this agent serves consul.; did you mean web.service.consul.?"]),
            ("name=web.service.dc9.consul", [
                'datacenter: "dc9" is unknown (known datacenters: dc1); did you mean "dc1"?']),
            ("name=hosted.service.consul", [
                "chain: the address is the host name www.example.net., which is external, and no "
                "recursors are configured"]),
            ("name=www.example.com", ["name: www.example.com. is an external name"]),
        ]
        for parameters, expected in rows:
            with self.subTest(parameters):
                said = self.steps(parameters)
                for step in expected:
                    self.assertIn(step, said)

    def test_the_cause_behind_much_output_and_of_maintenance(self):
        check = {"Node": "n9", "Address": "10.0.0.9", "Service": {"Service": "broken", "Port": 1},
                 "Check": {"CheckID": "alive", "Name": "alive", "Status": "critical", "Output":
                           "Captured 4096 of 5049 bytes\n...\n99\n100\nno route to the database\n"}}
        self.assertEqual(self.http.put("catalog/register", check).status, 200)
        self.assertIn('instance: broken on n9 (10.0.0.9 port 1), critical: excluded, check "alive" is '
                      "critical: no route to the database", self.steps("name=broken.service.consul"))
        self.http.put("agent/service/register", {"Name": "kept", "Port": 2})
        self.http.put("agent/maintenance?enable=true&reason=new+disks")
        self.assertRegex("\n".join(self.steps("name=kept.service.consul")),
                         "excluded, the node is in maintenance: new disks")
        self.http.put("agent/maintenance?enable=false")

    def test_prepared_query(self):
        said = self.steps("name=best.query.consul")
        self.assertRegex(said[1], r'query: query "best" \(.{36}\) looks up service "web", tags v2')
        self.assertIn("instance: web on n6 (10.0.0.6 port 80), passing: included", said)

    def test_outside_names(self):
        config = {"recursors": ["127.0.0.1:1"], "forward_zones": {"corp.example": ["127.0.0.1:2"]}}
        with Agent(config) as agent:
            http = http_client.Client(agent.ports["http"])
            rows = [
                ("name=a.example.com", "forwarded to the recursors, unless the answer is cached"),
                ("name=a.corp.example",
                 "forwarded to the servers of its forward zone, unless the answer is cached"),
                ("name=a.example.com&client=203.0.113.7",
                 "REFUSED: 203.0.113.7 is not in dns_config.allow_recursion"),
            ]
            for parameters, text in rows:
                steps = http.get("dns/explain?" + parameters).json["Steps"]
                self.assertEqual(steps[-1], {"Topic": "reply", "Text": text}, parameters)

    def test_the_reply_is_that_of_dns(self):
        shown = self.http.get("dns/explain?name=n3.node.consul").json["Reply"]
        self.assertIn("n3.node.consul.\t0\tIN\tA\t10.0.0.3", shown)

    def test_what_is_wrong_is_said(self):
        rows = [
            ("", "name is missing; expected ?name=NAME and optionally &type=TYPE"),
            ("name=a&transport=x", 'transport is "x"; expected udp or tcp'),
            ("name=a&edns=x", 'edns is "x"; expected a UDP payload size from 0 to 65535 bytes'),
            ("name=a&client=x", 'client is "x"; expected an IP address'),
        ]
        for parameters, text in rows:
            reply = self.http.get("dns/explain?" + parameters)
            self.assertEqual((reply.status, reply.text), (400, text))
        self.assertEqual(self.http.get("dns/explain?name=a&type=NOPE").status, 400)

    def test_recursors_that_are_down(self):
        with Agent({"recursors": ["127.0.0.1:1", "127.0.0.1:2"]}) as agent:
            http = http_client.Client(agent.ports["http"])
            until(lambda: re.search(r"Forward: +127.0.0.1:1 has not been asked yet; 127.0.0.1:2 has not", agent.cli("status", one_line=True)[1]),
                  "status does not vouch for them")
            def says():
                agent.dig("a.example.com")
                return http.get("dns/explain?name=b.example.com").json["Steps"][-1]["Text"]
            until(lambda: says() == (
                "forwarded to the recursors, unless the answer is cached; none is responding: "
                "127.0.0.1:1 is down, 127.0.0.1:2 is down"), "both are down", strict=True)
            status = subprocess.run([str(support.PHAROS), "status", "-http-addr",
                                     f"127.0.0.1:{agent.ports['http']}"], capture_output=True, text=True)
            self.assertEqual(status.returncode, 1)
            self.assertIn("no recursor is responding", support.unwrapped(status.stdout))

    def test_command(self):
        address = "127.0.0.1:%d" % self.agent.ports["http"]
        done = subprocess.run([str(support.PHAROS), "explain", "-http-addr", address, "-edns=0",
                               "web.service.consul", "A"], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertRegex(done.stdout, r'^name +web\.service\.consul\. is a service lookup: "web"')
        self.assertLessEqual(max(map(len, done.stdout.splitlines())), 80)
        behind = subprocess.run([str(support.PHAROS), "explain", "web.service.consul", "A", "-format=json",
                                 "-http-addr", address], capture_output=True, text=True)
        self.assertEqual(json.loads(behind.stdout)["Name"], "web.service.consul.")
        self.assertIn("web.service.consul.\t5\tIN\tA\t10.0.0.", done.stdout)
        none = subprocess.run([str(support.PHAROS), "explain", "-http-addr", address],
                              capture_output=True, text=True)
        self.assertEqual(none.returncode, 1)
        self.assertIn("expected a name", none.stderr)


class WithoutServers(unittest.TestCase):
    """All that people look at says the same of a catalog that nobody keeps up."""

    def test_a_client_names_the_server_that_it_does_not_reach(self):
        with Cluster.datacenter(1, 1) as dc:
            client, = dc.clients
            server, = dc.servers
            self.assertEqual(server.catalog_register("web", 80), 200)
            until(lambda: "10.0.0.1" in client.dig("web.service.consul").text, "the client has the catalog")
            until(lambda: "Catalog:  fresh" in client.cli("status")[1], "status calls it fresh")
            server.kill()
            until(lambda: "EDE: 3 " in client.dig("web.service.consul").text, "DNS calls it stale")
            # If gossip was slow to find the server, the address in retry_join is listed too.
            refused = rf"no server is reachable:\s+(\S+\s+connection\s+refused,\s+)?{server.raft_address}\s+connection\s+refused"
            until(lambda: re.search(refused, client.cli("status")[1]), "status names the server")
            said = client.cli("explain", "web.service.consul")[1]
            self.assertRegex(said, r"(?m)^catalog +stale, \d+ s old: " + refused)
            self.assertRegex(said, r";; extended error 3 \(Stale Answer\): the catalog is stale")
            catalog = client.get("/v1/agent/self")["Stats"]["catalog"]
            self.assertEqual(catalog["state"], "stale")
            client.wait_for_log("The catalog is stale: ")


if __name__ == "__main__":
    support.main()
