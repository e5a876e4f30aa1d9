"""A cluster on whole machines: docs/guides/secure-cluster.md, command by command (a block says for whom
it is behind its language: `sh first`, `sh each`), and examples/ansible."""
import concurrent.futures
import os
import re
import shutil
import subprocess
import unittest

from tests import support
from tests.support import machine, releases, transcript, until
from tests.support.guide import Guide, run_procedure
from tests.support.shell import MachineShell

ROLE = support.ROOT / "examples" / "ansible"
NAMES = ("first", "second", "third")
SCRAPE = ('curl -fsS --cacert pharos-ca.pem --cert pharos-cert.pem --key pharos-key.pem -H "Authorization: Bearer $(cat pharos-token)" '
          "--connect-to ::10.0.0.{}: 'https://localhost:8501/v1/agent/metrics?format=prometheus'")


def start(test, package, names=NAMES):
    """Machines with the package's file, of which the first reaches the others by ssh."""
    nodes = []
    for number, name in enumerate(names, 1):
        node = machine.Machine(name, f"10.0.0.{number}/24")
        node.__enter__()
        test.addCleanup(node.__exit__)
        node.copy(package, f"/root/{package.name}")
        node.run("systemctl start ssh")
        nodes.append(node)
    nodes[0].run("ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519 && "
                 "echo 'StrictHostKeyChecking accept-new' >.ssh/config")
    key = nodes[0].path("/root/.ssh/id_ed25519.pub").read_text()
    for node in nodes:
        node.run("mkdir -p -m 700 .ssh")
        node.path("/root/.ssh/authorized_keys").write_text(key)
    return nodes


def wait_for_voters(node):
    until(lambda: node.run("pharos operator raft list-peers", check=False).stdout.count(
        " true ") == 3, "three voters", 60, pause=0.05, strict=True)
    # `pharos setup` may have restarted the leader, and a follower names it until the election
    # starts. Only a leader with a quorum can confirm a consistent read.
    until(lambda: node.run("curl -sf 'http://127.0.0.1:8500/v1/catalog/nodes?consistent'",
                                   check=False).returncode == 0, "a leader", 60, pause=0.05, strict=True)


class ThreeMachines(unittest.TestCase):
    maxDiff = None

    def test_every_command_of_the_document(self):
        nodes = start(self, machine.packages()["pharos"], [*NAMES, "app", "outsider"])
        outsider = nodes.pop()
        *servers, client = everyone = list(map(MachineShell, nodes))
        shells = {"first": servers[0], "prometheus": servers[0], "servers": servers, "client": client, "each": everyone}
        guide = Guide("secure-cluster")

        def manager():
            return nodes[0].path("/var/lib/pharos-setup/secure/management-token").read_text()
        said = run_procedure(guide, shells, values={"MANAGEMENT_TOKEN": manager},
                             may_fail=["pharos doctor"])
        self.assertIn(guide.block("Verified", "text"), said)
        self.assertEqual(len(re.findall(r":8300 .* true ", said)), 3, said)
        self.assertNotIn("CRITICAL", said)

        for shell in servers:
            shell.run(f"export PHAROS_HTTP_TOKEN={manager()}")
        nodes[0].run("addgroup --system prometheus && mkdir /etc/prometheus")
        run_procedure(Guide("production").section("Monitoring with Prometheus"), shells)
        for number in range(1, len(nodes) + 1):
            self.assertIn("pharos_", nodes[0].run(f"cd /etc/prometheus; {SCRAPE.format(number)}").stdout)

        nodes[0].run("rm -r /var/lib/pharos-setup/secure")
        outsider.install()
        checks = transcript.steps(guide.section("Check that outsiders are refused"))
        self.assertGreaterEqual(len(checks), 5)
        for target, command, shown in checks:
            printed = {"outsider": outsider, "client": nodes[-1]}[target].run(command, check=False).stdout
            with self.subTest(command):
                self.assertTrue(transcript.matches(shown, printed), printed)

    def test_the_role_of_ansible(self):
        subprocess.run(["ansible-lint", "--offline", "-q"], cwd=ROLE, check=True,
                       env={**os.environ, "HOME": "/nonexistent"})
        package = machine.packages()["pharos"]
        nodes = start(self, package)
        for node in nodes:
            shutil.copytree(ROLE, node.path("/root/ansible"))
            node.run(f"mkdir ansible/files && mv {package.name} ansible/files")
        # The secrets are made on the machine that runs Ansible, which needs the program alone.
        nodes[0].run("cd ansible/files && dpkg-deb -x *.deb /root/program && PATH=/root/program/usr/bin && "
                     "pharos tls create -servers=3 && pharos keygen >gossip.key && /bin/rm -r /root/program")
        for node in nodes[1:]:
            for file in nodes[0].path("/root/ansible/files").iterdir():
                shutil.copy(file, node.path("/root/ansible/files"))
        play = "cd ansible && ansible-playbook -c local -i inventory.ini site.yml --limit 10.0.0.{}"
        # The last release's template builds the cluster, and today's must keep it working.
        template = "roles/pharos/templates/pharos.hcl.j2"
        for text in releases.git("show", f"{releases.COMMITS[releases.VERSION]}:examples/ansible/{template}"), (ROLE / template).read_bytes():
            for node in nodes:
                node.path(f"/root/ansible/{template}").write_bytes(text)
            with concurrent.futures.ThreadPoolExecutor() as pool:
                list(pool.map(lambda each: each[1].run(play.format(each[0])), enumerate(nodes, 1)))
            wait_for_voters(nodes[0])
        for number, node in enumerate(nodes, 1):
            self.assertIn("10.0.0.", node.run("getent hosts consul.service.consul").stdout)
            self.assertRegex(node.run(play.format(number)).stdout, r"changed=0 .* failed=0")

        said = run_procedure(Guide("secure-cluster").section("Secure the cluster"), {"first": MachineShell(nodes[0])}, may_fail=["pharos doctor"])
        self.assertIn("The cluster is secure", said)
        without_resolver = Guide("ansible", (ROLE / "README.md").read_text()).inline("-e ")
        self.assertRegex(nodes[1].run(f"{play.format(2)} {without_resolver}").stdout, r"changed=0 .* failed=0")
        self.assertIn("Permission denied", nodes[1].run("pharos kv put open 1", check=False).stdout)


if __name__ == "__main__":
    support.main()
