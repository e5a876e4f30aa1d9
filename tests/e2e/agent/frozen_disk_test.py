"""A client agent whose disk hangs, with its log on that disk."""
import contextlib
import subprocess
import unittest

from tests import support
from tests.support import Cluster, until
from tests.support.disks import Disk

support.use_real_timeouts()
SLOW = "The disk is slow or not responding"


@contextlib.contextmanager
def frozen(disk):
    subprocess.run(["fsfreeze", "--freeze", disk.path], check=True)
    try:
        yield
    finally:
        subprocess.run(["fsfreeze", "--unfreeze", disk.path], check=True)


def troubles(agent):
    return agent.get("/v1/agent/self")["Stats"].get("troubles", {})


class FrozenDisk(unittest.TestCase):
    def test_changes_take_effect_and_are_stored_later(self):
        with Disk(32) as disk, Cluster.of_servers(1) as cluster:
            server = cluster[0]
            ports = dict(zip(["dns", "http", "server"], support.free_ports(3)))
            client = cluster.add_on_ports(1, ports, [server.raft_address], 0, {
                "server": False, "data_dir": str(disk.path / "data"), "log_file": str(disk.path / "agent.log")})
            cluster.servers.append(client)
            client.start()
            until(client.is_ready, "the client answers")
            register = "/v1/agent/service/register"
            worker = {"Name": "worker", "Address": "192.0.2.1", "Check": {"TTL": "1h", "Status": "passing"}}
            self.assertEqual(client.ask("PUT", register, worker).status, 200)
            until(lambda: server.addresses("worker.service.consul"), "worker resolves")

            with frozen(disk):
                status, said = client.ask("PUT", register, {"Name": "late", "Address": "192.0.2.2"})
                self.assertEqual(status, 500)
                self.assertIn("in effect but not stored", said)
                self.assertEqual(client.ask("PUT", "/v1/agent/check/fail/service:worker").status, 200)
                self.assertEqual(server.catalog_register("web", 1), 200)
                until(lambda: server.addresses("late.service.consul") == ["192.0.2.2"], "the registration arrives")
                until(lambda: not server.addresses("worker.service.consul"), "the failed check arrives")
                until(lambda: client.addresses("web.service.consul"), "the client follows the catalog")
                until(lambda: str(disk.path / "data") in troubles(client).get(SLOW, ""), "the disk is named")
                until(lambda: client.metric("pharos_disk_slow") == 1, "the metric shows it")
                status, said = client.ask("PUT", "/v1/agent/reload?restart")
                self.assertNotEqual(status, 200)
                self.assertIn("Not restarting", said)

            until(lambda: SLOW not in troubles(client) and client.metric("pharos_disk_queued_writes") == 0, "all is stored")
            client.kill()
            client.start()
            until(client.is_ready, "the client answers")
            self.assertIn("late", client.get("/v1/agent/services"))
            self.assertEqual(client.get("/v1/agent/checks")["service:worker"]["Status"], "critical")


if __name__ == "__main__":
    support.main()
