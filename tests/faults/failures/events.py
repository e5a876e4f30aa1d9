"""Harmless events: what teams do on an ordinary day. They have no exceptions in the manual's table.

Each is a function of a Site (site.py). Throughout it the site's steady names resolve, and afterwards changes arrive and
`status` succeeds everywhere. None takes a step that Consul would not need.
"""
import collections
import shutil

from tests.faults.failures.base import CONFIGURATIONS, FOREIGN
from tests.support.secured import MANAGER

# How agents find their servers. With the last two, retry_join stays as it is, and `join` is run once.
FINDERS = ["address", "host_name", "discovery", "join", "join_on_server"]
# Longer than any agent needs to see that a cluster runs beside its own, or to give up its own servers.
OVERLAP_SECONDS = 12

Event = collections.namedtuple("Event", "run finder configuration servers has_remote")
ALL = {}


def event(finders=("address",), servers=1, has_remote=False):
    def add(run):
        for finder in finders:
            for configuration in CONFIGURATIONS:
                ALL[f"{run.__name__}-{finder}-{configuration}"] = Event(run, finder, configuration, servers, has_remote)
        return run
    return add


def _prepare_green(site):
    green = site.start_other_cluster("green")
    green.must_eventually("PUT", "snapshot", site.servers[0].must_eventually("GET", "snapshot").body)
    return green


@event(FINDERS, has_remote=True)
def blue_green(site):
    green = _prepare_green(site)
    site.wait_for_health(green, site.clients, "critical")
    site.retire(site.servers[0])
    site.switch_to(green)


@event(FINDERS[1:3] + FINDERS[4:], has_remote=True)
def blue_green_in_one_pool(site):
    green = _prepare_green(site)
    site.join_pools_from(green)
    site.let_pass(OVERLAP_SECONDS)
    site.retire(site.servers[0])
    site.switch_to(green)


@event(FINDERS[:3])
def maintenance_beside_another_cluster(site):
    """It looks most like the last one, but nobody names the other cluster."""
    staging = site.start_other_cluster("staging")
    staging.must_eventually("PUT", "catalog/register", site.clients[0].external("file", FOREIGN))
    site.join_pools_from(staging)
    site.let_pass(OVERLAP_SECONDS)
    site.servers[0].stop()
    for client in site.clients:
        client.stop()
        client.start()
    site.let_pass(OVERLAP_SECONDS)
    site.wait_for_report(staging, "do not follow this cluster")
    site.wait(lambda: any("other-cluster" in client.get("agent/self", MANAGER).get("CauseCodes", {}) for client in site.clients),
              "a client agent gives the other cluster as the cause")
    site.retire(staging)
    site.servers[0].start()


@event(FINDERS[1:3], has_remote=True)
def outages_beside_a_named_cluster(site):
    """A short one moves nobody, and the move after a long one is undone."""
    green, server = _prepare_green(site), site.servers[0]
    site.publish([server.address, green.address])
    site.join_pools_from(green)
    site.let_pass(OVERLAP_SECONDS)
    server.stop()
    site.let_pass(OVERLAP_SECONDS)
    for agent in *site.clients, *site.remotes:
        assert "oved to another cluster" not in agent.log(), f"{agent.name} has moved"
    for agent in *site.clients, *site.remotes:
        site.wait_for_report(agent, "has moved to another cluster")
    site.clients[0].kill()
    site.clients[0].start()
    server.start()
    site.expect_changes()
    site.retire(green)


@event(FINDERS[1:3])
def restart_in_place_beside_a_rebuilt_seed(site):
    """retry_join now leads only to an empty cluster."""
    seed = site.start_other_cluster("seed")
    site.publish([seed.address])
    for client in site.clients:
        assert client.cli("reload", "-restart", "-token", MANAGER)[0] == 0
        site.wait_for_report(client, "at its next full restart")
    site.expect_changes()
    site.retire(seed)


@event(servers=3, has_remote=True)
def disks_restored(site):
    for server in site.servers:
        server.kill()
    for server in site.servers:
        server.copy_data(server.folder / "backup")
        server.start()
    later = site.expect_changes()
    for server in site.servers:
        server.kill()
    for server in site.servers:
        shutil.rmtree(server.data_dir)
        (server.folder / "backup").rename(server.data_dir)
        server.start()
    site.wait_for_report(site.clients[0], "lost changes")
    site.wait_for_name(site.servers[0], later)


@event(has_remote=True)
def snapshot_restored(site):
    backup = site.servers[0].must_eventually("GET", "snapshot").body
    later = site.expect_changes()
    site.servers[0].must_eventually("PUT", "snapshot", backup)
    site.wait_for_name(site.servers[0], later)


@event(FINDERS[1:3])
def recreated_server(site):
    server = site.servers[0]
    server.stop()
    site.relocate(server, site.new_machine(), node_name="recreated")
    site.switch_to(server.start())
    site.wait_for_health(server, [server], None, seconds=8)


@event(FINDERS[:3])
def moved_client(site):
    """It remembers staging's pool, so it joins both."""
    staging = site.start_other_cluster("staging")
    moved = site.start_client("moved", retry_join=[staging.address])
    moved.stop()
    moved.start(retry_join=site.retry_join())
    site.expect_changes()
    site.retire(staging)


@event(FINDERS[:3])
def golden_image(site):
    """It was made in staging, and only the node ID was removed."""
    staging = site.start_other_cluster("staging")
    template = site.start_client("template", retry_join=[staging.address])
    template.stop()
    for agent in template, staging:
        site.retire(agent)
    for name in "copy-1", "copy-2":
        copy = site.add_client(name)
        template.copy_data(copy.data_dir)
        for path in list(copy.data_dir.rglob("node-id*")):
            path.unlink()
        copy.start()


@event()
def autoscaling(site):
    """Machines are terminated, and then everyone who knew them restarts."""
    spot, plain = site.start_client("spot", advertise_reconnect_timeout="20s"), site.start_client("plain")
    for agent in spot, plain:
        site.retire(agent)
    site.wait_for_health(site.servers[0], [plain], "critical")
    for agent in site.running:
        agent.stop()
        agent.start()
        site.expect_changes()
    site.clients[1].must_eventually("PUT", "agent/force-leave/plain")
    site.wait_for_health(site.servers[0], [spot, plain], None)


def _partition(site):
    """One server is on the clients' side."""
    near, *far = site.servers
    site.cut(far, [near, *site.clients])
    site.wait_for_health(far[0], site.clients, "critical")
    return far


@event(servers=3)
def partition_heals_for_servers_first(site):
    """One client agent at a time, so each has a neighbor that still counts as failed."""
    far = _partition(site)
    for client in site.clients:
        site.mend(f"ip saddr {client.address} tcp dport 8300", f"ip daddr {client.address} tcp sport 8300")
        site.wait_for_health(far[0], [client], "passing")
        site.let_pass(2)
    site.mend("")


@event(servers=3)
def partition_heals_for_gossip_first(site):
    far = _partition(site)
    site.mend("th dport 8301", "th sport 8301")
    site.wait_for_health(far[0], site.clients, "passing")
    site.mend("")


@event()
def gossip_port_closed(site):
    """A node that then loses power still fails, and its lock is released."""
    server, doomed = site.servers[0], site.start_client("doomed")
    session = doomed.must_eventually("PUT", "session/create", {}).json["ID"]
    doomed.must_eventually("PUT", f"kv/lock?acquire={session}")
    site.cut([server], [doomed, *site.clients], "th dport 8301")
    site.wait_for_report(server, "leader's gossip pool: [^:]*doomed")
    assert server.must_eventually("GET", "kv/lock").json[0].get("Session") == session
    site.cut([server], [doomed])
    site.retire(doomed)
    site.wait_for_health(server, [doomed], "critical", seconds=8)
    assert not server.must_eventually("GET", "kv/lock").json[0].get("Session")
    site.mend("")


@event()
def crash_without_udp(site):
    """The pool probes the node over TCP, once it has heard of its return."""
    server, cut_off = site.servers[0], site.start_client("no-udp")
    site.wait(lambda: "confirmed-address" in (cut_off.folder / "data/serf/local.snapshot").read_text(), "a server has reached it over UDP")
    site.cut([cut_off], [*site.servers, *site.clients], "udp dport 8301")
    cut_off.kill()
    site.wait_for_health(server, [cut_off], "critical")
    cut_off.start()
    site.wait_for_health(server, [cut_off], "passing")
    site.wait(lambda: all(member["Status"] == 1 for member in server.get("agent/members") if member["Name"] == cut_off.name),
              "the pool knows that it is back")
    assert "nothing arrives" not in cut_off.log()
    site.mend("")


@event(servers=3)
def only_server_in_gossip_range_stops(site):
    """From inside, it looks like the next one."""
    near, *far = site.servers
    branch = site.add_client("branch", retry_join=[near.address])
    site.cut([branch], [*far, *site.clients], "th dport 8301")
    branch.start()
    site.wait(lambda: "confirmed-address" in (branch.folder / "data/serf/local.snapshot").read_text(), "that server has reached it")
    near.stop()
    site.let_pass(15)
    assert "nothing arrives" not in branch.log()
    site.wait_for_health(far[0], [branch], "passing")
    site.mend("")
    near.start()


@event()
def address_changed(site):
    """Unlike in the last one, nobody reaches the node. It stays out of DNS until it advertises its new address."""
    server, moved = site.servers[0], site.add_client("moved", leave_on_terminate=False)
    moved.start(bind_addr="0.0.0.0", client_addr="0.0.0.0", advertise_addr=moved.address)
    site.wait_for_name(server, moved.name_of("file"))
    session = moved.must_eventually("PUT", "session/create", {}).json["ID"]
    moved.must_eventually("PUT", f"kv/lock?acquire={session}")
    site.renumber(moved)
    site.wait_for_health(server, [moved], "critical")
    assert not server.must_eventually("GET", "kv/lock").json[0].get("Session")
    if not site.has_everything:
        for is_format_7 in False, True:
            moved.kill()
            if is_format_7:
                stored = moved.folder / "data/serf/local.snapshot"
                stored.write_text("".join(line for line in stored.read_text().splitlines(True) if not line.startswith("reached-by")))
            moved.start()
            site.wait_for_report(moved, "nothing arrives at its advertised address")
        assert moved.cli("status")[0] != 0
        site.wait(lambda: "nobody reaches" in str(server.get("health/node/moved")), "the check says why")
        status, text = server.cli("force-leave", "moved")
        assert status != 0 and "Stop its agent first" in text, text
        assert not any(agent.resolve(moved.name_of("file")).addresses for agent in (server, moved))
    moved.kill()
    moved.start(advertise_addr=moved.address)
    site.wait_for_health(server, [moved], "passing")


IN_CI = [
    "outages_beside_a_named_cluster-host_name-defaults",
    "restart_in_place_beside_a_rebuilt_seed-host_name-defaults",
    "address_changed-address-defaults",
    "crash_without_udp-address-defaults",
    "only_server_in_gossip_range_stops-address-defaults",
    "blue_green-discovery-everything",
    "blue_green-join-defaults",
    "blue_green_in_one_pool-host_name-defaults",
    "blue_green_in_one_pool-join_on_server-defaults",
    "maintenance_beside_another_cluster-discovery-defaults",
    "disks_restored-address-everything",
    "snapshot_restored-address-defaults",
    "recreated_server-host_name-defaults",
    "moved_client-address-defaults",
    "golden_image-discovery-defaults",
    "autoscaling-address-everything",
    "partition_heals_for_servers_first-address-everything",
    "partition_heals_for_gossip_first-address-defaults",
    "gossip_port_closed-address-defaults",
]
assert {ALL[name].run for name in IN_CI} == {each.run for each in ALL.values()}, "CI must run each event"
