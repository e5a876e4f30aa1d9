"""Runs builds and tests side by side. Most tests wait most of the time, so builds get the CPU time that they leave."""
import concurrent.futures
import dataclasses
import os
import pathlib
import re
import subprocess
import time

COUNT = re.compile(r"(\d+) passed, (\d+) failed")
# A build uses all processors, except at its start and end; a second one fills those gaps.
BUILDS_AT_ONCE = 2


@dataclasses.dataclass(eq=False)
class Job:
    stage: str
    name: str
    command: list[str]
    needs: list["Job"] = dataclasses.field(default_factory=list)
    # A test takes this many slots, according to the load that it causes and tolerates. 0: it is a build, or
    # other work that only computes.
    slots: int = 0
    # Whether it ends with `N passed, N failed`. Otherwise its exit status is one check.
    counts: bool = False
    env: dict[str, str] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass
class Outcome:
    job: Job
    passed: int
    failed: int
    skipped: list[str]
    began: float
    ended: float
    cpu_seconds: float
    log: pathlib.Path


def run_job(job, logs):
    log, began = logs / f"{job.name.replace('/', '-')}.log", time.monotonic()
    with log.open("w") as output, subprocess.Popen(job.command, stdin=subprocess.DEVNULL, stdout=output,
                                                   stderr=subprocess.STDOUT, env=os.environ | job.env) as process:
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    lines = log.read_text(errors="replace").splitlines()
    skipped = [line.replace("__main__", job.name) for line in lines if line.startswith("skipped: ")]
    if job.counts:
        count = COUNT.fullmatch(lines[-1]) if lines else None
        passed, failed = (int(count[1]), int(count[2])) if count else (0, 1)
    else:
        passed, failed = int(status == 0), 0
    # A job that ends badly has failed, whatever it counted; so has one that counted nothing.
    if failed == 0 and (status != 0 or passed + len(skipped) == 0):
        failed = 1
    return Outcome(job, passed, failed, skipped, began, time.monotonic(), usage.ru_utime + usage.ru_stime, log)


def startable(ready, running, slots):
    """Those of `ready` that start now. No test overtakes another, or one that needs many slots would wait forever."""
    free_builds = BUILDS_AT_ONCE - sum(job.slots == 0 for job in running)
    chosen = [job for job in ready if job.slots == 0][:free_builds]
    used = sum(job.slots for job in running)
    for job in ready:
        if job.slots > 0:
            if used > 0 and used + job.slots > slots:
                break
            used += job.slots
            chosen.append(job)
    return chosen


def run_all(jobs, logs, slots):
    """Yields the Outcome of each job as it ends. Those that need one that has failed do not run."""
    waiting, running, succeeded = list(jobs), {}, set()
    with concurrent.futures.ThreadPoolExecutor(slots + BUILDS_AT_ONCE) as pool:
        while True:
            for job in startable([job for job in waiting if succeeded.issuperset(job.needs)], running.values(), slots):
                waiting.remove(job)
                running[pool.submit(run_job, job, logs)] = job
            if not running:
                return
            for run in concurrent.futures.wait(running, return_when=concurrent.futures.FIRST_COMPLETED).done:
                job, outcome = running.pop(run), run.result()
                if outcome.failed == 0:
                    succeeded.add(job)
                yield outcome
