"""How many processors the tests may use, and how many agents they are running."""
import collections
import contextlib
import math
import os
import pathlib


def _quota(cgroup):
    """In processors, for version 2 or 1 of cgroups. No limit is written as "max" or -1."""
    for files in ["cpu.max"], ["cpu.cfs_quota_us", "cpu.cfs_period_us"]:
        with contextlib.suppress(OSError):
            quota, period = " ".join((cgroup / name).read_text() for name in files).split()
            if quota.isdigit():
                return int(quota) / int(period)
    return math.inf


def processors(root=pathlib.Path("/")):
    """The lowest of the affinity mask and the quotas of this cgroup and its parents. It may be a fraction."""
    limits = [len(os.sched_getaffinity(0))]
    for line in (root / "proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        if not controllers or "cpu" in controllers.split(","):
            own = pathlib.Path(path.lstrip("/"))
            limits += [_quota(root / "sys/fs/cgroup" / controllers / each) for each in (own, *own.parents)]
    return min(limits)


def _parent(pid):
    return int(pathlib.Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[1])


def agents_by_ancestor():
    """Process ID -> the number of agents below it. This includes those that a guide's shell commands have started."""
    counts = collections.Counter()
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError):  # The process has ended.
            if pathlib.Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")[1:2] == [b"agent"]:
                while pid := _parent(pid):
                    counts[pid] += 1
    return counts
