"""A stored policy keeps its rules, although its text is now refused."""
import unittest

from tests import support
from tests.support import Cluster, namespace, until
from tests.support.secured import MANAGER, OTHER_IP, SERVER_IP, call, deny, must, start_server
from tests.support.stored_policy import DIRECT, REFUSAL, RULES, readable, restore


class StoredPolicy(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.server = start_server(self.cluster, primary_datacenter="dc1")
        restore(self.server)
        self.policy = must(self.server, "GET", "acl/policy/name/pasted")

    def test_a_change_to_its_other_fields_and_a_restart_keep_the_rules(self):
        for option in "-name=renamed", "-description=text", "-valid-datacenter=dc1":
            status, said = self.server.cli("acl", "policy", "update", "-id", self.policy["ID"], option, f"-token={MANAGER}")
            self.assertEqual(status, 0, said)
            self.assertEqual(readable(self.server, DIRECT), ["other"])
        self.server.stop()
        self.server.start()
        self.cluster.wait_ready([self.server])
        self.assertEqual(must(self.server, "GET", "acl/policy/name/renamed")["Rules"], RULES)
        self.assertEqual(readable(self.server, DIRECT), ["other"])

    def test_its_text_is_refused_in_any_other_write(self):
        own = "acl/policy/" + self.policy["ID"]
        for path, body in (("acl/policy", {"Name": "copy", "Rules": RULES}), (own, {"Name": "renamed", "Rules": RULES + "\n"}),
                           (own, self.policy)):
            status, said = call(self.server, "PUT", path, body, MANAGER)[:2]
            self.assertEqual(status, 400, said)
            self.assertIn(REFUSAL, said)
        self.assertEqual(must(self.server, "GET", own), self.policy)
        self.assertEqual(readable(self.server, DIRECT), ["other"])

    def test_a_secondary_datacenter_gets_the_stored_rules(self):
        secondary = self.cluster.start("secondary", OTHER_IP, **support.SERVER, datacenter="dc2", primary_datacenter="dc1",
                                       retry_join_wan=[SERVER_IP], acl=deny(replication=MANAGER))
        self.assertEqual(until(lambda: readable(secondary, DIRECT), "the token is replicated", 60), ["other"])


if __name__ == "__main__":
    namespace.enter()
    support.main()
