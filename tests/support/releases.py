"""The last release: its files from Git, and its program. Run before the tests, as the build needs the network:
python3 -m tests.support.releases
"""
import os
import pathlib
import shutil
import subprocess

from tests.support.paths import ROOT

VERSION = "0.7.0"
COMMITS = {VERSION: "efd07550"}
_BUILT = ROOT / ".cache" / f"pharos-{COMMITS[VERSION]}"
PROGRAM = pathlib.Path(os.environ.get("PHAROS_OLD", _BUILT)).absolute()


def git(*words):
    done = subprocess.run(["git", *words], cwd=ROOT, capture_output=True, check=False)
    assert done.returncode == 0, f"git {words[0]}: {done.stderr.decode()}expected a clone with its whole history"
    return done.stdout


def extract(version, folder, *paths):
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x"], input=git("archive", COMMITS[version], *paths), cwd=folder, check=True)
    return folder


def build_program():
    """Builds the release with its own scripts, and keeps only the program."""
    checkout = _BUILT.with_suffix(".source")
    shutil.rmtree(checkout, ignore_errors=True)
    extract(VERSION, checkout)
    (checkout / "build-packages").symlink_to(ROOT / "build-packages")
    subprocess.run([checkout / "scripts/build", "agent/pharos"], check=True)
    (checkout / "build/agent/pharos").rename(_BUILT)
    shutil.rmtree(checkout)


if __name__ == "__main__":
    if PROGRAM == _BUILT and not PROGRAM.exists():
        build_program()
    assert PROGRAM.is_file(), f"PHAROS_OLD is {PROGRAM}; expected the program of {VERSION}"
