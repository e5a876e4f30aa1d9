"""The guide to deploying without downtime prints what it shows."""
import os
import pathlib
import re
import tempfile
import unittest

from tests import support
from tests.support import namespace
from tests.support.guide import Guide
from tests.support.transcript import Terminal, matches, steps


class Deploying(unittest.TestCase):
    def test_the_guide(self):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="pharos-deploying-")))
        (folder / "pharos").symlink_to(support.PHAROS)
        terminal = self.enterContext(Terminal(folder, PATH=f"{folder}:{os.environ['PATH']}"))
        self.addCleanup(terminal.type, "kill -KILL $(jobs -p); wait")
        guide = Guide("deploying")
        terminal.run(f"{guide.inline('pharos agent -dev')} >log &")
        terminal.expect("cat log", "...\n==> Pharos agent running!")
        for _, command, shown in steps(guide):
            # No command is repeated: each acknowledged change is in the next answer.
            printed = terminal.run(command)
            if "uniq -c" in command:
                counts = {address: int(count) for count, address in map(str.split, printed.splitlines())}
                self.assertAlmostEqual(counts["10.0.0.3"], 100, delta=55)
                self.assertEqual(counts["10.0.0.1"] + counts["10.0.0.3"], 1000)
                shown = re.sub(r"(?m)^ *\d+ ", "... ", shown)
            self.assertTrue(matches(shown, printed), f"{command}\nprints:\n{printed}")


if __name__ == "__main__":
    namespace.enter()
    support.main()
