"""Odd requests to every HTTP route and gRPC method (tests/fuzz/requests).

PHAROS_SEED and PHAROS_FUZZ_ROUNDS choose other and longer runs; PHAROS picks the binary.
"""
import os
import unittest

from tests.support import grpc_client

grpc_client.use_debian_python()

from tests import support
from tests.fuzz.requests import run
from tests.support import namespace


class RequestFuzz(unittest.TestCase):
    def test_the_agent_survives_and_restarts_from_its_data(self):
        outcomes = run.run(support.seed(), int(os.environ.get("PHAROS_FUZZ_ROUNDS", "15")))
        for target, counts in sorted(outcomes.items()):
            print(target, dict(counts))
        # Requests that are all refused would show nothing.
        for target in "PUT /v1/catalog/register", "PUT /v1/agent/service/register":
            self.assertLessEqual({200, 400}, set(outcomes[target]), target)
        self.assertIn("OK", outcomes["/pharos.discovery.v1.Registration/Hold"])
        self.assertTrue({"OK", "NOT_FOUND"} & set(outcomes["/pharos.discovery.v1.Discovery/Lookup"]))


if __name__ == "__main__":
    # The agent runs the checks and joins that it is given, so it must find nobody.
    namespace.enter()
    namespace.put_empty_over("/run")
    support.main()
