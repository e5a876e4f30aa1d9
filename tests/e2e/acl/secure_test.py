"""`pharos setup secure`: three servers and two other agents become a secure cluster while each is asked
ten times a second."""
import json
import pathlib
import socket
import stat
import subprocess
import threading
import time
import unittest

from tests import support
from tests.support import PORTS, Cluster, namespace, until, wire
from tests.support.secured import Node

NAME = "web.service.consul"
# After so long `dig` gives up.
PATIENCE_S = 20


class Asker:
    """Asks an agent every 100 ms and notes what it answers, for use in `with`."""

    def __init__(self, address):
        self.address = (address, PORTS["dns"])
        self.sent, self.good, self.wrong = {}, set(), []
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self.run)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *exception):
        self.ended.set()
        self.thread.join()

    def run(self):
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asker:
            asker.connect(self.address)
            next_at = time.monotonic()
            last = None
            while last is None or (len(self.good) < len(self.sent) and time.monotonic() < last):
                if self.ended.is_set():
                    last = last or time.monotonic() + PATIENCE_S
                elif time.monotonic() >= next_at:
                    ident = len(self.sent) % 65536
                    self.sent[ident] = time.monotonic()
                    next_at += 0.1
                    try:
                        asker.send(wire.query(NAME, ident=ident))
                    except ConnectionRefusedError:  # Of the one before.
                        self.wrong.append("refused")
                asker.settimeout(max(0.001, min(0.1, next_at - time.monotonic())))
                try:
                    self.take(asker.recv(4096))
                except TimeoutError:
                    pass
                except ConnectionRefusedError:
                    self.wrong.append("refused")

    def take(self, reply):
        ident = int.from_bytes(reply[:2], "big")
        head = wire.Head(reply)
        if wire.rcode(reply) == 0 and head.answers > 0:
            self.good.add(ident)
        else:
            self.wrong.append((ident, wire.rcode(reply), head.answers))

    def missed(self):
        return sorted(set(self.sent) - self.good)


def speaks_in_the_clear(server, source=""):
    """Whether HTTP/2 without TLS gets a frame of settings back from port 8300."""
    try:
        with socket.create_connection((server, PORTS["server"]), PATIENCE_S, (source, 0)) as plain:
            plain.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0]))
            return plain.recv(9)[3:4] == b"\x04"
    except ConnectionResetError:
        return False


class SetupSecure(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster()
        self.cluster.__enter__()
        self.addCleanup(self.cluster.__exit__)
        # What the service's check finds. Nothing accepts its connections, so each one stays in the backlog.
        web = socket.create_server(("127.0.0.10", 80), backlog=4096)
        self.addCleanup(web.close)
        join = [f"127.0.0.{i}" for i in (2, 3, 4)]
        self.nodes = []
        for name, address, config in (
                [(f"server-{i}", address, {"server": True, "bootstrap_expect": 3})
                 for i, address in enumerate(join)] + [("app-0", "127.0.0.10", {
                     "service": {"name": "web", "port": 80, "check": {"tcp": "127.0.0.10:80", "interval": "1s"}}}), ("app-1", "127.0.0.11", {"catalog_replica": "on-demand"})]):
            # Nobody takes another for dead while that starts anew: times as they are in a datacenter.
            node = self.cluster.add(name, address, kind=Node, retry_join=join,
                        **{"gossip_lan": {"profile": "lan"}, **config})
            node.start()
            self.nodes.append(node)
        for node in self.nodes:
            until(lambda node=node: node.dig(NAME).answer, f"{node.name} answers")

    def test_a_running_cluster_is_secured_and_every_question_answered(self):
        first, app = self.nodes[0], self.nodes[4]
        app.register("shop")
        askers = [Asker(node.address) for node in self.nodes]
        for asker in askers:
            asker.__enter__()
        try:
            said = self.secure(first)
        finally:
            for asker in askers:
                asker.__exit__()
        for node, asker in zip(self.nodes, askers):
            self.assertGreater(len(asker.sent), 20)
            self.assertEqual((node.name, asker.missed(), asker.wrong), (node.name, [], []))

        # Whoever has no token registers nothing, and finds everything.
        status, text = app.ask("PUT", "agent/service/register", {"Name": "new"})
        self.assertEqual(status, 403, text)
        self.assertTrue(app.dig("shop.service.consul").answer)
        manager = (first.folder / "state" / "management-token").read_text()
        status, made = first.ask("PUT", "acl/token", token=manager,
                                      body={"ServiceIdentities": [{"ServiceName": "new"}]})
        self.assertEqual(status, 200, made)
        token = json.loads(made)["SecretID"]
        until(lambda: app.ask("PUT", "agent/service/register", {"Name": "new"}, token).status == 200,
             "who has one registers")
        for node in self.nodes:
            until(lambda node=node: node.dig("new.service.consul").answer, f"{node.name} knows it")

        self.check_tls()
        self.check_secrets(said, manager, token)
        self.assertEqual(first.setup("-yes")[0], 0)
        self.assertIn("The cluster is secure", first.setup()[1])

    def secure(self, first):
        """Goes round, as an operator does, until it is done."""
        said = []

        def run(node, *words):
            status, text = node.setup(*words)
            said.append(text)
            self.assertEqual(status, 0, text)
            return text

        self.assertIn("Nothing was changed", run(first))
        self.assertFalse((first.folder / "state").exists())
        status, text = self.nodes[4].setup("-yes")
        self.assertEqual((status, "run the first step on a server" in text), (1, True), text)
        run(first, "-yes")
        status, text = self.nodes[1].setup("-yes")
        self.assertEqual((status, "is missing; copy it" in text), (1, True), text)
        for node in self.nodes[1:]:
            subprocess.run(["cp", "-r", first.folder / "state" / "nodes" / node.name,
                            node.etc / "secure"], check=True)
        for _ in range(5):
            for node in self.nodes:
                if "The cluster is secure" in run(node, "-yes"):
                    return "\n".join(said)
        self.fail("\n".join(said))

    def check_tls(self):
        for node in self.nodes:
            config = node.get("agent/self", self.recovery(node))
            debug = config["DebugConfig"]
            for key in ("ACLsEnabled", "VerifyIncomingRPC", "VerifyOutgoing",
                        "VerifyServerHostname", "EncryptVerifyIncoming", "EncryptVerifyOutgoing"):
                self.assertTrue(debug[key], f"{node.name}: {key}")
        for node in self.nodes[:3]:
            self.assertFalse(speaks_in_the_clear(node.address))

    def recovery(self, node):
        return json.loads((node.etc / "secure" / "secure.json").read_text())["RecoveryToken"]

    def check_secrets(self, said, *secrets):
        shown = said + "".join(node.log() for node in self.nodes)
        for node in self.nodes:
            given = json.loads((node.etc / "secure" / "secure.json").read_text())
            shown += pathlib.Path(f"/proc/{node.process.pid}/cmdline").read_text()
            for secret in (*secrets, *(given[key] for key in ("GossipKey", "AgentToken", "DefaultToken", "RecoveryToken"))):
                self.assertTrue(secret)
                self.assertNotIn(secret, shown)
            for path in [node.etc / "secure.json", *node.etc.glob("secure/*")]:
                self.assertEqual(stat.S_IMODE(path.stat().st_mode), 0o600, path)


class PortForServers(unittest.TestCase):
    def test_is_for_members_where_tokens_are_asked_for(self):
        server, app, stranger = (f"198.51.100.{i}" for i in (1, 2, 3))
        for address in server, app, stranger:
            subprocess.run(["ip", "address", "add", f"{address}/32", "dev", "lo"], check=True)
        with Cluster() as cluster:
            manager = "5ec5ec5e-0000-4000-8000-0000000000aa"
            acl = {"enabled": True, "default_policy": "deny",
                   "tokens": {"initial_management": manager, "agent": manager, "default": manager}}
            cluster.start("server", server, acl=acl, **support.SERVER)
            client = cluster.start("app", app, acl=acl, retry_join=[server])
            until(lambda: client.get("catalog/nodes"), "a member follows the catalog")
            self.assertTrue(speaks_in_the_clear(server, app))
            self.assertFalse(speaks_in_the_clear(server, stranger))


if __name__ == "__main__":
    namespace.enter()
    support.main()
