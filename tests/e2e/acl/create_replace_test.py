"""`pharos acl ... create -replace`, which an installer can repeat."""
import unittest
import uuid

from tests import support
from tests.support import Cluster, secured


class Replace(unittest.TestCase):
    def setUp(self):
        self.server = secured.start_server(self.enterContext(Cluster()))

    def create(self, kind, *options):
        return self.server.cli("acl", kind, "create", "-replace", "-quiet", f"-token={secured.MANAGER}", *options)

    def test_a_token_keeps_its_secret_and_gets_the_new_rules(self):
        accessor, secret = uuid.uuid4(), str(uuid.uuid4())
        for allowed, denied in ("ab", "ba"):
            self.assertEqual(self.create("policy", "-name=own", "-rules=" + secured.writes("key", allowed)), (0, ""))
            self.assertEqual(self.create("token", f"-accessor={accessor}", f"-secret={secret}", "-policy-name=own"), (0, ""))
            self.assertEqual([self.server.ask("PUT", f"kv/{key}", "1", secret).status for key in (allowed, denied)], [200, 403])

    def test_a_token_needs_an_accessor(self):
        status, said = self.create("token")
        self.assertEqual(status, 1)
        self.assertIn("-replace needs -accessor", said)


if __name__ == "__main__":
    support.main()
