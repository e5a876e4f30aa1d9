"""Usage: python3 -m bench.ui [-samples N] [-queries N] [-build FOLDER]

Measures what the web interface asks of an agent with 100,000 instances in 5,000 services on 2,000 nodes. How long
each page's list takes, and of how much CPU time (N samples, 50), each after a change, so that nothing can be kept
from the last time. And
the CPU time that DNS takes a query (of N, 50,000), in turns with and without ten open tabs, which ask for a list
whenever something changes, 20 times a second.
"""
import argparse
import contextlib
import itertools
import pathlib
import statistics
import threading
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator

ROOT = pathlib.Path(__file__).resolve().parent.parent
from bench import measure
from tests.support import large_catalog, wire

LISTS = {
    "overview: problems": "ui/problems",
    "services": "ui/services",
    "services, by a tag": "ui/services?filter=tag:v2",
    "services, by words": "ui/services?filter=svc-49",
    "nodes": "ui/nodes",
    "a service": "ui/instances?service=svc-17",
    "a node": "ui/instances?node=node-3-7",
    "finder": "ui/find?q=svc-31",
    "changes": "ui/changes",
}
TABS, CHANGES_PER_SECOND, ROUNDS = 10, 20, 5
CHANGED = 2500  # Its instances fail and pass again.


def get(agent: large_catalog.LargeAgent, path: str, **parameters: str) -> tuple[str, int]:
    """(the index, the octets) of an answer."""
    separator = "&" if "?" in path else "?"
    url = f"{agent.url}/v1/{path}{separator}{urllib.parse.urlencode({'stale': '1', **parameters})}"
    with urllib.request.urlopen(url, timeout=60) as reply:
        return reply.headers["X-Consul-Index"], len(reply.read())


def changes(agent: large_catalog.LargeAgent) -> Iterator[None]:
    """Makes one change at each step."""
    for turn in itertools.count():
        status = "critical" if turn // large_catalog.INSTANCES % 2 == 0 else "passing"
        agent.tell(CHANGED, turn % large_catalog.INSTANCES, status, f"turn {turn}")
        yield


def measure_lists(agent: large_catalog.LargeAgent, samples: int) -> None:
    step = changes(agent)
    print(f"{'list':20} {'octets':>8} {'median ms':>10} {'p95 ms':>8} {'CPU ms':>8}")
    for name, path in LISTS.items():
        times, spent, octets = [], [], 0
        for _ in range(samples):
            next(step)
            before, start = measure.cpu_seconds(agent.process.pid, "http-"), time.perf_counter()
            _, octets = get(agent, path)
            times.append((time.perf_counter() - start) * 1000)
            spent.append((measure.cpu_seconds(agent.process.pid, "http-") - before) * 1000)
        times.sort()
        print(f"{name:20} {octets:8} {statistics.median(times):10.1f} {times[len(times) * 95 // 100]:8.1f} "
              f"{statistics.median(spent):8.1f}", flush=True)


@contextlib.contextmanager
def repeated(action: Callable[[threading.Event], None], count: int = 1) -> Iterator[None]:
    """Has `action(ended)` done again and again by so many threads."""
    ended = threading.Event()

    def run() -> None:
        while not ended.is_set():
            action(ended)
    threads = [threading.Thread(target=run) for _ in range(count)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        ended.set()
        for thread in threads:
            thread.join()


def cost_of_queries(agent: large_catalog.LargeAgent, count: int) -> float:
    """Microseconds of CPU time a query."""
    question = wire.query("svc-42.service.consul", "A")
    before = measure.cpu_seconds(agent.process.pid, "dns-")
    with wire.udp(agent.dns_port) as asker:
        for _ in range(count):
            asker.send(question)
            asker.recv(4096)
    return (measure.cpu_seconds(agent.process.pid, "dns-") - before) / count * 1e6


def measure_tabs(agent: large_catalog.LargeAgent, queries: int) -> None:
    step, answers = changes(agent), itertools.count()

    def change(ended: threading.Event) -> None:
        next(step)
        ended.wait(1 / CHANGES_PER_SECOND)

    def tab(ended: threading.Event) -> None:
        index, _ = get(agent, "ui/services")
        get(agent, "ui/services", index=index, wait="1s")
        next(answers)
        ended.wait(1)  # A tab asks once a second at most.

    costs: dict[int, list[float]] = {0: [], TABS: []}
    with repeated(change):
        for _ in range(ROUNDS):
            costs[0].append(cost_of_queries(agent, queries // ROUNDS))
            with repeated(tab, TABS):
                costs[TABS].append(cost_of_queries(agent, queries // ROUNDS))
    for tabs, each in costs.items():
        print(f"{tabs:2} tabs: {statistics.median(each):.2f} us of CPU time a query "
              f"({min(each):.2f} to {max(each):.2f})")
    print(f"the tabs had {next(answers)} answers")


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("-samples", type=int, default=50)
    parser.add_argument("-queries", type=int, default=50_000)
    parser.add_argument("-build", default=ROOT / "build-release", type=pathlib.Path)
    options = parser.parse_args()
    with large_catalog.LargeAgent(build=options.build) as agent:
        measure_lists(agent, options.samples)
        measure_tabs(agent, options.queries)


if __name__ == "__main__":
    main()
