"""What a client agent knows and does after a crash, before it reaches a server."""
import socket
import unittest

from tests import support
from tests.support import Cluster, secured, until
from tests.support.secured import CLIENT_IP, MANAGER, SERVER_IP, call, must


class CrashedClient(unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(Cluster())
        self.server = secured.start_server(cluster)
        self.client = cluster.start("client", CLIENT_IP, retry_join=[SERVER_IP], acl=secured.deny(agent=MANAGER, dns=MANAGER))
        cluster.wait_ready([self.client])
        until(lambda: self.client.metric("pharos_replica_kept_total", MANAGER), "the first save")

    def test_revocations_are_appended_and_hold(self):
        changes = self.client.folder / "data/replica/changes"
        tokens = [must(self.server, "PUT", "acl/token", {}) for _ in range(4)]
        for token in tokens[1:]:
            secured.revoke(self.server, token["SecretID"])
            until(lambda: changes.exists() and changes.read_bytes().count(token["AccessorID"].encode()) == 2, "the deletion is saved")
        self.client.kill()
        self.server.kill()
        self.client.start(performance={"rpc_hold_timeout": "100ms"})
        until(lambda: call(self.client, "GET", "agent/services", token=tokens[0]["SecretID"])[0] == 200, "the remaining token")
        for token in tokens[1:]:
            self.assertIn("Cannot verify the ACL token", call(self.client, "GET", "agent/services", token=token["SecretID"])[1])

    def test_a_check_that_the_copy_lacks_runs_at_once_unless_it_must_pass_twice(self):
        service = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.client.kill()
        self.server.kill()
        check = {"tcp": f"127.0.0.1:{service.getsockname()[1]}", "interval": "100000h"}
        self.client.start(services=[{"name": "web", "token": MANAGER, "check": check},
                                    {"name": "wary", "token": MANAGER, "check": {**check, "success_before_passing": 2}}])
        until(lambda: self.client.addresses("web.service.consul") == [CLIENT_IP], "the service is in DNS")
        until(lambda: self.client.metric("pharos_check_runs_total", MANAGER) == 1, "only its check has run")


class CrashedOnDemandAgent(unittest.TestCase):
    def test_changes_and_revocations_are_appended_and_hold(self):
        cluster = self.enterContext(Cluster())
        server = secured.start_server(cluster)
        for number in range(100):
            must(server, "PUT", "catalog/register", {"Node": f"host-{number}", "Address": f"10.2.0.{number}",
                                                     "Service": {"Service": "large", "Tags": [f"t{number}"]}})
        tokens = [must(server, "PUT", "acl/token", {}) for _ in range(16)]
        client = cluster.start("client", CLIENT_IP, retry_join=[SERVER_IP], catalog_replica="on-demand", prefetch_services=["large"],
                               acl=secured.deny(agent=MANAGER, dns=MANAGER))
        cluster.wait_ready([client])
        image, changes = client.folder / "data/replica/parts", client.folder / "data/replica/part-changes"

        def times_saved(text):
            return sum(file.read_bytes().count(text.encode()) for file in (image, changes) if file.exists())

        until(lambda: times_saved("host-99") and times_saved(tokens[0]["AccessorID"]), "the whole cache is saved")
        whole = image.read_bytes()
        must(server, "PUT", "catalog/register", {"Node": "host-7", "Address": "10.3.0.7"})
        must(server, "PUT", "catalog/deregister", {"Node": "host-8"})
        until(lambda: client.addresses("t8.large.service.consul") == [], "the changes have arrived")
        for token in tokens[1:]:
            secured.revoke(server, token["SecretID"])
            until(lambda: times_saved(token["AccessorID"]) == 2, "the deletion is saved")
        self.assertEqual(image.read_bytes(), whole)
        self.assertEqual(times_saved("host-99"), 1)
        client.kill()
        server.kill()
        client.start(performance={"rpc_hold_timeout": "100ms"})
        until(lambda: call(client, "GET", "agent/services", token=tokens[0]["SecretID"])[0] == 200, "the remaining token")
        for token in tokens[1:]:
            self.assertIn("Cannot verify the ACL token", call(client, "GET", "agent/services", token=token["SecretID"])[1])
        self.assertEqual([client.addresses(f"t{number}.large.service.consul") for number in (7, 8, 9)], [["10.3.0.7"], [], ["10.2.0.9"]])


if __name__ == "__main__":
    support.main()
