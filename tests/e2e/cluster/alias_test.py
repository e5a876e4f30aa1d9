"""An alias check mirrors another node, on every kind of client agent."""
import unittest

from tests import support
from tests.support import Cluster, until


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


if __name__ == "__main__":
    support.main()
