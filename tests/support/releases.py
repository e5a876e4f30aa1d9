"""The released commits, and their files from Git."""
import subprocess

from tests.support.paths import ROOT

COMMITS = {"0.3.0": "f0c3893e", "0.4.0": "76ecda77", "0.5.0": "c59cebd7"}


def git(*words):
    done = subprocess.run(["git", *words], cwd=ROOT, capture_output=True, check=False)
    assert done.returncode == 0, f"git {words[0]}: {done.stderr.decode()}expected a clone with its whole history"
    return done.stdout


def extract(version, folder, *paths):
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x"], input=git("archive", COMMITS[version], *paths), cwd=folder, check=True)
    return folder
