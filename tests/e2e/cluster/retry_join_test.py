"""A join that has worked and has led to no server is not the last one."""
import pathlib
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, until


class RetryJoin(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())

    def clients(self, join):
        clients = [self.cluster.start(f"app-{i}", f"127.0.0.{i}", retry_join=join, services=[{"name": "web"}])
                   for i in (10, 11)]
        until(lambda: all("Join completed" in each.log() for each in clients), "both have joined")

    def check_found(self, server):
        until(lambda: {"app-10", "app-11"} <= {each["Name"] for each in server.get("agent/members") or []},
             "both are in the server's pool", 40)
        until(lambda: server.addresses("web.service.consul") == ["127.0.0.10", "127.0.0.11"], "their services", 40)

    def test_clients_that_find_each_other_before_the_server_starts(self):
        self.clients(["127.0.0.2", "127.0.0.10", "127.0.0.11"])
        self.check_found(self.cluster.start("server", "127.0.0.2", **SERVER))

    def test_the_servers_are_replaced_by_others_that_the_look_up_finds(self):
        found = pathlib.Path(self.cluster.folder, "servers")
        found.write_text("127.0.0.2")
        old = self.cluster.start("old", "127.0.0.2", **SERVER)
        self.clients([f"exec=cat {found}"])
        self.check_found(old)
        old.kill()
        found.write_text("127.0.0.3")
        self.check_found(self.cluster.start("new", "127.0.0.3", **SERVER))

    def test_a_client_in_the_pool_is_healthy_though_its_list_is_out_of_date(self):
        self.cluster.start("server", "127.0.0.2", **SERVER)
        app = self.cluster.start("app", "127.0.0.10", retry_join=["127.0.0.99"])
        until(lambda: "has not joined a gossip pool" in support.unwrapped(app.cli("status", one_line=True)[1]), "it is alone")
        until(lambda: app.cli("join", "127.0.0.2", one_line=True)[0] == 0, "it joins")
        until(lambda: app.cli("status", one_line=True)[0] == 0, "it is healthy")


if __name__ == "__main__":
    namespace.enter()
    support.main()
