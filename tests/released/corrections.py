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
    # The upgrade step for a script that fills in CONSUL_LOCAL_CONFIG.
    (IMAGE_TEST, r"(echo \$CONSUL_LOCAL_CONFIG \| (sed s/@DC@/east/|\{command\}) >/tmp/a.json;)", r"\1 unset CONSUL_LOCAL_CONFIG;"),
    (IMAGE_TEST, r"mkfifo \{pipe\};", r"\g<0> unset CONSUL_LOCAL_CONFIG;"),
    # It runs the program in the image of a still earlier release.
    (IMAGE_TEST, r"def test_(the_program_is_the_entry_point_of_an_old_image)", r"def \1"),
    # The upgrade step for the drop-in that the `-undo` of 0.5.0 leaves.
    ("tests/system/takeover_test.py", r"\{TAKEOVER\}; test ! -e \{keeper\};", r"rm {keeper}; systemctl daemon-reload; \g<0>"),
    # The checkout's build directory is a link, whose target its containers need.
    ("tests/support/podman.py", r"str\(ROOT\)", f'"{ROOT}"'),
    # It prepares its data by saving ambiguous policies, which are now refused.
    ("tests/e2e/docs/security_guide_test.py", r"def test_(find_and_save_policies_with_unusual_characters)", r"def \1"),
    # The upgrade step for scripts that read the IDs of containers.
    ("tests/e2e/grpc/library_address_test.py", r'"web@172.17.0.3": 4', '"web@172.17.0.3:3": 4'),
    # A full disk fails a write to the replica only once the room that its log has reserved is used up, so that is released.
    ("tests/e2e/monitoring/alerts_test.py", r"        disks.fill\(self.disk\)", """\
        import os
        def is_full():
            disks.fill(self.disk)
            roomy = [log for log in self.disk.glob("replica/*changes") if log.stat().st_blocks * 512 - log.stat().st_size >= 4096]
            return not [os.truncate(log, log.stat().st_size) for log in roomy]
        until(is_full, "the disk is full", SECONDS)"""),
    # It compares two files of one checkout.
    (CHART_TEST, r"def test_(the_example_is_the_output)", r"def \1"),
    # They give the chart the image of a still earlier release.
    (CHART_TEST, r"def test_(an_old_image|only_the_tags_of_old_releases|a_variant_of_an_old_tag)", r"def \1"),
]
