"""The changes that a release's own tests need: a path, a regular expression that must match, and its replacement."""
import re

from tests.support.paths import BUILD, ROOT

VERSION = re.search(r"\bversion: '(.*)'", (ROOT / "meson.build").read_text())[1]
CHART_TEST = "tests/kubernetes/chart_test.py"

ALL = [
    # Users name the package that they install.
    ("examples/ansible/roles/pharos/defaults/main.yml", r"pharos_\d[\d.]+_", f"pharos_{VERSION}_"),
    # The entry point is a part of the image, which users upgrade as a whole.
    ("tests/system/containers_test.py", r'support.ROOT / "scripts" / "image-root"', f'"{ROOT}/scripts/image-root"'),
    # It compares two files of one checkout.
    (CHART_TEST, r"def test_(the_example_is_the_output)", r"def \1"),
]
BEFORE_0_5 = [
    *ALL,
    # They count starts by a part of the start line, which the line for Testcontainers also has.
    *((path, '"agent running!', '"Pharos agent running!') for path in ("tests/support/shell.py", "tests/e2e/docs/upgrades_guide_test.py")),
    # The image has gained a shell for health checks.
    ("tests/system/containers_test.py", r'assertFalse(\(\(root / "bin" / "sh"\))', r"assertTrue\1"),
]

CORRECTIONS = {
    "0.3.0": [
        *BEFORE_0_5,
        # The static release cannot load libfaketime.
        ("tests/support/dnssec.py", r"agent.env = self.clock.env", rf'\g<0>; agent.binary = pathlib.Path("{BUILD}/agent/pharos")'),
        # It could take the age of the previous keys for a sign that its fake clock had been stepped.
        ("tests/e2e/docs/dnssec_guide_test.py", r"cluster.skip_wait\(\)",
         r'until(lambda: agent.metric("pharos_dnssec_key_expiry_seconds") > 720 * 3600 - 300, "the metric shows these keys"); \g<0>'),
        # A recovery took over a cluster that had a leader, so a drill could roll production back.
        ("tests/e2e/docs/recovery_guide_test.py", r'(?s) +for server in lost:\n +until\(lambda: "recovered without it".*?503\)\n', ""),
        # Its simulated kubelet cannot run servers that have a service account.
        ("docs/guides/kubernetes.md", r"--set image.repository=IMAGE", r"\g<0>,rbac.create=false"),
        (CHART_TEST, r"helm (install|upgrade) pharos charts/pharos", r"\g<0> --set rbac.create=false"),
        # All Secrets now outlive the release.
        (CHART_TEST, r'assertEqual\(list\(self.secrets\(\)\), \["pharos-root"\]\)', 'assertIn("pharos-root", self.secrets())'),
    ],
    "0.4.0": [
        *BEFORE_0_5,
        # A secondary datacenter refused the ACLs of a primary that was restored from a disk backup.
        ("tests/e2e/cluster/replaced_primary_test.py", r'(?s)self.wait_for_fault\(second, "dc1 has older ACLs"\).*?knows\(newer\)\)',
         "forked = [make_token()]"),
        # With any library, the example missed a signal that another thread received.
        *((path, r"stop.wait\(\)", "while not stop.wait(0.1): pass")
          for path in ("examples/grpc-python/serve.py", "docs/reference/client-libraries.md")),
    ],
    "0.5.0": [
        *ALL,
        # It shows the version.
        ("docs/guides/first-cluster.md", r"  0\.5\.0  ", f"  {VERSION}  "),
        # The checkout's build directory is a link, whose target its containers need.
        ("tests/support/podman.py", r"str\(ROOT\)", f'"{ROOT}"'),
        # That move is now refused before Consul is stopped.
        ("tests/system/takeover_test.py", r"/root/pid\.\*runs Consul again", "cannot write pid_file /root/pid"),
    ],
}
