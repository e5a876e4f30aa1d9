"""What DNS says while an agent catches up or has no leader: the same on servers and on both kinds of
client agent, and across restarts."""
import concurrent.futures
import json
import time
import unittest

from tests import support
from tests.support import Cluster, until, wire


def configure(agent, **settings):
    path = agent.folder / "config.json"
    path.write_text(json.dumps({**json.loads(path.read_text()), **settings}))


def one_of_each(config=None):
    """Two servers, so that none leads without the other, a full client and an on-demand client."""
    dc = Cluster.datacenter(2, 2, config={
        "performance": {"raft_multiplier": 5, "rpc_hold_timeout": "1s"}, **(config or {})})
    configure(dc.clients[1], catalog_replica="on-demand")
    return dc


def ask(agent, service):
    """The RCODE; None if there is no reply."""
    with wire.udp(agent.ports["dns"]) as asker:
        asker.settimeout(20)
        try:
            asker.send(wire.query(f"{service}.service.consul"))
            return wire.rcode(asker.recv(4096))
        except OSError:
            return None


def rcodes_until(agent, service, last):
    """Starts the agent and asks without a pause. All RCODEs, up to the one that is waited for."""
    seen, deadline = set(), time.monotonic() + 60
    agent.start()
    while last not in seen:
        assert time.monotonic() < deadline, f"{agent.name} answers only {seen}"
        seen.add(ask(agent, service))
        time.sleep(0.001)
    return seen


def at_each(agents, work):
    with concurrent.futures.ThreadPoolExecutor(len(agents)) as pool:
        return list(pool.map(work, agents))


class CatchingUp(unittest.TestCase):
    def put(self, agent, path, body=None):
        status, said = agent.ask("PUT", "/v1/agent/" + path, body)
        self.assertEqual(status, 200, said)

    def test_a_new_server_does_not_deny_what_is_late_in_the_log(self):
        with Cluster.of_servers(1) as cluster:
            for i in range(600):
                self.assertEqual(cluster[0].catalog_register(f"app-{i}", 80, node=f"node-{i}"), 200)
            self.assertNotIn(wire.NXDOMAIN, rcodes_until(cluster.add_server(), "app-599", wire.NOERROR))
            until(lambda: ask(cluster[1], "none") == wire.NXDOMAIN, "it denies other names")
            self.assertNotIn("max_stale", cluster[1].log())

    def test_a_restarted_agent_does_not_deny_what_was_registered_meanwhile(self):
        dc = Cluster.datacenter(3, 2)
        configure(dc.clients[1], catalog_replica="on-demand")
        with dc:
            leader = dc.wait_leader()
            for agent in [next(each for each in dc.servers if each is not leader), *dc.clients]:
                service = f"missed-by-{agent.name}"
                until(lambda agent=agent, service=service: ask(agent, service) == wire.NXDOMAIN,
                        "it is not there yet")
                agent.stop()
                self.assertEqual(leader.catalog_register(service, 80), 200)
                if agent in dc.clients:
                    # A client agent is as current as the server that it follows, and a follower applies a change after the leader.
                    until(lambda service=service: all(ask(each, service) == wire.NOERROR for each in dc.servers), "every server has it")
                self.assertNotIn(wire.NXDOMAIN, rcodes_until(agent, service, wire.NOERROR), agent.name)

    def test_an_acknowledged_registration_on_a_new_node_resolves(self):
        dc = Cluster.datacenter(3, 6)
        newcomers, dc.clients = dc.clients, []
        with dc:
            for number, client in enumerate(newcomers):
                # The other servers hear of it by gossip, perhaps after it has begun to follow them.
                configure(client, retry_join=[dc.lan[0]],
                          catalog_replica="on-demand" if number % 2 else "full")
                dc.clients.append(client.start())
                dc.wait_ready([client])
                ask(client, client.name)  # An on-demand agent now has the empty answer.
                self.put(client, "service/register", {"Name": client.name})
                self.assertEqual(ask(client, client.name), wire.NOERROR, client.name)

    def test_an_acknowledged_registration_resolves_with_a_restricted_dns_token(self):
        root, limited = (f"5ec5ec5e-0000-4000-8000-00000000000{last}" for last in "ab")
        with Cluster.of_servers(1, start=False, config={"acl": {
                "enabled": True, "default_policy": "deny",
                "tokens": {"initial_management": root, "default": root, "dns": limited}}}) as cluster:
            server = cluster[0].start()
            until(lambda: server.ask("PUT", "/v1/acl/policy", {
                "Name": "web", "Rules": 'service_prefix "web" { policy = "read" }\n'
                                        'node_prefix "" { policy = "read" }'}).status == 200, "a policy")
            self.assertEqual(server.ask("PUT", "/v1/acl/token", {
                "SecretID": limited, "Policies": [{"Name": "web"}]}).status, 200)
            until(lambda: ask(server, "web") == wire.NXDOMAIN, "DNS has its token")
            for i in range(150):
                self.put(server, "service/register", {"Name": f"web-{i}"})
                self.assertEqual(ask(server, f"web-{i}"), wire.NOERROR)

    def test_max_stale_holds_for_every_agent_and_across_restarts(self):
        with one_of_each({"dns_config": {"max_stale": "6s"}}) as dc:
            agents = [dc.servers[0], *dc.clients]
            until(lambda: dc.servers[0].catalog_register("web", 80) == 200, "a leader accepts it")
            until(lambda: all(ask(agent, "web") == wire.NOERROR for agent in agents), "web")
            dc.servers[1].kill()
            until(lambda: all(ask(agent, "web") == wire.SERVFAIL for agent in agents), "expiry", 60)
            for agent in agents:
                agent.stop()
                self.assertNotIn(wire.NOERROR, rcodes_until(agent, "web", wire.SERVFAIL), agent.name)
            for client in dc.clients:
                until(lambda client=client: client.metric("pharos_replica_connected") == 1,
                        "it follows the server that has no leader")
            for agent in agents:
                self.assertIn("EDE: 22", agent.dig("web.service.consul").text, agent.name)
            dc.servers[1].start()
            until(lambda: all(ask(agent, "web") == wire.NOERROR for agent in agents), "web again")

    def test_maintenance_holds_without_a_leader_for_every_agent_and_across_restarts(self):
        with one_of_each() as dc:
            agents = [dc.servers[0], *dc.clients]
            for agent in agents:
                self.put(agent, "service/register", {"Name": agent.name})
                self.assertEqual(ask(agent, agent.name), wire.NOERROR)
            dc.servers[1].kill()

            def maintain(agent):
                for path in f"service/maintenance/{agent.name}", "maintenance":
                    self.put(agent, path + "?enable=true")
                    until(lambda: ask(agent, agent.name) == wire.NXDOMAIN, f"{agent.name}: {path}")
                    agent.stop()
                    self.assertNotIn(wire.NOERROR, rcodes_until(agent, agent.name, wire.NXDOMAIN))
                    self.put(agent, path + "?enable=false")
                    until(lambda: ask(agent, agent.name) == wire.NOERROR, f"{agent.name} is back")
                self.put(agent, "maintenance?enable=true")
            at_each(agents, maintain)

            dc.servers[1].start()
            for agent in agents:
                until(lambda agent=agent: ask(dc.servers[1], agent.name) == wire.NXDOMAIN,
                        "the leader hears of the maintenance")
                self.put(agent, "maintenance?enable=false")
                until(lambda agent=agent: ask(dc.servers[1], agent.name) == wire.NOERROR,
                        "and of its end")


if __name__ == "__main__":
    support.main()
