"""Bytes that are not UTF-8 never make the Raft log, or a message between agents, unreadable."""
import contextlib
import socket
import sqlite3
import struct
import subprocess
import tempfile
import unittest
import zlib

from tests import support
from tests.support import Cluster, secured, until

ROOT_TOKEN = "8f3b2a1c-0000-4000-8000-000000000001"
REPAIRED = "f\ufffdr"


def send(agent, method, target, token=ROOT_TOKEN.encode(), header=b"Accept: */*"):
    """The status and body for a request whose target and header go out byte for byte."""
    with socket.create_connection(("127.0.0.1", agent.ports["http"]), timeout=30) as connection:
        connection.sendall(b"%s %s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"
                           b"X-Consul-Token: %s\r\n%s\r\n\r\n" % (method, target, token, header))
        head, _, body = connection.makefile("rb").read().partition(b"\r\n\r\n")
    return int(head.split()[1]), body.decode(errors="replace")


def notes(agent, node):
    return {check["CheckID"]: check["Notes"]
            for check in agent.get(f"/v1/health/node/{node}?stale&token={ROOT_TOKEN}")}


def replace_in_log(server, old, new):
    """Rewrites a stopped server's entries (cluster/raft/storage/log_database.h). Returns how often `old` was found."""
    found = 0
    with contextlib.closing(sqlite3.connect(server.folder / "data/raft/log/log.db")) as log, log:
        for *header, data in log.execute("SELECT log_index, term, type, data FROM entries").fetchall():
            found += data.count(old)
            edited = data.replace(old, new)
            log.execute("UPDATE entries SET checksum = ?, data = ? WHERE log_index = ?",
                        (zlib.crc32(struct.pack("<3Q", *header) + edited), edited, header[0]))
    return found


class InvalidText(unittest.TestCase):
    def test_identifiers_are_refused_and_free_text_is_repaired_at_every_kind_of_agent(self):
        acl = {"acl": {"enabled": True, "default_policy": "deny",
                       "tokens": {"initial_management": ROOT_TOKEN, "agent": ROOT_TOKEN,
                                  "default": ROOT_TOKEN}}}
        for config, client_config in (acl, None), (None, {"catalog_replica": "on-demand"}):
            with self.subTest(client_config=client_config), Cluster.datacenter(
                    1, 1, config=config, client_config=client_config) as dc:
                server, client = dc.servers[0], dc.clients[0]
                for agent in server, client:
                    self.check_requests(dc, agent)
                client.kill()
                server.kill()
                server.start()
                client.start()
                dc.wait_ready([server, client])
                for agent in server, client:
                    until(lambda agent=agent: notes(client, agent.name)["_node_maintenance"]
                            == REPAIRED, "the reason outlasts the restart")

    def check_requests(self, dc, agent):
        for target in (b"/v1/query/f%FCr", b"/v1/query/f\xfcr",
                       b"/v1/config/ingress-gateway/f%FCr"):
            status, body = send(agent, b"DELETE", target)
            self.assertEqual(status, 400, body)
            # From version 9 on, llhttp itself refuses a byte that is not encoded.
            if target.isascii() or "Invalid char in url" not in body:
                self.assertIn('is "f\\xfcr"; expected valid UTF-8', body)
        self.assertEqual(send(agent, b"DELETE", b"/v1/query/%FC", token=b"")[0], 400)
        self.assertIn(send(agent, b"DELETE", b"/v1/config/ingress-gateway/a", token=b"\xfc")[0],
                      (200, 403))
        self.assertEqual(send(agent, b"GET", b"/v1/operator/raft/configuration?x=%FC",
                              header=b"User-Agent: f\xfcr")[0], 200)
        self.assertEqual(agent.dig("f\\252r.service.consul").status, "NXDOMAIN")

        self.assertEqual(agent.ask("PUT", "/v1/agent/service/register", {
            "Name": "web", "Check": {"CheckID": "beat", "TTL": "1h", "OutputMaxSize": 65536}}).status, 200)
        # Repaired, these two exceed the catalog's limit.
        long = b"%FC" * 30000
        for target in (b"/v1/agent/check/pass/beat?note=" + long,
                       b"/v1/agent/service/maintenance/web?enable=true&reason=" + long,
                       b"/v1/agent/maintenance?enable=true&reason=f%FCr"):
            self.assertEqual(send(agent, b"PUT", target), (200, ""))
        found = notes(dc.servers[0], agent.name)
        self.assertEqual(found["_node_maintenance"], REPAIRED)
        self.assertEqual(set(found["_service_maintenance:web"]), {"\ufffd"})
        self.assertIn("beat", [check["CheckID"] for check in dc.servers[0].get(
            "/v1/health/state/passing") if check["Node"] == agent.name])

    def test_an_agent_with_an_invalid_node_name_says_so(self):
        with tempfile.TemporaryDirectory() as folder:
            done = subprocess.run([support.PHAROS, "agent", "-bind=127.0.0.1", f"-data-dir={folder}",
                                   b"-node=f\xfcr"], capture_output=True, timeout=20, check=False)
        self.assertEqual(done.returncode, 1)
        self.assertIn(b"expected valid UTF-8", done.stdout + done.stderr)

    def test_a_log_that_already_has_such_entries_opens_alike_on_all_agents(self):
        with Cluster.datacenter(3, 1) as dc:
            leader, client = dc.wait_leader(), dc.clients[0]
            client.kill()
            for name, note in ("before", ""), ("f#%r", ""), ("noted", "f#%r"), ("after", ""):
                self.assertEqual(leader.ask("PUT", "/v1/catalog/register", {
                    "Node": name, "Address": "10.0.0.1", "Service": {"Service": "web"},
                    "Check": {"Name": "c", "Notes": note, "Status": "passing"}}).status, 200)
            # A server may apply an entry before its own disk has it. A write is complete once the next has begun.
            for marker in "first-marker", "second-marker":
                self.assertEqual(leader.ask("PUT", f"kv/{marker}", 1).status, 200)
                until(lambda: all(secured.stores(server, marker) for server in dc.servers), "every server has the entries")
            for server in dc.servers:
                server.kill()
                self.assertEqual(replace_in_log(server, b"f#%r", b"f\xfc\xfcr"), 2)
            for agent in dc.servers + dc.clients:
                agent.start()
            for agent in dc.servers + dc.clients:
                until(lambda agent=agent: sorted(
                    each["Node"] for each in agent.get("/v1/catalog/service/web?stale"))
                    == ["after", "before", "noted"], "all but the invalid node")
                self.assertEqual(notes(agent, "noted")["c"], "f\ufffd\ufffdr")
            self.assertEqual(dc.wait_leader().catalog_register("later", 80), 200)
            leader.wait_for_log("Skipped an invalid command in the log")


if __name__ == "__main__":
    support.main()
