"""The test support itself: an agent that ends in an unexpected way fails the test."""
import os
import signal
import unittest

from tests import support
from tests.support import Agent, Cluster, until

REPORT = "WARNING: ThreadSanitizer: data race"


def on_stop(commands):
    """A prefix that runs the agent, and these commands once SIGTERM has stopped it."""
    return ["bash", "-c", f"trap 'kill $!; wait $!; {commands}' TERM; \"$@\" & wait", "bash"]


class UnexpectedExits(unittest.TestCase):
    def test_at_shutdown(self):
        for commands, said in (("kill -ABRT $$", "ended with -6"), ("exit 0", r"ended with 0 on SIGTERM; expected \[1\]"),
                               (f"echo {REPORT}; exit 1", REPORT)):
            with self.subTest(commands), self.assertRaisesRegex(AssertionError, said):
                with Agent(prefix=on_stop(commands)) as agent:
                    until(lambda: "Pharos agent running!" in agent.log(), "it has started")

    def test_a_long_report_keeps_its_summary_and_omits_log_lines(self):
        frame, summary = "    #0 Cancel()", "SUMMARY: ThreadSanitizer: data race in Cancel()"
        log = "\n".join([REPORT, *["    2026-01-01T00:00:00.000Z [DEBUG] agent: error: none", frame] * 100, summary])
        self.assertEqual(support.sanitizer_report(log).splitlines()[:4], [summary, REPORT, frame, frame])

    def test_a_report_that_begins_in_a_log_line(self):
        self.assertIn(REPORT, support.sanitizer_report(f"    2026-01-01T00:00:00.000Z [DEBUG] agent: {REPORT}"))

    def test_a_crash_that_the_test_did_not_notice(self):
        for end in Agent.kill, lambda agent: None:
            with self.assertRaisesRegex(AssertionError, "server-0 ended by itself with -11"):
                with Cluster.of_servers(1) as cluster:
                    os.kill(cluster[0].process.pid, signal.SIGSEGV)
                    until(lambda: not cluster[0].running, "it has ended")
                    end(cluster[0])


if __name__ == "__main__":
    support.main()
