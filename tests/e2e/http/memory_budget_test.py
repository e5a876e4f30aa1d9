"""A server with little memory: large requests wait, are streamed or are refused, and small ones go on."""
import base64
import concurrent.futures
import contextlib
import gzip
import http.client
import json
import os
import re
import socket
import unittest

from tests import support
from tests.support import Agent, capped, http_client, until
from tests.support.secured import MANAGER, deny, make_token, must, retried

CAP = 160  # MiB
KEYS, VALUE_BYTES = 80, 400_000
LARGE = 'pharos_memory_budget_bytes{part="large"}'


def tree(prefix, times=1):
    return [{"KV": {"Verb": "get-tree", "Key": prefix}}] * times


class MemoryBudget(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.agent = cls.enterClassContext(Agent({"acl": deny(initial_management=MANAGER), "log_level": "INFO"},
                                                mode="server", prefix=capped.cap(CAP)))
        retried(cls.agent, "PUT", "kv/also-open", 1)
        cls.values = {}
        cls.write_all()

    @classmethod
    def write_all(cls):
        for number in range(KEYS):
            key = f"app/{number:03}"
            cls.values[key] = os.urandom(VALUE_BYTES)
            reply = cls.agent.ask("PUT", f"kv/{key}", cls.values[key], MANAGER)
            assert reply.status == 200, reply

    def setUp(self):
        until(lambda: self.agent.metric(LARGE, MANAGER) == 0, "nothing is held")
        self.peaks = self.enterContext(capped.peaks(self.agent))

    def tearDown(self):
        self.assertLess(self.peaks[self.agent.name], CAP)

    def send(self, text, source="127.0.0.1"):
        link = self.enterContext(socket.socket())
        link.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        link.settimeout(60)
        link.bind((source, 0))
        link.connect(("127.0.0.1", self.agent.ports["http"]))
        link.sendall(text.encode())
        return link

    def announce(self, length, source="127.0.0.1"):
        return self.send(f"PUT /v1/catalog/register HTTP/1.1\r\nHost: a\r\nX-Consul-Token: {MANAGER}\r\n"
                         f"Expect: 100-continue\r\nContent-Length: {length}\r\n\r\n", source)

    def waiting(self):
        """Asks as another client, because the metrics would wait for room in a full share too."""
        link = http.client.HTTPConnection("127.0.0.1", self.agent.ports["http"], timeout=60, source_address=("127.0.0.3", 0))
        with contextlib.closing(link):
            link.request("GET", "/v1/agent/metrics?format=prometheus", headers=http_client.token_header(MANAGER))
            return float(re.search(rb"(?m)^pharos_memory_budget_waiting (\S+)$", link.getresponse().read())[1])

    def fill_own_share(self):
        """Returns the connections that hold it. One more request waits."""
        links = []
        # The budget is measured again while a request waits, so only a refusal shows that the share stays full.
        while b" 429 " not in (link := self.announce(300_000)).recv(999):
            links.append(link)
            self.assertLess(len(links), 100)
        links.append(self.announce(300_000))
        until(lambda: self.waiting() == 1, "a request waits")
        return links

    def test_a_tree_that_does_not_fit_is_streamed(self):
        for encoding, decode in ("identity", bytes), ("gzip", gzip.decompress):
            reply = self.agent.http.get("kv/app/?recurse", **{"X-Consul-Token": MANAGER, "Accept-Encoding": encoding})
            self.assertEqual((reply.status, reply.headers["transfer-encoding"]), (200, "chunked"))
            entries = json.loads(decode(reply.body))
            self.assertTrue({entry["Key"]: base64.b64decode(entry["Value"]) for entry in entries} == self.values)
            self.assertEqual(reply.index, max(entry["ModifyIndex"] for entry in entries))

    def test_a_stream_leaves_out_what_the_token_may_not_read(self):
        token = make_token(self.agent, 'key_prefix "app/0" { policy = "read" } key_prefix "app/00" { policy = "deny" }')
        reply = self.agent.ask("GET", "kv/?recurse&pretty", token=token)
        self.assertEqual([entry["Key"] for entry in reply.json], sorted(self.values)[10:])
        self.assertEqual((reply.headers["transfer-encoding"], reply.headers["x-consul-results-filtered-by-acls"]), ("chunked", "true"))

    def test_a_stalled_stream_does_not_keep_replaced_values(self):
        with contextlib.closing(self.agent.http.begin("GET", "kv/app/?recurse", headers=http_client.token_header(MANAGER))) as link:
            reply = link.getresponse()
            first = dict(self.values)
            self.write_all()
            self.write_all()
            try:
                entries = json.loads(reply.read())
            except http.client.IncompleteRead:
                return self.agent.wait_for_log("too many keys were replaced")
            self.assertTrue({entry["Key"]: base64.b64decode(entry["Value"]) for entry in entries} == first)

    def test_a_transaction_copies_no_hidden_keys(self):
        token = make_token(self.agent, 'key "also-open" { policy = "read" }')
        self.assertEqual(self.agent.ask("PUT", "txn", tree("a", 64)).json["Results"], [])
        results = must(self.agent, "PUT", "txn", tree("a", 64), token)["Results"]
        self.assertEqual([each["KV"]["Key"] for each in results], ["also-open"] * 64)

    def test_a_request_that_can_never_fit_says_so(self):
        write = [{"KV": {"Verb": "set", "Key": "refused", "Value": ""}}]
        for operations in tree("a", 64), write + tree("a", 63):
            reply = self.agent.ask("PUT", "txn", operations, MANAGER)
            self.assertEqual(reply.status, 429)
            self.assertIn("a retry cannot succeed", reply.text)
        self.assertEqual(self.agent.ask("GET", "kv/refused", token=MANAGER).status, 404)
        self.assertRegex(self.announce(16 << 20).recv(999), rb"(?s) 429 .*a retry cannot succeed")

    def test_checks_after_writes_need_no_room_for_values(self):
        writes = [{"KV": {"Verb": "set", "Key": f"set/{n}", "Value": "AAAA" * 1800}} for n in range(64)]
        checks = [{"KV": {"Verb": "check-not-exists", "Key": f"absent/{n}"}} for n in range(64)]
        self.assertEqual(len(must(self.agent, "PUT", "txn", writes + checks)["Results"]), 64)

    def test_many_large_reads_take_turns(self):
        def read(number):
            return self.agent.ask("GET", f"kv/app/{number % KEYS:03}?raw", token=MANAGER, seconds=60).body

        with concurrent.futures.ThreadPoolExecutor(100) as pool:
            self.assertTrue(list(pool.map(read, range(2 * KEYS))) == 2 * list(self.values.values()))

    def test_one_client_leaves_room_for_others_and_for_its_own_small_requests(self):
        self.fill_own_share()
        self.assertIn(b" 100 ", self.announce(1 << 20, "127.0.0.2").recv(999))
        session = must(self.agent, "PUT", "session/create", {"TTL": "60s", "Checks": [], "NodeChecks": []})["ID"]
        self.assertIs(must(self.agent, "PUT", f"kv/lock?acquire={session}", "x" * 60_000), True)
        self.assertEqual(must(self.agent, "PUT", f"session/renew/{session}")[0]["ID"], session)
        self.assertEqual(self.agent.addresses("consul.service.consul"), [])  # Under ACL deny, but answered.
        self.assertRegex(self.announce(1 << 20).recv(999), rb"(?s) 429 .*try again")
        self.assertGreater(self.agent.metric("pharos_memory_budget_refused_total", MANAGER), 0)

    def test_a_waiting_read_gets_the_room_that_becomes_free(self):
        links = self.fill_own_share()
        with contextlib.closing(self.agent.http.begin("GET", "kv/app/00?recurse", headers=http_client.token_header(MANAGER))) as link:
            for each in links:
                each.close()
            self.assertEqual(len(http_client.Reply(link.getresponse()).json), 10)

    def test_agent_lists_and_chunked_bodies_wait_for_room(self):
        must(self.agent, "PUT", "agent/service/register", {"Name": "tagged", "Tags": [f"{n:060000}" for n in range(35)]})
        self.addCleanup(must, self.agent, "PUT", "agent/service/deregister/tagged")
        links = self.fill_own_share()
        for each in links[:2]:  # That leaves room for the start of a body.
            each.close()
        until(lambda: self.waiting() == 0, "nothing waits")
        body = json.dumps({"Node": "chunked", "Address": "192.0.2.1"}).ljust(1_000_000)
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            upload = pool.submit(self.send, f"PUT /v1/catalog/register HTTP/1.1\r\nHost: a\r\nX-Consul-Token: {MANAGER}\r\n"
                                            f"Transfer-Encoding: chunked\r\n\r\n{len(body):x}\r\n{body}\r\n0\r\n\r\n")
            services = pool.submit(must, self.agent, "GET", "agent/services")
            until(lambda: self.waiting() == 2, "both wait")
            for each in links:
                each.close()
            self.assertIn(b" 200 ", upload.result().recv(999))
            self.assertEqual(len(services.result()["tagged"]["Tags"]), 35)

    def test_an_oversized_value_gets_413_although_there_is_no_room_for_it(self):
        link = self.send(f"PUT /v1/kv/huge HTTP/1.1\r\nHost: a\r\nX-Consul-Token: {MANAGER}\r\nContent-Length: {16 << 20}\r\n\r\n")
        self.assertRegex(link.recv(999), rb"(?s) 413 .*kv_max_value_size")

    def test_unfinished_headers_are_limited_together(self):
        """The headers fill their sender's share, so that its own next connection may be refused. Other clients go on."""
        for _ in range(190):
            with contextlib.suppress(OSError):
                self.send("GET / HTTP/1.1\r\nA: " + "a" * 1_000_000, "127.0.0.2")
        self.assertEqual(must(self.agent, "GET", "kv/also-open?raw"), "1")

    def test_a_client_that_does_not_read_gets_no_further_responses(self):
        must(self.agent, "PUT", "kv/medium", "x" * 40_000)
        request = f"GET /v1/kv/medium?raw HTTP/1.1\r\nHost: a\r\nX-Consul-Token: {MANAGER}\r\n\r\n"
        links = [self.send(request * 500) for _ in range(10)]
        links[0].shutdown(socket.SHUT_WR)
        self.assertEqual(b"".join(iter(lambda: links[0].recv(1 << 20), b"")).count(b"HTTP/1.1 200"), 500)


if __name__ == "__main__":
    support.main()
