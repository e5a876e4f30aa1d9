"""Large HTTP requests get a quick answer that names the limit, or the missing permission."""
import http.client
import json
import socket

from tests import support
from tests.support import until

MANAGER = "5ec5ec5e-0000-4000-8000-000000000001"
LIMIT = 2 << 20


def registration(checks, size=0):
    return json.dumps({"Node": "x", "Address": "10.0.0.1",
                       "Checks": [{"Name": f"c{i}", "Output": "x" * size} for i in range(checks)]})


class RequestLimits(support.AgentTest):
    config = {"limits": {"http_max_body_bytes": LIMIT}, "http_config": {"threads": 1},
              "acl": {"enabled": True, "default_policy": "deny", "tokens": {"initial_management": MANAGER}}}

    def setUp(self):
        until(lambda: self.put(registration(0))[0] == 200, "the token exists", 20)

    def put(self, body, token=MANAGER):
        connection = http.client.HTTPConnection("127.0.0.1", self.agent.ports["http"], timeout=20)
        self.addCleanup(connection.close)
        connection.request("PUT", "/v1/catalog/register", body, {"X-Consul-Token": token})
        reply = connection.getresponse()
        return reply.status, reply.read().decode()

    def begin(self, path, length, sent, token=""):
        link = self.enterContext(socket.create_connection(("127.0.0.1", self.agent.ports["http"]), 20))
        link.sendall(f"PUT {path} HTTP/1.1\r\nHost: a\r\nX-Consul-Token: {token}\r\nContent-Length: {length}\r\n\r\n".encode()
                     + b" " * sent)
        return link

    def test_a_body_within_the_limit_is_accepted(self):
        self.assertEqual(self.put(registration(400, 4000)), (200, "true"))

    def test_a_client_that_sends_all_before_it_reads_gets_the_413(self):
        status, text = self.put(b" " * (20 * LIMIT))
        self.assertEqual(status, 413)
        self.assertIn(f"max size: {LIMIT} bytes. See limits.http_max_body_bytes", text)

    def test_a_small_body_of_very_many_values_is_refused(self):
        status, text = self.put("[" + "0," * 500_000 + "0]")
        self.assertEqual(status, 413)
        self.assertIn("limits.http_max_body_bytes", text)

    def test_without_permission_the_answer_comes_before_the_body_has(self):
        for path, length in ("/v1/catalog/register", LIMIT), ("/v1/snapshot", 400 << 20):
            self.assertIn(b" 403 ", self.begin(path, length, 300 << 10).recv(999), path)

    def test_large_bodies_that_arrive_slowly_delay_no_other(self):
        for _ in range(10):
            self.begin("/v1/catalog/register", LIMIT, LIMIT - 1, MANAGER)
        self.assertEqual(self.put(registration(100, 4000))[0], 200)

    def test_a_snapshot_that_is_arriving_leaves_room_for_other_bodies(self):
        self.begin("/v1/snapshot", 400 << 20, 40 << 20, MANAGER)
        self.assertEqual(self.put(registration(100, 4000))[0], 200)


if __name__ == "__main__":
    support.main()
