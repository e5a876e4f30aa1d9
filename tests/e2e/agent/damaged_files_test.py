"""The files of data_dir outside raft/, emptied, truncated, flipped and removed, on a server and on a client agent."""
import base64
import json
import shutil
import unittest

from tests import support
from tests.support import Cluster, disks, namespace, secured, until
from tests.support.secured import CLIENT_IP, SERVER_IP, SERVER_NAME, VERIFY

ADDRESS = "192.0.2.10"
DAMAGES = disks.damages(ADDRESS)  # A file with another address is still well-formed.


def files_in(folder):
    return [path for path in folder.rglob("*") if path.is_file() and path.suffix != ".tmp"
            and path.relative_to(folder).parts[0] not in ("raft", "copies")]


class DamagedFiles(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.ca = secured.Authority(self.cluster.folder)
        self.common = {"encrypt": base64.b64encode(bytes(32)).decode(), **VERIFY}
        self.server = self.cluster.start("server", SERVER_IP, server=True, bootstrap=True, auto_encrypt={"allow_tls": True},
                                         **self.common, **self.ca.issue(SERVER_NAME))

    def start_client(self):
        return self.cluster.start("app", CLIENT_IP, retry_join=[SERVER_IP], auto_encrypt={"tls": True},
                                  **{**self.common, "ca_file": str(self.ca.pem), "verify_incoming": False})

    def restart(self, agent):
        """Returns once the catalog has all that the agent has loaded."""
        self.starts = getattr(self, "starts", 0) + 1
        marker = f"start-{self.starts}"
        agent.start(services=[{"name": name, "address": ADDRESS} for name in (marker, "paused", "failing", "alive")])
        until(lambda: self.server.get(f"catalog/service/{marker}") and agent.get(f"catalog/service/{marker}"), "the sync", 30)

    def fill(self, agent):
        until(agent.leader, "a leader", 30)
        agent.stop()
        self.restart(agent)
        agent.register("web", ADDRESS)
        for name in "failing", "alive":
            agent.http.put("agent/check/register", {"Name": name, "ServiceID": name, "TTL": "1h"})
        agent.http.put("agent/check/pass/alive")
        agent.http.put("agent/service/maintenance/paused?enable=true")
        self.expect(agent, web=[ADDRESS], alive=[ADDRESS])
        return agent.folder / "data"

    def expect(self, agent, **resolving):
        expected = {"paused": [], "failing": [], **resolving}
        for asked in agent, self.server:
            until(lambda asked=asked: {name: asked.addresses(f"{name}.service.consul") for name in expected} == expected,
                  f"{asked.name} answers {expected}")

    def check_each_damage(self, agent, names):
        data = self.fill(agent)
        node_id = (data / "node-id").read_text()
        for folder in data / "copies", data:
            for name, damage in DAMAGES.items():
                with self.subTest(folder=folder.name, damage=name):
                    agent.stop()
                    files = files_in(folder)
                    self.assertLessEqual(names, {path.relative_to(folder).parts[0] for path in files})
                    for path in files:
                        damage(path)
                    self.restart(agent)
                    is_removed = folder == data and name == "removed"
                    self.expect(agent, web=[] if is_removed else [ADDRESS], alive=[ADDRESS])
                    self.assertEqual((data / "node-id").read_text() == node_id, agent is self.server or not is_removed)

    def test_on_a_server(self):
        self.check_each_damage(self.server, {"node-id", "services", "checks", "maintenance", "serf"})

    def test_on_a_client(self):
        self.check_each_damage(self.start_client(),
                               {"node-id", "services", "checks", "maintenance", "serf", "replica", "auto-encrypt.pem"})

    def test_without_copies_no_instance_returns_to_dns(self):
        client = self.start_client()
        data = self.fill(client)
        client.stop()
        shutil.rmtree(data / "copies")
        for path in files_in(data):
            if path.parent.name != "replica":
                path.write_bytes(path.read_bytes().rstrip(b" "))  # Losing only its padding would not damage a file.
                DAMAGES["truncated"](path)
        self.restart(client)
        self.expect(client, web=[], alive=[], **{f"start-{self.starts}": [ADDRESS]})
        client.http.put("agent/check/pass/alive")
        self.expect(client, alive=[ADDRESS])
        self.assertIn("Cannot load the registration in services/", client.cli("status", one_line=True)[1])
        client.register("web", ADDRESS)
        self.assertNotIn("Cannot load the registration in services/", client.cli("status", one_line=True)[1])

    def test_an_unknown_damaged_check_fails_the_node_until_it_is_deregistered(self):
        data = self.fill(self.server)
        self.server.stop()
        (data / "checks" / "0123456789.json").write_text("")
        self.restart(self.server)
        self.expect(self.server, web=[])
        self.server.http.put("agent/check/deregister/damaged-check:01234567")
        self.server.stop()
        self.restart(self.server)
        self.expect(self.server, web=[ADDRESS])

    def test_what_an_older_version_changed_is_kept(self):
        data = self.fill(self.server)
        self.server.stop()
        (data / "serf" / "local.snapshot").write_text("clock: 1\nevent-clock: 1\nquery-clock: 1\n")
        next((data / "maintenance").iterdir()).unlink()
        next((data / "services").iterdir()).write_text(
            json.dumps({"ID": "web", "Body": json.dumps({"Name": "web", "Address": "192.0.2.11"})}))
        self.restart(self.server)
        self.expect(self.server, web=["192.0.2.11"], paused=[ADDRESS])


if __name__ == "__main__":
    namespace.enter()
    support.main()
