"""A client agent that is moved to another datacenter with its data directory."""
import json
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent))
import lib
import servers


class MovedClient(unittest.TestCase):
    def test_it_does_not_serve_the_copy_of_its_old_datacenter(self):
        with servers.Datacenter(1, 1) as cluster:
            client = cluster.clients[0]
            self.assertEqual(cluster[0].register("db", 5432), 200)
            cluster.wait(lambda: client.dig("db.service.consul").answer, "the client has it")
            client.stop()
            cluster[0].kill()
            path = client.folder / "config.json"
            for datacenter, addresses in ("dc1", ["10.0.0.1"]), ("dc2", []):
                path.write_text(json.dumps({**json.loads(path.read_text()), "datacenter": datacenter}))
                client.start()
                reply = cluster.wait(lambda: client.dig("db.service.consul", seconds=8), "it answers")
                self.assertEqual(reply.rdata(), addresses)
                client.stop()


if __name__ == "__main__":
    lib.main()
