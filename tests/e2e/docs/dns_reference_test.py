"""Runs the examples of names in docs/reference/dns.md, and expects the output that the page shows."""
import re
import unittest

from tests import support
from tests.support import Agent, Cluster, namespace, until
from tests.support.guide import Guide
from tests.support.shell import AgentShell

NAMES = Guide("dns", (support.ROOT / "docs/reference/dns.md").read_text()).section("Names")
# A command with its indented continuation lines, and then its output.
EXAMPLE = re.compile(r"^\$ (.*\n(?: .*\n)*)((?:[^$].*\n)*)", re.MULTILINE)


class Names(unittest.TestCase):
    def expect(self, shell, command, shown):
        """Records come in random order."""
        until(lambda: self.assertCountEqual(shell.run(command).splitlines(), shown.splitlines()) is None, command)

    def test_every_example_prints_what_the_page_shows(self):
        cluster = self.enterContext(Cluster())
        config = {"data_dir": f"{cluster.folder}/node1", "dns_config": {"any_datacenter": True}}
        agent = self.enterContext(Agent(config, {"example.hcl": NAMES.block("node_name", "hcl")}))
        remote = cluster.start("node2", "127.0.0.2", datacenter="dc2", **support.SERVER,
                               retry_join_wan=[f"127.0.0.1:{agent.ports['serf_wan']}"])
        remote.register("web", "10.2.0.11")
        examples = [example for block in NAMES.blocks if block.language == "console" for example in EXAMPLE.findall(block.text)]
        self.assertEqual(len(examples), NAMES.text.count("\n$ "))
        self.assertGreater(len(examples), 20)
        shell = AgentShell(agent)
        for command, shown in examples:
            self.expect(shell, command, shown)


if __name__ == "__main__":
    namespace.enter()
    support.main()
