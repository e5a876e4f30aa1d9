#!/usr/bin/env python3
"""Usage: tests/run.py FOLDER LOGS [NAME...]

Runs the test files (*_test.py) of tests/FOLDER, or the named ones, several at a time, each in a network of its own with
nothing but loopback, so that they neither meet nor see each other's ports. Prints a line for each
file, with the end of its log if anything failed, and ends with `N passed, N failed`. TEST_JOBS is how
many run at a time (four for each processor, as most wait), TEST_SECONDS how long a file may take (300).
Logs are LOGS/FOLDER-NAME.log. The exit status is 0 if something ran and nothing failed.
"""
import concurrent.futures
import dataclasses
import os
import pathlib
import re
import subprocess
import sys
import time

TESTS = pathlib.Path(__file__).resolve().parent
COUNT = re.compile(r"(\d+) passed, (\d+) failed")
LOG_LINES = int(os.environ.get("LOG_LINES", "100"))
SECONDS = float(os.environ.get("TEST_SECONDS", "300"))
JOBS = int(os.environ.get("TEST_JOBS", "0")) or 4 * (os.cpu_count() or 1)


@dataclasses.dataclass
class Outcome:
    name: str
    passed: int
    failed: int
    skipped: list[str]
    seconds: float
    cpu_seconds: float
    log: pathlib.Path


def own_network() -> list[str]:
    """What a command is put behind to run in a network of its own; empty where that is not allowed."""
    user = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
    prefix = ["unshare", "--net", *user, "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
    try:
        allowed = subprocess.run([*prefix, "true"], capture_output=True, check=False).returncode == 0
    except OSError:
        allowed = False
    return prefix if allowed else []


def run_file(path: pathlib.Path, prefix: list[str], log: pathlib.Path) -> Outcome:
    started = time.monotonic()
    with log.open("w", encoding="utf-8") as output:
        command = [*prefix, "timeout", str(SECONDS), sys.executable, str(path)]
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.STDOUT) as process:
            _, status, usage = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
    lines = log.read_text(encoding="utf-8", errors="replace").splitlines()
    count = COUNT.fullmatch(lines[-1]) if lines else None
    passed, failed = (int(count[1]), int(count[2])) if count else (0, 1)
    skipped = [line for line in lines if line.startswith("skipped: ")]
    # A file that ends badly has failed, whatever it counted; so has one that counted nothing.
    if failed == 0 and (status != 0 or passed + len(skipped) == 0):
        failed = 1
    return Outcome(path.stem, passed, failed, skipped, time.monotonic() - started,
                   usage.ru_utime + usage.ru_stime, log)


def show(folder: str, outcome: Outcome, which: str) -> None:
    where = f"{folder}/{outcome.name}"
    for line in outcome.skipped:
        print(line.replace("__main__", where), flush=True)
    if outcome.failed == 0:
        print(f"ok    {where} ({outcome.passed}), {outcome.seconds:.0f} s, {outcome.cpu_seconds:.0f} s of CPU, {which}",
              flush=True)
        return
    print(f"FAIL  {where} ({outcome.passed} passed, {outcome.failed} failed); the end of {outcome.log}:")
    text = outcome.log.read_text(encoding="utf-8", errors="replace").splitlines()
    print("\n".join("      " + line for line in text[-LOG_LINES:]), flush=True)


def main() -> int:
    if len(sys.argv) < 3 or sys.argv[1] in ("-h", "--help"):
        sys.exit(__doc__)
    folder, logs = sys.argv[1], pathlib.Path(sys.argv[2])
    logs.mkdir(parents=True, exist_ok=True)
    files = [TESTS / folder / f"{name}.py" for name in sys.argv[3:]] or list((TESTS / folder).glob("*_test.py"))
    # Large files tend to take long, so they start first and short ones fill the end.
    files.sort(key=lambda path: -path.stat().st_size)
    prefix = own_network()
    if not prefix:
        print("one after another, as no network of their own can be made here", flush=True)
    outcomes = []
    with concurrent.futures.ThreadPoolExecutor(JOBS if prefix else 1) as pool:
        runs = [pool.submit(run_file, path, prefix, logs / f"{folder}-{path.stem}.log")
                for path in files]
        for done, run in enumerate(concurrent.futures.as_completed(runs), 1):
            outcomes.append(run.result())
            show(folder, outcomes[-1], f"{done} of {len(files)}")
    passed = sum(outcome.passed for outcome in outcomes)
    failed = sum(outcome.failed for outcome in outcomes)
    print(f"{passed} passed, {failed} failed")
    return 0 if passed and not failed else 1


if __name__ == "__main__":
    sys.exit(main())
