"""What checks and probes report while one of the agent's own threads is stuck."""
import signal
import time
import unittest

from tests import support
from tests.support import Agent, secured, until
from tests.support.threads import held

TTL_SECONDS, SECONDS = 4, 90


def register(agent, name):
    agent.register(name, "192.0.2.1", Check={"TTL": f"{TTL_SECONDS}s", "Status": "passing"})


class StuckThread(unittest.TestCase):
    def send_update(self, agent):
        """A warning, so that the log shows whether it came before an expiry. Returns after the TTL."""
        self.addCleanup(secured.begin(agent, "PUT", "agent/check/warn/service:web").close)
        time.sleep(TTL_SECONDS + 1)

    def expect_update_and_then_expiry(self, agent):
        until(lambda: not agent.addresses("web.service.consul"), "the check expires without another update", SECONDS)
        agent.wait_for_log("now critical")
        self.assertIn("now warning", agent.log().split("now critical")[0])

    def test_an_update_that_arrived_in_time_counts(self):
        for names in ["control"], ["http-0", "http-1"]:
            with self.subTest(names), Agent() as agent:
                register(agent, "web")
                with held(agent, *names):
                    # With this work waiting for it, the control loop is not idle, and no other thread takes its place.
                    self.addCleanup(secured.begin(agent, "PUT", "agent/service/deregister/none").close)
                    self.send_update(agent)
                self.expect_update_and_then_expiry(agent)

    def test_it_counts_after_a_pause_of_the_whole_agent(self):
        with Agent() as agent:
            register(agent, "web")
            agent.signal(signal.SIGSTOP)
            self.send_update(agent)
            agent.signal(signal.SIGCONT)
            self.expect_update_and_then_expiry(agent)

    def test_a_stuck_control_loop_fails_only_the_status_probe(self):
        with Agent() as agent:
            with held(agent, "control"):
                self.assertEqual(agent.ask("GET", "/v1/status/ready").status, 200)
                until(lambda: agent.ask("GET", "/v1/status/ready").status == 503, "the probe fails", SECONDS, pause=0.5)
                self.assertIn("the control loop has been stuck", agent.ask("GET", "/v1/status/ready").text)
                self.assertEqual(agent.ask("GET", "/v1/dns/ready").status, 200)
            until(lambda: agent.ask("GET", "/v1/status/ready").status == 200, "it succeeds again", SECONDS)


if __name__ == "__main__":
    support.main()
