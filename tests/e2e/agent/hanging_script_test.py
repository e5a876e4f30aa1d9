"""A script whose file hangs affects only its own check."""
import os
import pathlib
import unittest

from tests import support
from tests.support import Agent, hanging_files, until
from tests.support.threads import killed_under_a_tracer


class HangingScript(unittest.TestCase):
    def setUp(self):
        self.agent = self.enterContext(Agent({"enable_script_checks": True}))
        self.checks = []
        self.script = hanging_files.script(self.agent.folder / "script")

    def add(self, name, *args, timeout="10m"):
        self.checks.append({"name": name, "args": list(map(str, args)), "interval": "1s", "timeout": timeout})
        self.agent.configure(checks=self.checks)
        self.assertEqual(self.agent.ask("PUT", "agent/reload").status, 200)

    def wait_for(self, name, field, text):
        until(lambda: text in self.agent.get("agent/checks")[name][field], f"{name} has {text}")

    def wait_for_child(self):
        tasks = pathlib.Path(f"/proc/{self.agent.process.pid}/task")
        children = until(lambda: [pid for file in tasks.glob("*/children") for pid in file.read_text().split()], "a child exists")
        return pathlib.Path("/proc", children[0])

    def test_it_times_out_is_reaped_and_recovers(self):
        with hanging_files.leased(self.script):
            self.add("hanging", self.script, timeout="1s")
            child = self.wait_for_child()
            self.wait_for("hanging", "Output", f'Timed out (1s) running check\n\n"{self.script}" did not start')
            until(lambda: not child.exists(), "the child is reaped")
        self.wait_for("hanging", "Status", "passing")

    def test_other_scripts_a_reload_and_the_stop_do_not_wait(self):
        with hanging_files.leased(self.script):
            self.add("hanging", self.script)
            child = self.wait_for_child()
            until(lambda: sorted(os.listdir(child / "fd")) == ["0", "1", "2"], "it has none of the agent's descriptors")
            self.add("other", "true")
            self.wait_for("other", "Status", "passing")
            self.assertTrue(child.exists())
            self.agent.stop()
            self.assertFalse(child.exists())

    def test_killing_it_spares_a_script_that_is_running(self):
        self.add("running", "sleep", "600")
        running = self.wait_for_child()
        with hanging_files.leased(self.script):
            self.add("hanging", self.script, timeout="1s")
            self.wait_for("hanging", "Output", "did not start")
        self.wait_for("hanging", "Status", "passing")
        self.assertTrue(running.exists())

    def test_the_extra_threads_end_with_the_hang(self):
        def threads():
            return sum(file.read_text() == "child\n" for file in pathlib.Path(f"/proc/{self.agent.process.pid}/task").glob("*/comm"))
        hanging_files.script(self.script, "exec sleep 1")
        with hanging_files.leased(self.script):
            for number in range(12):
                self.add(f"hanging-{number}", self.script)
            until(lambda: threads() >= 12, "each start has a thread")
        until(lambda: threads() == 1, "one is left", 60)

    def test_a_script_that_a_debugger_holds_is_reaped_afterwards(self):
        self.add("traced", "sleep", "600")
        child = self.wait_for_child()
        with killed_under_a_tracer(int(child.name)):
            self.add("other", "true")
            self.wait_for("other", "Status", "passing")
            self.assertTrue(child.exists())
        until(lambda: not child.exists(), "the child is reaped")

    def test_a_script_that_dies_with_its_parent_runs_to_its_end(self):
        self.add("bound", "setpriv", "--pdeathsig", "KILL", "sleep", "1.5")
        self.wait_for("bound", "Status", "passing")


if __name__ == "__main__":
    support.main()
