"""Stages with more agents: client agents, a second datacenter and three servers."""
import time
from collections.abc import Iterator

from bench.breadth import rows
from bench.breadth.clients import ask_dns
from bench.breadth.rows import SOLOS, Kind, Make, Row, Stage, Step, command, get, lookup, watchers, write
from bench.breadth.site import Site, ttl_services, wait_for

REMOTE_SOLOS = [name.replace(".consul", ".dc1.consul") for name in SOLOS]


def start_and_resolve(role: str) -> Make:
    def make(site: Site) -> Step:
        def step() -> None:
            site.agents[role].start()
            site.wait_resolves(role, SOLOS[0])
        if role in site.agents:
            site.agents[role].kill()
        else:
            site.add_client(role)
            site.row.callback(site.remove, role)
        return step
    return make


def start_client(site: Site, **config: object) -> None:
    site.add_client("client", **config).start()
    site.wait_resolves("client", SOLOS[0])
    site.wait_writable("client")


def with_client(site: Site) -> Iterator[None]:
    start_client(site, services=ttl_services("own", 30))
    site.wait_resolves("client", "own-29.service.consul")
    yield
    site.remove("client")


CLIENT = Stage("client", [
    lookup("A", SOLOS, at="client"),
    Row("health/service, 1 instance", get("health/service/solo-1", "client"), shows_wall=True),
    Row("health/service, 30 instances, gzip", get("health/service/web-0", "client", gzip=True)),
    Row("health/service, 30 instances, stale", get("health/service/web-0?stale", "client")),
    Row("one key", get("kv/config/1/1", "client"), shows_wall=True),
    Row("20 keys, gzip", get("kv/config/1/?recurse", "client", gzip=True)),
    Row("all keys", get("kv/config/?recurse", "client"), Kind.LARGE_JSON),
    Row("status/leader", get("status/leader", "client")),
    Row("query/execute", get("query/tagged/execute", "client")),
    Row("200 watchers of a key, for each", watchers("kv/ready", rows.set_ready, 200, "client"), count=200),
    Row("write a key", write(rows.put_key, "client"), shows_wall=True),
    Row("write a key, 16 writers", write(rows.put_key, "client", 16), count=16),
    Row("acquire or release a lock", rows.lock("client")),
    Row("register and deregister", rows.at_agent("client"), count=2, shows_wall=True),
    Row("TTL renewal", write(rows.renew_ttl("own"), "client")),
    Row("first start until DNS answers", start_and_resolve("newcomer"), Kind.LOADS),
    Row("restart until DNS answers", start_and_resolve("client"), Kind.LOADS),
], with_client)


def first_lookups(at: str, names: list[str]) -> Row:
    return Row("first lookup of a service", lambda site: lambda: [ask_dns(site.agents[at].address, name) for name in names[1:]],
               Kind.LOADS, len(names) - 1)


def change_until_seen(at: str, name: str) -> Row:
    def make(site: Site) -> Step:
        connection = site.http()
        site.wait_resolves(at, name)

        def step() -> None:
            tag = f"t{next(site.serial)}"
            connection.call("PUT", "catalog/register", {"Node": "host-1", "Address": "10.0.0.2", "SkipNodeUpdate": True,
                                                        "Service": {"ID": "moving", "Service": "big", "Tags": [tag], "Port": 80}})
            site.wait_resolves(at, f"{tag}.{name}", 0.005)
        return step
    return Row("a change of the big service, until it is in DNS", make)


def with_on_demand_agent(site: Site) -> Iterator[None]:
    start_client(site, **({} if site.is_consul else {"catalog_replica": "on-demand"}))
    yield
    site.remove("client")


ON_DEMAND = Stage("on-demand", [
    first_lookups("client", SOLOS),
    lookup("A", SOLOS, at="client"),
    change_until_seen("client", "big.service.consul"),
    Row("health/service, 30 instances, gzip", get("health/service/web-0", "client", gzip=True)),
], with_on_demand_agent)


def start_second_datacenter(site: Site, **config: object) -> None:
    site.add("remote", server=True, bootstrap_expect=1, datacenter="dc2", retry_join_wan=[site.agents["server"].address], **config).start()
    site.wait_writable("remote")
    site.wait_resolves("remote", REMOTE_SOLOS[0])


def with_second_datacenter(site: Site) -> Iterator[None]:
    start_second_datacenter(site)
    site.call("POST", "query", {"Name": "failover", "Service": {"Service": "web-0", "Failover": {"NearestN": 2}}}, "remote")
    yield
    site.agents.pop("remote").kill()


WAN = Stage("wan", [
    first_lookups("remote", REMOTE_SOLOS),
    lookup("A", REMOTE_SOLOS, at="remote"),
    lookup("prepared query, failover", ["failover.query.consul"], at="remote"),
    change_until_seen("remote", "big.service.dc1.consul"),
    Row("health/service, 1 instance", get("health/service/solo-1?dc=dc1", "remote")),
    Row("health/service, 30 instances, gzip", get("health/service/web-0?dc=dc1", "remote", gzip=True)),
    Row("one key", get("kv/config/1/1?dc=dc1", "remote")),
], with_second_datacenter)


def with_service_files(site: Site) -> Iterator[None]:
    client = site.add_client("client")
    for service in ttl_services("file", site.size.files):
        client.write(f"conf.d/{service['name']}.json", {"service": service})
    client.start()
    wait_for(lambda: len(site.call("GET", f"health/node/{client.name}")) > site.size.files, "the catalog has the services", 0.3)
    yield
    site.remove("client")


def validate(site: Site) -> Step:
    client = site.agents["client"]
    return command("validate", str(client.config_path), str(client.folder / "conf.d"))(site)


FILES = Stage("files", [
    Row("validate", validate, Kind.GROWS),
    Row("reload, nothing changed", command("reload", at="client"), Kind.ONCE),
    Row("agent/services", get("agent/services", "client"), Kind.LARGE_JSON),
    Row("agent/service", get("agent/service/file-1", "client")),
    Row("agent/health/service", get("agent/health/service/name/file-1", "client")),
    Row("TTL renewal", write(rows.renew_ttl("file"), "client")),
    Row("TTL update with a new status", rows.change_ttl("file-2", "client")),
    Row("register and deregister", rows.at_agent("client"), count=2),
], with_service_files)

CHECK_COUNT, CHECK_SECONDS = 500, 2


def check_runs(name: str, **check: object) -> Row:
    """At an agent without a server, so that no result causes a write. The scripts' own CPU time is not counted."""
    def make(site: Site) -> Step:
        checks = [dict(check, name=f"check-{n}", interval=f"{CHECK_SECONDS}s", status="passing") for n in range(CHECK_COUNT)]
        site.add("checker").write("conf.d/checks.json", {"checks": checks})
        site.agents["checker"].start()
        site.row.callback(lambda: site.agents.pop("checker").kill())
        wait_for(lambda: site.call("GET", "agent/checks", at="checker"), "the checks are there")
        time.sleep(CHECK_SECONDS)
        return lambda: time.sleep(CHECK_SECONDS)
    return Row(name, make, Kind.ONCE, CHECK_COUNT)


CHECK_TARGET = "127.0.0.99", 8080
CHECKS = Stage("checks", [
    check_runs("HTTP", http="http://%s:%d/" % CHECK_TARGET),
    check_runs("TCP", tcp="%s:%d" % CHECK_TARGET),
    check_runs("script", args=["/bin/true"]),
])


def with_three_servers(site: Site) -> Iterator[None]:
    """It must be the last stage, as the site keeps them."""
    for role in "follower", "other-follower":
        site.add_client(role, server=True).start()
    wait_for(lambda: sum(each["Voter"] for each in site.call("GET", "operator/raft/configuration")["Servers"]) == 3, "three vote", 0.2)
    for role in "follower", "other-follower":
        wait_for(lambda: site.call("GET", "kv/ready?stale", at=role), f"{role} has the keys", 0.2)
    start_client(site)
    yield


SERVERS = Stage("servers", [
    *(Row(f"write a key at the {at}", write(rows.put_key, at), shows_wall=True) for at in ("server", "follower", "client")),
    Row("write a key at the client, 16 writers", write(rows.put_key, "client", 16), count=16),
    Row("read a key at the follower", get("kv/config/1/1", "follower")),
    Row("read a key, consistent", get("kv/config/1/1?consistent"), shows_wall=True),
    Row("health/service at the follower", get("health/service/solo-1", "follower")),
    Row("register and deregister in the catalog", rows.in_catalog(), count=2),
    Row("register and deregister at the client", rows.at_agent("client"), count=2, shows_wall=True),
    Row("five idle seconds", lambda _: lambda: time.sleep(5), Kind.IDLE),
], with_three_servers)
