"""The installation guide's build with Meson, in a fresh clone, gives a program that works without the checkout."""
import pathlib
import shutil
import subprocess
import tempfile
import unittest

from tests import support
from tests.support import Agent, namespace
from tests.support.guide import Guide, replaced


class StandardBuild(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="pharos-build-")))
        self.clone = self.folder / "clone"
        subprocess.run(["git", "clone", "-q", f"file://{support.ROOT}", self.clone], check=True)

    def run_shell(self, commands, succeeds=True):
        done = subprocess.run(["bash", "-ec", commands], cwd=self.clone, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        self.assertEqual(done.returncode == 0, succeeds, done.stdout[-4000:])
        return done.stdout

    def copy_downloads(self):
        """Tests have no network."""
        for path in "build-packages/raft", "ui/node_modules":
            shutil.copytree(support.ROOT / path, self.clone / path, symlinks=True)

    def test_an_error_names_the_command_that_provides_what_is_missing(self):
        self.assertRegex(self.run_shell("meson setup a", succeeds=False), "libraft.*`scripts/setup build`")
        self.copy_downloads()
        self.assertRegex(self.run_shell("PKG_CONFIG_LIBDIR=/none CMAKE=/none meson setup b", succeeds=False), "(?s)`scripts/setup build`.*absl")

    def test_the_installed_program_answers(self):
        self.copy_downloads()
        self.run_shell(replaced(Guide("installation").block("meson setup"), {"sudo ": f"DESTDIR={self.folder} "}))
        shutil.rmtree(self.clone)
        with Agent(binary=self.folder / "usr/local/bin/pharos") as agent:
            self.assertEqual(agent.addresses("consul.service.consul"), ["127.0.0.1"])
            self.assertEqual(agent.ask("GET", "/ui/").status, 200)


if __name__ == "__main__":
    namespace.enter()
    support.main()
