"""Two datacenters with everything on, through random faults.

Needs root; it makes its own network namespaces.

PHAROS_FAULT_DECKS  how often each kind of fault has its turn (2); a deck takes about a minute
PHAROS_SEED         the order of the faults, and the agents that they hit (1)
PHAROS              the binary, such as build-asan/agent/pharos
PHAROS_OLD          the program of the last release; two of three servers start with it, and any agent may change versions
"""
import contextlib
import os
import random
import time
import unittest

from tests.support import grpc_client

grpc_client.use_debian_python()
from tests.support import namespace

namespace.enter()
STUBS = grpc_client.make_stubs()
from tests import support
from tests.faults.everything import asker, faults, healed, keys, procedures, workload
from tests.faults.everything.fleet import HANG_S, SANITIZED, Fleet, say

DECKS = int(os.environ.get("PHAROS_FAULT_DECKS", "2"))
SEED = support.seed()
OLD = os.environ.get("PHAROS_OLD")
CALM_TICKS = 18


class EverythingOn(unittest.TestCase):
    def report(self, problem):
        self.problems.append(problem)
        if len(self.problems) <= 20:
            say(f"PROBLEM {problem}")

    def play(self, fleet, users, key_users, questions):
        checks = healed.Healed(fleet, users)
        for agent in fleet.agents:
            if OLD and agent.is_server and agent.number > 0:
                agent.binary = OLD
            agent.start()
        healed.eventually(fleet.tokens.create_first, fleet.agents[0])
        checks.check()
        checks.check_memory()
        chance = random.Random(SEED)
        trouble = faults.Faults(fleet, chance, OLD)
        operator = procedures.Procedures(fleet, chance)
        with questions:
            for _ in range(DECKS * trouble.ROUNDS_PER_DECK):
                if self.problems:
                    break
                events = trouble.draw_round() + operator.begin_round()
                chance.shuffle(events)
                users.start()
                key_users.start()
                try:
                    questions.wait_ticks(CALM_TICKS)
                    support.until(lambda: self.has_seen_successes(users, key_users, questions), "all kinds of requests succeed",
                                  2 * HANG_S)
                    users.stop()
                    checks.expect_prompt_spread()
                    users.start()
                    fleet.calm_since = None
                    for event in events:
                        if done := event():
                            say(done)
                            done_at = time.monotonic()
                            time.sleep(chance.uniform(0.2, 3))
                            questions.wait_for_answers(done_at)
                    trouble.heal()
                finally:
                    users.stop()
                    key_users.stop()
                if any(agent.process.poll() is not None for agent in fleet.agents):
                    return self.report("an agent is gone, so the cluster cannot heal")
                checks.check()
                checks.check_memory()
                healed.eventually(key_users.read_all)
                healed.eventually(key_users.servers_agree)
                key_users.check()
                operator.finish_round()
                say(f"all is healed; {sum(questions.counts.values())} answers so far, "
                    f"the largest agent has {checks.last_memory >> 20} MiB")
            questions.wait_for_answers(time.monotonic())
            for agent in fleet.agents:
                healed.eventually(self.has_seen_queries, agent)
        for agent in fleet.agents:
            agent.stop()

    def has_seen_successes(self, users, key_users, questions):
        """A run in which nothing succeeds would show nothing."""
        for way in "catalog", "http", "grpc", "file":
            self.assertTrue(users.counts[way, "acknowledged"], way)
            self.assertTrue(questions.counts[way, 0, None], way)
        self.assertTrue(users.counts["large", "acknowledged"], "large")
        self.assertTrue(users.counts["narrow read", "sees something"], "narrow read")
        for outcome in ("key write", "acknowledged"), ("key read", "answered"), ("lock", "granted"):
            self.assertTrue(key_users.counts[outcome], outcome)
        return True

    def has_seen_queries(self, agent):
        if agent.has_kernel_cache:
            self.assertTrue("The kernel cache answers repeated UDP queries on asks" in agent.log(), agent.name)
        else:
            self.assertTrue((agent.folder / "queries").stat().st_size, f"the query log of {agent.name}")

    def test_answers_are_right_and_nothing_is_lost_whatever_fails(self):
        say(f"seed {SEED}")
        self.problems = []
        with contextlib.ExitStack() as stack:
            # Sanitizers intercept the same calls as libfaketime, and a released program is static and cannot load it.
            fleet = Fleet(stack, steps_clock=not SANITIZED and not OLD)
            users = workload.Workload(fleet, SEED, self.report)
            key_users = keys.Keys(fleet, SEED, self.report)
            questions = asker.Asker(fleet, users.instances, SEED, self.report)
            try:
                self.play(fleet, users, key_users, questions)
            except AssertionError as error:
                self.report(str(error))
            for agent in fleet.agents:
                if found := support.sanitizer_report(agent.log()):
                    self.report(f"{agent.name}: {found}")
            if self.problems:
                fleet.keep_logs("everything")
            for counts in users.counts, key_users.counts, questions.counts:
                print(*(f"{key}: {count}" for key, count in sorted(counts.items(), key=str)), sep="; ")
            self.assertFalse(self.problems[:3], f"seed {SEED}")


if __name__ == "__main__":
    namespace.put_empty_over("/run")
    # ASan keeps freed memory, by default far more than the check of memory allows for.
    os.environ["ASAN_OPTIONS"] = os.environ.get("ASAN_OPTIONS", "") + ":quarantine_size_mb=16"
    support.main()
