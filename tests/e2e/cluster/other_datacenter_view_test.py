"""What a client agent shows of another datacenter: its distance, and a service that exists only there."""
import unittest

from tests import support
from tests.support import Cluster, until


class OtherDatacenter(unittest.TestCase):
    def test_a_client_has_the_wan_coordinates_and_explains_where_a_service_is(self):
        near = self.enterContext(Cluster.datacenter(1, 1))
        far = self.enterContext(Cluster.datacenter(1, 0, "dc2", join_wan=near.wan))
        [client] = near.clients
        self.assertEqual(far[0].ask("PUT", "catalog/register", {"Node": "n", "Address": "10.0.0.1", "Service": {"Service": "Far"}}).status, 200)
        until(lambda: client.addresses("far.service.dc2.consul"), "the other datacenter is known")
        until(lambda: [area["Datacenter"] for area in client.get("coordinate/datacenters")] == ["dc1", "dc2"], "both have coordinates")
        for agent in client, near[0]:
            until(lambda agent=agent: agent.get("dns/explain?name=far.service.consul")["Cause"] ==
                  '"far" is registered in dc2, but not in dc1; query far.service.dc2.consul.', "the datacenter is named")
            self.assertEqual(agent.get("dns/explain?name=nowhere.service.consul")["Cause"], "nothing is registered under this name")


if __name__ == "__main__":
    support.main()
