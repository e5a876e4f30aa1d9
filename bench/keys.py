"""Usage: python3 -m bench.keys [-seconds S] [-rounds R] [-keys N] [-only PART,...] [-build FOLDER]

Measures the key/value store on this machine, with data on its disk. Parts:

  speed    writes, reads and consistent reads a second at the leader of three servers by 1, 16 and 256 clients
           (wrk), in turns with three etcd members (JSON gateway); medians of R rounds of S seconds
  waiting  CPU time and memory of 10,000 blocking reads while no key changes
  large    memory for N keys of 100 bytes; DNS latency when idle, during writes and during a tree delete
  import   `pharos import -follow` of N such keys in one folder: time, memory, and the traffic of one changed key
"""
import argparse
import base64
import contextlib
import json
import os
import pathlib
import resource
import socket
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable

ROOT = pathlib.Path(__file__).resolve().parent.parent
parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawTextHelpFormatter)
parser.add_argument("-seconds", type=float, default=3)
parser.add_argument("-rounds", type=int, default=3)
parser.add_argument("-keys", type=int, default=1_000_000)
parser.add_argument("-only", default="speed,waiting,large,import")
parser.add_argument("-build", default="build-release")
options = parser.parse_args()
os.environ["PHAROS_BUILD"] = str(ROOT / options.build)
from bench import measure
from bench.etcd_cluster import Etcd
from bench.http_load import wrk
from tests import support
from tests.support import Agent, Cluster, until, wire

CONFIG = {"limits": {"http_max_conns_per_client": 0}, "log_level": "warn"}
WAITING = 10_000
# Each writes a new value of 100 bytes to one of 1,000 keys, or reads one.
SCRIPTS = {
    "writes": (
        'return wrk.format("PUT", "/v1/kv/key-" .. key, nil, string.format("%050d%050d", 0, n))',
        'return wrk.format("POST", "/v3/kv/put", nil, string.format(\'{"key":"a2V5%04d","value":"%066d%066d"}\', key, 0, n))'),
    "reads": (
        'return wrk.format("GET", "/v1/kv/key-" .. key)',
        'return wrk.format("POST", "/v3/kv/range", nil, string.format(\'{"key":"a2V5%04d"}\', key))'),
    "consistent reads": (
        'return wrk.format("GET", "/v1/kv/key-" .. key .. "?consistent")',
        'return wrk.format("POST", "/v3/kv/range", nil, string.format(\'{"key":"a2V5%04d"}\', key))'),
}


def script(request: str) -> str:
    return f"local n = os.time() * 1000\nrequest = function()\n  n = n + 1\n  local key = n % 1000\n  {request}\nend\n"


def url_of(server: Agent) -> str:
    return f"http://127.0.0.1:{server.ports['http']}"


def measure_speed() -> None:
    print("speed: clients; per second, ms p50, ms p99 for Pharos and for etcd; ratio")
    with Cluster.of_servers(3, config=CONFIG) as cluster, Etcd() as etcd:
        urls = url_of(cluster.wait_leader()), etcd.url
        for name, requests in SCRIPTS.items():
            for clients in 1, 16, 256:
                rounds = [[wrk(url, script(request), clients, options.seconds) for url, request in zip(urls, requests)]
                          for _ in range(options.rounds)]
                line = f"  {name:16} {clients:4}"
                for side in zip(*rounds):
                    rate, p50, p99 = (statistics.median(each[i] for each in side) for i in range(3))
                    line += f" {rate:9.0f} {p50 / 1000:6.2f} {p99 / 1000:6.2f}"
                print(line, f"{statistics.median(ours[0] / theirs[0] for ours, theirs in rounds):7.2f}", flush=True)


def cpu_share(cluster: Cluster) -> float:
    before = sum(measure.cpu_seconds(server.process.pid) for server in cluster)
    time.sleep(10)
    return (sum(measure.cpu_seconds(server.process.pid) for server in cluster) - before) / 10


def measure_waiting() -> None:
    """On three servers, as each gives only a quarter of its file descriptors to HTTP."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with Cluster.of_servers(3, config=CONFIG) as cluster, contextlib.ExitStack() as stack:
        def megabytes() -> float:
            return sum(measure.resident_megabytes(server.process.pid) for server in cluster)

        assert cluster[0].ask("PUT", "/v1/kv/first", "1").status == 200
        index = cluster[0].ask("GET", "/v1/kv/first").headers["x-consul-index"]
        idle, before = cpu_share(cluster), megabytes()
        for i in range(WAITING):
            reader = stack.enter_context(socket.create_connection(("127.0.0.1", cluster[i % 3].ports["http"])))
            reader.sendall(f"GET /v1/kv/missing-{i}?index={index} HTTP/1.1\r\nHost: a\r\n\r\n".encode())
        until(lambda: sum(server.metric("pharos_kv_blocking_queries") for server in cluster) == WAITING,
                     "all reads wait")
        print(f"waiting: {cpu_share(cluster):.2%} of a core with {WAITING} blocking reads, {idle:.2%} without; "
              f"{(megabytes() - before) * 2**20 / WAITING:.0f} bytes each")


def dns_latency(server: Agent, goes_on: Callable[[], bool]) -> str:
    """Of one query every millisecond."""
    times = []
    with wire.udp(server.ports["dns"]) as asker:
        query = wire.query("consul.service.consul")
        while goes_on():
            began = time.perf_counter()
            asker.send(query)
            asker.recv(4096)
            times.append(1000 * (time.perf_counter() - began))
            time.sleep(0.001)
    times.sort()
    return f"median {statistics.median(times):.3f} ms, p99 {times[len(times) * 99 // 100]:.3f} ms, longest {times[-1]:.1f} ms"


def for_seconds(seconds: float) -> Callable[[], bool]:
    end = time.monotonic() + seconds
    return lambda: time.monotonic() < end


def fill(server: Agent, name_of: Callable[[int], str]) -> float:
    """Returns the seconds that `kv import` takes."""
    with tempfile.NamedTemporaryFile("w") as export:
        value = base64.b64encode(b"x" * 100).decode()
        json.dump([{"key": name_of(i), "value": value} for i in range(options.keys)], export)
        export.flush()
        began = time.monotonic()
        assert server.cli("kv", "import", f"@{export.name}", seconds=1000)[0] == 0
        return time.monotonic() - began


def loopback_bytes() -> int:
    return int(pathlib.Path("/proc/net/dev").read_text().partition("lo:")[2].split()[0])


def measure_import() -> None:
    with Cluster.of_servers(1, config=CONFIG) as old, Cluster.of_servers(1, config=CONFIG) as new:
        source, target = old[0], new[0]
        fill(source, lambda i: f"large/{i:07}")
        store = sum(len(f"large/{i:07}") + 100 for i in range(options.keys))
        began = time.monotonic()
        with subprocess.Popen([support.PHAROS, "import", f"-from={url_of(source)}", f"-http-addr={url_of(target)}", "-follow"],
                              stdout=subprocess.PIPE, text=True) as follower:
            try:
                assert follower.stdout and any(line.startswith("Following") for line in follower.stdout)
                print(f"import: {options.keys} keys in {time.monotonic() - began:.0f} s; "
                      f"{measure.resident_megabytes(follower.pid):.0f} MB resident")
                traffic, delays = [], []
                for i in range(1, 12):
                    before, began = loopback_bytes(), time.monotonic()
                    assert source.ask("PUT", f"/v1/kv/large/{i * 7919 % options.keys:07}", "changed").status == 200
                    assert follower.stdout.readline().startswith("keys: 0 new, 1 changed")
                    traffic.append(loopback_bytes() - before)
                    delays.append(time.monotonic() - began)
                moved = statistics.median(traffic)
                print(f"  one changed key: {statistics.median(delays):.1f} s, {moved / 1000:.0f} kB on loopback, "
                      f"{100 * moved / store:.2f}% of the names and values")
            finally:
                follower.terminate()


def measure_large() -> None:
    with Cluster.of_servers(1, config=CONFIG) as cluster:
        server = cluster[0]
        seconds = fill(server, lambda i: f"large/{i % 1000}/{i}")
        print(f"large: {options.keys} keys imported in {seconds:.0f} s; "
              f"{measure.resident_megabytes(server.process.pid):.0f} MB resident")
        server.stop()
        began = time.monotonic()
        server.start()
        until(lambda: server.ask("PUT", "/v1/kv/again", "1").status == 200, "it accepts a write", 120)
        print(f"  restart: {time.monotonic() - began:.1f} s; {measure.resident_megabytes(server.process.pid):.0f} MB resident")
        print("  DNS, idle:", dns_latency(server, for_seconds(options.seconds)))
        with tempfile.NamedTemporaryFile("w", suffix=".lua") as file:
            file.write(script(SCRIPTS["writes"][0]))
            file.flush()
            with subprocess.Popen(["wrk", "-t1", "-c16", f"-d{options.seconds:.0f}s", "-s", file.name, url_of(server)],
                                  stdout=subprocess.DEVNULL) as load:
                print("  DNS, 16 writers:", dns_latency(server, lambda: load.poll() is None))
        with subprocess.Popen([support.PHAROS, "kv", "delete", f"-http-addr={url_of(server)}", "-recurse", "large/"],
                              stdout=subprocess.DEVNULL) as delete:
            print("  DNS, in the second of a tree delete:", dns_latency(server, for_seconds(1)))
        assert delete.returncode == 0


PARTS = {"speed": measure_speed, "waiting": measure_waiting, "large": measure_large, "import": measure_import}
for part in options.only.split(","):
    PARTS[part]()
