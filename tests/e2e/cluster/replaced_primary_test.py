"""Agents keep their DNSSEC keys and ACLs when the primary datacenter is rebuilt, until an operator confirms."""
import shutil
import signal
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, secured, until
from tests.support.dnssec import SIGNS, anchors_of, signing, validates, wait_for_keys
from tests.support.guide import Guide, run_procedure
from tests.support.secured import MANAGER
from tests.support.shell import AgentShell

SECOND_IP = "127.0.0.3"


class ReplacedPrimary(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def start_secondary(self, **config):
        return self.cluster.start("second", SECOND_IP, **SERVER, datacenter="dc2", primary_datacenter="dc1",
                                  retry_join_wan=[secured.SERVER_IP], retry_interval_wan="1s", **config)

    @staticmethod
    def replace_data(server, copy=None):
        server.kill()
        shutil.rmtree(server.folder / "data")
        if copy:
            shutil.copytree(copy, server.folder / "data")
        until(server.start(retry_join_wan=[SECOND_IP], retry_interval_wan="1s").leader, "it leads")

    @staticmethod
    def wait_for_fault(agent, text):
        def status():
            return agent.cli("status", "-token", MANAGER, one_line=True)[1]
        until(lambda: text in status().partition("NOT healthy")[2], lambda: f"{agent.name} says {text}\n{status()}", 90, pause=0.5)

    def test_signing_keys(self):
        first = self.cluster.start("first", secured.SERVER_IP, **SERVER)
        client = self.cluster.start("client", "127.0.0.10", retry_join=[first.address], retry_interval="1s", dns_config=SIGNS)
        second = self.start_secondary(dns_config=SIGNS)
        signers = client, second
        tag, = {wait_for_keys(agent) for agent in signers}
        anchors = anchors_of(first)

        self.replace_data(first)
        client.stop()
        client.start()
        for agent in first, *signers:
            self.wait_for_fault(agent, "pharos dnssec confirm")
        self.assertEqual(first.get("operator/dnssec")["Keys"], [])
        self.assertEqual([wait_for_keys(agent) for agent in signers], [tag, tag])
        self.assertTrue(validates(second.dns_port, "second.node.consul", anchors, second.address))

        said = run_procedure(Guide("dnssec").section("After rebuilding the servers"), AgentShell(first))
        for agent in signers:
            until(lambda: wait_for_keys(agent) != tag, f"{agent.name} accepts the new keys", 60)
            self.assertIn(signing(agent)["trust_anchors"], said)
        until(lambda: all("DNSSEC keys" not in each.cli("status")[1] for each in (first, *signers)), "the faults end", 60, pause=0.5)
        self.assertIn("no agent or datacenter has reported other", first.cli("dnssec", "confirm")[1])

    def test_acls(self):
        first = secured.start_server(self.cluster)
        second = self.start_secondary(acl=secured.deny(replication=MANAGER, dns=MANAGER))

        def knows(token):
            """The list has no secrets, and is answered without the primary."""
            reply = second.ask("GET", "acl/tokens", token=MANAGER)
            return reply.status == 200 and token in [each["AccessorID"] for each in reply.value]

        def make_token():
            return until(lambda: (reply := first.ask("PUT", "acl/token", "{}", MANAGER)).status == 200 and reply.value["AccessorID"], "a token")

        def replicated_token():
            token = make_token()
            until(lambda: knows(token), "the token is replicated", 60)
            return token

        until(lambda: (reply := second.ask("GET", "acl/replication")).status == 200 and reply.value["ReplicatedIndex"], "a first copy", 60)
        old, backup = replicated_token(), first.folder / "backup.snap"
        self.assertEqual(first.cli("snapshot", "save", "-token", MANAGER, backup)[0], 0)
        lost = replicated_token()
        second.stop()
        self.replace_data(first)
        second.start()
        self.wait_for_fault(second, "dc1 is now another cluster")
        self.assertTrue(knows(lost))

        self.assertEqual(first.cli("snapshot", "restore", "-token", MANAGER, backup)[0], 0)
        until(lambda: knows(old) and not knows(lost), "a restore is a confirmation", 60)

        first.stop()
        copy = shutil.copytree(first.folder / "data", first.folder / "copy")
        first.start()
        newer = replicated_token()
        self.replace_data(first, copy)
        until(lambda: knows(old) and not knows(newer), "older disks need no confirmation", 60)

        # The same steps lead to the same index, with another token.
        for _ in range(2):
            failed = second.get("acl/replication")["LastError"]
            first.kill()
            until(lambda: second.get("acl/replication")["LastError"] != failed, "the outage is noticed", 60)
            second.signal(signal.SIGSTOP)
            self.replace_data(first, copy)
            forked = make_token()
            second.signal(signal.SIGCONT)
            until(lambda: knows(forked), "the token of the restored server is replicated", 60)

        self.replace_data(first)
        self.wait_for_fault(second, "dc1 is now another cluster")
        rebuilt = make_token()
        self.assertTrue(knows(old))
        run_procedure(Guide("datacenters").section("Rebuild the primary datacenter"), AgentShell(first), values={"TOKEN": MANAGER})
        until(lambda: knows(rebuilt) and not knows(old), "the confirmed ACLs replace the copy", 60)


if __name__ == "__main__":
    namespace.enter()
    support.main()
