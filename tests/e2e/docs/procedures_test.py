"""Procedures of the guides that repair a cluster, each after the fault that it is for, while a client agent is queried."""
import unittest

from tests import support
from tests.support import Cluster, namespace, until
from tests.support.guide import Guide, run_procedure
from tests.support.secured import MANAGER, deny, must, register
from tests.support.shell import AgentShell

ADDRESS = "192.0.2.7"
PATIENT = {"performance": {"raft_multiplier": 5}}


class ClusterTest(unittest.TestCase):
    """Three servers and a client agent with ACLs, and a service and a key that have been acknowledged."""

    def setUp(self):
        tokens = {"agent": MANAGER, "dns": MANAGER}
        self.cluster = self.enterContext(Cluster())
        self.servers = self.cluster.start_three_servers(MANAGER, acl=deny(initial_management=MANAGER, **tokens), **PATIENT)
        self.client = self.cluster.start("client", "127.0.0.10", retry_join=["127.0.0.2"], acl=deny(**tokens))
        register(self.servers[0], "web", ADDRESS)
        must(self.servers[0], "PUT", "kv/written", 7)
        until(lambda: self.nothing_is_lost() is None, "all agents have the data")

    def nothing_is_lost(self):
        for agent in self.cluster.agents:
            if agent.process is not None:
                self.assertEqual(agent.get("kv/written?stale&raw", MANAGER), 7, agent.name)
                self.assertEqual(agent.addresses("web.service.consul"), [ADDRESS], agent.name)

    def running_servers_are_the_voters(self):
        running = [server for server in self.servers if server.process is not None]
        for server in running:
            self.assertEqual(self.cluster.voters(server, MANAGER), [each.name for each in running])

    def writes_are_accepted(self):
        must(self.client, "PUT", "kv/later", 1)

    def follow(self, guide, agent, **options):
        return run_procedure(guide, AgentShell(agent, MANAGER), **options,
                             invariants=[self.running_servers_are_the_voters, self.writes_are_accepted, self.nothing_is_lost],
                             throughout={"DNS": lambda: self.client.addresses("web.service.consul") == [ADDRESS]})


class Procedures(ClusterTest):
    def test_lost_quorum(self):
        survivor, *lost = self.servers

        def lose_two_servers():
            for server in lost:
                server.kill()
        self.follow(Guide("recovery").section("Lost quorum"), survivor, fault=lose_two_servers)

    def test_remove_a_server_that_is_down(self):
        first, second, dead = self.servers
        (dead_id,) = [each["ID"] for each in first.get("operator/raft/configuration", MANAGER)["Servers"]
                      if each["Node"] == dead.name]
        # The guide offers two commands, either of which is enough.
        for line in Guide("servers").section("Remove a server").block("force-leave").splitlines():
            def fail():
                dead.kill()
                until(lambda: "failed" in first.cli("members", f"-token={MANAGER}")[1], "it is missed", 60)
                until(lambda: self.writes_are_accepted() is None, "a leader")
            with self.subTest(line):
                self.follow(Guide("servers", f"```sh\n{line}\n```"), second, fault=fail,
                            values={"NAME": dead.name} if "NAME" in line else {"ID": dead_id})
            dead.start()
            until(lambda: self.running_servers_are_the_voters() is None, "it is added again", 60)


class Runner(unittest.TestCase):
    def setUp(self):
        self.agent = self.enterContext(Cluster()).add("one", "127.0.0.2", **support.SERVER)
        self.shell = AgentShell(self.agent)

    def run_blocks(self, *blocks, **options):
        return run_procedure(Guide("test", "".join(f"```sh\n{block}\n```\n" for block in blocks)), self.shell, **options)

    def test_the_directory_and_variables_carry_over(self):
        self.assertRegex(self.run_blocks("mkdir a; cd a; export B=c", 'echo "$PWD $B"'), r"/a c\n")

    def test_a_wrong_command_fails_the_test(self):
        for commands in "pharos membres\ntrue", "pharos members -nope | cat", "systemctl restrat pharos":
            with self.subTest(commands), self.assertRaises(AssertionError):
                self.run_blocks(commands)

    def test_a_broken_invariant_fails_the_test(self):
        with self.assertRaises(AssertionError):
            self.run_blocks("true", invariants=[lambda: False], seconds=0)

    def test_a_failure_on_the_way_fails_the_test(self):
        self.agent.start()
        with self.assertRaisesRegex(AssertionError, "during test"):
            self.run_blocks("systemctl stop pharos", throughout={"DNS": lambda: self.agent.get("agent/self")})


if __name__ == "__main__":
    namespace.enter()
    support.main()
