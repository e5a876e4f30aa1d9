"""An ACL update with CheckAndSet replaces only the version that its author has read."""
import concurrent.futures
import unittest

from tests import support
from tests.support import Cluster, until
from tests.support.secured import MANAGER, call, deny, must, writes

JWT = {"JWTValidationPubKeys": ["-----BEGIN PUBLIC KEY-----\n"
                                "MCowBQYDK2VwAyEAGb9ECWmEzf6FQbrBZ9w7lshQhqowtrbLDFw4rXAxZuE=\n-----END PUBLIC KEY-----\n"]}


def config(**tokens):
    return {"primary_datacenter": "dc1", "acl": deny(agent=MANAGER, **tokens)}


class CheckAndSet(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        one = Cluster.datacenter(2, 0, "dc1", config(initial_management=MANAGER))
        two = Cluster.datacenter(1, 1, "dc2", config(replication=MANAGER), join_wan=one.wan)
        for datacenter in (one, two):
            cls.addClassCleanup(datacenter.__exit__, None, None, None)
            for agent in datacenter.servers + datacenter.clients:
                agent.start()
        cls.servers, cls.far_client = one.servers, two.clients[0]
        cls.primary = cls.servers[0]
        for agent in (*cls.servers, cls.far_client):
            until(lambda agent=agent: call(agent, "GET", "acl/tokens", token=MANAGER)[0] == 200, f"{agent.name} has the ACLs")

    def create(self, kind, **members):
        made = must(self.primary, "PUT", f"acl/{kind}", members)
        return f"acl/{kind}/{made.get('AccessorID') or made.get('ID') or made['Name']}"

    def read_current(self, agent, path):
        current = must(self.primary, "GET", path)
        until(lambda: (reply := call(agent, "GET", path, token=MANAGER))[0] == 200
              and reply[1].get("Hash") == current.get("Hash"), f"{agent.name} has {path}")
        return must(agent, "GET", path)

    def save(self, agent, path, read, **members):
        return call(agent, "PUT", path, {**read, "CheckAndSet": True, **members}, MANAGER)[0]

    def test_a_revocation_is_not_undone(self):
        grant = [{"ServiceName": "web"}]
        self.create("auth-method", Name="jobs", Type="jwt", Config=JWT)
        rows = [("token", {}, "ServiceIdentities", grant, [], self.far_client),
                ("role", {"Name": "team"}, "ServiceIdentities", grant, [], self.far_client),
                ("policy", {"Name": "keys"}, "Rules", writes("key", "a"), "", self.far_client),
                ("auth-method", {"Name": "ci", "Type": "jwt", "Config": JWT}, "MaxTokenTTL", "9h0m0s", "1h0m0s", self.servers[1]),
                ("binding-rule", {"AuthMethod": "jobs", "BindType": "role"}, "BindName", "admin", "guest", self.servers[1])]
        paths = [self.create(kind, **members, **{member: wide}) for kind, members, member, wide, _, _ in rows]
        for path, (kind, _, member, wide, narrow, agent) in zip(paths, rows):
            with self.subTest(kind):
                read = self.read_current(agent, path)
                must(self.primary, "PUT", path, {**read, member: narrow})
                for each in (agent, *self.servers):
                    self.assertEqual(self.save(each, path, read, Description="stale"), 409)
                self.assertEqual(self.save(agent, path, self.read_current(agent, path), Description="current"), 200)
                saved = must(self.primary, "GET", path)
                self.assertEqual((saved["Description"], saved.get(member, [])), ("current", narrow))
                self.assertEqual(must(self.primary, "PUT", path, read)[member], wide, "an update without the check")

    def test_a_deleted_policy_is_no_conflict_in_a_secondary_datacenter(self):
        policy = self.create("policy", Name="gone")
        path = self.create("token", Policies=[{"Name": "gone"}])
        must(self.primary, "DELETE", policy)
        self.assertEqual(self.save(self.far_client, path, self.read_current(self.far_client, path), Description="d"), 200)

    def test_the_check_needs_a_version(self):
        self.assertEqual(self.save(self.primary, self.create("token"), {}), 400)

    def test_one_of_simultaneous_updates_wins(self):
        path = self.create("token")
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            for turn in range(5):
                read = must(self.primary, "GET", path)
                saves = [pool.submit(self.save, self.servers[i % 2], path, read, Description=f"{turn} {i}") for i in range(8)]
                statuses = [each.result() for each in saves]
                self.assertEqual(sorted(statuses), [200] + [409] * 7)
                self.assertEqual(must(self.primary, "GET", path)["Description"], f"{turn} {statuses.index(200)}")

    def test_simultaneous_commands_keep_each_others_changes(self):
        path = self.create("token")
        self.read_current(self.far_client, path)
        agents = [*self.servers, *self.servers, self.far_client, self.far_client]
        with concurrent.futures.ThreadPoolExecutor(len(agents)) as pool:
            commands = [pool.submit(agent.cli, "acl", "token", "update", f"-token={MANAGER}", "-id", path.split("/")[-1],
                                    f"-append-service-identity=s{i}") for i, agent in enumerate(agents)]
        for command in commands:
            self.assertEqual(command.result()[0], 0, command.result()[1])
        self.assertEqual(sorted(each["ServiceName"] for each in must(self.primary, "GET", path)["ServiceIdentities"]),
                         [f"s{i}" for i in range(len(agents))])


if __name__ == "__main__":
    support.main()
