"""What tests take from npm: the package `consul` with a program that tests it, in .cache/npm-client, and
the packages of examples/grpc-node, in a copy of it. Run before the tests, as they have no network:
python3 -m tests.support.npm_client"""
import shutil
import subprocess

from tests.support.paths import ROOT

SOURCE = ROOT / "tests" / "e2e" / "http" / "npm"
FOLDER = ROOT / ".cache" / "npm-client"
# Where tests/e2e/grpc/register_examples_test.py follows the manual.
EXAMPLES = ROOT / ".cache" / "register-examples"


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


def fetch_for_example():
    folder = EXAMPLES / "examples" / "grpc-node"
    shutil.copytree(ROOT / "examples" / "grpc-node", folder, dirs_exist_ok=True)
    subprocess.run(["npm", "install", "--silent", "--no-audit", "--no-fund"], cwd=folder, check=True,
                   timeout=120)


if __name__ == "__main__":
    fetch()
    fetch_for_example()
