"""What tests take from npm: the package `consul` with a program that tests it, in .cache/npm-client.
Run before the tests, as they have no network: python3 -m tests.support.npm_client"""
import shutil
import subprocess

from tests.support.paths import ROOT

SOURCE = ROOT / "tests" / "e2e" / "http" / "npm"
FOLDER = ROOT / ".cache" / "npm-client"


def fetch():
    """The folder, with the packages that its lock file names."""
    lock, fetched = (SOURCE / "package-lock.json").read_text(), FOLDER / "fetched"
    FOLDER.mkdir(parents=True, exist_ok=True)
    for name in "package.json", "package-lock.json", "client.js":
        shutil.copy(SOURCE / name, FOLDER / name)
    if not fetched.exists() or fetched.read_text() != lock:
        subprocess.run(["npm", "ci", "--silent", "--no-audit", "--no-fund"], cwd=FOLDER, check=True,
                       timeout=120)
        fetched.write_text(lock)
    return FOLDER


if __name__ == "__main__":
    fetch()
