"""What `status` and `doctor` say of agents and datacenters that disagree."""
import base64
import json
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, until
from tests.support.secured import MANAGER, deny

KEY, OTHER_KEY = (base64.b64encode(bytes([i]) * 32).decode() for i in (1, 2))


class Conflicts(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def expect(self, agent, finding, *details, token=""):
        def is_named():
            findings = json.loads(agent.cli("doctor", "-format=json", f"-token={token}")[1])
            for said in (" ".join(each["What"] for each in findings if each["Name"] == finding),
                         agent.cli("status", f"-token={token}", one_line=True)[1]):
                assert all(words in said for words in details), (said, findings)
            return True
        until(is_named, f"{agent.name} reports {finding}", 120, pause=0.3)

    def test_two_clients_with_one_name(self):
        server = self.cluster.start("server", "127.0.0.2", **SERVER)
        app = self.cluster.start("app", "127.0.0.10", retry_join=["127.0.0.2"], services=[{"name": "web"}])
        until(lambda: server.addresses("web.service.consul"), "the first has the name")
        clone = self.cluster.start("clone", "127.0.0.11", retry_join=["127.0.0.2"], node_name="app")
        for agent in server, app, clone:
            self.expect(agent, "duplicate-name", "127.0.0.10", "127.0.0.11")
        clone.kill()

    def test_two_clients_with_one_id(self):
        self.cluster.start("server", "127.0.0.2", **SERVER)
        twins = [self.cluster.start(name, address, retry_join=["127.0.0.2"], node_id="11111111-0000-4000-8000-000000000001")
                 for name, address in (("app", "127.0.0.10"), ("clone", "127.0.0.11"))]
        for agent in twins:
            self.expect(agent, "duplicate-id", "app at 127.0.0.10", "clone at 127.0.0.11")

    def test_two_primary_datacenters(self):
        acl = deny(initial_management=MANAGER)
        home = self.cluster.start("home", "127.0.0.2", **SERVER, datacenter="home", acl=acl)
        self.cluster.start("away", "127.0.1.2", **SERVER, datacenter="away", acl=acl, retry_join_wan=["127.0.0.2"])
        self.expect(home, "two-primaries", "it is home in home, away in away", token=MANAGER)

    def test_datacenters_with_different_gossip_keys(self):
        self.cluster.start("home", "127.0.0.2", **SERVER, datacenter="home", encrypt=KEY)
        away = self.cluster.start("away", "127.0.1.2", **SERVER, datacenter="away", encrypt=OTHER_KEY, retry_join_wan=["127.0.0.2"])
        self.expect(away, "wan-key", "Gossip keys differ in the WAN pool", "127.0.0.2:8302")


if __name__ == "__main__":
    namespace.enter()
    support.main()
