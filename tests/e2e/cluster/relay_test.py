"""Large requests and responses pass through a client agent in pieces, and draw on each agent's memory budget."""
import base64
import contextlib
import http.client
import json
import os
import subprocess
import unittest

from tests import support
from tests.support import PORTS, SERVER, Cluster, capped, grpc_client, namespace, relay_link, until
from tests.support.agent import REPLY_SECONDS

grpc_client.use_debian_python()
STUBS = grpc_client.make_stubs([f"proto/{name}.proto" for name in ("acl", "catalog", "image", "kv", "log", "peer")])

import grpc  # noqa: E402
from proto import peer_pb2, peer_pb2_grpc  # noqa: E402

VALUE = os.urandom(500_000)
KEY_COUNT = 24  # The tree is larger than all buffers on its way.
WAITING = "pharos_kv_blocking_queries"


def message(path, datacenter="dc1", **parameters):
    return peer_pb2.HttpRequest(datacenter=datacenter, method="GET", path=f"/v1/{path}",
                                parameters=[{"name": name, "value": value} for name, value in parameters.items()])


class Relay(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.server = cls.cluster.start("server", "127.0.0.2", capped.cap(128), **SERVER)  # It has no room for the whole tree.
        cls.far = cls.cluster.start("far", "127.0.0.3", **SERVER, datacenter="dc2", retry_join_wan=["127.0.0.2"])
        cls.client = cls.cluster.start("client", "127.0.0.10", server=False, retry_join=["127.0.0.2"])
        until(lambda: cls.client.ask("PUT", "kv/small?dc=dc2", "far").status == 200, "the client reaches dc2")
        assert cls.client.ask("PUT", "kv/small", "near").status == 200
        for number in range(KEY_COUNT):
            assert cls.client.ask("PUT", f"kv/tree/{number:02}?dc=dc2", VALUE).status == 200

    def link(self, server):
        return self.enterContext(relay_link.Link((server.address, PORTS["server"]), REPLY_SECONDS))

    def begin_tree(self):
        connection = self.enterContext(contextlib.closing(self.client.http.begin("GET", "kv/tree/?recurse&dc=dc2")))
        response = connection.getresponse()
        self.assertEqual(response.status, 200)
        return response

    def assert_is_tree(self, text):
        self.assertEqual([base64.b64decode(entry["Value"]) == VALUE for entry in json.loads(text)], [True] * KEY_COUNT)

    def ask_as_old_agent(self, server, request):
        with grpc.insecure_channel(server.raft_address, [("grpc.max_receive_message_length", -1)]) as channel:
            return peer_pb2_grpc.CatalogServerStub(channel).Http(request, timeout=REPLY_SECONDS)

    def test_a_reader_that_pauses_delays_nobody_and_gets_all(self):
        paused = self.begin_tree()
        for _ in range(8):  # Some share its connection to the server.
            self.assertEqual(self.client.ask("GET", "kv/small?raw&dc=dc2").text, "far")
        self.assertEqual(self.client.ask("GET", "kv/tree/00?raw&dc=dc2").body, VALUE)
        self.assert_is_tree(paused.read())

    def test_an_export_downloads_all_while_its_output_is_not_read(self):
        def sent():
            return self.client.metric("pharos_http_sent_bytes_total")

        before = sent()
        command = [support.PHAROS, "kv", "export", f"-http-addr={self.client.address}:{PORTS['http']}", "-datacenter=dc2", "tree/"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as export:
            until(lambda: sent() - before > 0.9 * KEY_COUNT * len(VALUE) and self.client.metric('pharos_memory_budget_bytes{part="large"}') == 0,
                  "the response is complete", 120, pause=1)
            self.assertEqual(len(json.load(export.stdout)), KEY_COUNT)
        self.assertEqual(export.returncode, 0)

    def test_a_server_sends_no_more_than_it_is_asked_for(self):
        link = self.link(self.server)
        link.request(1, message("kv/tree/", "dc2", recurse="").SerializeToString())
        self.assertEqual(link.receive().type, relay_link.RESPONSE)
        link.send(relay_link.MORE, 1, 10)
        self.assertEqual(link.receive().data, b'[{"LockInd')
        link.request(2, message("kv/small", raw="").SerializeToString())
        self.assertEqual(peer_pb2.HttpResponse.FromString(link.receive().data).body, b"near")

    def test_an_old_agent_gets_the_tree_whole_if_there_is_room(self):
        request = message("kv/tree/", "dc2", recurse="")
        self.assert_is_tree(self.ask_as_old_agent(self.far, request).body)
        self.assertEqual(self.ask_as_old_agent(self.server, request).status, 429)

    def test_a_request_for_which_a_server_has_no_room_gets_429(self):
        refused = self.client.ask("PUT", "catalog/register?dc=dc2", " " * 15_000_000)
        self.assertEqual(refused.status, 429)
        self.assertIn("bytes of memory", refused.text)

    def test_a_canceled_query_ends_at_the_last_hop(self):
        index = self.client.ask("GET", "kv/small?dc=dc2").index
        link = self.link(self.server)
        link.request(1, message("kv/small", "dc2", index=str(index)).SerializeToString(), relay_link.BLOCKING)
        until(lambda: self.far.metric(WAITING) == 1, "the query waits")
        link.send(relay_link.END, 1)
        until(lambda: self.far.metric(WAITING) == 0, "the query has ended")

    def test_the_commands_read_the_tree(self):
        status, export = self.client.cli("kv", "export", "-datacenter=dc2", "tree/")
        self.assertEqual((status, [base64.b64decode(entry["value"]) == VALUE for entry in json.loads(export)]), (0, [True] * KEY_COUNT))
        self.assertEqual(self.client.cli("kv", "get", "-datacenter=dc2", "-keys"), (0, "small\ntree/\n"))

    def restart_far(self):
        self.far.start().wait_started()
        until(lambda: self.client.ask("GET", "kv/small?dc=dc2").status == 200, "the client reaches dc2 again")

    def test_a_lost_server_truncates_visibly(self):
        paused = self.begin_tree()
        export = self.enterContext(subprocess.Popen(
            [support.PHAROS, "kv", "export", f"-http-addr={self.client.address}:{PORTS['http']}", "-datacenter=dc2"],
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0))
        self.assertEqual(export.stdout.read(1), b"[")
        self.far.kill()
        self.addCleanup(self.restart_far)
        printed, error = export.communicate(timeout=REPLY_SECONDS)
        self.assertEqual((export.returncode, error[:6]), (1, b"Error!"))
        self.assertFalse(printed.rstrip().endswith(b"]"))
        with self.assertRaises((http.client.IncompleteRead, ConnectionResetError)):
            paused.read()


if __name__ == "__main__":
    namespace.enter()
    support.main()
