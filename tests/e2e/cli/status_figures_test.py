"""The counts that `pharos status` shows."""
import unittest

from tests import support
from tests.support import Agent, secured
from tests.support.secured import MANAGER


class StatusFigures(unittest.TestCase):
    def test_services_and_checks_that_the_token_cannot_read_are_counted(self):
        agent = self.enterContext(Agent({"acl": secured.deny(initial_management=MANAGER, agent=MANAGER, dns=MANAGER)}))
        for name in "web", "db":
            secured.retried(agent, "PUT", "agent/service/register", {"Name": name, "Check": {"TTL": "1h"}})
        token = secured.make_token(agent, 'agent_prefix "" { policy = "read" } service "web" { policy = "read" }')
        restricted = agent.cli("status", f"-token={token}", one_line=True)[1]
        self.assertIn("Services: 1; 1 more that this token cannot read", restricted)
        self.assertIn("1 critical; 1 more that this token cannot read", restricted)
        self.assertRegex(agent.cli("status", f"-token={MANAGER}")[1], r"(?s)Services: 2\n.* 2 critical\n")


if __name__ == "__main__":
    support.main()
