"""A server comes back with the disk of an earlier day, as from the snapshot of a virtual machine. Other
servers give it what it lacks; clients of the only server follow it, and report the loss."""
import shutil
import subprocess
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, until


def save_disk(server):
    server.kill()
    shutil.copytree(server.folder / "data", server.folder / "backup")


def restore_disk(server):
    server.kill()
    shutil.rmtree(server.folder / "data")
    (server.folder / "backup").rename(server.folder / "data")


class OneOfThree(unittest.TestCase):
    def test_it_gets_again_what_it_had_acknowledged(self):
        cluster = self.enterContext(Cluster())
        three = cluster.start_three_servers()
        leader = until(lambda: three[0].get("status/leader"), "one leads")
        server = next(each for each in three if leader != f"{each.address}:8300")
        save_disk(server)
        server.start()
        for i in range(20):
            node = {"Node": f"node-{i}", "Address": "10.0.0.1"}
            until(lambda: server.ask("PUT", "catalog/register", node).status == 200, "it is taken")
        restore_disk(server)
        server.start()
        until(lambda: server.addresses("node-19.node.consul"), "it has caught up", 60)


class TheOnlyServer(unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(Cluster())
        self.server = cluster.add("server", "127.0.0.2", **SERVER)
        self.start_server()
        self.add_nodes("kept", 1)
        save_disk(self.server)
        self.start_server()
        self.client = cluster.start("app", "127.0.0.10", retry_join=["127.0.0.2"], services=[{"name": "web"}])
        until(lambda: self.client.addresses("web.service.consul"), "the client follows")
        self.add_nodes("lost", 40)
        until(lambda: self.client.addresses("lost-39.node.consul"), "the client has the changes")

    def start_server(self):
        self.server.start()
        until(lambda: self.server.get("status/leader"), "it leads")

    def add_nodes(self, name, count):
        for i in range(count):
            node = {"Node": f"{name}-{i}", "Address": "10.0.0.1"}
            self.assertEqual(self.server.ask("PUT", "catalog/register", node).status, 200)

    def check_followed_and_reported(self):
        for agent in self.client, self.server:
            until(lambda: "Warning: The cluster has lost changes" in agent.cli("status", one_line=True)[1], f"{agent.name} says so", 60)
        until(lambda: self.client.addresses("new-0.node.consul"), "what is new", 60)
        self.assertEqual(self.client.dig("lost-39.node.consul").status, "NXDOMAIN")
        self.assertEqual(self.client.addresses("kept-0.node.consul"), ["10.0.0.1"])
        until(lambda: self.server.addresses("web.service.consul"), "the client's service")

    def test_its_log_is_shorter_than_the_clients(self):
        seen = self.client.folder / "nodes"
        watch = subprocess.Popen([support.PHAROS, "watch", "-http-addr=127.0.0.10:8500", "-type=nodes", f"cat >{seen}"])
        self.addCleanup(watch.wait)
        self.addCleanup(watch.kill)
        until(lambda: "lost-39" in seen.read_text(), "the watch waits")
        restore_disk(self.server)
        self.start_server()
        self.add_nodes("new", 1)
        self.check_followed_and_reported()
        until(lambda: "new-0" in seen.read_text(), "the watch is told")

    def test_its_log_has_grown_past_the_copy_on_a_clients_disk(self):
        self.client.stop()
        restore_disk(self.server)
        self.start_server()
        self.add_nodes("new", 80)
        self.client.start()
        self.check_followed_and_reported()


class Snapshot(unittest.TestCase):
    def test_what_has_ended_since_it_was_saved_soon_leaves_dns_again(self):
        cluster = self.enterContext(Cluster())
        server = cluster.start("server", "127.0.0.2", **SERVER)
        app, gone = (cluster.start(name, f"127.0.0.{i}", retry_join=["127.0.0.2"], services=[
            {"name": "web", "check": {"ttl": "1h", "status": "passing"}}]) for name, i in (("app", 10), ("gone", 11)))
        until(lambda: len(server.addresses("web.service.consul")) == 2, "both instances")
        backup = f"{cluster.folder}/backup"
        self.assertEqual(server.cli("snapshot", "save", backup, one_line=True)[0], 0)
        self.assertEqual(app.ask("PUT", "agent/check/fail/service:web").status, 200)
        self.assertEqual(gone.cli("leave", one_line=True)[0], 0)
        gone.wait_exit(60)
        self.assertEqual(server.cli("snapshot", "restore", backup, one_line=True)[0], 0)
        until(lambda: server.dig("web.service.consul").status == "NXDOMAIN", "neither is answered", 35)


if __name__ == "__main__":
    namespace.enter()
    support.main()
