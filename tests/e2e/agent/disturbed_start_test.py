"""An agent starts although its disk fills, or a configuration file is removed, while it does."""
import contextlib
import fcntl
import signal
import subprocess
import tempfile
import unittest

from tests import support
from tests.support import Agent, namespace, until
from tests.support.disks import fill


def troubles(agent):
    return " ".join(agent.get("agent/self")["Stats"].get("troubles", {}))


@contextlib.contextmanager
def starting_until_it_opens(agent, path):
    """Starts the agent. Within the block it waits for a lease on the file."""
    before = signal.signal(signal.SIGIO, lambda *unused: None)
    try:
        with path.open() as file:
            fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
            agent.start()
            until(lambda: fcntl.fcntl(file, fcntl.F_GETLEASE) != fcntl.F_WRLCK, f"it opens {path}")
            yield
    finally:
        signal.signal(signal.SIGIO, before)


class FullDisk(unittest.TestCase):
    def disk(self, options):
        path = namespace.put_empty_over(self.enterContext(tempfile.TemporaryDirectory()), options)
        self.addCleanup(namespace.take_off, path)
        return path

    def start(self, agent):
        self.addCleanup(agent.close)
        agent.start()
        until(lambda: not agent.running or "Pharos agent running!" in agent.log(), "the start ends")
        self.assertTrue(agent.running, agent.log(5))
        return agent

    def server(self, **config):
        return self.start(Agent({**Agent._over_defaults({}), "server": True, "bootstrap": True, **config}, mode="plain"))

    def test_a_server_survives_whichever_file_is_the_first_without_space(self):
        # The check for free space returns the one inode that it needs, so the disk fills after it.
        for inodes in range(1, 40):
            with self.subTest(inodes=inodes):
                server = self.server(data_dir=str(self.disk(f"size=64m,nr_inodes={inodes}")))
                log = server.log()
                server.kill()
                if "No space left on device" not in log:
                    self.assertGreater(inodes, 5)
                    return
        self.fail("no start had enough space")

    def test_an_only_server_answers_if_its_disk_fills_once_its_log_is_open(self):
        data = self.disk("size=16m")  # Too small for the space that a server reserves.
        server = self.server(data_dir=str(data))
        server.register("old", "192.0.2.1")
        server.stop()
        server.configure(services=[{"name": "new", "address": "192.0.2.2"}])
        (stored,) = (data / "services").iterdir()
        with starting_until_it_opens(server, stored):
            ballast = fill(data)
        until(lambda: server.addresses("old.service.consul") == ["192.0.2.1"], "it answers")
        ballast.unlink()
        until(lambda: server.addresses("new.service.consul") == ["192.0.2.2"], "the change is stored")

    def test_the_pid_file_is_left_out(self):
        full = self.disk("size=1m")
        fill(full)
        agent = self.start(Agent({"pid_file": str(full / "pid")}))
        self.assertIn("Cannot write pid_file", troubles(agent))

    def test_the_query_log_is_off_until_a_reload(self):
        full = self.disk("nr_inodes=1")
        agent = self.start(Agent({"query_log": {"file": str(full / "queries"), "sample": 1}}))
        self.assertIn("The query log is off", troubles(agent))
        subprocess.run(["mount", "--options-mode=ignore", "-o", "remount,nr_inodes=10", full], check=True)
        self.assertEqual(agent.ask("PUT", "agent/reload").status, 200)
        self.assertNotIn("The query log is off", troubles(agent))
        agent.dig("web.service.consul")
        until(lambda: "web.service.consul" in (full / "queries").read_text(), "the query is logged")


class ConfigurationDirectory(unittest.TestCase):
    def test_a_file_that_is_removed_after_the_listing_is_skipped(self):
        agent = Agent(definitions={f"{name}.json": {"service": {"name": name}} for name in "ab"})
        self.addCleanup(agent.close)
        with starting_until_it_opens(agent, agent.folder / "conf.d/a.json"):
            (agent.folder / "conf.d/b.json").unlink()
        until(lambda: not agent.running or agent.is_ready(), "the start ends")
        self.assertTrue(agent.running, agent.log(5))
        self.assertEqual(list(agent.get("agent/services")), ["a"])


if __name__ == "__main__":
    namespace.enter()
    support.main()
