"""What an agent must leave alone at its exit, because gRPC's threads still run."""
import subprocess
import unittest

from tests import support
from tests.support import Agent

CLEANUP_REPORTER = """
#include <openssl/crypto.h>
#include <stdio.h>
static void report(void) { fputs("OpenSSL was freed", stderr); }
__attribute__((constructor)) static void watch(void) { if (OPENSSL_atexit(report)) fputs("Watching OpenSSL", stderr); }
"""


class Exit(unittest.TestCase):
    def test_openssl_is_not_freed(self):
        agent = Agent()
        library = agent.folder / "reporter.so"
        subprocess.run(["gcc", "-shared", "-fPIC", "-o", library, "-xc", "-", "-lcrypto"], input=CLEANUP_REPORTER, text=True, check=True)
        agent.env = {"LD_PRELOAD": str(library)}
        with agent:
            agent.stop()
            self.assertIn("Watching OpenSSL", agent.log())
            self.assertNotIn("OpenSSL was freed", agent.log())


if __name__ == "__main__":
    support.main()
