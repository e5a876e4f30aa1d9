"""Restores and transactions in clusters whose agents have little memory."""
import os
import pathlib
import unittest

from tests import support
from tests.support import Cluster, capped, namespace, until
from tests.support.secured import MANAGER, deny, make_token, must, retried


def fill(server, prefix):
    """Adds about 20 MB to the catalog."""
    for number in range(52):
        must(server, "PUT", "catalog/register", {"Node": prefix, "Address": "192.0.2.1", "Service": {
            "Service": f"{prefix}{number}", "Tags": [os.urandom(16_000).hex() for _ in range(4)]}}, "")


class SmallMemory(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def start_server(self, name, address, prefix=()):
        server = self.cluster.start(name, address, prefix, **support.SERVER)
        self.cluster.wait_ready([server])
        return server

    def test_a_refused_restore_fits_an_empty_server_of_the_same_size(self):
        full = self.start_server("full", "127.0.0.2", capped.cap(100))
        fill(full, "a")
        backup = full.ask("GET", "snapshot").body
        refusal = full.ask("PUT", "snapshot", backup)
        self.assertEqual(refusal.status, 500)
        self.assertIn("or restore it into empty servers", refusal.text)
        empty = self.start_server("empty", "127.0.0.3", capped.cap(100))
        self.assertEqual(empty.ask("PUT", "snapshot", backup).status, 200)
        self.assertEqual(empty.addresses("a29.service.consul"), ["192.0.2.1"])

    def test_a_client_without_room_for_a_restored_catalog_says_so_and_names_a_remedy(self):
        server = self.start_server("server", "127.0.0.2")
        fill(server, "a")
        backup = server.ask("GET", "snapshot").body
        must(server, "PUT", "catalog/deregister", {"Node": "a"}, "")
        fill(server, "b")
        client = self.cluster.start("client", "127.0.0.3", capped.cap(24), retry_join=[server.address])
        self.cluster.wait_ready([client])

        self.assertEqual(server.ask("PUT", "snapshot", backup).status, 200)
        until(lambda: all(text in client.cli("status", one_line=True)[1] for text in ("Catalog: stale", "remove replica/catalog")),
              "status reports it", pause=0.5)
        self.assertEqual(client.ask("GET", "status/ready").status, 503)
        self.assertEqual(client.addresses("b0.service.consul"), ["192.0.2.1"])

        client.stop()
        (pathlib.Path(client.settings["data_dir"]) / "replica/catalog").unlink()
        self.cluster.wait_ready([client.start().wait_started()])
        self.assertEqual(client.addresses("a0.service.consul"), ["192.0.2.1"])

    def test_the_leader_copies_no_hidden_keys_for_a_transaction_at_any_server(self):
        servers = self.cluster.start_three_servers(prefix=capped.cap(160), acl=deny(initial_management=MANAGER))
        retried(servers[0], "PUT", "kv/k/hidden/0", "x" * 500_000)
        for number in range(1, 4):
            must(servers[0], "PUT", f"kv/k/hidden/{number}", "x" * 500_000)
        token = make_token(servers[0], 'key "k/open" { policy = "write" }', *servers)
        write = [{"KV": {"Verb": "set", "Key": "k/open", "Value": "eA=="}}]
        for server in servers:
            for reads, seen in ({"Verb": "get-tree", "Key": "k/"}, 127), ({"Verb": "get", "Key": "k/hidden/0"}, 0):
                reply = server.ask("PUT", "txn", write + [{"KV": reads}] * 127, token)
                self.assertEqual((reply.status, reply.headers.get("x-consul-results-filtered-by-acls")), (200, "true"), reply)
                self.assertEqual([each["KV"]["Value"] for each in reply.json["Results"]], [None] + ["eA=="] * seen)
            results = must(server, "PUT", "txn", write + [{"KV": {"Verb": "get-tree", "Key": "k/"}}])["Results"]
            self.assertEqual(len(results), 6)


if __name__ == "__main__":
    namespace.enter()
    support.main()
