"""On a system other than Debian, the scripts use a container or stop at once. The stage `image` has a real engine."""
import pathlib
import shutil
import subprocess
import tempfile
import unittest

from tests import support
from tests.support import namespace


class OtherSystems(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="pharos-other-")))
        (self.folder / "os-release").write_text('PRETTY_NAME="Fedora Linux 41"\nVERSION_CODENAME=""\n')
        namespace.put_over("/etc/os-release", self.folder / "os-release")
        self.addCleanup(namespace.take_off, "/etc/os-release")
        # Nothing that could change the machine.
        for name in "basename", "bash", "cksum", "cut", "dirname", "sed", "uname":
            (self.folder / name).symlink_to(shutil.which(name))

    def add_engine(self, name, script):
        (self.folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.folder / name).chmod(0o755)

    def run_script(self, name, *arguments):
        return subprocess.run([support.ROOT / "scripts" / name, *arguments], env={"PATH": str(self.folder)},
                              capture_output=True, text=True, check=False)

    def test_without_an_engine_they_name_the_system_and_what_they_need(self):
        for name in "dev", "test", "setup", "build", "package", "dev-cluster":
            done = self.run_script(name)
            self.assertEqual((done.returncode, done.stderr.count("\n")), (2, 1), done)
            for text in "Fedora Linux 41", "Debian 12 or 13", "container":
                self.assertIn(text, done.stderr)
            self.assertEqual(self.run_script(name, "-h").returncode, 0)

    def test_an_engine_that_does_not_work_is_reported_or_skipped(self):
        self.add_engine("podman", "echo the machine is stopped >&2; exit 125")
        self.assertIn("`podman info` fails: the machine is stopped", self.run_script("dev").stderr)
        self.add_engine("docker", 'printf "%s\\n" "$@"; [ "$1" != run ] || exit 7')
        done = self.run_script("dev", "-node", "a b")
        self.assertEqual((done.returncode, done.stdout.splitlines()[-3:]), (7, ["scripts/dev", "-node", "a b"]))


if __name__ == "__main__":
    namespace.enter()
    support.main()
