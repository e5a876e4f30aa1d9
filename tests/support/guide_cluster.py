"""A cluster with ACLs, TLS and gossip encryption, against which tests run the guides' procedures."""
import unittest

from tests.support import Cluster, until
from tests.support.guide import run_procedure
from tests.support.secured import MANAGER, READS, VERIFY, Authority, Node, deny, make_token, must, register, writes
from tests.support.shell import AgentShell

NAME, ADDRESS = "web.service.consul", "192.0.2.7"
SERVER_IPS = ["127.0.0.2", "127.0.0.3", "127.0.0.4"]
GOSSIP_KEY = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="


def shell(agent):
    return AgentShell(agent, MANAGER)


class GuideTest(unittest.TestCase):
    """Three servers, a client agent with a narrow token, and a service and a key that have been acknowledged."""

    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.authority = Authority(self.cluster.folder)
        self.servers = []
        self.start_servers()
        first = self.servers[0]
        self.cluster.wait_ready(self.servers, 60)
        token = make_token(first, READS + writes("node", "client"))
        self.client = self.add_agent("client", "127.0.0.10", "client", retry_join=SERVER_IPS, acl=deny(agent=token, dns=token)).start()
        register(first, "web", ADDRESS)
        must(first, "PUT", "kv/written", 7)
        until(lambda: self.nothing_is_lost() is None, "all agents have the data")

    def start_servers(self):
        for address in SERVER_IPS:
            self.add_server(f"server-{address[-1]}", address).start()

    def add_agent(self, name, address, role, folder=None, in_datacenter="dc1", **config):
        """Not started yet. Agents with the same name need a `folder`."""
        tls = {**VERIFY, **self.authority.issue(f"{role}.{in_datacenter}.consul")}
        agent = self.cluster.add(folder or name, address, kind=Node, node_name=name, encrypt=GOSSIP_KEY, **tls, **config)
        agent.name = name
        return agent

    def add_server(self, name, address, **config):
        """A setting of None is left out."""
        config = {"server": True, "bootstrap_expect": 3, "retry_join": SERVER_IPS, "autopilot": {"server_stabilization_time": "1s"},
                  "acl": deny(initial_management=MANAGER, agent=MANAGER, dns=MANAGER), **config}
        self.servers.append(self.add_agent(name, address, "server", **{key: value for key, value in config.items() if value is not None}))
        return self.servers[-1]

    def running_servers(self):
        return [server for server in self.servers if server.process is not None]

    def nothing_is_lost(self):
        for agent in *self.running_servers(), self.client:
            self.assertEqual(agent.get("kv/written?stale&raw", MANAGER), 7, agent.name)
            self.assertEqual(agent.addresses(NAME), [ADDRESS], agent.name)

    def running_servers_are_the_healthy_voters(self):
        running = self.running_servers()
        for server in running:
            self.assertEqual(self.cluster.voters(server, MANAGER), sorted(each.name for each in running))
            self.assertTrue(server.get("operator/autopilot/health", MANAGER)["Healthy"])

    def writes_are_accepted(self):
        must(self.client, "PUT", "kv/later", 1)

    def follow(self, guide, shells, invariants=(), throughout=None, **options):
        """Runs the procedure while the client agent is queried, and expects a whole cluster afterwards."""
        return run_procedure(
            guide, shells, **options,
            invariants=[*invariants, self.running_servers_are_the_healthy_voters, self.writes_are_accepted, self.nothing_is_lost],
            throughout={"DNS": lambda: self.client.addresses(NAME) == [ADDRESS], **(throughout or {})})
