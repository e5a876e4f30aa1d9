"""Reads, writes and blocking queries at one server."""
import contextlib

from bench.breadth import catalog, rows
from bench.breadth.clients import Http, Request, trusting_context
from bench.breadth.rows import Kind, Make, Row, Stage, Step, create_and_delete, get, toggle, watchers, write
from bench.breadth.site import Site


def new_connection(tls: bool) -> Make:
    def make(site: Site) -> Step:
        context = trusting_context() if tls else None

        def step() -> None:
            with contextlib.closing(Http(site.agents["server"].address, tls=context)) as connection:
                connection.call("GET", "health/service/solo-1")
        return step
    return make


def read(path: str, kind: Kind = Kind.SAME_RESULT, consul: bool = True) -> Row:
    return Row(path, get(path), kind, consul=consul)


def zipped(path: str, kind: Kind = Kind.SAME_RESULT) -> Row:
    return Row(f"{path}, gzip", get(path, gzip=True), kind)


READS = Stage("read", [
    *map(read, [
        "health/service/solo-1?passing", "health/service/web-0?passing", "health/service/web-0?node-meta=zone:z1", "health/checks/web-0",
        "health/node/host-3", "health/state/critical", "catalog/services?node-meta=rack:r1", "catalog/service/web-0",
        "catalog/nodes?node-meta=rack:r1", "catalog/node/host-3", "coordinate/node/host-3", "query/tagged/execute", "agent/services",
        "agent/checks", "agent/service/local-1", "agent/health/service/name/local-1", "agent/self", "agent/members", "agent/metrics",
        "status/leader", "status/peers", "operator/autopilot/health", "operator/raft/configuration", "kv/config/1/1", "kv/config/1/?recurse",
        "kv/?keys&separator=/", "kv/conf?keys&separator=/"]),
    Row("catalog/node, by ID", get(f"catalog/node/{catalog.node_id(3)}")),
    *map(zipped, ["health/service/solo-1?passing", "health/service/web-0?passing", "agent/metrics?format=prometheus"]),
    *(read(path, Kind.LARGE_JSON) for path in (
        "health/service/big?passing", "health/service/big?near=host-7", "health/state/any", "catalog/service/big", "catalog/services",
        "catalog/nodes", "catalog/nodes?near=host-7", "coordinate/nodes", "kv/config/?recurse", "kv/config/?keys", "internal/ui/services")),
    *(zipped(path, Kind.LARGE_JSON) for path in ("health/service/big?passing", "health/state/any", "kv/config/?recurse")),
    read("query/near/execute?limit=3", Kind.GROWS),
    Row("health/service/big, filter selects 1", get("health/service/big", where='Service.ID == "big-7"'), Kind.GROWS),
    Row("health/state/any, filter selects 30", get("health/state/any", where='ServiceName == "web-0"'), Kind.GROWS),
    *(read(path, consul=False) for path in (
        "prometheus/sd?service=web-0", "ui/services?limit=50", "ui/nodes?limit=50", "ui/problems", "ui/changes?limit=6",
        "ui/instances?service=big&limit=50", "ui/lost?node=host-7", "ui/maintenance", "dns/explain?name=web-0.service.consul")),
    *(read(path, Kind.GROWS, consul=False) for path in ("prometheus/sd", "prometheus/services", "ui/find?q=web-&limit=5")),
    Row("new connection", new_connection(tls=False)),
    Row("new TLS connection", new_connection(tls=True)),
])


def new_node(_: Site, number: int) -> Request:
    node = catalog.node(1_000_000 + number)
    node["NodeMeta"] = node.pop("Meta")
    return "PUT", "catalog/register", node


def renew_session(site: Site) -> Step:
    session = site.call("PUT", "session/create", {"TTL": "600s"})["ID"]
    return write(lambda *_: ("PUT", f"session/renew/{session}", b""))(site)


WRITES = Stage("write", [
    Row("register and deregister at the agent", rows.at_agent(), count=2, shows_wall=True),
    Row("register and deregister at the agent, 16 writers", rows.at_agent(writers=16), count=32),
    Row("register again, unchanged", write(lambda site, _: rows.agent_service(site, 0))),
    Row("TTL renewal", write(rows.renew_ttl("local")), shows_wall=True),
    Row("TTL renewal, 16 writers", write(rows.renew_ttl("local"), writers=16), count=16),
    Row("TTL update with a new status", rows.change_ttl("local-2"), shows_wall=True),
    Row("register and deregister in the catalog", rows.in_catalog(), count=2, shows_wall=True),
    Row("register and deregister in the catalog, 16 writers", rows.in_catalog(writers=16), count=32),
    Row("register and deregister in the big service", rows.in_catalog("big"), count=2),
    Row("register and deregister a node", create_and_delete(
        new_node, lambda _, number, __: ("PUT", "catalog/deregister", {"Node": f"host-{1_000_000 + number}"})), count=2),
    Row("a check of the big service changes", write(toggle("big-3"))),
    Row("key", write(rows.put_key), shows_wall=True),
    Row("key, 16 writers", write(rows.put_key, writers=16), count=16),
    Row("key of 100 kB", write(lambda _, number: ("PUT", "kv/state/large", b"%0100000d" % number))),
    Row("transaction of 64 keys", write(lambda _, number: ("PUT", "txn", [
        catalog.set_key(f"state/batch-{key}", b"%0200d" % number) for key in range(catalog.TRANSACTION_OPERATIONS)]))),
    Row("transaction of one check", write(lambda site, _: ("PUT", "txn", [{"Check": {"Verb": "set", "Check": site.toggled_check("web-2-3")}}]))),
    Row("create and destroy a session", create_and_delete(
        lambda *_: ("PUT", "session/create", {"TTL": "30s"}), lambda _, __, made: ("PUT", f"session/destroy/{made['ID']}", b"")), count=2),
    Row("renew a session", renew_session),
    Row("acquire or release a lock", rows.lock("server")),
    Row("create and delete a prepared query", create_and_delete(
        lambda _, number: ("POST", "query", {"Name": f"new-{number}", "Service": {"Service": "web-0"}}),
        lambda _, __, made: ("DELETE", f"query/{made['ID']}", b"")), count=2),
    Row("fire an event", write(lambda _, number: ("PUT", "event/fire/deploy", b"%d" % number))),
])


def retag(_: Site, number: int) -> Request:
    return "PUT", "catalog/register", {"Node": "host-1", "Address": "10.0.0.2", "SkipNodeUpdate": True,
                                       "Service": {"Service": "retagged", "Tags": [f"t{number}"]}}


def beside_watchers(site: Site) -> Step:
    for number in range(500):
        connection, path = site.http(), f"health/service/solo-{number % 100}"
        connection.call("GET", path)
        connection.send("GET", f"{path}?index={connection.index}")
    return write(toggle("web-1-3"))(site)


WATCHES = Stage("watch", [
    Row("200 watchers of a service, for each", watchers("health/service/web-1", toggle("web-1-3"), 200), count=200),
    Row("10 watchers of the big service, for each", watchers("health/service/big", toggle("big-3"), 10), Kind.GROWS, 10),
    Row("200 watchers of a key, for each", watchers("kv/ready", rows.set_ready, 200), count=200),
    Row("200 watchers of 20 keys, for each", watchers(
        "kv/config/2/?recurse", lambda _, number: ("PUT", "kv/config/2/1", b"%0200d" % number), 200), count=200),
    Row("a watcher of catalog/services", watchers("catalog/services", retag, 1), Kind.GROWS),
    Row("a watcher of health/state/any", watchers("health/state/any", toggle("web-1-3"), 1), Kind.GROWS),
    Row("a watcher of ui/services", watchers("ui/services?limit=50", toggle("web-1-3"), 1), consul=False),
    Row("a change beside 500 watchers of other services", beside_watchers),
])
