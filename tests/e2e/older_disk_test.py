"""A server comes back with the disk of an earlier day, as from the snapshot of a virtual machine. Its clients
have a newer catalog than it has, and must give that up."""
import pathlib
import shutil
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
import clusters
import lib
import namespace
from clusters import SERVER, wait


class OlderDisk(unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(clusters.Clusters())
        self.server = cluster.add("server", "127.0.0.2", **SERVER)
        self.start_server()
        self.add_nodes("kept", 1)
        self.server.kill()
        data, backup = self.server.folder / "data", self.server.folder / "backup"
        shutil.copytree(data, backup)
        self.start_server()
        self.client = cluster.start("app", "127.0.0.10", retry_join=["127.0.0.2"], services=[{"name": "web"}])
        self.add_nodes("lost", 40)
        for name in "lost-39.node.consul", "web.service.consul":
            wait(lambda: self.client.addresses(name), name)
        self.server.kill()
        shutil.rmtree(data)
        backup.rename(data)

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
        self.start_server()
        self.add_nodes("new", 1)
        self.check_in_step()

    def test_its_log_has_grown_past_the_copy_on_a_clients_disk(self):
        self.client.process.terminate()
        self.client.process.wait()
        self.start_server()
        self.add_nodes("new", 80)
        self.client.start()
        self.check_in_step()


if __name__ == "__main__":
    namespace.enter()
    lib.main()
