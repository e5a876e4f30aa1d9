"""`pharos takeover` when it must refuse, when it fails, and when it is killed. Each test has a node of its own."""
import contextlib
import itertools
import json
import os
import pathlib
import signal
import socket
import subprocess
import unittest

from tests import support
from tests.support import PHAROS, SERVER, Cluster, namespace, until
from tests.support.consul import Consul, Denials, following
from tests.support.secured import must

OLD, NEW = "127.0.0.2", "127.0.0.3"
# A repeated move must not race with the detection of a failure.
PATIENT = {"gossip_lan": {"suspicion_mult": 100}}
CLUSTERS = [f"-from={OLD}:8500", f"-http-addr={NEW}:8500"]


class Takeover(unittest.TestCase):
    numbers = itertools.count(10)

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster())
        cls.old = cls.cluster.start("consul-1", OLD, kind=Consul, **SERVER, **PATIENT)
        cls.new = cls.cluster.start("pharos-1", NEW, **SERVER, **PATIENT)
        for server in cls.old, cls.new:
            until(lambda: server.get(f"health/node/{server.name}"), "the server is registered", 60)
        cls.enterClassContext(following(["import", *CLUSTERS, "-agent-nodes", "-follow"], cls.cluster.folder, "there"))
        cls.back = cls.enterClassContext(following(["import", f"-from={NEW}:8500", f"-http-addr={OLD}:8500", "-only=agents", "-follow"],
                                                   cls.cluster.folder, "back"))

    def start_node(self, **config):
        number = next(self.numbers)
        self.node = self.cluster.start(f"node-{number}", f"127.0.0.{number}", kind=Consul, retry_join=[OLD], **PATIENT, **config)
        self.addCleanup(self.node.close)
        self.enterContext(socket.create_server((self.node.address, 5432), backlog=1000))
        self.service = f"db-{number}"
        until(lambda: self.old.get(f"health/node/{self.node.name}"), "the node has joined", 60)
        self.node.register(self.service, Check={"TCP": f"{self.node.address}:5432", "Interval": "2s"})
        self.denials = Denials([self.old, self.new], [f"{self.service}.service.consul", f"{self.node.name}.node.consul"])
        self.enterContext(self.denials)

    def command(self, *words):
        return [PHAROS, "takeover", *CLUSTERS, *self.node.move_options(), *words]

    def takeover(self, *words, status=0):
        done = subprocess.run(self.command(*words), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        self.assertEqual(done.returncode, status, done.stdout)
        return done.stdout

    def assert_runs(self, program):
        self.assertEqual(list(self.node.pids()), [program])
        self.assertEqual(self.denials.found, [], self.old.log(40))

    def test_it_refuses_a_move_that_cannot_succeed(self):
        self.start_node()
        self.assertIn("can move", self.takeover("-dry-run"))
        self.assertFalse(self.node.etc.exists())
        self.assertIn("only client agents move", self.takeover("-node=consul-1", status=1))
        self.assertIn("expected a server of Pharos", self.takeover(f"-http-addr={OLD}:8500", status=1))
        for text, error in {'encrypt = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="': "another gossip key",
                            'node_name = "other"': "changes node_name", "nonsense = 1": "own.hcl:1",
                            'log_file = "/missing/log"': "log_file /missing/log", 'pid_file = "/missing/pid"': "pid_file /missing/pid",
                            'addresses { http = "unix:///missing/api" }': "socket /missing/api"}.items():
            (self.node.etc / "own.hcl").write_text(text)
            self.assertIn(error, self.takeover(status=1))
        (self.node.etc / "own.hcl").unlink()
        [stored] = (self.node.folder / "data/services").iterdir()
        stored.write_text('{"Service": {"Service": "a", "New": 1}}')
        self.assertIn(f"cannot carry over {stored}", self.takeover(status=1))
        stored.write_text("\0\0")
        self.assertIn(f"Would end: service {self.service}", self.takeover(status=1))
        self.node.write("conf.d/check.json", {"check": {"name": "new", "ttl": "1h"}})
        self.assertIn("run `consul reload` first", self.takeover("-force", status=1))
        self.assertTrue(self.node.running)
        self.assertEqual(list(self.node.etc.iterdir()), [])

    def test_it_ends_a_lock_only_if_told_to_and_keeps_the_remaining_ttl(self):
        self.start_node()
        session = must(self.node, "PUT", "session/create", {"Name": "job", "Checks": [], "NodeChecks": []}, "")["ID"]
        self.assertTrue(must(self.node, "PUT", f"kv/job/leader?acquire={session}", "me", ""))
        self.assertIn(f"Would end: session {session} (job), and its lock on job/leader", self.takeover(status=1))
        must(self.node, "PUT", "agent/check/register", {"Name": "beat", "TTL": "1h", "Status": "passing"}, "")
        must(self.node, "PUT", "agent/check/pass/beat", token="")
        [state] = (self.node.folder / "data/checks/state").iterdir()
        expires = json.loads(state.read_text())["Expires"]
        self.takeover("-force")
        self.assertEqual(self.old.get(f"session/node/{self.node.name}"), [])
        [state] = (self.node.folder / "pharos/checks/state").glob("*.json")
        self.assertEqual(json.loads(state.read_text())["ExpiresUnixMs"], (expires + 1) * 1000)
        self.assertIn("runs Pharos", self.takeover())
        self.assert_runs("pharos")

    def test_going_back_lists_the_steered_names(self):
        self.start_node()
        self.takeover()
        for name, fields in {"alias": {"Redirect": {"Service": "db"}}, "plain": {"Subsets": {"all": {}}}}.items():
            must(self.new, "PUT", "config", {"Kind": "service-resolver", "Name": name, **fields}, "")
            self.addCleanup(must, self.new, "DELETE", f"config/service-resolver/{name}", token="")
        self.assertRegex(self.takeover("-undo", "-dry-run"), r"(?s)only their own healthy instances: alias\n.*can go back")

    def test_consul_is_put_back_if_pharos_does_not_start(self):
        self.start_node()
        self.enterContext(socket.create_server((self.node.address, 8502)))
        self.node.etc.mkdir()
        (self.node.etc / "own.hcl").write_text("ports { grpc = 8502 }")
        self.assertRegex(self.takeover(status=1), r"(?s)Pharos has stopped.*8502.*runs Consul again")
        self.assert_runs("consul")
        self.assertEqual([each.name for each in self.node.etc.iterdir()], ["own.hcl"])
        self.assertEqual(list((self.node.folder / "pharos").iterdir()), [])

    def test_consul_is_put_back_if_a_slow_check_fails_under_pharos(self):
        script = "sleep 3; ! grep -q pharos /proc/$PPID/comm || exit 2"
        self.start_node(enable_local_script_checks=True, services=[
            {"name": "picky", "check": {"args": ["sh", "-c", script], "interval": "1s", "status": "passing"}},
            {"name": "beating", "check": {"ttl": "1h"}}])
        must(self.node, "PUT", "agent/check/pass/service:beating", token="")
        with Denials([self.old, self.new], ["beating.service.consul"]) as denials:
            output = self.takeover(status=1)
        self.assertRegex(output, r"(?s)the check service:picky was passing, but is critical.*runs Consul again")
        self.assertEqual(denials.found, [])
        self.assertEqual(self.denials.found, [], self.old.log(40))

    def test_consul_is_put_back_if_a_check_gets_better(self):
        self.start_node(enable_local_script_checks=True, services=[
            {"name": "primary", "check": {"args": ["sh", "-c", "grep -q pharos /proc/$PPID/comm && exit 1; exit 2"], "interval": "1s"}}])
        self.assertRegex(self.takeover(status=1), r"(?s)service:primary was critical, but is warning.*runs Consul again")
        self.assertEqual([server.addresses("primary.service.consul") for server in (self.old, self.new)], [[], []])

    def test_it_lists_what_pharos_would_not_do(self):
        self.start_node(telemetry={"statsite_address": "127.0.0.1:1"}, services=[
            {"name": "api", "port": 80, "connect": {"sidecar_service": {}}}, {"name": "native", "port": 81, "connect": {"native": True}}])
        self.assertRegex(self.takeover("-dry-run", status=1), r"traffic of api-sidecar-proxy.*\n.*traffic of native.*\n.*statsite_address")
        self.assertIn("can move", self.takeover("-dry-run", "-force"))
        self.assertIn("for Pharos alone", self.takeover("-dry-run", f"-config-dir={self.node.config_path.parent}", status=1))

    def test_accepting_one_loss_ends_no_lock(self):
        self.start_node(telemetry={"statsite_address": "127.0.0.1:1"})
        self.assertIn("add -accept=metrics for", self.takeover("-dry-run", status=1))
        self.assertIn("expected one of", self.takeover("-accept=metric", status=1))
        session = must(self.node, "PUT", "session/create", {"Name": "job"}, "")["ID"]
        self.assertIn("add -accept=locks for", self.takeover("-accept=metrics", status=1))
        must(self.node, "PUT", f"session/destroy/{session}", token="")
        self.takeover("-accept=metrics")
        self.assert_runs("pharos")

    def test_pharos_is_put_back_if_consul_does_not_start(self):
        self.start_node()
        self.takeover()
        (self.node.folder / "pharos/raft").mkdir()
        self.assertIn("only client agents go back", self.takeover("-undo", "-force", status=1))
        (self.node.folder / "pharos/raft").rmdir()
        self.enterContext(socket.create_server((self.node.address, 8502)))
        self.node.configure(ports={"grpc": 8502})
        (self.node.etc / "own.hcl").write_text("ports { grpc = -1 }")
        self.assertRegex(self.takeover("-undo", status=1), r"(?s)Consul has stopped.*8502.*runs Pharos again")
        self.assert_runs("pharos")

    def kill_after(self, text, *words):
        """Kills the command and its worker as soon as it has printed the text."""
        with subprocess.Popen(self.command(*words), stdout=subprocess.PIPE, text=True) as command:
            self.assertTrue(any(text in line for line in command.stdout), text)
            for worker in pathlib.Path(f"/proc/{command.pid}/task/{command.pid}/children").read_text().split():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(worker), signal.SIGKILL)

    def test_going_back_keeps_ttl_results_that_the_import_has_not_copied(self):
        self.start_node(services=[{"name": "beating", "check": {"ttl": "1h", "status": "passing"}}])
        must(self.node, "PUT", "agent/check/register", {"Name": "late", "ServiceID": "beating", "TTL": "1h"}, "")
        self.takeover()
        self.back.send_signal(signal.SIGSTOP)
        self.addCleanup(self.back.send_signal, signal.SIGCONT)
        must(self.node, "PUT", "agent/check/fail/service:beating", token="")
        must(self.node, "PUT", "agent/check/pass/late", token="")
        self.takeover("-undo")
        checks = must(self.node, "GET", "agent/checks", token="")
        self.assertEqual([checks[name]["Status"] for name in ("service:beating", "late")], ["critical", "passing"])

    def test_it_can_be_repeated_after_it_was_killed(self):
        self.start_node()
        self.kill_after("Replacing")
        self.kill_after("Comparing")
        until(lambda: "serfHealth" in [each["CheckID"] for each in self.new.get(f"health/node/{self.node.name}")], "Pharos has joined")
        # As an import writes whose request was already on its way.
        must(self.new, "PUT", "catalog/register", {"Node": self.node.name, "Address": self.node.address, "Check": {
            "CheckID": "imported-serfHealth", "Name": "Serf Health Status", "Status": "passing"}}, "")
        self.takeover("-timeout=45s")  # Less than the agent's full sync.
        self.assert_runs("pharos")
        self.kill_after("Replacing", "-undo")
        self.kill_after("Waiting", "-undo")
        self.takeover("-undo")
        self.assert_runs("consul")
        self.assertIn("Nothing to undo", self.takeover("-undo"))

    def test_the_move_goes_on_without_the_command(self):
        self.start_node()
        with subprocess.Popen(self.command(), stdout=subprocess.PIPE, text=True) as command:
            self.assertTrue(any("Replacing" in line for line in command.stdout))
            command.kill()
        until(lambda: "is_finished: true" in (self.node.etc / "takeover/journal").read_text(), "the move ends", 120)
        self.assert_runs("pharos")


if __name__ == "__main__":
    namespace.enter()
    support.main()
