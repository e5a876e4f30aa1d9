"""Three servers with simulated client agents (bench/followers): while the catalog changes, when the
leader is killed, and when all servers restart. Needs a network namespace of its own."""
import contextlib
import json
import pathlib
import re
import subprocess
import threading
import time
from collections.abc import Iterator, Sequence
from typing import Any

from bench import measure
from tests.support import Agent, Cluster, secured, until

ADDRESSES = "127.0.0.2", "127.0.0.3", "127.0.0.4"
# Each follower downloads them once.
INSTANCES = 300
WAIT_SECONDS = 60


class Followers:
    def __init__(self, command: Sequence[str | pathlib.Path]) -> None:
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.totals: dict[str, int] = {}

    def run(self, command: str) -> dict[str, int]:
        """The answer, with the totals counted from the previous one."""
        assert self.process.stdin and self.process.stdout
        print(command, file=self.process.stdin, flush=True)
        before, self.totals = self.totals, json.loads(self.process.stdout.readline())
        return self.totals | {key: self.totals[key] - before.get(key, 0) for key in ("messages", "images", "streams")}

    def close(self) -> None:
        self.process.kill()
        self.process.wait()


def metric(server: Agent, name: str) -> int:
    found = re.search(rf"^{name} (\S+)$", server.ask("GET", "agent/metrics?format=prometheus").text, re.MULTILINE)
    return int(float(found[1])) if found else -1


def leader_of(servers: Sequence[Agent]) -> Agent:
    address = until(lambda: servers[0].get("status/leader"), "a leader", WAIT_SECONDS)
    return next(server for server in servers if address.startswith(f"{server.address}:"))


def elections(servers: Sequence[Agent]) -> int:
    return max(metric(server, "pharos_raft_term") for server in servers)


def start_servers(cluster: Cluster, tls: dict[str, Any]) -> list[Agent]:
    """With the default Raft timing. All followers come from one address and do not gossip."""
    servers = [cluster.start(f"server-{address[-1]}", address, server=True, bootstrap_expect=3, retry_join=ADDRESSES,
                             gossip_lan={}, log_level="warn", limits={"rpc_max_conns_per_client": 0},
                             **tls) for address in ADDRESSES]
    until(lambda: (servers[0].get("operator/autopilot/health") or {}).get("FailureTolerance"), "three voters", 60)
    for i in range(INSTANCES):
        servers[0].ask("PUT", "catalog/register", {
            "Node": f"node-{i}", "Address": f"10.0.{i >> 8}.{i & 255}", "Service": {"Service": f"svc-{i // 3}"}})
    return servers


def write(title: str, followers: Followers, servers: Sequence[Agent], rate: int, seconds: int) -> None:
    pids = [server.process.pid for server in servers] + [followers.process.pid]
    term, before, began = elections(servers), list(map(measure.cpu_seconds, pids)), time.monotonic()
    result = followers.run(f"write {rate} {seconds}")
    cores = [(measure.cpu_seconds(pid) - cpu) / (time.monotonic() - began) for pid, cpu in zip(pids, before)]
    print(f"  {title}: {result['written']} of {rate * seconds} writes succeeded, {result['missing']} missed a follower; "
          f"at the last follower after {result['p50_ms']} ms (median), {result['max_ms']} ms (maximum); "
          f"{elections(servers) - term} elections, {result['images']} downloads\n"
          f"    cores: servers {', '.join(f'{each:.2f}' for each in cores[:-1])}, followers {cores[-1]:.2f}; "
          f"server memory {max(map(measure.resident_megabytes, pids[:-1])):.0f} MB", flush=True)


def wait_in_step(title: str, followers: Followers) -> None:
    began = time.monotonic()
    result = followers.run(f"wait {WAIT_SECONDS}")
    print(f"  {title}: {result['in_step']} in step after {time.monotonic() - began:.1f} s, "
          f"{result['images']} downloads, {result['streams']} attempts", flush=True)


def restart_all(title: str, followers: Followers, servers: Sequence[Agent], kill: bool) -> None:
    """Stops them during writes, so that followers are behind."""
    def stop() -> None:
        for server in servers:
            if server.process and not kill:
                server.process.terminate()
        for server in servers:
            if server.process and not kill:
                server.wait_exit(60)
            server.kill()
    stopping = threading.Timer(1.5, stop)
    stopping.start()
    followers.run("send 100 2")
    stopping.join()
    for server in servers:
        server.start()
    leader_of(servers)
    term = elections(servers)
    wait_in_step(f"{title}, from the first leader", followers)
    print(f"    {elections(servers) - term} further elections", flush=True)


@contextlib.contextmanager
def three_servers(tls: bool) -> Iterator[tuple[list[Agent], list[str]]]:
    """Three servers, and the CA, certificate and key of the followers if they need them."""
    with Cluster() as cluster:
        settings: dict[str, Any] = {}
        files = []
        if tls:
            authority = secured.Authority(cluster.folder)
            settings = authority.issue("server.dc1.consul") | {"verify_incoming_rpc": True, "verify_outgoing": True}
            files = list(authority.issue("client.dc1.consul").values())
        yield start_servers(cluster, settings), files


def follow(program: pathlib.Path, servers: Sequence[Agent], count: int,
           files: Sequence[str]) -> contextlib.closing[Followers]:
    addresses = ",".join(f"{server.address}:8300" for server in servers)
    return contextlib.closing(Followers([program, addresses, str(count), *files]))


def run_share(program: pathlib.Path, count: int, rate: int, seconds: int, tls: bool) -> None:
    """Only the leader has followers: as many as it would have in a fleet too large for this machine."""
    for alive in 3, 2:
        share = -(-count // alive)
        print(f"share: {share} followers of one server, as in a fleet of {count} with {alive} servers"
              f"{', with TLS' if tls else ''}, {rate} changes a second")
        with three_servers(tls) as (servers, files), follow(program, [leader_of(servers)], share, files) as followers:
            wait_in_step("first start", followers)
            write("writes", followers, servers, rate, seconds)
            restart_all("all servers restarted", followers, servers, kill=False)


def run(program: pathlib.Path, count: int, rate: int, seconds: int, tls: bool) -> None:
    print(f"fleet: {count} followers of three servers{', with TLS' if tls else ''}, {rate} changes a second")
    with three_servers(tls) as (servers, files), follow(program, servers, count, files) as followers:
        wait_in_step("first start", followers)
        write("three servers", followers, servers, rate, seconds)
        leader = leader_of(servers)
        others = [server for server in servers if server is not leader]
        killing = threading.Timer(1, leader.kill)
        killing.start()
        write("leader killed", followers, others, rate, seconds)
        killing.join()
        wait_in_step("then", followers)
        write("two servers", followers, others, rate, seconds)
        restart_all("all servers restarted", followers, servers, kill=False)
        restart_all("all servers killed and started", followers, servers, kill=True)
