"""What somebody sees who starts an agent for the first time, and what a start script can rely on."""
import json
import pathlib
import re
import socket
import subprocess
import tempfile
import time
import unittest

from tests import support
from tests.support import Agent, http_client, namespace, until, wire

namespace.enter()


class FirstRun(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def launch(self, **config):
        """A server with the usual ports."""
        self.agent = Agent({"server": True, "bind_addr": "127.0.0.1", "data_dir": "data", "log_level": "DEBUG", **config},
                           mode="plain", folder=self.folder, env={"HOME": str(self.folder / "home")})
        self.file = self.agent.config_path
        self.agent.log_path.unlink(missing_ok=True)
        self.addCleanup(self.agent.start().close)

    def start(self, **config):
        self.launch(**config)
        until(lambda: "Pharos agent running" in self.agent.log(), "the agent runs", 20)
        return self.agent.log()

    def stop(self):
        self.agent.kill()

    def run_command(self, *words):
        return subprocess.run([support.PHAROS, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              cwd=self.folder, check=False)

    def doctor(self):
        return json.loads(self.run_command("doctor", "-format=json", "-config-file", self.file).stdout)

    def test_once_http_accepts_a_connection_dns_answers_and_the_reverse(self):
        for first in [8500, 8600] * 4:
            self.launch(bootstrap=True, addresses={"dns": "0.0.0.0"}, ports={"grpc": 8502})
            deadline = time.monotonic() + 20
            while time.monotonic() < deadline:
                with socket.socket() as probe:
                    if probe.connect_ex(("127.0.0.1", first)) == 0:
                        break
            # Not the address that a reply would come from by default.
            with wire.udp(8600, "127.0.0.2") as asker:
                asker.settimeout(20)
                asker.send(wire.query("consul", "SOA"))
                self.assertTrue(wire.Head(asker.recv(512)).has(wire.QR))
            for port in 8500, 8502, 8600:
                socket.create_connection(("127.0.0.1", port), 20).close()
            self.stop()

    def test_the_banner_comes_whole_before_the_log_and_is_true(self):
        key = self.run_command("keygen").stdout.strip()
        self.start(bootstrap=True, encrypt=key)
        # A change of the keyring writes it to disk.
        self.assertEqual(self.run_command("keyring", "-install", self.run_command("keygen").stdout.strip()).returncode, 0)
        self.stop()
        banner, _, log = self.start(bootstrap=True, addresses={"dns": "0.0.0.0"}).partition("==> Log data will now")
        self.assertRegex(banner, r"\A==> Starting Pharos agent\.\.\.\n( +[A-Za-z ]+: .*\n)+\n\Z")
        self.assertRegex(banner, r"Client Addr: \[127\.0\.0\.1\] .*\n +DNS Addr: \[0\.0\.0\.0\]")
        self.assertIn("Gossip: true", banner, "the keyring on disk is in use")
        self.assertRegex(log, r"\[INFO\]")

    def test_a_tilde_is_the_home_directory(self):
        self.start(bootstrap=True, data_dir="~/pharos/data", pid_file="~/pharos/pid")
        self.assertTrue((self.folder / "home/pharos/data/node-id").exists())
        self.assertTrue((self.folder / "home/pharos/pid").exists())
        self.assertFalse((self.folder / "~").exists())

    def test_an_existing_directory_named_tilde_stays_in_use(self):
        first = self.start(bootstrap=True, data_dir="./~/data")
        self.stop()
        second = self.start(bootstrap=True, data_dir="~/data")
        self.assertIn(re.search("Node ID: .*", first)[0], second)
        self.assertRegex(second, r'\[WARN\].*data_dir is "~/data"')

    def test_doctor_names_a_missing_bootstrap_expect_first(self):
        for acl in {"enabled": False}, {"enabled": True, "default_policy": "deny"}:
            with self.subTest(acl):
                self.start(acl=acl)
                findings = self.doctor()
                self.stop()
                self.assertIn("bootstrap_expect", findings[0]["What"], findings)

    def test_an_unknown_subcommand_is_named_with_the_nearest(self):
        run = self.run_command("operator", "raft", "list-peer")
        self.assertEqual(run.returncode, 127)
        self.assertEqual(run.stdout.splitlines()[0], 'Unknown command "pharos operator raft list-peer"; '
                                                     'did you mean "pharos operator raft list-peers"?')

    def test_absent_certificates_pass_validate_but_not_the_start(self):
        self.launch(ports={"https": 8501}, cert_file="/absent/cert.pem", key_file="/absent/key.pem")
        self.assertEqual(self.agent.wait_exit(20), 1)
        self.assertIn("/absent/cert.pem", self.agent.log())
        run = self.run_command("validate", self.file)
        self.assertEqual(run.returncode, 0, run.stdout)
        self.assertIn("/absent/cert.pem", run.stdout)

    def test_a_host_name_without_recursors_is_reported(self):
        for name, text in ("resolv.conf", "nameserver 127.0.0.1\n"), ("nsswitch.conf", "hosts: dns\n"):
            (self.folder / name).write_text(text)
            namespace.put_over(f"/etc/{name}", self.folder / name)
            self.addCleanup(namespace.take_off, f"/etc/{name}")
        self.start(bootstrap=True, ports={"dns": 53})
        client = http_client.Client(8500)
        for name, address in ("alias", "web.service.consul"), ("web", "10.0.0.1"), ("db", "pg.example"):
            self.assertEqual(client.put("agent/service/register", {"Name": name, "Address": address}).status, 200)

        def findings():
            return [finding["What"] for finding in self.doctor() if finding["Name"] == "host-name"]

        self.assertRegex(until(findings, "doctor names it", 20)[0], "db .*pg.example.*recursors")
        self.agent.wait_for_log("service=db host=pg.example")
        self.assertRegex(self.agent.log(), r"\[WARN\].*recursors: service=db host=pg.example more_services=0")
        client.put("agent/service/deregister/db")
        until(lambda: not findings(), "doctor no longer names it", 20)


support.main()
