"""Hundreds of simulated clusters (tests/sim), the same ones each time; a failure prints the command that repeats it.

PHAROS_SEED is the first seed, and PHAROS_SIM_RUNS the number of seeds.
"""
import collections
import os
import re
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor

from tests import support

DEFAULT_RUNS = 800
RUNS = int(os.environ.get("PHAROS_SIM_RUNS", DEFAULT_RUNS))
BATCH = 25
# A server that crashes waits for a grace period, so that a run takes longer than its CPU time.
PROCESSES = 8

# The least that each full 100 runs must have done for their checks to mean something: about half of the usual count.
EXPECTED = {
    "writes": 7000, "writes of unknown outcome": 400, "consistent reads": 4000, "default reads": 4000,
    "reads under the lease": 1500, "reads under the lease of a paused leader": 20, "reads sent to a deposed leader": 400,
    "reads during a membership change": 30, "reads of the lock": 2000,
    "leaders isolated": 40, "leaders cut off one way": 40, "leaders paused": 40, "leaders with a slow clock": 100,
    "transfers begun": 40, "voters restarted at once": 40,
    "sessions created": 800, "renewals": 600, "destroys": 300, "invalidations": 90, "sessions expired": 500,
    "acquires": 700, "acquires refused: not the holder": 500, "acquires refused: lock-delay": 1000,
    "acquires refused: no session": 300, "releases": 150, "releases refused: not the holder": 1100,
    "lock operations of unknown outcome": 500,
    "entries applied without storing": 500, "logs opened again": 40, "read-only starts": 40, "failed writes to files": 5,
    "other clusters beside the agent's": 8,
}


class Simulation(unittest.TestCase):
    def simulate(self, seeds: range) -> collections.Counter[str]:
        """Counts what happened in these runs."""
        run = subprocess.run(["nice", support.BUILD / "tests/sim/sim", "--seed", str(seeds.start), "--runs", str(len(seeds))],
                             stdout=subprocess.PIPE, text=True, check=False)
        self.assertEqual(run.returncode, 0, "\n" + run.stdout.partition(f"{len(seeds)} runs, ")[0])
        return collections.Counter({what: int(count) for count, what in re.findall(r"^ +(\d+) (.+)$", run.stdout, re.MULTILINE)})

    def test_clusters_keep_their_promises_whatever_the_seed(self):
        seeds = range(support.seed(), support.seed() + RUNS)
        with ThreadPoolExecutor(PROCESSES) as pool:
            counts = sum(pool.map(self.simulate, [seeds[at:at + BATCH] for at in range(0, RUNS, BATCH)]),
                         collections.Counter[str]())
        for what, count in sorted(counts.items()):
            print(f"{count:12} {what}")
        self.assertEqual({what: counts[what] for what, least in EXPECTED.items() if counts[what] < least * (RUNS // 100)}, {},
                         f"these happened too rarely in {RUNS} runs")

    def test_a_seed_gives_the_same_run_alone_and_after_others(self):
        seeds = range(support.seed(), support.seed() + 4)
        together = self.simulate(seeds)
        self.assertIn("fingerprint", together)
        self.assertEqual(sum((self.simulate(range(seed, seed + 1)) for seed in seeds), collections.Counter[str]()), together)


if __name__ == "__main__":
    support.main()
