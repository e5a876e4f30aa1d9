"""What becomes of a server whose disk fails, or is full, and of its cluster."""
import os
import pathlib
import subprocess
import tempfile
import unittest

from tests import support
from tests.support import Cluster, until


class FailingDisk(unittest.TestCase):
    def test_a_server_whose_disk_fails_stops_and_the_others_go_on(self):
        with tempfile.TemporaryDirectory() as folder:
            library, flag = f"{folder}/eio.so", pathlib.Path(folder) / "eio"
            subprocess.run(["gcc", "-shared", "-fPIC", "-o", library,
                            str(support.ROOT / "tests/support/eio.c"), "-ldl"], check=True)
            with Cluster.of_servers(3, start=False) as cluster:
                failing = cluster[0]
                failing.env = {"LD_PRELOAD": library, "EIO_FILE": str(flag)}
                for server in cluster:
                    server.start()
                cluster.wait_ready()
                self.assertEqual(cluster[1].catalog_register("web", 1), 200)
                flag.touch()
                others = [cluster[1], cluster[2]]
                until(lambda: others[0].catalog_register("web", 2) == 200, "changes are taken")
                self.assertEqual(failing.wait_exit(20), 1)
                self.assertIn("a write to the Raft log failed", failing.log())
                for port in range(3, 20):
                    self.assertEqual(others[port % 2].catalog_register("web", port), 200)
                flag.unlink()
                failing.start()
                cluster.wait_ready(30)
                self.assertEqual(failing.port_of("web"), 19)


class NoNamelessFiles(unittest.TestCase):
    def test_snapshots_are_written_and_read_all_the_same(self):
        with tempfile.TemporaryDirectory() as folder:
            library = f"{folder}/no_tmpfile.so"
            subprocess.run(["gcc", "-shared", "-fPIC", "-o", library,
                            str(support.ROOT / "tests/support/no_tmpfile.c"), "-ldl"], check=True)
            with Cluster.of_servers(1, start=False, config={"raft_snapshot_threshold": 16,
                                                         "raft_trailing_logs": 4}) as cluster:
                server = cluster[0]
                server.env = {"LD_PRELOAD": library}
                server.start()
                cluster.wait_ready()
                log = server.folder / "data" / "raft" / "log"
                for port in range(1, 60):
                    self.assertEqual(server.catalog_register("web", port), 200)
                until(lambda: list(log.glob("snapshot-*.meta")), "a snapshot is there")
                server.kill()
                server.start()
                until(lambda: server.port_of("web") == 59, "what was written is there")
                self.assertEqual(list(log.glob("tmp-*")), [])


class RecoveredByRoot(unittest.TestCase):
    def test_the_service_can_read_what_the_command_has_written(self):
        if os.geteuid() != 0:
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
        with tempfile.TemporaryDirectory() as folder:
            image, mount = f"{folder}/image", f"{folder}/mount"
            os.mkdir(mount)
            subprocess.run(["truncate", "-s", "120M", image], check=True)
            subprocess.run(["mkfs.ext4", "-q", "-F", image], check=True)
            if subprocess.run(["mount", "-o", "loop", image, mount], stderr=subprocess.DEVNULL,
                              check=False).returncode != 0:
                self.skipTest("mounting takes root and loop devices")
            try:
                with Cluster.of_servers(1, start=False, config={"data_dir": f"{mount}/data"}) as cluster:
                    server = cluster[0]
                    server.start()
                    cluster.wait_ready()
                    self.assertEqual(server.catalog_register("web", 1), 200)
                    ballast = pathlib.Path(mount) / "ballast"
                    subprocess.run(["dd", "if=/dev/zero", f"of={ballast}", "bs=1M"],
                                   stderr=subprocess.DEVNULL, check=False)
                    padding = {f"padding-{i}": "x" * 500 for i in range(60)}
                    refused = None
                    for i in range(8_000):
                        status, body = server.ask("PUT", "/v1/catalog/register", {
                            "Node": f"n-{i % 50}", "Address": "10.0.0.1",
                            "Service": {"Service": "fill", "Port": i % 60000 + 1, "Meta": padding}})
                        if status != 200:
                            refused = status, body
                            break
                    self.assertIsNotNone(refused, "the disk never got full")
                    self.assertIn("full", refused[1])
                    self.assertEqual(server.port_of("web"), 1)
                    self.assertTrue(support.dig(server.ports["dns"], "web.service.consul").answer)
                    ballast.unlink()
                    until(lambda: server.catalog_register("web", 2) == 200, "changes are taken", 30)
                    self.assertEqual(server.port_of("web"), 2)
            finally:
                subprocess.run(["umount", "-l", mount], check=False)


if __name__ == "__main__":
    support.main()
