"""What lets a lookup go first. `scripts/bench events` measures the effect."""
import os
import pathlib
import re
import signal
import subprocess
import unittest

from tests import support
from tests.support import Agent, dnssec, until, wire

DNSSEC_OK = 0x8000


def nice_values(agent):
    """By the thread's name, above that of this process."""
    return {(task / "comm").read_text().strip(): os.getpriority(os.PRIO_PROCESS, int(task.name)) - os.nice(0)
            for task in pathlib.Path(f"/proc/{agent.process.pid}/task").iterdir() if (task / "comm").exists()}


def time_slice(task):
    """In nanoseconds; None if the kernel does not show it."""
    file = task / "sched"
    found = file.exists() and re.search(r"se\.slice +: +(\d+)", file.read_text())
    return int(found[1]) if found else None


class Priority(unittest.TestCase):
    def test_only_the_dns_threads_get_it_and_only_with_the_privilege(self):
        for prefix in [], ["unshare", "--user", "prlimit", "--nice=0"]:
            lowered = int(subprocess.run([*prefix, "nice", "-n", "-10", "nice"], capture_output=True, check=True).stdout) - os.nice(0)
            with self.subTest(prefix), Agent({"dns_config": {"threads": 2}, "recursors": ["127.0.0.1:9"]}, prefix=prefix) as agent:
                agent.wait_for_log("Pharos agent running!")
                values = until(lambda: nice_values(agent), "the threads are listed")
                self.assertEqual([values.pop(name) for name in ("dns-0", "dns-1", "resolver")], [lowered] * 3)
                self.assertEqual(set(values.values()), {0})

    def test_time_slices_are_short_for_dns_and_long_for_bulk_work(self):
        default = time_slice(pathlib.Path("/proc/self"))
        expected = dict.fromkeys(["dns-0", "gossip", "raft", "http-0"], default)
        if default and tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) >= (6, 12):
            expected |= {"dns-0": 100_000, "raft": 10_000_000, "http-0": 10_000_000}

        def slices():
            return {((task / "comm").read_text().strip(), time_slice(task)) for task in pathlib.Path(f"/proc/{agent.process.pid}/task").iterdir()}
        with Agent() as agent:
            until(lambda: self.assertLessEqual(set(expected.items()), slices()) is None, "the threads have their slices")

    def test_a_lookup_overtakes_missing_names_that_need_signatures(self):
        with Agent({"dns_config": {"threads": 1, **dnssec.SIGNS}}) as agent, wire.udp(agent.dns_port) as client:
            until(lambda: agent.dig("agent-1.node.consul", "A", "+dnssec").rdata(type="RRSIG"), "answers are signed", 60)
            agent.signal(signal.SIGSTOP)
            for number in range(50):
                client.send(wire.query(f"missing-{number}.service.consul", ident=number, edns=wire.opt(flags=DNSSEC_OK)))
            client.send(wire.query("agent-1.node.consul", ident=50))
            agent.signal(signal.SIGCONT)
            replies = [client.recv(1232) for _ in range(51)]
            order = [wire.Head(reply).ident for reply in replies]
            self.assertEqual(sorted(order), list(range(51)))
            self.assertLess(order.index(50), 10)
            # A denial has an SOA record, two NSEC records, their signatures and OPT.
            self.assertEqual(sorted((wire.rcode(reply), len(wire.records(reply))) for reply in replies),
                             [(wire.NOERROR, 1)] + [(wire.NXDOMAIN, 7)] * 50)


if __name__ == "__main__":
    support.main()
