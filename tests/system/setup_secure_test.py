"""`pharos setup secure` where the cluster is not new: half protected, secured before, or growing."""
import json
import pathlib
import shutil
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
import clusters
import lib
import namespace
import secured
from clusters import wait
from secured import CLIENT_IP, MANAGER, OTHER_IP, SERVER_IP, Node, call, deny, must

SECURE = "The cluster is secure"


class SetupSecure(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(clusters.Clusters())

    def add(self, name, address, **config):
        node = Node(self.cluster.path, name, address, **{"retry_join": [SERVER_IP], **config})
        self.cluster.agents.append(node)
        return node

    def start_first(self, **config):
        self.first = self.add("first", SERVER_IP, retry_join=[], **clusters.SERVER, **config).start()
        wait(lambda: self.first.addresses("consul.service.consul"), "the server answers")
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
        self.assertIn("anonymous-write", server.command("doctor")[1])

    def test_nor_is_one_whose_port_takes_no_certificate(self):
        files = secured.Authority(self.cluster.path).issue(secured.SERVER_NAME)
        server = self.start_first(verify_outgoing=True, verify_server_hostname=True, **files)
        status, said = self.go_round()
        self.assertEqual((status, "accepts a connection without a certificate" in said), (1, True), said)
        said = server.command("doctor", "-token-file", str(server.folder / "state" / "management-token"))[1]
        self.assertEqual(("no-certificate" in said, "anonymous-write" in said), (True, False), said)

    def test_it_stops_before_it_cuts_off_another_datacenter(self):
        server = self.start_first()
        self.add("far", OTHER_IP, retry_join=[], datacenter="dc2", retry_join_wan=[SERVER_IP], **clusters.SERVER).start()
        wait(lambda: len(server.datacenters()) == 2, "two datacenters")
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
                wait(lambda started=node.start(): started.get("agent/self"), "the agent runs")
            status, said = server.setup("-yes", "-add", name, *words)
            self.assertEqual((status, "scp -rp" in said), (0, True), said)
            self.copy_folder(node)
            status, said = node.setup("-yes")
            self.assertEqual((status, SECURE in said), (0, runs), said)
            if not runs:
                node.start()
            wait(lambda: node.addresses(f"{name}.node.consul"), f"{name} answers")
        wait(lambda: len(must(server, "GET", "status/peers")) == 2, "the new server votes", 40)
        token = json.loads((server.folder / "state" / "nodes" / "app" / "secure.json").read_text())["AgentToken"]
        secured.revoke(server, token, manager)
        self.assertIn(SECURE, server.setup("-yes")[1])
        self.assertEqual(call(server, "GET", "acl/token/self", token=token)[0], 403)

    def test_a_cluster_that_was_secured_without_server_names_gets_them(self):
        nodes = self.start_first(), self.add("app", CLIENT_IP).start()
        wait(lambda: nodes[1].addresses("app.node.consul"), "the client answers")
        manager = self.secure(nodes[1])
        for node in nodes:
            settings = json.loads((node.etc / "secure.json").read_text())
            del settings["tls"]["internal_rpc"]["verify_server_hostname"]
            (node.etc / "secure.json").write_text(json.dumps({**settings, "log_level": "DEBUG"}))
            must(node, "PUT", "agent/reload?restart", token=manager)
            wait(lambda: not must(node, "GET", "agent/self", token=manager)["DebugConfig"]["VerifyServerHostname"], "the restart")
        wait(lambda: "Next: `pharos setup secure -yes` on first, app" in self.first.setup()[1], "the plan")
        self.secure(nodes[1])
        for node in nodes:
            settings = json.loads((node.etc / "secure.json").read_text())
            self.assertEqual((settings["tls"]["internal_rpc"]["verify_server_hostname"], settings["log_level"]), (True, "DEBUG"))


if __name__ == "__main__":
    namespace.enter()
    lib.main()
