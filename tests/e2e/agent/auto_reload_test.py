"""With auto_reload_config, the agent reloads when its files change."""
import json
import unittest

from tests import support
from tests.support import Cluster, namespace, until
from tests.support.secured import Node


class AutoReload(unittest.TestCase):
    def test_new_changed_broken_and_removed_files(self):
        with Cluster() as cluster:
            node = cluster.add("node", "127.0.0.2", kind=Node, auto_reload_config=True, dns_config={"cache_bytes": 1 << 20},
                        **support.SERVER)
            node.start()
            until(lambda: node.addresses("consul.service.consul"), "the start")
            file = node.etc / "web.json"
            for address in "10.0.0.1", "10.0.0.2":
                file.write_text(json.dumps({"service": {"name": "web", "address": address}}))
                until(lambda: node.addresses("web.service.consul") == [address], address)
            file.write_text("{")
            until(lambda: "Reload failed" in node.log(), "the error")
            self.assertEqual(node.addresses("web.service.consul"), ["10.0.0.2"])
            file.unlink()
            until(lambda: node.dig("web.service.consul").status == "NXDOMAIN", "the removal")


if __name__ == "__main__":
    namespace.enter()
    support.main()
