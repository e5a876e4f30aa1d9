"""Usage: python3 -m bench.kubernetes [-endpoints N] [-changes N] [-build FOLDER]

Measures `pharos sync kubernetes` against a real API server: the time from a watch event to DNS, the writes of a restart,
and peak memory. Prints a table for bench/README.md.
"""
import argparse
import http.client
import os
import pathlib
import re
import ssl
import statistics
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
parser.add_argument("-endpoints", type=int, default=10_000)
parser.add_argument("-changes", type=int, default=40)
parser.add_argument("-build", default="build-release")
options = parser.parse_args()
os.environ["PHAROS_BUILD"] = str(ROOT / options.build)
from tests.support import Agent, until, wire
from tests.support.kubernetes import ControlPlane
from tests.support.kubernetes_sync import SECONDS, Sync, endpoint_slice, endpoints, service, services, slices

PER_SLICE = 100


def addresses_of(number: int) -> list[str]:
    return [f"10.{number // 250}.{number % 250}.{host + 1}" for host in range(PER_SLICE)]


def populate(plane: ControlPlane, namespace: str, service_count: int) -> None:
    plane.create("/api/v1/namespaces", {"metadata": {"name": namespace}})
    for number in range(service_count):
        plane.create(services(namespace), service(f"web{number}"))
    for number in range(options.endpoints // PER_SLICE):
        plane.create(slices(namespace), endpoint_slice(f"slice{number}", f"web{number % service_count}", addresses_of(number)))


def set_ready(plane: ControlPlane, namespace: str, number: int, ready: list[str]) -> None:
    addresses = addresses_of(number)
    plane.patch(f"{slices(namespace)}/slice{number}", {"endpoints": endpoints(addresses, set(addresses) - set(ready))})


def delays_ms(plane: ControlPlane, agent: Agent, namespace: str) -> list[float]:
    """One endpoint of web0 changes while all its others are unready, so that DNS shows each change."""
    name, address = f"web0-{namespace}.service.consul", addresses_of(0)[0]
    version = plane.get(f"{slices(namespace)}?limit=1")["metadata"]["resourceVersion"]
    watch = http.client.HTTPSConnection(plane.address, plane.port, timeout=SECONDS,
                                        context=ssl.create_default_context(cafile=plane.ca_file))
    watch.request("GET", f"{slices(namespace)}?watch=1&resourceVersion={version}",
                  headers={"Authorization": f"Bearer {plane.admin_token}"})
    events, delays = watch.getresponse(), []
    for change in range(options.changes):
        ready = [] if change % 2 else [address]
        writer = threading.Thread(target=set_ready, args=(plane, namespace, 0, ready))
        writer.start()
        assert b'"MODIFIED"' in events.readline()
        start = time.monotonic()
        until(lambda: list(wire.addresses(agent.dns_port, name)) == ready, "DNS follows", SECONDS, pause=0.001)
        delays.append((time.monotonic() - start) * 1000)
        writer.join()
    watch.close()
    return sorted(delays)


def peak_megabytes(sync: Sync) -> float:
    return int(re.findall(r"VmHWM:\s*(\d+)", pathlib.Path(f"/proc/{sync.process.pid}/status").read_text())[0]) * 1024 / 1e6


def measure(plane: ControlPlane, service_count: int) -> dict[str, str]:
    namespace = f"of{service_count}"
    populate(plane, namespace, service_count)
    slice_count = options.endpoints // PER_SLICE
    for number in range(0, slice_count, service_count):
        set_ready(plane, namespace, number, [])
    with Agent({"log_level": "warn"}, mode="server") as agent:
        until(agent.leader, "a leader")
        arguments = (plane.kubeconfig, f"127.0.0.1:{agent.ports['http']}", f"-allow-k8s-namespace={namespace}")
        start = time.monotonic()
        with Sync(*arguments) as sync:
            assert sync.wait_ready().metric("instances") == slice_count * PER_SLICE
            first = f"{time.monotonic() - start:.1f} s, {sync.metric('transactions_total')} transactions"
            delays = delays_ms(plane, agent, namespace)
            peak = peak_megabytes(sync)
        before, start = agent.get("catalog/node-services/k8s-sync", seconds=SECONDS), time.monotonic()
        with Sync(*arguments) as sync:
            written = sync.wait_ready().metric("changes_total")
            restart = f"{written}, ready in {time.monotonic() - start:.1f} s"
            peak = max(peak, peak_megabytes(sync))
        assert written or agent.get("catalog/node-services/k8s-sync", seconds=SECONDS) == before
    plane.delete(slices(namespace))
    return {"Event to DNS, median | 100 ms": f"{statistics.median(delays):.0f} ms",
            "Event to DNS, maximum | ": f"{delays[-1]:.0f} ms",
            "Instances that a restart writes | 0": restart,
            "Peak resident memory | 100 MB": f"{peak:.0f} MB",
            "First sync | ": first}


def main() -> None:
    count = options.endpoints // PER_SLICE
    if count < 2 or options.changes < 1:
        parser.error(f"expected at least {2 * PER_SLICE} endpoints and one change")
    with ControlPlane() as plane:
        many, one = measure(plane, count), measure(plane, 1)
    print(f"| {count * PER_SLICE:,} endpoints | Goal | In {count} Services | In one Service |\n| --- | --- | --- | --- |")
    for row, value in many.items():
        print(f"| {row} | {value} | {one[row]} |")


if __name__ == "__main__":
    main()
