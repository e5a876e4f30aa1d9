"""Every script explains itself with -h, as CONTRIBUTING.md says."""
import os
import subprocess
import unittest

from tests import support
from tests.faults.chaos.simulation_test import DEFAULT_RUNS


def explain(script, option="-h"):
    return subprocess.run([f"scripts/{script}", option], cwd=support.ROOT, stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, timeout=100, check=False)


class Help(unittest.TestCase):
    def test_every_script_prints_its_usage_and_succeeds(self):
        scripts = [path.name for path in (support.ROOT / "scripts").iterdir() if path.is_file() and os.access(path, os.X_OK)]
        self.assertIn("compile-bpf", scripts)
        for script in scripts:
            for option in "-h", "--help":
                with self.subTest(f"{script} {option}"):
                    done = explain(script, option)
                    self.assertEqual((done.returncode, done.stderr), (0, ""))
                    self.assertRegex(done.stdout, rf"^[Uu]sage: scripts/{script}\s")

    def test_the_number_of_simulated_clusters_is_right(self):
        self.assertIn(f" {DEFAULT_RUNS:,} simulated clusters", explain("test").stdout)


if __name__ == "__main__":
    support.main()
