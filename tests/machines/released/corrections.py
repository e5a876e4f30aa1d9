"""The changes that the last release's own tests need: a path, a regular expression that must match, and its replacement."""
import re

from tests.support import releases
from tests.support.paths import ROOT

VERSION = re.search(r"\bversion: '(.*)'", (ROOT / "meson.build").read_text())[1]
CHART_TEST = "tests/kubernetes/chart_test.py"
IMAGE_TEST = "tests/system/containers_test.py"

CORRECTIONS = [
    # Users name the package that they install.
    ("examples/ansible/roles/pharos/defaults/main.yml", r"pharos_\d[\d.]+_", f"pharos_{VERSION}_"),
    # It shows the version.
    ("docs/guides/first-cluster.md", re.escape(f"  {releases.VERSION}  "), f"  {VERSION}  "),
    # The entry point is a part of the image, which users upgrade as a whole.
    (IMAGE_TEST, r'support.ROOT / "scripts" / "image-root"', f'"{ROOT}/scripts/image-root"'),
    # The checkout's build directory is a link, whose target its containers need.
    ("tests/support/podman.py", r"str\(ROOT\)", f'"{ROOT}"'),
    # The checkout is not a clone, and some of its tests read a still earlier release from Git.
    ("tests/support/releases.py", r"cwd=ROOT", f'cwd="{ROOT}"'),
    # It compares two files of one checkout.
    (CHART_TEST, r"def test_(the_example_is_the_output)", r"def \1"),
]
