"""An alias check mirrors another node, on every kind of client agent."""
import unittest

from tests import support
from tests.support import Agent, Cluster, until
from tests.support.secured import MANAGER, deny, must


class Alias(unittest.TestCase):
    def test_it_follows_the_node_and_is_critical_without_it(self):
        for replica in "full", "on-demand":
            with self.subTest(replica), Cluster.datacenter(1, 1, client_config={"catalog_replica": replica}) as cluster:
                [server], [client] = cluster.servers, cluster.clients

                def expect(status, output, client=client):
                    def matches():
                        check = client.get("agent/checks")["service:proxy"]
                        return check["Status"] == status and output in check["Output"]
                    until(matches, f"the alias is {status}: {output}")

                client.register("proxy", "192.0.2.1", Check={"AliasNode": "DB"})
                expect("critical", "Node DB could not be found")
                for status, output in ("passing", "All checks passing"), ("critical", "disk full"), ("passing", "All checks passing"):
                    self.assertEqual(server.ask("PUT", "catalog/register", {
                        "Node": "db", "Address": "192.0.2.2", "Check": {"Name": "disk", "Status": status, "Output": "disk full"}}).status, 200)
                    expect(status, output)
                self.assertEqual(server.ask("PUT", "catalog/deregister", {"Node": "db"}).status, 200)
                expect("critical", "Node DB could not be found")
                until(lambda client=client: not client.addresses("proxy.service.consul"), "the service has left DNS")

    def test_an_on_demand_agent_warns_until_it_knows_the_node(self):
        cluster = self.enterContext(Cluster.datacenter(1, 1, client_config={"catalog_replica": "on-demand"}))
        [server], [client] = cluster.servers, cluster.clients
        self.assertEqual(server.ask("PUT", "catalog/register", {"Node": "db", "Address": "192.0.2.2"}).status, 200)
        server.stop()
        client.register("proxy", "192.0.2.1", Check={"AliasNode": "db"})
        until(lambda: client.get("agent/checks")["service:proxy"]["Status"] == "warning", "the alias warns")
        server.start()
        until(lambda: client.get("agent/checks")["service:proxy"]["Status"] == "passing", "the alias passes", 60)

    def test_with_acls_it_does_not_quote_the_other_check(self):
        agent = self.enterContext(Agent({"acl": deny(initial_management=MANAGER)}))
        until(lambda: agent.ask("GET", "acl/token/self", token=MANAGER).status == 200, "the first token exists")
        must(agent, "PUT", "catalog/register", {
            "Node": "db", "Address": "192.0.2.2", "Check": {"Name": "disk", "Status": "warning", "Output": "secret"}})
        must(agent, "PUT", "agent/service/register", {"Name": "proxy", "Check": {"AliasNode": "db"}})
        check = until(lambda: [each for each in must(agent, "GET", "agent/checks").values() if each["Status"] == "warning"], "it warns")
        self.assertEqual(check[0]["Output"], "Aliased check failing")


if __name__ == "__main__":
    support.main()
