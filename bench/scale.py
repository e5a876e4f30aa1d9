"""Usage: python3 -m bench.scale [-only PART,...] [-followers N] [-agents N] [-rate R] [-seconds S] [-tls]
       [-services N] [-instances N] [-build FOLDER]

Measures large catalogs and large fleets on this machine. Parts:

  reads    /v1/health/service/NAME beside nginx with the same bytes
  names    the user time of a lookup among a thousand and among a million names
  fleet    N (3,000) simulated client agents of three servers, and R (100) changes a second: how long
           each takes to reach all, the servers' CPU time, the loss of the leader, and restarts
  share    the same for one server with its share of N (10,000) agents: a third, then half
  memory   a client agent with N (100,000) services of N (10) instances: how long it takes to have
           them, its memory, what it writes for one change, and the same for an on-demand agent
"""
import argparse
import contextlib
import json
import os
import pathlib
import re
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator

ROOT = pathlib.Path(__file__).resolve().parent.parent
parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
parser.add_argument("-services", type=int, default=100_000)
parser.add_argument("-instances", type=int, default=10)
parser.add_argument("-followers", type=int, default=3000)
parser.add_argument("-agents", type=int, default=10_000)
parser.add_argument("-rate", type=int, default=100)
parser.add_argument("-seconds", type=int, default=10)
parser.add_argument("-tls", action="store_true")
parser.add_argument("-only", default="reads,names,fleet,share,memory")
parser.add_argument("-build", default="build-release")
options = parser.parse_args()
BUILD = ROOT / options.build
os.environ["PHAROS_BUILD"] = str(BUILD)

# isort: split
from bench import dns, fleet, http_api, measure, rivals
from bench.agent_instructions import Api
from tests import support
from tests.support import Agent, Cluster, namespace, wire

ASKED = 1000
FOLLOWERS = BUILD / "bench/followers/followers"


@contextlib.contextmanager
def catalog(services: int, instances: int) -> Iterator[tuple[subprocess.Popen[str], str]]:
    """A server with a catalog made up by rule; its process and where agents call it."""
    with tempfile.TemporaryDirectory(prefix="pharos-scale-") as folder:
        dns, server = support.free_ports(2)
        config = pathlib.Path(folder) / "config.json"
        config.write_text(json.dumps({
            "bind_addr": "127.0.0.1", "log_level": "warn",
            "ports": {"dns": dns, "http": -1, "grpc": -1, "server": server, "serf_lan": -1,
                      "serf_wan": -1}}))
        process = subprocess.Popen(
            [BUILD / "bench/catalog_agent/catalog_agent", config, str(services), str(instances)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        try:
            assert process.stdout
            while process.stdout.readline().strip() != "ready":
                if process.poll() is not None:
                    raise SystemExit("the server did not start")
            yield process, f"127.0.0.1:{server}"
        finally:
            process.kill()
            process.wait()


def megabytes(pid: int, key: str) -> float:
    text = pathlib.Path(f"/proc/{pid}/status").read_text()
    found = re.search(rf"{key}:\s+(\d+)", text)
    assert found, text
    return int(found[1]) / 1024


def answers(client: Agent, name: str, count: int) -> bool:
    """Whether so many addresses are answered over TCP."""
    with contextlib.suppress(OSError):
        return len(wire.addresses(client.ports["dns"], name, seconds=3)) == count
    return False


def wait(condition: Callable[[], bool], seconds: float = 300) -> float:
    began = time.monotonic()
    while not condition():
        if time.monotonic() - began > seconds:
            raise SystemExit(f"not within {seconds} s")
        time.sleep(0.01)
    return time.monotonic() - began


def make_client(cluster: Cluster, number: int, server: str, **more: object) -> Agent:
    ports = dict(zip(["dns", "http", "server"], support.free_ports(3)))
    return cluster.add_on_ports(number, ports, [server], 0, {
        "server": False, "node_name": f"client-{number}", "log_level": "warn",
        "leave_on_terminate": False, **more})


def measure_memory() -> None:
    total = options.services * options.instances
    last = f"svc-{options.services - 1}.service.consul"
    with Cluster() as cluster, \
            catalog(options.services, options.instances) as (process, server):
        print(f"memory: {total} instances in {options.services} services; the server itself "
              f"{megabytes(process.pid, 'VmRSS'):.0f} MB")
        full = make_client(cluster, 1, server).start()
        took = wait(lambda: answers(full, last, options.instances))
        time.sleep(12)  # It has written its copy by then.
        pid = full.process.pid
        print(f"  full: has all {took:.1f} s after its start; {megabytes(pid, 'VmRSS'):.0f} MB, at most "
              f"{megabytes(pid, 'VmHWM'):.0f} MB; CPU {measure.cpu_seconds(pid):.1f} s")
        replica = full.folder / "data/replica"
        image = (replica / "catalog").stat()
        Api(full.ports["http"]).call("PUT", "agent/service/register", [{"Name": "one-more"}])
        wait(lambda: (replica / "changes").exists() and b"one-more" in (replica / "changes").read_bytes(), 30)
        print(f"  after one more registration: {(replica / 'changes').stat().st_size} bytes of changes on disk; its "
              f"image was {'not ' if (replica / 'catalog').stat().st_ino == image.st_ino else ''}rewritten")
        some = make_client(cluster, 2, server, catalog_replica="on-demand").start()
        wait(lambda: answers(some, last, options.instances))
        empty = megabytes(some.process.pid, "VmRSS")
        began = time.monotonic()
        for i in range(ASKED):
            if not answers(some, f"svc-{i}.service.consul", options.instances):
                raise SystemExit(f"svc-{i} is not answered")
        took = time.monotonic() - began
        used = megabytes(some.process.pid, "VmRSS")
        print(f"  on demand: {empty:.0f} MB with one name, {used:.0f} MB with {ASKED} "
              f"({(used - empty) * 1024 / ASKED:.1f} kB each); a first question "
              f"{took * 1000 / ASKED:.2f} ms")
        full.stop(seconds=60)
        process.kill()
        process.wait()
        full.start()
        took = wait(lambda: answers(full, last, options.instances))
        kept = sum(file.stat().st_size for file in (full.folder / "data/replica").iterdir())
        print(f"  from its copy ({kept / 1e6:.0f} MB), without a server: answers {took:.1f} s after its "
              f"start; {megabytes(full.process.pid, 'VmRSS'):.0f} MB")
        for client in (full, some):
            client.kill()


def measure_reads() -> None:
    print("reads:")
    with Agent(http_api.CONFIG) as agent:
        http_api.reads(agent, argparse.Namespace(rounds=5, seconds=1))


def measure_names() -> None:
    sizes = 1000, 1_000_000
    with contextlib.ExitStack() as stack:
        agents = {size: stack.enter_context(rivals.agent(BUILD, measure.pin(0), (size, 1))) for size in sizes}
        for title, more in {"8 ports": dns.PLAIN, "8 ports, merged": dns.PLAIN + dns.MERGED}.items():
            result = dns.compare({f"{size:,}": (agent, more + ["-names", str(size), "-answers", "1"])
                                  for size, agent in agents.items()},
                                 argparse.Namespace(build=BUILD, samples=7, seconds=1))
            print(f"names, {title}: user time " +
                  ", ".join(f"{row['user_ns']:.0f} ns with {name}" for name, row in result.items()), flush=True)


PARTS: dict[str, Callable[[], None]] = {
    "reads": measure_reads, "names": measure_names, "memory": measure_memory,
    "fleet": lambda: fleet.run(FOLLOWERS, options.followers, options.rate, options.seconds, options.tls),
    "share": lambda: fleet.run_share(FOLLOWERS, options.agents, options.rate, options.seconds, options.tls)}
namespace.enter()
for part in options.only.split(","):
    PARTS[part]()
