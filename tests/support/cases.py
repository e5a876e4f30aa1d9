"""Running the tests of one file."""
import sys
import unittest

from tests.support import over_kernel_cache, over_xdp
from tests.support.agent import Agent


def unwrapped(text):
    """The text on one line: status, explain and doctor may wrap their output between any two words."""
    return " ".join(text.split())


class AgentTest(unittest.TestCase):
    """Tests that share one agent: `config` and `definitions` are Agent's."""

    maxDiff = None
    config = {}
    definitions = {}

    @classmethod
    def setUpClass(cls):
        cls.agent = cls.enterClassContext(Agent(cls.config, cls.definitions))

    def dig(self, name, type="A", *options):
        return self.agent.dig(name, type, *options)


def main():
    """Runs the calling file's tests, or those that are named (`Class.test`); ends with `N passed, N
    failed` and an exit status to match. Before that, a line that begins with `skipped:` names each
    test that lacks a prerequisite."""
    loader, module = unittest.defaultTestLoader, sys.modules["__main__"]
    names = sys.argv[1:]
    if names in (["-h"], ["--help"]):
        return print(module.__doc__)
    suite = loader.loadTestsFromNames(names, module) if names else loader.loadTestsFromModule(module)
    result = unittest.TextTestRunner(stream=sys.stdout, verbosity=2).run(suite)
    failed = len({test.id() for test, _ in result.failures + result.errors})
    # What could not even start (setUpClass) is not among those that ran.
    passed = max(0, result.testsRun - sum(
        isinstance(test, unittest.TestCase)
        for test in {getattr(test, "test_case", test)
                     for test, _ in result.failures + result.errors + result.skipped}))
    for test, reason in result.skipped:
        print(f"skipped: {test.id()}: {reason}")
    if over_xdp.ON:
        print(over_xdp.summary())
    if over_kernel_cache.ON:
        print(over_kernel_cache.summary())
    print(f"{passed} passed, {failed} failed")
    sys.exit(0 if failed == 0 and passed + len(result.skipped) > 0 else 1)
