"""A server comes back with the disk of an earlier day, as from the snapshot of a virtual machine. Other
servers give it what it lacks; clients of the only server give up their newer catalog."""
import pathlib
import shutil
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
import clusters
import lib
import namespace
from clusters import SERVER, wait


def save_disk(server):
    server.kill()
    shutil.copytree(server.folder / "data", server.folder / "backup")


def restore_disk(server):
    server.kill()
    shutil.rmtree(server.folder / "data")
    (server.folder / "backup").rename(server.folder / "data")


class OneOfThree(unittest.TestCase):
    def test_it_gets_again_what_it_had_acknowledged(self):
        cluster = self.enterContext(clusters.Clusters())
        three = cluster.start_three_servers()
        leader = wait(lambda: three[0].get("status/leader"), "one leads")
        server = next(each for each in three if leader != f"{each.address}:8300")
        save_disk(server)
        server.start()
        for i in range(20):
            node = {"Node": f"node-{i}", "Address": "10.0.0.1"}
            wait(lambda: server.ask("PUT", "catalog/register", node)[0] == 200, "it is taken")
        restore_disk(server)
        server.start()
        wait(lambda: server.addresses("node-19.node.consul"), "it has caught up", 60)


class TheOnlyServer(unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(clusters.Clusters())
        self.server = cluster.add("server", "127.0.0.2", **SERVER)
        self.start_server()
        self.add_nodes("kept", 1)
        save_disk(self.server)
        self.start_server()
        self.client = cluster.start("app", "127.0.0.10", retry_join=["127.0.0.2"], services=[{"name": "web"}])
        self.add_nodes("lost", 40)
        for name in "lost-39.node.consul", "web.service.consul":
            wait(lambda: self.client.addresses(name), name)

    def start_server(self):
        self.server.start()
        wait(lambda: self.server.get("status/leader"), "it leads")

    def add_nodes(self, name, count):
        for i in range(count):
            node = {"Node": f"{name}-{i}", "Address": "10.0.0.1"}
            self.assertEqual(self.server.ask("PUT", "catalog/register", node)[0], 200)

    def check_in_step(self):
        wait(lambda: self.client.addresses("new-0.node.consul"), "what is new")
        self.assertEqual(self.client.dig("lost-39.node.consul").status, "NXDOMAIN")
        self.assertEqual(self.client.addresses("kept-0.node.consul"), ["10.0.0.1"])
        wait(lambda: self.server.addresses("web.service.consul"), "the client's service")

    def test_its_log_is_shorter_than_the_clients(self):
        seen = self.client.folder / "nodes"
        watch = subprocess.Popen([lib.PHAROS, "watch", "-http-addr=127.0.0.10:8500", "-type=nodes", f"cat >{seen}"])
        self.addCleanup(watch.wait)
        self.addCleanup(watch.kill)
        wait(lambda: "lost-39" in seen.read_text(), "the watch waits")
        restore_disk(self.server)
        self.start_server()
        self.add_nodes("new", 1)
        self.check_in_step()
        wait(lambda: "new-0" in seen.read_text(), "the watch is told")

    def test_its_log_has_grown_past_the_copy_on_a_clients_disk(self):
        self.client.process.terminate()
        self.client.process.wait()
        restore_disk(self.server)
        self.start_server()
        self.add_nodes("new", 80)
        self.client.start()
        self.check_in_step()


class Snapshot(unittest.TestCase):
    def test_what_has_ended_since_it_was_saved_soon_leaves_dns_again(self):
        cluster = self.enterContext(clusters.Clusters())
        server = cluster.start("server", "127.0.0.2", **SERVER)
        app, gone = (cluster.start(name, f"127.0.0.{i}", retry_join=["127.0.0.2"], services=[
            {"name": "web", "check": {"ttl": "1h", "status": "passing"}}]) for name, i in (("app", 10), ("gone", 11)))
        wait(lambda: len(server.addresses("web.service.consul")) == 2, "both instances")
        backup = f"{cluster.path}/backup"
        self.assertEqual(server.command("snapshot", "save", backup)[0], 0)
        self.assertEqual(app.ask("PUT", "agent/check/fail/service:web")[0], 200)
        self.assertEqual(gone.command("leave")[0], 0)
        gone.process.wait()
        self.assertEqual(server.command("snapshot", "restore", backup)[0], 0)
        wait(lambda: server.dig("web.service.consul").status == "NXDOMAIN", "neither is answered", 35)


if __name__ == "__main__":
    namespace.enter()
    lib.main()
