"""The procedures of docs/guides/upgrades.md."""
from tests import support
from tests.support import namespace, until
from tests.support.guide import Guide
from tests.support.guide_cluster import GuideTest, shell
from tests.support.secured import MANAGER

GUIDE = Guide("upgrades")


class Rolling(GuideTest):
    def roll(self, section, shells):
        def all_have_restarted():
            return all(server.log().count("Pharos agent running!") == 2 for server in self.servers)
        return self.follow(GUIDE.section(section), {"": shells[0], "each": shells}, invariants=[all_have_restarted])

    def test_upgrade(self):
        shells = [shell(server) for server in self.servers]
        for each in shells:
            # What the package does to a running agent; tests/machines/system/package_test.py installs the real one.
            each.add_command("apt", f"kill -USR2 {each.agent.process.pid}")
        self.assertEqual(self.roll("Upgrade", shells).count("It is safe to stop"), 3)

    def test_restart_the_servers(self):
        self.assertEqual(self.roll("Restart the servers", [shell(server) for server in self.servers]).count("Restart complete"), 3)

    def test_restart_and_wait_returns_only_once_the_agent_is_back(self):
        for agent in self.servers[0], self.client:
            self.assertEqual(agent.cli("reload", "-restart", "-wait", f"-token={MANAGER}"), (0, "Restart complete\n"))
            self.assertEqual(agent.log().count("Starting Pharos agent"), 2)
            self.assertEqual(agent.ask("GET", "status/ready").status, 200)

    def test_safe_to_stop_refuses_what_it_cannot_judge(self):
        until(lambda: self.running_servers_are_the_healthy_voters() is None, "a healthy cluster")
        for options, why in ((["-node=typo"], 'no server named "typo"'), ([], 'no server named "client"'),
                             (["-timeout=soon"], "expected a positive duration"), (["-token=anonymous"], "403")):
            status, said = self.client.cli("operator", "autopilot", "safe-to-stop", f"-token={MANAGER}", *options, one_line=True)
            self.assertEqual(status, 1, said)
            self.assertIn(why, said)


if __name__ == "__main__":
    namespace.enter()
    support.main()
