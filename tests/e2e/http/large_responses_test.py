"""What HTTP threads leave to the pool: large responses and TLS handshakes."""
import gzip
import http.client
import json
import pathlib
import socket
import ssl
import subprocess
import tempfile
import unittest

from tests import support
from tests.support import Agent, hanging_files, secured, until
from tests.support.secured import MANAGER, must
from tests.support.threads import held

CHECKS, OUTPUT, SECONDS = 400, "x" * 3000, 60
PATH = "/v1/health/node/big"


class LargeResponses(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key -out cert -subj /CN=test "
                       "-addext subjectAltName=IP:127.0.0.1".split(), cwd=folder, check=True, capture_output=True)
        cls.key = pathlib.Path(folder, "key")
        cls.context, cls.https = ssl.create_default_context(cafile=f"{folder}/cert"), support.free_ports(1)[0]
        cls.agent = cls.enterClassContext(Agent({
            "ports": {"https": cls.https}, "tls": {"https": {"cert_file": f"{folder}/cert", "key_file": f"{folder}/key"}},
            "acl": secured.deny(initial_management=MANAGER, agent=MANAGER)}))
        cls.set_checks(CHECKS, "")

    @classmethod
    def set_checks(cls, count, notes):
        must(cls.agent, "PUT", "catalog/register", {
            "Node": "big", "Address": "192.0.2.1", "Checks": [{"Name": f"c{n}", "Output": OUTPUT, "Notes": notes} for n in range(count)]})

    def connect(self, is_tls=False):
        connection = (http.client.HTTPSConnection("127.0.0.1", self.https, timeout=SECONDS, context=self.context) if is_tls
                      else http.client.HTTPConnection("127.0.0.1", self.agent.ports["http"], timeout=SECONDS))
        self.addCleanup(connection.close)
        return connection

    def test_they_arrive_whole_in_every_encoding(self):
        for is_tls in False, True:
            connection = self.connect(is_tls)
            for encoding, decode in ("identity", bytes), ("gzip", gzip.decompress), ("identity", bytes):
                connection.request("GET", PATH, headers={"X-Consul-Token": MANAGER, "Accept-Encoding": encoding})
                self.assertEqual([check["Output"] for check in json.loads(decode(connection.getresponse().read()))], [OUTPUT] * CHECKS)

    def test_handshakes_continue_while_a_renewed_key_file_hangs(self):
        def connect_and_read_log():
            self.connect(is_tls=True).connect()
            return self.agent.log()
        with hanging_files.leased(self.key):
            self.key.touch()
            until(lambda: "using the previous ones" in connect_and_read_log(), "the agent has tried the file", SECONDS, pause=0.3)

    def test_a_client_that_has_ended_its_side_gets_all_pipelined_responses(self):
        with socket.create_connection(("127.0.0.1", self.agent.ports["http"]), SECONDS) as link, link.makefile("rb") as stream:
            link.sendall(f"GET {PATH}?token={MANAGER} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode() * 3)
            link.shutdown(socket.SHUT_WR)
            self.assertEqual(stream.read().count(OUTPUT.encode()), 3 * CHECKS)

    def test_one_is_encoded_for_each_set_of_permissions(self):
        tokens = [secured.make_token(self.agent, secured.writes("node", name)) for name in ("big", "big", "other")]
        index = self.agent.ask("GET", PATH, token=MANAGER).headers["X-Consul-Index"]
        watchers = [(self.connect(), token) for token in tokens * 5]
        for connection, token in watchers:
            connection.request("GET", f"{PATH}?index={index}&token={token}")
        until(lambda: self.agent.metric("pharos_http_blocking_queries", MANAGER) == len(watchers), "all wait", SECONDS)
        before = self.agent.metric("pharos_http_encoded_total", MANAGER)
        self.set_checks(1, "changed")
        for connection, token in watchers:
            reply = connection.getresponse()
            expected = (0, "true") if token == tokens[2] else (CHECKS, None)
            self.assertEqual((len(json.load(reply)), reply.headers["X-Consul-Results-Filtered-By-ACLs"]), expected)
            self.assertGreater(int(reply.headers["X-Consul-Index"]), int(index))
        self.assertEqual(self.agent.metric("pharos_http_encoded_total", MANAGER) - before, 2)

    def test_bodies_that_wait_for_compression_are_limited(self):
        def peak_megabytes():
            return int(pathlib.Path(f"/proc/{self.agent.process.pid}/status").read_text().split("VmHWM:")[1].split()[0]) >> 10
        must(self.agent, "PUT", "kv/one", "x" * 500_000)
        readers, before = [self.connect() for _ in range(190)], peak_megabytes()
        with held(self.agent, "http-0", "http-1"):
            for connection in readers:
                connection.request("GET", f"/v1/kv/one?raw&token={MANAGER}", headers={"Accept-Encoding": "gzip"})
        for connection in readers:
            self.assertEqual(json.loads(gzip.decompress(connection.getresponse().read())), "x" * 500_000)
        self.assertLess(peak_megabytes() - before, 55)

    def test_a_list_of_keys_follows_its_token_and_its_changes(self):
        for name in "ab":
            must(self.agent, "PUT", f"kv/tree/{name}", name * 200_000)
        _, entries, headers = secured.call(self.agent, "GET", "kv/tree/?recurse", token=secured.make_token(self.agent, secured.writes("key", "tree/b")))
        self.assertEqual([(entry["Key"], entry["ModifyIndex"]) for entry in entries], [("tree/b", int(headers["X-Consul-Index"]))])
        self.assertEqual(secured.call(self.agent, "GET", "kv/tree/?recurse")[0], 404)
        watcher = self.connect()
        watcher.request("GET", f"/v1/kv/tree/?keys&index={headers['X-Consul-Index']}&token={MANAGER}")
        must(self.agent, "PUT", "kv/tree/c", "c")
        self.assertEqual(json.load(watcher.getresponse()), ["tree/a", "tree/b", "tree/c"])


if __name__ == "__main__":
    support.main()
