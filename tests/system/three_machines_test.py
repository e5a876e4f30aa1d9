"""The first cluster on three machines: docs/guides/secure-cluster.md, command by command (a block says for whom
it is behind its language: `sh first`, `sh each`), and examples/ansible."""
import concurrent.futures
import os
import re
import shutil
import subprocess
import unittest

from tests import support
from tests.support import machine, until
from tests.support.guide import Guide, run_procedure
from tests.support.shell import MachineShell

ROLE = support.ROOT / "examples" / "ansible"
NAMES = ("first", "second", "third")


def start(test, package):
    """Three machines with the package's file, of which the first reaches the others by ssh."""
    nodes = []
    for number, name in enumerate(NAMES, 1):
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
        nodes = start(self, machine.packages()["pharos"])
        guide = Guide("secure-cluster")
        self.assertGreaterEqual(len(guide.blocks), 8)
        said = run_procedure(guide, dict(zip(NAMES, map(MachineShell, nodes))),
                             steps={"list-peers": lambda: wait_for_voters(nodes[0])}, may_fail=["pharos doctor"])
        self.assertEqual(len(re.findall(r":8300 .* true ", said)), 3, said)
        self.assertNotIn("CRITICAL", said)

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
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda each: each[1].run(play.format(each[0])), enumerate(nodes, 1)))
        wait_for_voters(nodes[0])
        for number, node in enumerate(nodes, 1):
            self.assertIn("10.0.0.", node.run("getent hosts consul.service.consul").stdout)
            self.assertRegex(node.run(play.format(number)).stdout, r"changed=0 .* failed=0")


if __name__ == "__main__":
    support.main()
