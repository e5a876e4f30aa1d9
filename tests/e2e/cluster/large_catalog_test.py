"""Large services, crowded nodes and many followers, in real agents."""
import json
import subprocess
import unittest

from tests import support
from tests.support import Cluster, namespace, secured, until
from tests.support.secured import CLIENT_IP, MANAGER, SERVER_IP, call, must


def register(server, number, name="web", node=None, status="passing", **service):
    must(server, "PUT", "catalog/register", {
        "Node": node or f"node-{number}", "Address": "192.0.2.1",
        "Service": {"ID": f"i{number}", "Service": name, "Address": f"10.0.{number >> 8}.{number & 255}",
                    "Tags": [f"pod-{number}"], **service},
        "Check": {"CheckID": f"c{number}", "Name": "alive", "ServiceID": f"i{number}", "Status": status}})


class LargeCatalog(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def start_client(self):
        client = self.cluster.start("client", CLIENT_IP, retry_join=[SERVER_IP])
        until(lambda: client.addresses("consul.service.consul"), "the client has the catalog")
        return client

    def test_a_restricted_dns_token_follows_every_change_of_a_crowded_node(self):
        server = secured.start_server(self.cluster)
        for number in range(200):
            register(server, number, ("web", "secret")[number % 2], "crowded")
        token = secured.make_token(server, secured.READS + 'service "secret" { policy = "deny" }')
        must(server, "PUT", "agent/token/dns", {"Token": token})

        def expect(number, name, found):
            until(lambda: bool(server.addresses(f"pod-{number}.{name}.service.consul")) == found, f"{name} {number}: {found}")
        expect(1, "secret", False)
        expect(0, "web", True)
        register(server, 0, "secret", "crowded")
        expect(0, "web", False)
        expect(0, "secret", False)
        # A service that becomes visible brings its failing check along.
        register(server, 1, "secret", "crowded", "critical")
        must(server, "PUT", "catalog/register", {"Node": "crowded", "Address": "192.0.2.1", "Service": {
            "ID": "i1", "Service": "web", "Tags": ["pod-1"]}})
        register(server, 3, "web", "crowded")
        expect(3, "web", True)
        expect(1, "web", False)
        must(server, "PUT", "catalog/deregister", {"Node": "crowded", "CheckID": "c1"})
        expect(1, "web", True)
        secured.set_rules(server, token, secured.READS + 'service "web" { policy = "deny" }')
        expect(1, "web", False)
        expect(0, "secret", True)

    def test_cached_reads_follow_changes_and_permissions(self):
        server = secured.start_server(self.cluster)
        for number in range(100):
            register(server, number)
        register(server, 7, "Web", Tags=["pod-7", "Blue"])
        rules = 'service_prefix "" { policy = "read" } node_prefix "node-1" { policy = "read" }'
        first, second = (secured.make_token(server, rules) for _ in range(2))

        def read(path, token):
            _, found, headers = call(server, "GET", path, token=token)
            return [each["Service"]["ID"] for each in found], "X-Consul-Results-Filtered-By-ACLs" in headers
        self.assertEqual(len(read("health/service/web", MANAGER)[0]), 100)
        self.assertEqual(read("health/service/web", ""), ([], False))
        self.assertEqual(read("health/service/web?tag=BLUE", MANAGER), (["i7"], False))
        self.assertEqual(read("health/service/web?tag=none", first), ([], True))
        seen = read("health/service/web?passing", first)
        self.assertEqual((len(seen[0]), seen[1]), (11, True))
        encoded = server.metric("pharos_http_encoded_total", MANAGER)
        for _ in range(20):
            self.assertEqual(read("health/service/web?passing", second), seen)
        self.assertLess(server.metric("pharos_http_encoded_total", MANAGER) - encoded, 8, "once for each thread at most")
        register(server, 1, status="critical")
        self.assertEqual(read("health/service/web?passing", second)[0], seen[0][1:])
        self.assertEqual([check["CheckID"] for check in must(server, "GET", "health/state/critical")], ["c1"])
        services = must(server, "GET", "catalog/services")
        self.assertEqual((services["Web"], len(services["web"])), (["Blue", "pod-7"], 99))
        secured.revoke(server, second)
        self.assertEqual(call(server, "GET", "health/service/web?passing", token=second)[0], 403)

    def test_a_client_saves_only_changes_and_starts_from_them(self):
        server = secured.start_server(self.cluster, acl={})
        for number in range(100):
            register(server, number, Meta={"padding": "x" * 500})
        client = self.start_client()
        client.stop()
        image = client.folder / "data/replica/catalog"
        written = image.stat()
        for number in 100, 101:
            client.start()
            register(server, number)
            until(lambda: client.addresses(f"pod-{number}.web.service.consul"), "the change arrives")
            client.stop()
        self.assertEqual(image.stat().st_ino, written.st_ino)
        # The time is that of its last confirmation, converted from the monotonic clock.
        self.assertAlmostEqual(image.stat().st_mtime, written.st_mtime, delta=0.5)
        server.kill()
        client.start()
        for number in 0, 100, 101:
            until(lambda: client.addresses(f"pod-{number}.web.service.consul"), "it answers from its disk")

    def test_a_client_that_is_behind_resumes_after_the_server_restarts(self):
        server = secured.start_server(self.cluster, acl={})
        client = self.start_client()
        client.stop()
        for number in range(5):
            register(server, number)
        server.stop()
        server.start()
        client.start()
        until(lambda: len(client.addresses("pod-4.web.service.consul")) == 1, "the client catches up")
        until(server.leader, "the server serves HTTP")
        self.assertEqual(server.metric("pharos_stream_resumed_total", MANAGER), 1)

    def test_every_change_reaches_followers_that_get_messages_at_intervals(self):
        secured.start_server(self.cluster, acl={}, limits={"rpc_max_conns_per_client": 0})
        client = self.start_client()
        followers = subprocess.run([support.BUILD / "bench/followers/followers", f"{SERVER_IP}:8300", "400"],
                                   input="wait 60\nwrite 100 2\n", capture_output=True, text=True, timeout=100, check=True)
        started, written = map(json.loads, followers.stdout.splitlines())
        self.assertEqual((written["written"], written["missing"], written["in_step"]), (200, 0, 400))
        self.assertLess(written["messages"] - started["messages"], 400 * 200, "changes share messages")
        until(lambda: client.addresses("load-0.service.consul"), "the real agent has them too")


if __name__ == "__main__":
    namespace.enter()
    support.main()
