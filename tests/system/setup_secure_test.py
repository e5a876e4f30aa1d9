"""`pharos setup secure` where the cluster is not new: half protected, secured before, or growing."""
import json
import shutil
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

    def test_it_stops_before_it_cuts_off_another_datacenter(self):
        server = self.start_first()
        self.add("far", OTHER_IP, retry_join=[], datacenter="dc2", retry_join_wan=[SERVER_IP], **support.SERVER).start()
        until(lambda: len(server.datacenters()) == 2, "two datacenters")
        status, said = server.setup("-yes")
        self.assertEqual((status, "several datacenters" in said), (1, True), said)
        self.assertEqual([(server.folder / "state").exists(), (server.etc / "secure.json").exists()], [False, False])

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

    def test_a_cluster_that_was_secured_without_server_names_gets_them(self):
        nodes = self.start_first(), self.add("app", CLIENT_IP).start()
        until(lambda: nodes[1].addresses("app.node.consul"), "the client answers")
        manager = self.secure(nodes[1])
        for node in nodes:
            settings = json.loads((node.etc / "secure.json").read_text())
            del settings["tls"]["internal_rpc"]["verify_server_hostname"]
            (node.etc / "secure.json").write_text(json.dumps({**settings, "log_level": "DEBUG"}))
            must(node, "PUT", "agent/reload?restart", token=manager)
            until(lambda: not must(node, "GET", "agent/self", token=manager)["DebugConfig"]["VerifyServerHostname"], "the restart")
        until(lambda: "Next: `pharos setup secure -yes` on first, app" in self.first.setup()[1], "the plan")
        self.secure(nodes[1])
        for node in nodes:
            settings = json.loads((node.etc / "secure.json").read_text())
            self.assertEqual((settings["tls"]["internal_rpc"]["verify_server_hostname"], settings["log_level"]), (True, "DEBUG"))


if __name__ == "__main__":
    namespace.enter()
    support.main()
