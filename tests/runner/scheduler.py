"""Runs builds and tests side by side. Most tests wait most of the time, so builds get the CPU time that they leave."""
import concurrent.futures
import contextlib
import dataclasses
import os
import pathlib
import re
import signal
import subprocess
import time

from tests.runner import load

COUNT = re.compile(r"(\d+) passed, (\d+) failed")
# Settings for the developer's own cluster and network, which tests must not use. Each stage chooses its timeout factor.
PERSONAL_SETTING = re.compile(r"CONSUL_.*|PHAROS_(HTTP_|GRPC_|CACERT|CAPATH|CLIENT_|TLS_|TEST_TIMEOUT_).*|(?i:.*_proxy)")
# A build uses all processors, except at its start and end; a second one fills those gaps.
BUILDS_AT_ONCE = 2
AGENTS_PER_SLOT = 2
COUNT_AGENTS_SECONDS = 1
NINJA_STEP = re.compile(r"^\[(\d+)/(\d+)\]", re.MULTILINE)
PROGRESS_SECONDS = 15


@dataclasses.dataclass(eq=False)
class Job:
    stage: str
    name: str
    command: list[str]
    needs: list["Job"] = dataclasses.field(default_factory=list)
    # A test takes at least this many slots, and more while it runs many agents. 0: it is a build, or
    # other work that only computes.
    slots: int = 0
    # Whether it ends with `N passed, N failed`. Otherwise its exit status is one check.
    counts: bool = False
    env: dict[str, str] = dataclasses.field(default_factory=dict)
    # Whether it needs the machine for itself. It then starts when no other job can.
    alone: bool = False
    pid: int | None = None
    agents: int = 0  # The most that it has run at once.

    @property
    def slots_used(self):
        return max(self.slots, self.agents / AGENTS_PER_SLOT)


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


def log_of(job, logs):
    return logs / f"{job.name.replace('/', '-')}.log"


def describe_progress(job, logs):
    """The job's name, and for a build how far Ninja has come."""
    steps = NINJA_STEP.findall(log_of(job, logs).read_text(errors="replace")) if job.stage == "build" and job.pid else []
    return f"{job.name} (step {' of '.join(steps[-1])})" if steps else job.name


def run_job(job, logs):
    log, began = log_of(job, logs), time.monotonic()
    env = {name: value for name, value in os.environ.items() if not (job.counts and PERSONAL_SETTING.fullmatch(name))}
    with log.open("w") as output, subprocess.Popen(job.command, stdin=subprocess.DEVNULL, stdout=output,
                                                   stderr=subprocess.STDOUT, env=env | job.env) as process:
        job.pid = process.pid
        _, status, usage = os.wait4(process.pid, 0)
        job.pid = None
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
    if any(job.alone for job in running):
        return []
    if not running and all(job.alone for job in ready):
        return ready[:1]
    free_builds = BUILDS_AT_ONCE - sum(job.slots == 0 for job in running)
    chosen = [job for job in ready if job.slots == 0][:free_builds]
    used = sum(job.slots_used for job in running)
    for job in ready:
        if job.slots > 0 and not job.alone:
            if used > 0 and used + job.slots > slots:
                break
            used += job.slots
            chosen.append(job)
    return chosen


def interrupt(jobs):
    """Ctrl-C does not reach a test, because `timeout` gives it a process group of its own."""
    for job in jobs:
        with contextlib.suppress(ProcessLookupError):
            if pid := job.pid:
                os.kill(pid, signal.SIGINT)


def run_all(jobs, logs, slots):
    """Yields the Outcome of each job as it ends. Those that need one that has failed do not run.
    While no job ends, it prints what is running."""
    waiting, running, succeeded, silent_since = list(jobs), {}, set(), time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(slots + BUILDS_AT_ONCE) as pool, contextlib.ExitStack() as stack:
        stack.callback(interrupt, jobs)
        while True:
            for job in startable([job for job in waiting if succeeded.issuperset(job.needs)], running.values(), slots):
                waiting.remove(job)
                running[pool.submit(run_job, job, logs)] = job
            if not running:
                return
            done = concurrent.futures.wait(running, COUNT_AGENTS_SECONDS, concurrent.futures.FIRST_COMPLETED).done
            agents = load.agents_by_ancestor()
            for job in running.values():
                job.agents = max(job.agents, agents[job.pid])
            if not done and time.monotonic() - silent_since >= PROGRESS_SECONDS:
                print("...  ", ", ".join(describe_progress(job, logs) for job in running.values()), flush=True)
                silent_since = time.monotonic()
            for run in done:
                silent_since = time.monotonic()
                job, outcome = running.pop(run), run.result()
                if outcome.failed == 0:
                    succeeded.add(job)
                yield outcome
