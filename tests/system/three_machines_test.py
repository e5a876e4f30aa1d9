#!/usr/bin/env python3
"""The first cluster on three machines: docs/guides/first-cluster.md, command by command (a block says for whom
it is behind its language: `sh first`, `sh each`), and examples/ansible."""
import concurrent.futures
import os
import re
import shutil
import subprocess
import sys
import unittest

sys.path.insert(0, os.path.join(os.path.dirname(__file__), ".."))
import lib
import machine

DOCUMENT = lib.ROOT / "docs" / "guides/first-cluster.md"
ROLE = lib.ROOT / "examples" / "ansible"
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
    node.wait_for(lambda: node.run("pharos operator raft list-peers", check=False).stdout.count(
        " true ") == 3, "three voters", 60)
    # `pharos setup` may have restarted the leader, and a follower names it until the election
    # starts. Only a leader with a quorum can confirm a consistent read.
    node.wait_for(lambda: node.run("curl -sf 'http://127.0.0.1:8500/v1/catalog/nodes?consistent'",
                                   check=False).returncode == 0, "a leader", 60)


class ThreeMachines(unittest.TestCase):
    maxDiff = None

    def test_every_command_of_the_document(self):
        nodes = start(self, machine.packages()["pharos"])
        blocks = re.findall(r"^```sh (\w+)\n(.*?)^```$", DOCUMENT.read_text(), re.M | re.S)
        self.assertGreaterEqual(len(blocks), 8)
        said = {}
        for whom, commands in blocks:
            if "list-peers" in commands:
                wait_for_voters(nodes[0])
            for name, node in zip(NAMES, nodes):
                if whom in (name, "each"):
                    # As in a shell that stays open: where a block has gone, the next one begins.
                    run = node.run(f"cd $(cat where 2>/dev/null || pwd)\nset -e\n{commands}\n"
                                   "pwd >/root/where", check=False)
                    said[name] = said.get(name, "") + run.stdout
                    if run.returncode != 0 and "pharos doctor" not in commands:
                        log = node.run("journalctl -u pharos | tail -n 30").stdout
                        self.fail(f"{name}: {commands}\nended with {run.returncode}:\n{run.stdout}\n{log}")
        self.assertEqual(len(re.findall(r":8300 .* true ", said["first"])), 3, said["first"])
        self.assertNotIn("CRITICAL", said["first"])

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
    lib.main()
