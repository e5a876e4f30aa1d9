"""With ACLs that deny by default."""
import itertools
import json
from collections.abc import Callable, Iterator
from typing import Any

from bench.breadth import cluster_stages, rows
from bench.breadth.clients import Wrong
from bench.breadth.rows import SOLOS, Kind, Make, Row, Stage, Step, create_and_delete, get, lookup
from bench.breadth.site import Config, Site, wait_for

MANAGER, READER, TEAM = (f"{digit * 8}-0000-4000-8000-000000000000" for digit in "123")
COMMON_RULES = 'node_prefix "" { policy = "read" } query_prefix "" { policy = "read" } '
RULES = {READER: 'service_prefix "" { policy = "read" } service "solo-98" { policy = "deny" }',
         TEAM: 'service_prefix "web-" { policy = "write" } key_prefix "config/1/" { policy = "write" }'}


def settings(site: Site, **more: str) -> Config:
    tokens = {"agent": MANAGER, "replication": MANAGER, "default" if site.is_consul else "dns": READER, **more}
    return {"primary_datacenter": "dc1",
            "acl": {"enabled": True, "default_policy": "deny", "enable_token_replication": True, "tokens": tokens}}


def restart_server(site: Site, token: str, **config: object) -> None:
    server = site.agents["server"]
    server.kill()
    site.token = token
    server.start(services=[{**each, "token": token} for each in server.settings["services"]], **config)
    site.wait_writable()


def with_acls(site: Site) -> Iterator[None]:
    """There is a policy for every 100 instances, and a token for every 20."""
    restart_server(site, MANAGER, **settings(site, master=MANAGER))
    for secret, rules in RULES.items():
        policy = wait_for(lambda: site.call("PUT", "acl/policy", {"Name": secret, "Rules": COMMON_RULES + rules}), "ACLs work", 0.2)
        site.call("PUT", "acl/token", {"SecretID": secret, "Policies": [{"ID": policy["ID"]}]})
    policies = [json.loads(each)["ID"] for each in site.call_all(
        ("PUT", "acl/policy", {"Name": f"job-{n}", "Rules": COMMON_RULES + 'service_prefix "solo-" { policy = "read" }'})
        for n in range(site.size.instances // 100))]
    site.secrets = [json.loads(each)["SecretID"] for each in site.call_all(
        ("PUT", "acl/token", {"Policies": [{"ID": policies[n % len(policies)]}], "ServiceIdentities": [{"ServiceName": f"job-{n}"}]})
        for n in range(site.size.instances // 20))]
    site.wait_resolves("server", SOLOS[0])
    yield
    restart_server(site, "", acl={"enabled": False})


def each_token_in_turn(site: Site) -> Step:
    connection, secrets = site.http(), itertools.cycle(site.secrets)

    def step() -> None:
        connection.token = next(secrets)
        if len(connection.call("GET", "health/service/solo-1")) < 10:
            raise Wrong("a token does not see its service")
    for _ in site.secrets:
        step()
    return step


def new_policy(_: Site, number: int) -> tuple[str, str, object]:
    return "PUT", "acl/policy", {"Name": f"new-{number}", "Rules": f'service "new-{number}" {{ policy = "write" }}'}


def delete(kind: str, key: str) -> Callable[[Site, int, Any], tuple[str, str, object]]:
    return lambda _, __, made: ("DELETE", f"acl/{kind}/{made[key]}", b"")


TOKENS = create_and_delete(lambda _, number: ("PUT", "acl/token", {"ServiceIdentities": [{"ServiceName": f"new-{number}"}]}),
                           delete("token", "AccessorID"))
POLICIES = create_and_delete(new_policy, delete("policy", "ID"))


def beside(role: str, make: Make, **config: object) -> Make:
    """With another agent, which follows the changes. Consul's client agents only cache what they were asked about."""
    def make_beside(site: Site) -> Step:
        if role == "remote":
            cluster_stages.start_second_datacenter(site, **settings(site))
            site.row.callback(lambda: site.agents.pop(role).kill())
        else:
            cluster_stages.start_client(site, **settings(site), **({} if site.is_consul else config))
            site.row.callback(site.remove, role)
        return make(site)
    return make_beside


CHANGES = rows.both(TOKENS, POLICIES)
ACLS = Stage("acl", [
    lookup("A", SOLOS),
    lookup("prepared query", ["any-web-1.query.consul"]),
    Row("health/service, 30 instances", get("health/service/web-0", token=TEAM)),
    Row("health/service, big service", get("health/service/big", token=READER), Kind.LARGE_JSON),
    Row("health/service, each token in turn", each_token_in_turn),
    Row("health/state/critical", get("health/state/critical", token=READER)),
    Row("health/state/any, 5 services visible", get("health/state/any", token=TEAM), Kind.GROWS),
    Row("catalog/services, 5 visible", get("catalog/services", token=TEAM)),
    Row("catalog/services?node-meta=rack:r1", get("catalog/services?node-meta=rack:r1", token=READER)),
    Row("ui/services, 5 visible", get("ui/services", token=TEAM), consul=get("internal/ui/services", token=TEAM)),
    Row("all keys, 20 visible", get("kv/config/?recurse", token=TEAM)),
    Row("acl/tokens", get("acl/tokens"), Kind.LARGE_JSON),
    Row("create and delete a token", TOKENS, count=2),
    Row("create and delete a policy", POLICIES, count=2),
    Row("register and deregister in the catalog", rows.in_catalog(), count=2),
    Row("register and deregister at the agent", rows.at_agent(), count=2),
    Row("a token or policy changes, with a client agent", beside("client", CHANGES), count=4),
    Row("a token or policy changes, with an on-demand agent", beside("client", CHANGES, catalog_replica="on-demand"), count=4),
    Row("a token or policy changes, with a second datacenter", beside("remote", CHANGES), count=4),
], with_acls)
