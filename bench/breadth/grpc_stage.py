"""The gRPC API, directly and through the Python library. Consul's figures are those of its HTTP API."""
import itertools
import os
import queue
import sys
from collections.abc import Callable
from typing import Any

from bench.breadth import rows
from bench.breadth.clients import SECONDS
from bench.breadth.rows import Kind, Make, Row, Stage, Step, both, get, toggle, watchers, write
from bench.breadth.site import Site
from tests.support import ROOT

os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"  # Later stages start programs.
sys.path.append(str(ROOT / "client/python"))
import grpc
import pharos_client

PACKAGE = "/pharos.discovery.v1."
ENDPOINTS = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment"


def field(number: int, value: str | bytes | int) -> bytes:
    """In Protobuf's encoding, for a number or a length below 128."""
    if isinstance(value, int):
        return bytes([number << 3, value])
    data = value.encode() if isinstance(value, str) else value
    return bytes([number << 3 | 2, len(data)]) + data


def target(site: Site) -> str:
    return f"{site.agents['server'].address}:8502"


def channel(site: Site) -> Any:
    return site.row.enter_context(grpc.insecure_channel(target(site)))


def unary(method: str, request: bytes) -> Make:
    def make(site: Site) -> Step:
        call = channel(site).unary_unary(PACKAGE + method)
        return lambda: call(request, timeout=SECONDS)
    return make


def look_up(service: str, limit: int = 0) -> Make:
    return unary("Discovery/Lookup", field(1, field(1, service)) + field(2, limit))


def registration(site: Site) -> pharos_client.Registration:
    return pharos_client.Registration(pharos_client.InstanceSpec("held", port=80), agents=pharos_client.Agents(target(site)))


def hold_and_release(site: Site) -> Step:
    def step() -> None:
        with registration(site) as held:
            held.wait(SECONDS)
    return step


def change_health(site: Site) -> Step:
    held = site.row.enter_context(registration(site))
    states = itertools.cycle([pharos_client.Health.WARNING, pharos_client.Health.PASSING])

    def step() -> None:
        held.set_health("held", next(states))
        held.wait(SECONDS)
    return step


def open_watcher(site: Site) -> Step:
    def step() -> None:
        with pharos_client.Watcher("web-0", agents=pharos_client.Agents(target(site))) as watcher:
            watcher.wait(SECONDS)
    return step


def follow(site: Site, instance: str, receive: Callable[[], object]) -> Step:
    receive()
    return both(write(toggle(instance)), lambda _: receive)(site)


def watch_big_service(site: Site) -> Step:
    lists: queue.Queue[object] = queue.Queue()
    site.row.enter_context(pharos_client.Watcher("big", lists.put, agents=pharos_client.Agents(target(site))))
    return follow(site, "big-3", lambda: lists.get(timeout=SECONDS))


def watch_services(site: Site) -> Step:
    call = channel(site).unary_stream(PACKAGE + "Discovery/WatchServices")(b"", timeout=SECONDS)
    return follow(site, "web-1-3", call.next)


def watch_endpoints(site: Site) -> Step:
    requests: queue.Queue[bytes | None] = queue.Queue()
    requests.put(field(3, "big") + field(4, ENDPOINTS))
    method = channel(site).stream_stream("/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources")
    call = method(iter(requests.get, None), timeout=SECONDS)
    site.row.callback(requests.put, None)
    return follow(site, "big-3", call.next)


def on_new_connection(path: str) -> Make:
    def make(site: Site) -> Step:
        return lambda: site.call("GET", path)
    return make


BIG_WATCHER = watchers("health/service/big", toggle("big-3"), 1)
GRPC = Stage("grpc", [
    Row("Lookup, 1 instance", look_up("solo-1"), consul=get("health/service/solo-1?passing")),
    Row("Lookup, 30 instances", look_up("web-0"), consul=get("health/service/web-0?passing")),
    Row("Lookup, big service", look_up("big"), Kind.GROWS, consul=get("health/service/big?passing")),
    Row("Lookup, 3 of the big service", look_up("big", 3), consul=False),
    Row("ListServices", unary("Discovery/ListServices", b""), Kind.GROWS, consul=get("catalog/services")),
    Row("ListServices, prefix selects 5", unary("Discovery/ListServices", field(1, "web-")), consul=False),
    Row("Register and Deregister", both(unary("Registration/Register", field(2, field(2, "by-grpc") + field(3, 80))),
                                        unary("Registration/Deregister", field(2, "by-grpc"))),
        count=2, consul=rows.at_agent(), shows_wall=True),
    Row("library: connect, hold and release", hold_and_release, count=2, consul=rows.at_agent()),
    Row("library: a new health", change_health, consul=rows.change_ttl("local-2")),
    Row("library: connect and watch", open_watcher, consul=on_new_connection("health/service/web-0?passing")),
    Row("library: a watcher of the big service", watch_big_service, consul=BIG_WATCHER),
    Row("a WatchServices stream", watch_services, consul=False),
    Row("an xDS stream of the big service", watch_endpoints, Kind.GROWS, consul=BIG_WATCHER),
])
