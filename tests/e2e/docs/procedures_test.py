"""The runner of the manual's procedures fails when it should."""
import unittest

from tests import support
from tests.support import Cluster, namespace
from tests.support.guide import Guide, run_procedure
from tests.support.shell import AgentShell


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
