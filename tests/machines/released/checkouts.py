"""Usage: python3 -m tests.machines.released.checkouts

Prepares two checkouts of the last release, whose tests then run today's agent. `VERSION` has today's client libraries and chart,
as after a complete upgrade. `VERSION-libraries` keeps the release's libraries, as programs do that are not rebuilt.
"""
import re
import shutil
import subprocess
import sys

from tests.machines.released.corrections import CORRECTIONS
from tests.support import releases
from tests.support.paths import ROOT

FOLDER = ROOT / ".cache/released"
UPGRADED = ["client", "charts", "proto", "package.json", "package-lock.json"]
# What a test file has if it follows a guide or runs an example.
FOLLOWS_THE_MANUAL = r"Guide\(|guide_cluster|import behind|examples"
# Those in which a library talks to the agent.
LIBRARY_TESTS = re.compile(r"tests/e2e/grpc/(libraries|library_(address|servers))_")
# The release's copy needs the libraries of still earlier releases. Today's copy tests the libraries of the release.
LAYOUTS_TEST = "tests/system/library_layouts_test.py"
WITH_ITS_LIBRARIES = f"{releases.VERSION}-libraries"


def test_files():
    """Yields the name of a checkout and the path of a test file in it."""
    commit = releases.COMMITS[releases.VERSION]
    found = releases.git("grep", "-lE", FOLLOWS_THE_MANUAL + "|^from tests.* libraries|support.libraries", commit, "--", "tests/*_test.py").decode()
    for path in found.replace(f"{commit}:", "").split():
        if path.split("/")[1] in ("e2e", "consul", "kubernetes", "system") and path != LAYOUTS_TEST:
            yield releases.VERSION, path
        if LIBRARY_TESTS.match(path):
            yield WITH_ITS_LIBRARIES, path


def prepare(name, upgraded):
    folder = FOLDER / name
    shutil.rmtree(folder, ignore_errors=True)
    releases.extract(releases.VERSION, folder)
    for path in upgraded:
        subprocess.run(["rm", "-r", folder / path], check=True)
        subprocess.run(["cp", "-r", ROOT / path, folder], check=True)
    for path, before, after in CORRECTIONS:
        text, count = re.subn(before, after, (folder / path).read_text())
        assert count, f"{path} of {releases.VERSION} lacks {before!r}"
        (folder / path).write_text(text)
    (folder / ".cache").mkdir()
    for shared in "build", "build-release", "build-packages", ".cache/go":
        (folder / shared).symlink_to(ROOT / shared)
    for module in "libraries", "npm_client":
        subprocess.run([sys.executable, "-m", f"tests.support.{module}"], cwd=folder, check=True)


if __name__ == "__main__":
    prepare(releases.VERSION, UPGRADED)
    prepare(WITH_ITS_LIBRARIES, [])
