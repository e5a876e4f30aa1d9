"""Usage: python3 -m bench.footprint [-seconds N] [-build FOLDER]
Measures what a client agent with default settings costs its node, beside Consul's. Both clusters run at once, each with three
servers and five client agents that have a service with a check. They are idle for N (60) seconds, and then take five changes a
second on another node for as long. Needs root.
"""
import argparse
import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator

from tests.support import Agent, Cluster, namespace, until
from tests.support.consul import CONSUL

ROOT = pathlib.Path(__file__).resolve().parent.parent
CLIENTS, CHANGES_PER_SECOND, SETTLING_SECONDS = 5, 5, 40


@contextlib.contextmanager
def own_disk() -> Iterator[pathlib.Path]:
    """An ext4 file system, so that the writes to its journal count too."""
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["sh", "-ec", "mkfs.ext4 -q -b 4096 -E lazy_itable_init=0,lazy_journal_init=0 image 1G >/dev/null; "
                        "mkdir disk; mount -o loop image disk"], cwd=folder, check=True)
        try:
            yield pathlib.Path(folder, "disk")
        finally:
            subprocess.run(["umount", "--lazy", f"{folder}/disk"], check=True)


def status_field(process: pathlib.Path, name: str) -> int:
    """0 for a thread that has ended."""
    with contextlib.suppress(OSError):
        return int(re.findall(rf"\n{name}:\s*(\d+)", (process / "status").read_text())[0])
    return 0


def start_agent(cluster: Cluster, binary: pathlib.Path, network: str, number: int, **config: object) -> Agent:
    """With a configuration that Consul accepts too."""
    address = f"{network}.{number}"
    agent: Agent = cluster.add_plain(f"node-{number}", {
        "node_name": f"node-{number}", "bind_addr": address, "client_addr": address, "ports": {"dns": 8600, "http": 8500},
        "disable_update_check": True, **config}, binary=binary)
    agent.address = address
    agent.start()
    return agent


class Fleet:
    """Its first client agent is measured."""

    def __init__(self, stack: contextlib.ExitStack, binary: pathlib.Path, network: str) -> None:
        self.disk = stack.enter_context(own_disk())
        self.cluster, self.binary, self.network = stack.enter_context(Cluster()), binary, network
        self.server = [self.start(number, server=True, bootstrap_expect=3) for number in (1, 2, 3)][0]
        services = [{"name": "web", "check": {"tcp": f"{network}.1:8500", "interval": "10s"}}]
        self.pid = self.start(10, services=services, data_dir=str(self.disk / "data")).process.pid
        for number in range(1, CLIENTS):
            self.start(10 + number, services=services)
        until(lambda: len(self.server.get("health/service/web?passing") or []) == CLIENTS, "all services pass", 120, pause=0.5)

    def start(self, number: int, **config: object) -> Agent:
        servers = [f"{self.network}.{each}" for each in (1, 2, 3)]
        return start_agent(self.cluster, self.binary, self.network, number, retry_join=servers, **config)

    def change(self, step: int) -> None:
        name = f"job-{step % 20}"
        reply = self.server.ask("PUT", "/v1/catalog/register", {
            "Node": "elsewhere", "Address": "192.0.2.9", "Service": {"ID": name, "Service": name},
            "Check": {"Name": name, "ServiceID": name, "Status": ("passing", "critical")[step // 20 % 2], "Output": f"{step:200}"}})
        assert reply.status == 200, reply.text

    def totals(self) -> dict[str, float]:
        """In units that give the named rate when divided by seconds."""
        subprocess.run(["sync", "-f", self.disk], check=True)
        device = self.disk.stat().st_dev
        sectors = int(pathlib.Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()[6])
        # The clock of the process, as clock_getcpuclockid(3) names it, includes the threads that have ended.
        return {"CPU, ms a second": 1000 * time.clock_gettime(~self.pid << 3 | 2), "Disk writes, MB a day": sectors * 512 * 86400e-6}

    def wake_ups(self) -> dict[str, int]:
        return {task.name: status_field(task, "voluntary_ctxt_switches") for task in pathlib.Path(f"/proc/{self.pid}/task").iterdir()}

    def levels(self) -> dict[str, float]:
        process = pathlib.Path(f"/proc/{self.pid}")
        return {"Threads": status_field(process, "Threads"), "Descriptors": len(os.listdir(process / "fd")),
                "Anonymous memory, MB": status_field(process, "RssAnon") / 1024}


def measure(fleets: list[Fleet], seconds: int, has_changes: bool) -> list[dict[str, float]]:
    before = [(fleet.totals(), fleet.wake_ups()) for fleet in fleets]
    start = time.monotonic()
    for step in range(seconds * CHANGES_PER_SECOND):
        for fleet in fleets if has_changes else []:
            fleet.change(step)
        time.sleep(max(0, start + (step + 1) / CHANGES_PER_SECOND - time.monotonic()))
    columns = []
    for fleet, (totals, wake_ups) in zip(fleets, before):
        used = {name: value - totals[name] for name, value in fleet.totals().items()}
        # A thread that has ended takes its count with it, so this is a lower limit.
        used["Wake-ups a second"] = sum(max(0, count - wake_ups.get(task, 0)) for task, count in fleet.wake_ups().items())
        columns.append(fleet.levels() | {name: value / seconds for name, value in used.items()})
    return columns


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__.removeprefix("Usage: "), allow_abbrev=False)
    parser.add_argument("-seconds", type=int, default=60)
    parser.add_argument("-build", type=pathlib.Path, default=ROOT / "build-release")
    options = parser.parse_args()
    namespace.enter()
    with contextlib.ExitStack() as stack:
        fleets = [Fleet(stack, options.build.resolve() / "agent/pharos", "127.0.1"),
                  Fleet(stack, pathlib.Path(shutil.which("consul") or CONSUL), "127.0.2")]
        wide = fleets[0].start(20, dns_config={"threads": 64})
        time.sleep(SETTLING_SECONDS)
        columns = measure(fleets, options.seconds, False)
        memory = status_field(pathlib.Path(f"/proc/{wide.process.pid}"), "RssAnon") / 1024
        columns += measure(fleets, options.seconds, True)
        print("| | Pharos, idle | Consul, idle | Pharos, with changes | Consul, with changes |\n" + "| --- " * 5 + "|")
        for name in columns[0]:
            print(f"| {name} | " + " | ".join(f"{round(column[name], 1):g}" for column in columns) + " |")
        print(f"\nAn idle agent with 64 DNS threads has {memory:.0f} MB of anonymous memory.", flush=True)


if __name__ == "__main__":
    main()
