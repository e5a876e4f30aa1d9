"""A transaction that a server has admitted gets its results, whatever the leader would say about its token."""
import concurrent.futures
import unittest

from tests import support
from tests.support import Agent, namespace, secured, until
from tests.support.secured import MANAGER

OPERATIONS = [{"KV": {"Verb": "set", "Key": "a/written", "Value": "eA=="}}, {"KV": {"Verb": "get", "Key": "a/read"}}]


class Results(unittest.TestCase):
    def test_a_token_that_is_deleted_meanwhile(self):
        agent = self.enterContext(Agent({"acl": secured.deny(initial_management=MANAGER, agent=MANAGER)}, mode="server"))
        secured.must(agent, "PUT", "kv/a/read", "1")
        policy = secured.must(agent, "PUT", "acl/policy", {"Name": "a", "Rules": 'key_prefix "a/" { policy = "write" }'})
        counts = []

        def transact(secret):
            while (response := agent.ask("PUT", "txn", OPERATIONS, secret)).status == 200:
                counts.append(len(response.json["Results"] or []))
            return response.status

        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            for _ in range(15):
                token, before = secured.must(agent, "PUT", "acl/token", {"Policies": [{"ID": policy["ID"]}]}), len(counts)
                callers = [pool.submit(transact, token["SecretID"]) for _ in range(4)]
                until(lambda before=before: len(counts) > before + 4, "the callers are busy")
                secured.must(agent, "DELETE", f"acl/token/{token['AccessorID']}")
                self.assertEqual({each.result() for each in callers}, {403})
        self.assertEqual(set(counts), {2})


if __name__ == "__main__":
    namespace.enter()
    support.main()
