"""What the measuring scripts share: whose CPU time it was, and on which core."""
import contextlib
import os
import pathlib


def pin(core: int) -> list[str]:
    """Words that run what follows on one core, where there is one to spare."""
    return ["taskset", "-c", str(core)] if len(os.sched_getaffinity(0)) > core else []


def family(pid: int) -> list[int]:
    """The process and all below it."""
    pids, at = [pid], 0
    while at < len(pids):
        for children in pathlib.Path(f"/proc/{pids[at]}/task").glob("*/children"):
            with contextlib.suppress(OSError):
                pids += [int(child) for child in children.read_text().split()]
        at += 1
    return pids


def thread_seconds(pid: int, threads: str = "") -> dict[str, float]:
    """Spent by each thread, or each whose name begins so, user and system, by the scheduler's own
    nanosecond count."""
    spent = {}
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(OSError):
            if (task / "comm").read_text().startswith(threads):
                spent[task.name] = int((task / "schedstat").read_text().split()[0]) / 1e9
    return spent


def cpu_seconds(pid: int, threads: str = "") -> float:
    return sum(thread_seconds(pid, threads).values())


def user_seconds(pid: int) -> float:
    """Of them, those in user mode, by the kernel's ticks."""
    with contextlib.suppress(OSError):
        stat = pathlib.Path(f"/proc/{pid}/stat").read_text()
        return int(stat.rpartition(")")[2].split()[11]) / os.sysconf("SC_CLK_TCK")
    return 0


def resident_megabytes(pid: int) -> float:
    with contextlib.suppress(OSError):
        for line in pathlib.Path(f"/proc/{pid}/status").read_text().splitlines():
            if line.startswith("VmRSS:"):
                return int(line.split()[1]) / 1024
    return 0
