"""Policies and roles are found by name in any letter case."""
import unittest

from tests import support
from tests.support import Cluster, namespace, secured, until
from tests.support.secured import MANAGER, call, must
from tests.support.shell import AgentShell


class Names(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = cls.enterClassContext(Cluster())
        cls.servers = cluster.start_three_servers(acl=secured.deny(initial_management=MANAGER, agent=MANAGER))
        cls.server = cls.servers[0]
        for server in cls.servers:
            until(lambda: must(server, "GET", "acl/token/self"), "the first token")

    def test_links_and_reads_at_another_server(self):
        for number in range(3):
            at, other = self.servers[number], self.servers[number - 1]
            policy = must(at, "PUT", "acl/policy", {"Name": f"Read-{number}"})
            role = must(other, "PUT", "acl/role", {"Name": f"Team-{number}", "Policies": [{"Name": f"READ-{number}"}]})
            links = {"Policies": [{"Name": f"read-{number}"}], "Roles": [{"Name": f"team-{number}"}]}
            token = must(at, "PUT", "acl/token", links)
            for made in token, must(other, "PUT", f"acl/token/{token['AccessorID']}", links):
                self.assertEqual((made["Policies"], made["Roles"]), (role["Policies"], [{"ID": role["ID"], "Name": role["Name"]}]))
            self.assertEqual(role["Policies"], [{"ID": policy["ID"], "Name": policy["Name"]}])
            self.assertEqual(must(other, "GET", f"acl/policy/name/rEAD-{number}"), policy)
            self.assertEqual(must(other, "GET", f"acl/role/name/tEAM-{number}"), role)
        must(self.server, "PUT", "acl/token", {"Policies": [{"Name": "Global-Management"}, {"Name": "Builtin/Global-Read-Only"}]})
        self.assertEqual(call(self.server, "PUT", "acl/token", {"Policies": [{"Name": "None"}]}, MANAGER)[0], 400)

    def test_names_that_differ_only_in_case_stay_apart(self):
        for path in "acl/policy", "acl/role":
            for made in [must(self.server, "PUT", path, {"Name": name}) for name in ("Twin", "twin")]:
                self.assertEqual(must(self.server, "GET", f"{path}/name/{made['Name']}"), made)

    def test_the_command_line(self):
        shell = AgentShell(self.server, MANAGER)
        for kind in "policy", "role":
            made = must(self.server, "PUT", f"acl/{kind}", {"Name": "Typed"})
            for verb in "read", "delete":
                self.assertIn(made["ID"], shell.run(f"pharos acl {kind} {verb} -name typed"))


if __name__ == "__main__":
    namespace.enter()
    support.main()
