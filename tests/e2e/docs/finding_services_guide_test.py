"""The guides to finding services and to external services print what they show. tests/machines/system/grpcurl_test.py runs the blocks for grpcurl."""
import os
import pathlib
import tempfile
import unittest

from tests import support
from tests.support import namespace
from tests.support.guide import Guide
from tests.support.transcript import Terminal, matches, steps


class FindingServices(unittest.TestCase):
    targets = {""}
    path = os.environ["PATH"]

    def follow(self, guide):
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="pharos-finding-")))
        (folder / "pharos").symlink_to(support.PHAROS)
        terminal = self.enterContext(Terminal(folder, PATH=f"{folder}:{self.path}"))
        self.addCleanup(terminal.type, "kill -KILL $(jobs -p); wait")
        terminal.run(f"{Guide('finding-services').inline('pharos agent -dev')} >log &")
        terminal.expect("cat log", "...\n==> Pharos agent running!")
        for target, command, shown in steps(guide):
            if target in self.targets:
                printed = terminal.run(command)
                self.assertTrue(matches(shown, printed), f"{command}\nprints:\n{printed}")

    def test_finding_services(self):
        self.follow(Guide("finding-services"))

    def test_an_external_service(self):
        self.follow(Guide("registering-services").section("An external service"))


if __name__ == "__main__":
    namespace.enter()
    support.main()
