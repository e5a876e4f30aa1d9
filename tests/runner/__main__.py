"""The program behind scripts/test, which describes its arguments."""
import math
import os
import pathlib
import re
import sys
import time

from tests.runner import arguments, load, scheduler, stages

LOGS = pathlib.Path("build-logs")
LOG_LINES = int(os.environ.get("LOG_LINES", "100"))
FAILURE = re.compile(r"^(FAIL|ERROR)|Error: |NoReply: |  FAILED  |: Failure$|, in test_|error: ")


def show(outcome, progress):
    job = outcome.job
    print(*outcome.skipped, sep="\n", end="\n" if outcome.skipped else "")
    agents = f"{job.agents} agents, " if job.agents > 1 else ""
    times = f"{outcome.ended - outcome.began:.0f} s, {outcome.cpu_seconds:.0f} s of CPU, {agents}{progress}"
    if outcome.failed == 0:
        print(f"ok    {job.name} ({outcome.passed}), {times}", flush=True)
    else:
        print(f"FAIL  {job.name} ({outcome.passed} passed, {outcome.failed} failed), {times}; the end of {outcome.log}:")
        print(*(f"      {line}" for line in outcome.log.read_text(errors="replace").splitlines()[-LOG_LINES:]), sep="\n", flush=True)


def show_times(outcomes, began):
    """Stages overlap, so each has a start and an end."""
    groups = {}
    for outcome in sorted(outcomes, key=lambda each: each.began):
        job = outcome.job
        groups.setdefault(job.name if job.stage == "build" else job.stage, []).append(outcome)
    print(f"\n{'seconds':24}{'start':>7}{'end':>7}{'CPU':>7}")
    for name, group in {**groups, "total": outcomes}.items():
        print(f"{name:24}{min(each.began for each in group) - began:7.0f}{max(each.ended for each in group) - began:7.0f}"
              f"{sum(each.cpu_seconds for each in group):7.0f}")
    print()


def main():
    # The shell has counted the time of its own setup.
    began = time.monotonic() - int(os.environ.get("SETUP_SECONDS", "0"))
    plan = arguments.plan_for(sys.argv[1:])
    jobs = plan.jobs()
    processors = load.processors()
    slots = int(os.environ.get("TEST_JOBS", "0")) or math.ceil(4 * processors)
    os.environ.setdefault("JOBS", str(math.ceil(processors)))
    os.environ.setdefault("MESON_TESTTHREADS", os.environ["JOBS"])
    if not stages.own_network():
        print("tests run one after another, as they cannot have networks of their own here")
        slots = 1
    LOGS.mkdir(exist_ok=True)
    print(f"{len(jobs)} jobs, at most {slots} tests at a time; their logs are in {LOGS}/", flush=True)
    outcomes = []
    for outcome in scheduler.run_all(jobs, LOGS, slots):
        outcomes.append(outcome)
        show(outcome, f"{len(outcomes)} of {len(jobs)}")
    show_times(outcomes, began)
    for outcome in outcomes:
        if outcome.failed:
            print(f"FAIL  {outcome.job.name}")
            for line in list(filter(FAILURE.search, outcome.log.read_text(errors="replace").splitlines()))[:12]:
                print(f"      {line[:400]}")
            print(f"      repeat with: {arguments.command_that_repeats(outcome.job, plan)}")
    if len(outcomes) < len(jobs):
        print(f"{len(jobs) - len(outcomes)} jobs did not run, because what they need has failed")
    passed = sum(outcome.passed for outcome in outcomes if outcome.job.stage not in ("setup", "build"))
    failed = sum(outcome.failed for outcome in outcomes)
    skipped = sum(len(outcome.skipped) for outcome in outcomes)
    if skipped and os.environ.get("NO_SKIPS"):
        print(f"{skipped} skipped, which count as failed")
        failed += skipped
    else:
        print(f"{skipped} skipped")
    print(f"{passed} passed, {failed} failed")
    return 0 if passed and not failed else 1


try:
    sys.exit(main())
except KeyboardInterrupt:
    sys.exit("test: interrupted")
