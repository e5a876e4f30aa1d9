"""The README's quick start and the first cluster guide print what they show."""
import os
import pathlib
import tempfile
import unittest

from tests import support
from tests.support import namespace
from tests.support.guide import Guide
from tests.support.transcript import Terminal, matches


class FirstSteps(unittest.TestCase):
    def setUp(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="pharos-first-")))
        programs = folder / "build/agent"
        programs.mkdir(parents=True)
        (programs / "pharos").symlink_to(support.PHAROS)
        self.terminal = self.enterContext(Terminal(folder, PATH=f"{programs}:{os.environ['PATH']}"))
        self.addCleanup(self.terminal.type, "kill -KILL $(jobs -p); wait")
        # Other tests run agents with the same names.
        self.terminal.run('pkill() { command pkill --session 0 "$@"; }')

    def test_the_quick_start(self):
        self.terminal.run("pharos agent -dev -node=laptop >log &")
        self.terminal.expect("cat log", "...\n==> Pharos agent running!")
        self.terminal.follow(Guide("README", (support.ROOT / "README.md").read_text()))

    def test_the_first_cluster(self):
        self.terminal.follow(Guide("first-cluster"))

    def test_other_output_does_not_match(self):
        self.assertTrue(matches("a ... c\n...", "d\na  b c"))
        for printed in "", "a", "a c\nd":
            self.assertFalse(matches("a c", printed), printed)


if __name__ == "__main__":
    namespace.enter()
    support.main()
