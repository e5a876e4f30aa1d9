"""What becomes of a server whose disk fails, or is full, and of its cluster."""
import os
import pathlib
import subprocess
import tempfile
import unittest

from tests import support
from tests.support import Cluster, disks, namespace, until


class FailingDisk(unittest.TestCase):
    def test_a_server_whose_disk_fails_follows_the_leader_until_it_works_again(self):
        with tempfile.TemporaryDirectory() as folder:
            library, flag = f"{folder}/eio.so", pathlib.Path(folder) / "eio"
            subprocess.run(["gcc", "-shared", "-fPIC", "-o", library,
                            str(support.ROOT / "tests/support/eio.c")], check=True)
            with Cluster.of_servers(3, start=False) as cluster:
                failing = cluster[0]
                failing.env = {"LD_PRELOAD": library, "EIO_FILE": str(flag)}
                for server in cluster:
                    server.start()
                cluster.wait_ready()
                self.assertEqual(cluster[1].catalog_register("web", 1), 200)
                failing.configure(services=[{"name": "reloaded", "address": "192.0.2.1"}])
                self.assertEqual(failing.ask("PUT", "agent/reload").status, 200)
                flag.touch()
                others = [cluster[1], cluster[2]]
                until(lambda: others[0].catalog_register("web", 2) == 200, "changes are taken")
                failing.wait_for_log("follows the leader in memory")
                failing.wait_for_log("Input/output error")
                for port in range(3, 20):
                    until(lambda: others[port % 2].catalog_register("web", port) == 200, "changes are taken")
                until(lambda: failing.dig("web.service.consul", "SRV").rdata()[0].split()[2] == "19", "its answers follow")
                self.assertIn("reloaded", failing.get("agent/services"))
                self.assertEqual(failing.ask("GET", "status/ready").status, 503)
                flag.unlink()
                until(lambda: failing.ask("GET", "status/ready").status == 200, "it stores again", 90)
                cluster.wait_ready(seconds=30)
                self.assertEqual(failing.port_of("web"), 19)
                self.assertIn("reloaded", failing.get("agent/services"))


class Repair(unittest.TestCase):
    def test_a_failed_disk_is_unmounted_and_mounted_under_a_running_server(self):
        with disks.Disk() as disk, Cluster.of_servers(1, config={"data_dir": f"{disk.path}/data"}) as cluster:
            server = cluster[0]
            self.assertEqual(server.catalog_register("web", 1), 200)
            disk.remount("abort")
            self.assertNotEqual(server.catalog_register("other", 1), 200)
            until(lambda: subprocess.run(["umount", "-q", disk.path], check=False).returncode == 0, "it has closed its files")
            reply = server.ask("PUT", "agent/service/register", {"Name": "late", "Address": "192.0.2.1"})
            self.assertIn("no longer mounted", reply.text)
            until(lambda: "no longer mounted" in server.get("agent/self")["Stats"]["troubles"]["Cannot write the Raft log to disk"],
                  "it has tried its log", 60)
            self.assertEqual(list(disk.path.iterdir()), [])
            self.assertEqual(server.port_of("web"), 1)
            disk.__enter__()
            until(lambda: server.catalog_register("web", 2) == 200, "changes are taken", 60)
            server.stop()
            server.start()
            until(lambda: "late" in server.get("agent/services"), "the registration was stored")


class RecoveredByRoot(unittest.TestCase):
    def test_the_service_can_read_what_the_command_has_written(self):
        if not namespace.is_real_root():
            self.skipTest("takes root and another user")
        nobody = 65534
        with Cluster.of_servers(1, start=False) as cluster:
            server = cluster[0]
            for path in (pathlib.Path(cluster.folder), server.folder):
                os.chmod(path, 0o755)
                os.chown(path, nobody, nobody)
            server.prefix = ["setpriv", f"--reuid={nobody}", f"--regid={nobody}", "--clear-groups"]
            server.start()
            cluster.wait_ready()
            self.assertEqual(server.catalog_register("web", 1), 200)
            data = server.folder / "data"
            status, said = server.cli("snapshot", "save", str(data / "backup"))
            self.assertEqual(status, 0, said)
            server.stop()
            status, said = server.cli("operator", "raft", "recover", f"-data-dir={data}", "-yes")
            self.assertEqual(status, 0, said)
            owners = {path.stat().st_uid for path in [data, *data.rglob("*")]}
            self.assertEqual(owners, {nobody})
            server.start()
            until(lambda: server.port_of("web") == 1, "it leads again")


class FullDisk(unittest.TestCase):
    def test_changes_are_refused_while_the_disk_is_full_and_taken_again_later(self):
        with disks.Disk() as disk, Cluster.of_servers(1, config={"data_dir": f"{disk.path}/data"}) as cluster:
            server = cluster[0]
            self.assertEqual(server.catalog_register("web", 1), 200)
            ballast = disks.fill(disk.path)
            replies = (server.ask("PUT", f"kv/fill/{i}", "x" * 30000) for i in range(1000))
            # A write that was in the log when the disk ran out has an unknown outcome instead.
            refused = next((reply for reply in replies if reply.status == 429), None)
            self.assertIsNotNone(refused)
            self.assertRegex(refused.text, "full disks|No space left")
            self.assertEqual(server.port_of("web"), 1)
            self.assertTrue(server.dig("web.service.consul").answer)
            ballast.unlink()
            until(lambda: server.catalog_register("web", 2) == 200, "changes are taken", 30)
            self.assertEqual(server.port_of("web"), 2)


if __name__ == "__main__":
    namespace.enter()
    support.main()
