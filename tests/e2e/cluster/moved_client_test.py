"""A client agent that is moved to another datacenter with its data directory."""
import json
import unittest

from tests import support
from tests.support import Cluster, until


class MovedClient(unittest.TestCase):
    def test_it_does_not_serve_the_copy_of_its_old_datacenter(self):
        with Cluster.datacenter(1, 1) as cluster:
            client = cluster.clients[0]
            self.assertEqual(cluster[0].catalog_register("db", 5432), 200)
            until(lambda: client.dig("db.service.consul").answer, "the client has it")
            client.stop()
            cluster[0].kill()
            path = client.folder / "config.json"
            for datacenter, addresses in ("dc1", ["10.0.0.1"]), ("dc2", []):
                path.write_text(json.dumps({**json.loads(path.read_text()), "datacenter": datacenter}))
                client.start()
                reply = until(lambda: client.dig("db.service.consul"), "it answers")
                self.assertEqual(reply.rdata(), addresses)
                client.stop()


if __name__ == "__main__":
    support.main()
