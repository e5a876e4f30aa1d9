"""The first token, and how another one is made by who has the disk once all are lost."""
import json
import re
import unittest

from tests import support
from tests.support import Cluster, until


class Bootstrap(unittest.TestCase):
    def test_a_file_with_the_reset_index_allows_one_more(self):
        config = {"acl": {"enabled": True, "default_policy": "deny"}}
        with Cluster.of_servers(1, config=config, start=False) as cluster:
            server = cluster[0].start()
            until(server.leader, "it leads")
            reset = server.folder / "data" / "acl-bootstrap-reset"

            def bootstrap():
                status, text = server.ask("PUT", "/v1/acl/bootstrap")
                return status, text

            def may_all(token):
                return server.ask("GET", f"/v1/acl/tokens?token={token}").status == 200

            first = json.loads(bootstrap()[1])["SecretID"]
            status, refused = bootstrap()
            self.assertEqual(status, 403)
            index = int(re.search(r"\(reset index: (\d+)\)", refused)[1])

            reset.mkdir()
            status, text = bootstrap()
            self.assertEqual(status, 500)
            self.assertIn(str(reset), text, "a file that cannot be read is named")
            reset.rmdir()

            reset.write_text(f"{index + 1}\n")
            status, text = bootstrap()
            self.assertEqual(status, 500)
            self.assertIn(f"Invalid bootstrap reset index (specified {index + 1}, reset index: {index})",
                          text)
            self.assertTrue(reset.exists())

            reset.write_text(f"{index}\n")
            status, made = bootstrap()
            self.assertEqual(status, 200, made)
            second = json.loads(made)["SecretID"]
            self.assertFalse(reset.exists(), "it counts once")
            self.assertTrue(may_all(first) and may_all(second))
            # The number is another one now.
            reset.write_text(f"{index}\n")
            self.assertEqual(bootstrap()[0], 500)
            reset.unlink()
            self.assertEqual(bootstrap()[0], 403)


if __name__ == "__main__":
    support.main()
