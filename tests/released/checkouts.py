"""Usage: python3 -m tests.released.checkouts

Prepares two checkouts of each release, whose tests then run today's agent. `VERSION` has today's client libraries and chart,
as after a complete upgrade. `VERSION-libraries` keeps the release's libraries, as programs do that are not rebuilt.
"""
import re
import shutil
import subprocess
import sys

from tests.released.corrections import CORRECTIONS
from tests.support import releases
from tests.support.paths import ROOT

FOLDER = ROOT / ".cache/released"
UPGRADED = ["client", "charts", "proto", "package.json", "package-lock.json"]
# What a test file has if it follows a guide or runs an example.
FOLLOWS_THE_MANUAL = r"Guide\(|guide_cluster|import behind|examples"
# Those in which a library talks to the agent.
LIBRARY_TESTS = re.compile(r"tests/e2e/grpc/(libraries|library_(address|servers))_")


def test_files():
    """Yields the name of a checkout and the path of a test file in it."""
    for version, commit in releases.COMMITS.items():
        found = releases.git("grep", "-lE", FOLLOWS_THE_MANUAL + "|^from tests.* libraries|support.libraries", commit, "--", "tests/*_test.py").decode()
        for path in found.replace(f"{commit}:", "").split():
            if path.split("/")[1] in ("e2e", "consul", "kubernetes", "system"):
                yield version, path
            if LIBRARY_TESTS.match(path):
                yield f"{version}-libraries", path


def prepare(version, name, upgraded):
    folder = FOLDER / name
    shutil.rmtree(folder, ignore_errors=True)
    releases.extract(version, folder)
    for path in upgraded:
        subprocess.run(["rm", "-r", folder / path], check=True)
        subprocess.run(["cp", "-r", ROOT / path, folder], check=True)
    for path, before, after in CORRECTIONS[version]:
        text, count = re.subn(before, after, (folder / path).read_text())
        assert count, f"{path} of {version} lacks {before!r}"
        (folder / path).write_text(text)
    (folder / ".cache").mkdir()
    for shared in "build", "build-release", "build-packages", ".cache/go":
        (folder / shared).symlink_to(ROOT / shared)
    for module in "libraries", "npm_client":
        subprocess.run([sys.executable, "-m", f"tests.support.{module}"], cwd=folder, check=True)


if __name__ == "__main__":
    for each in releases.COMMITS:
        prepare(each, each, UPGRADED)
        prepare(each, f"{each}-libraries", [])
