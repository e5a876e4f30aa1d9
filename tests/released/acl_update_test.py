"""Checked ACL updates in a cluster that has agents of the last release, which cannot check them."""
import unittest

from tests.support import namespace

namespace.enter()
from tests import support
from tests.support import Cluster, releases, until
from tests.support.secured import MANAGER, call, deny, must

SERVERS = ["127.0.0.2", "127.0.0.3", "127.0.0.4"]


def run(agent, program):
    agent.binary = program
    return agent.start().wait_started()


class AclUpdates(unittest.TestCase):
    def test_an_update_is_checked_or_refused_and_old_agents_apply_it(self):
        cluster = self.enterContext(Cluster())
        acl = deny(initial_management=MANAGER, agent=MANAGER)
        old, *new = [cluster.add(f"server-{address[-1]}", address, server=True, retry_join=SERVERS, acl=acl) for address in SERVERS]
        old.configure(bootstrap_expect=1)
        until(run(old, releases.PROGRAM).leader, "the old server leads")
        client = cluster.start("client", "127.0.0.10", retry_join=SERVERS[:1], acl=acl)
        until(lambda: call(client, "GET", "acl/tokens", token=MANAGER)[0] == 200, "the client agent reaches the server")
        read = must(old, "PUT", "acl/token", {"ServiceIdentities": [{"ServiceName": "revoked"}]})
        path = f"acl/token/{read['AccessorID']}"
        must(old, "PUT", path, {})

        def update(agent):
            return agent.cli("acl", "token", "update", f"-token={MANAGER}", "-id", read["AccessorID"], "-description=new", one_line=True)

        def expect_refusal(agent):
            """Of the check. The command still works."""
            self.assertNotEqual(call(agent, "PUT", path, {**read, "CheckAndSet": True}, MANAGER)[0], 200)
            self.assertNotIn("ServiceIdentities", must(old, "GET", path))
            status, said = update(agent)
            self.assertEqual(status, 0, said)

        expect_refusal(client)
        for server in new:
            run(server, support.PHAROS)
        until(lambda: len(cluster.voters(old, MANAGER)) == 3, "three servers vote", 60)
        self.assertEqual(new[0].leader(), old.raft_address)
        expect_refusal(new[0])

        must(old, "POST", "operator/raft/transfer-leader")
        until(lambda: {server.leader() for server in new} in [{server.raft_address} for server in new], "a new server leads")
        expect_refusal(old)
        for server in new:
            self.assertEqual(call(server, "PUT", path, {**read, "CheckAndSet": True}, MANAGER)[0], 409)
            status, said = update(server)
            self.assertEqual(status, 0, said)
        saved = must(old, "GET", path)
        self.assertEqual((saved["Description"], saved.get("ServiceIdentities")), ("new", None))


if __name__ == "__main__":
    support.main()
