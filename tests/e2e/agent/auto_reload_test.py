"""With auto_reload_config, the agent reloads when its files change."""
import json
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
import clusters
import lib
import namespace
from clusters import wait
from secured import Node


class AutoReload(unittest.TestCase):
    def test_new_changed_broken_and_removed_files(self):
        with clusters.Clusters() as cluster:
            node = Node(cluster.path, "node", "127.0.0.2", auto_reload_config=True, dns_config={"cache_bytes": 1 << 20},
                        **clusters.SERVER)
            cluster.agents.append(node.start())
            wait(lambda: node.addresses("consul.service.consul"), "the start")
            file = node.etc / "web.json"
            for address in "10.0.0.1", "10.0.0.2":
                file.write_text(json.dumps({"service": {"name": "web", "address": address}}))
                wait(lambda: node.addresses("web.service.consul") == [address], address)
            file.write_text("{")
            wait(lambda: "Reload failed" in node.log(), "the error")
            self.assertEqual(node.addresses("web.service.consul"), ["10.0.0.2"])
            file.unlink()
            wait(lambda: node.dig("web.service.consul").status == "NXDOMAIN", "the removal")


if __name__ == "__main__":
    namespace.enter()
    lib.main()
