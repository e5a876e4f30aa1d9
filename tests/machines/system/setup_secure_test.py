"""`pharos setup secure` where the cluster is not new: half protected, secured before, or growing."""
import json
import shutil
import subprocess
import unittest

from tests import support
from tests.support import Cluster, namespace, secured, until
from tests.support.secured import CLIENT_IP, MANAGER, OTHER_IP, SERVER_IP, Node, call, deny, must

SECURE = "The cluster is secure"


class SetupSecure(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def add(self, name, address, **config):
        node = self.cluster.add(name, address, kind=Node, **{"retry_join": [SERVER_IP], **config})
        return node

    def start_first(self, **config):
        self.first = self.add("first", SERVER_IP, retry_join=[], **support.SERVER, **config).start()
        until(lambda: self.first.addresses("consul.service.consul"), "the server answers")
        return self.first

    def copy_folder(self, node):
        if not (node.folder / "etc" / "secure").exists():
            shutil.copytree(self.first.folder / "state" / "nodes" / node.name, node.folder / "etc" / "secure")

    def go_round(self, *others):
        """The exit status and the words of the first run that names no next step."""
        for _ in range(5):
            for node in self.first, *others:
                if node is not self.first:
                    self.copy_folder(node)
                status, said = node.setup("-yes")
                if status or "Next:" not in said:
                    return status, said
        return self.fail(said)

    def secure(self, *others):
        status, said = self.go_round(*others)
        self.assertEqual((status, SECURE in said), (0, True), said)
        return (self.first.folder / "state" / "management-token").read_text()

    def test_a_cluster_that_anybody_may_write_to_is_not_called_secure(self):
        server = self.start_first(acl={**deny(initial_management=MANAGER), "default_policy": "allow"})
        status, said = self.go_round()
        self.assertEqual((status, SECURE in said, "A write without a token is accepted" in said), (1, False, True), said)
        self.assertIn("anonymous-write", server.cli("doctor", one_line=True)[1])

    def test_nor_is_one_whose_port_takes_no_certificate(self):
        files = secured.Authority(self.cluster.folder).issue(secured.SERVER_NAME)
        server = self.start_first(verify_outgoing=True, verify_server_hostname=True, **files)
        status, said = self.go_round()
        self.assertEqual((status, "accepts a connection without a certificate" in said), (1, True), said)
        said = server.cli("doctor", "-token-file", str(server.folder / "state" / "management-token"), one_line=True)[1]
        self.assertEqual(("no-certificate" in said, "anonymous-write" in said), (True, False), said)

    def start_two_datacenters(self, **far_config):
        self.start_first()
        far = self.add("far", OTHER_IP, retry_join=[], datacenter="dc2", retry_join_wan=[SERVER_IP], **support.SERVER, **far_config)
        far.start()
        until(lambda: self.first.addresses("far.node.dc2.consul"), "two datacenters")
        return far

    def test_two_datacenters_are_secured_together(self):
        far = self.start_two_datacenters()
        app = self.add("app", CLIENT_IP).start()
        namesake = self.add("far-app", "127.0.0.12", node_name="app", datacenter="dc2", retry_join=[OTHER_IP]).start()
        until(lambda: far.addresses("app.node.dc1.consul") and app.addresses("app.node.dc2.consul"), "both clients are known")
        status, said = self.first.setup("-yes")
        self.assertEqual((status, "app (dc2)" in said), (0, True), said)
        shutil.copytree(self.first.folder / "state" / "nodes" / "app@dc2", namesake.etc / "secure")
        manager = self.secure(far, app, namesake)
        for node in self.first, far, app, namesake:
            self.assertIn(SECURE, node.setup()[1])
            self.assertEqual(call(node, "PUT", "kv/probe", 1)[0], 403)
            must(node, "PUT", "kv/probe", 1, manager)
            for datacenter, address in ("dc1", CLIENT_IP), ("dc2", "127.0.0.12"):
                until(lambda: node.addresses(f"app.node.{datacenter}.consul") == [address], f"{node.name} resolves {datacenter}")
        token = json.loads((app.etc / "secure" / "secure.json").read_text())["AgentToken"]
        asked = [{"Resource": "node", "Access": "write", "Segment": "app"}]
        self.assertEqual([must(node, "POST", "internal/acl/authorize", asked, token)[0]["Allow"] for node in (self.first, far)],
                         [True, False])
        late = self.add("late", "127.0.0.13", retry_join=[OTHER_IP])
        self.join(late, "-dc", "dc2", "-server")
        until(lambda: app.addresses("late.node.dc2.consul"), "the added machine is in its datacenter")

    def test_it_stops_before_replication_would_delete_the_acls_of_another_datacenter(self):
        self.start_two_datacenters(acl={**deny(initial_management=MANAGER), "default_policy": "allow"})
        status, said = self.first.setup("-yes")
        self.assertEqual((status, "dc2 has ACLs of its own" in said), (1, True), said)
        self.assertEqual([(self.first.folder / "state").exists(), (self.first.etc / "secure.json").exists()], [False, False])

    def join(self, node, *words):
        status, said = self.first.setup("-yes", "-add", node.name, *words)
        self.assertEqual((status, "lacks" in said), (0, False), said)
        self.copy_folder(node)
        self.assertEqual(node.setup("-yes")[0], 0)
        node.start()
        until(lambda: node.addresses(f"{node.name}.node.consul"), f"{node.name} answers")

    def test_an_added_machine_gets_the_key_and_the_ca_that_were_set_by_hand(self):
        ca = secured.Authority(self.cluster.folder)
        self.start_first(encrypt="c2l4dGVlbiBieXRlIGtleQ==", **secured.VERIFY, **ca.issue(secured.SERVER_NAME))
        self.secure()
        self.assertRegex(support.unwrapped(self.first.setup("-yes", "-add", "app")[1]), r"lacks:\s+\* a TLS certificate")
        other = secured.Authority(self.cluster.folder, "other")
        status, said = self.first.setup("-yes", "-add", "app", "-ca", other.pem, "-key", other.key)
        self.assertEqual((status, "does not trust" in said), (1, True), said)
        self.join(self.add("app", CLIENT_IP), "-ca", ca.pem, "-key", ca.key)

    def test_an_added_machine_gets_a_rotated_key_and_a_policy_of_its_own(self):
        server = self.start_first()
        manager = self.secure()
        self.assertEqual(server.setup("-yes", "-add", "db-1")[0], 0)
        old, new = (server.folder / "state" / "gossip-key").read_text(), "YW5vdGhlciBzaXh0ZWVuIQ=="
        for words in ("-install", new), ("-use", new), ("-remove", old):
            self.assertEqual(server.cli("keyring", "-token", manager, *words)[0], 0)
        nodes = self.add("db-1", CLIENT_IP), self.add("db.1", OTHER_IP)
        for node in nodes:
            self.join(node)
        for node, other in nodes, reversed(nodes):
            token = json.loads((node.etc / "secure" / "secure.json").read_text())["AgentToken"]
            asked = [{"Resource": "node", "Access": "write", "Segment": each.name} for each in (node, other)]
            self.assertEqual([each["Allow"] for each in must(server, "POST", "internal/acl/authorize", asked, token)], [True, False])
        subprocess.run([support.PHAROS, "tls", "cert", "create", "-server"], cwd=server.folder / "state", check=True, capture_output=True)

    def test_machines_are_added_later_and_a_deleted_token_stays_deleted(self):
        server = self.start_first()
        manager = self.secure()
        for name, address, words, runs in ("app", CLIENT_IP, [], True), ("second", OTHER_IP, ["-server"], False):
            node = self.add(name, address, server=bool(words))
            node.etc = node.folder / "etc"
            if runs:
                until(lambda started=node.start(): started.get("agent/self"), "the agent runs")
            status, said = server.setup("-yes", "-add", name, *words)
            self.assertEqual((status, "scp -rp" in said), (0, True), said)
            self.copy_folder(node)
            status, said = node.setup("-yes")
            self.assertEqual((status, SECURE in said), (0, runs), said)
            if not runs:
                node.start()
            until(lambda: node.addresses(f"{name}.node.consul"), f"{name} answers")
        until(lambda: len(must(server, "GET", "status/peers")) == 2, "the new server votes", 40)
        token = json.loads((server.folder / "state" / "nodes" / "app" / "secure.json").read_text())["AgentToken"]
        secured.revoke(server, token, manager)
        self.assertIn(SECURE, server.setup("-yes")[1])
        self.assertEqual(call(server, "GET", "acl/token/self", token=token)[0], 403)

    def test_a_cluster_without_server_names_is_not_called_secure(self):
        nodes = self.start_first(), self.add("app", CLIENT_IP).start()
        until(lambda: nodes[1].addresses("app.node.consul"), "the client answers")
        manager = self.secure(nodes[1])
        for node in nodes:
            settings = json.loads((node.etc / "secure.json").read_text())
            del settings["tls"]["internal_rpc"]["verify_server_hostname"]
            (node.etc / "secure.json").write_text(json.dumps(settings))
            must(node, "PUT", "agent/reload?restart", token=manager)
            until(lambda: not must(node, "GET", "agent/self", token=manager)["DebugConfig"]["VerifyServerHostname"], "the restart")
        until(lambda: "app accepts any certificate" in self.first.setup()[1], "the server knows of the client's setting")
        status, said = self.first.setup("-yes")
        self.assertEqual((status, SECURE in said, "first accepts any certificate" in said), (1, False, True), said)


if __name__ == "__main__":
    namespace.enter()
    support.main()
