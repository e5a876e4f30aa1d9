"""How soon a cluster gets over a lost leader, node or datacenter."""
import signal

from tests.support import namespace

namespace.enter()
from tests import support
from tests.faults.deadlines.base import AT_ONCE, SETUP_SECONDS, DeadlineTest
from tests.support import SERVER, until, wire

FAILOVER_SECONDS = 7  # rpc_hold_timeout, after which a write would fail.
# Gossip suspects a node for 4 s once two others confirm it. Each probes it once in a round of 4 s, in random order.
DEAD_NODE_SECONDS = 15


class Failover(DeadlineTest):
    def last_contact(self, agent):
        return int(agent.ask("GET", "catalog/nodes?stale").headers["x-consul-lastcontact"]) / 1000

    def lose_leader(self, how):
        *servers, client = self.start_datacenter(3, 1)
        self.assertLess(max(map(self.last_contact, servers)), 1)
        self.assertLess(self.last_contact(client), 5)
        leader, = [server for server in servers if server.raft_address == servers[0].leader()]
        others = [agent for agent in (*servers, client) if agent is not leader]
        with self.always_resolving(others), self.within(FAILOVER_SECONDS, "a new service resolves everywhere"):
            how(leader)
            client.register("new", "192.0.2.1")
            until(lambda: all(self.resolves(agent, "new.service.consul", "192.0.2.1") for agent in others), "it resolves", SETUP_SECONDS)
        leader.kill()
        client.kill()

    def test_a_killed_leader(self):
        self.lose_leader(lambda leader: leader.kill())

    def test_a_silent_leader(self):
        """Its connections stay open, as after a power cut."""
        self.lose_leader(lambda leader: leader.signal(signal.SIGSTOP))

    def test_a_dead_node_leaves_dns_and_returns(self):
        *others, dead = self.start_datacenter(1, 4)
        with self.always_resolving(others):
            with self.within(DEAD_NODE_SECONDS, "a dead node leaves DNS"):
                dead.kill()
                until(lambda: all(self.resolve(agent, dead.service_name).rcode == wire.NXDOMAIN for agent in others),
                      "its service is gone", SETUP_SECONDS)
            with self.within(5, "it returns"):
                dead.start()
                until(lambda: all(self.resolves(agent, dead.service_name, dead.address) for agent in others), "it is back", SETUP_SECONDS)

    def test_a_client_agent_does_not_wait_for_lost_servers(self):
        server, client = self.start_datacenter(1, 1, leave_on_terminate=False)
        client.register("checked", Check={"TTL": "1h", "Status": "passing"})
        client.stop()
        server.kill()
        with self.within(3, "it answers from its stored catalog"):
            client.start()
            until(lambda: self.resolves(client, server.service_name, server.address) and client.get("agent/checks"), "it answers")
        for status, addresses in ("fail", []), ("pass", [client.address]):
            with self.within(3, f"check/{status} takes effect"):
                self.assertEqual(client.ask("PUT", f"agent/check/{status}/service:checked").status, 200)
                until(lambda: self.resolve(client, "checked.service.consul").addresses == addresses, "the answer changes")

    def test_a_prepared_query_waits_for_silent_datacenters_only_once(self):
        home, *silent, last = [self.start(number, **SERVER, datacenter=f"dc{number}", retry_join_wan=["127.0.0.2"]) for number in range(2, 6)]
        until(lambda: all(self.resolves(home, f"consul.service.dc{number}.consul", f"127.0.0.{number}") for number in range(2, 6)) and
              last.get("catalog/service/on-5?consistent"), "four datacenters", SETUP_SECONDS)
        query = {"Name": "far", "Service": {"Service": "on-5", "Failover": {"Datacenters": ["dc3", "dc4", "dc5"]}}}
        self.assertEqual(home.ask("POST", "query", query).status, 200)
        for server in silent:
            server.signal(signal.SIGSTOP)
        for seconds in 5, AT_ONCE:
            with self.within(seconds, "the query fails over"):
                self.assertEqual(self.resolve(home, "far.query.consul", SETUP_SECONDS).addresses, [last.address])


if __name__ == "__main__":
    support.main()
