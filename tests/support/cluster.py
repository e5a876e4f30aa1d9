"""Several agents on one machine."""
import concurrent.futures
import pathlib
import signal
import tempfile

from tests.support.agent import Agent
from tests.support.ports import free_ports
from tests.support.waiting import SECONDS, until

PORTS = {"http": 8500, "dns": 8600, "server": 8300, "serf_lan": 8301, "serf_wan": 8302}
SERVER = {"server": True, "bootstrap_expect": 1}
QUICK_GOSSIP = {"gossip_lan": {"profile": "local"}, "gossip_wan": {"profile": "local"},
                "retry_interval": "1s", "retry_interval_wan": "1s"}


def wait_ready(agents, seconds=SECONDS):
    """Until each passes /v1/status/ready."""
    until(lambda: all(agent.http.must("status/ready") for agent in agents), "the agents are ready", seconds, pause=0.05)


class Cluster:
    """For use in `with`, which stops all agents at the end and checks how each ended. Their data stays from start
    to start. There are two layouts:

    - `Cluster()` is empty. add() and start() give each agent the usual ports at an address of its own, as on
      separate machines. The test file begins with `namespace.enter()`, so that those ports are free.
    - of_servers() and datacenter() put all agents on free ports of 127.0.0.1, and `with` starts them.
    """

    def __init__(self):
        self._folder = tempfile.TemporaryDirectory(prefix="pharos-cluster-")
        self.folder = self._folder.name
        self.agents = []
        # The subsets that of_servers() and datacenter() wait for. Indexing and iteration give the servers.
        self.servers, self.clients = [], []
        self._starts = False

    def __enter__(self):
        if self._starts:
            try:
                for agent in self.servers + self.clients:
                    agent.start()
                for agent in self.servers + self.clients:
                    agent.wait_started()
                self.wait_ready(self.servers + self.clients)
            except BaseException as error:
                self.__exit__(error)
                raise
        return self

    def __exit__(self, error=None, *unused):
        if error:
            for agent in self.agents:
                print(f"--- {agent.name}\n{agent.log(25)}")
        # Those that leave do so while the others still run.
        leaving = [agent for agent in self.agents if 0 in agent.expected_statuses(signal.SIGTERM)]
        with self._folder, concurrent.futures.ThreadPoolExecutor(len(self.agents) + 1) as pool:
            ends = [pool.submit(agent.close) for agent in leaving]
            concurrent.futures.wait(ends)
            ends += [pool.submit(agent.close) for agent in self.agents if agent not in leaving]
        for end in ends:
            end.result()

    def __iter__(self):
        return iter(self.servers)

    def __getitem__(self, index):
        return self.servers[index]

    def add_plain(self, folder, config, kind=Agent, **options):
        """An agent with only `config` and a data directory, not started yet."""
        folder = pathlib.Path(self.folder) / folder
        self.agents.append(kind({"data_dir": str(folder / "data"), **config}, mode="plain", folder=folder, **options))
        return self.agents[-1]

    # An address for each agent.

    def add(self, name, address, prefix=(), kind=Agent, **config):
        """An agent that is not started yet. `kind` is its class."""
        agent = self.add_plain(name, {
            "node_name": name, "bind_addr": address, "client_addr": address, "ports": {**PORTS, "grpc": -1, "grpc_tls": -1},
            "leave_on_terminate": False, **QUICK_GOSSIP, **config}, kind, prefix=prefix)
        agent.name, agent.address, agent.ports = name, address, PORTS | agent.ports
        return agent

    def start(self, name, address, prefix=(), kind=Agent, **config):
        """Returns at READY, as `systemctl start` does."""
        return self.add(name, address, prefix, kind, **config).start().wait_started()

    def start_three_servers(self, **config):
        """At 127.0.0.2 to 4; returns them once all are ready."""
        addresses = [f"127.0.0.{i}" for i in (2, 3, 4)]
        three = [self.add(f"server-{address[-1]}", address, server=True, bootstrap_expect=3, retry_join=addresses, **config).start()
                 for address in addresses]
        self.wait_ready([server.wait_started() for server in three], 60)
        return three

    # Free ports for each agent.

    def add_on_ports(self, number, ports, join, expect=0, config=None, prefix=()):
        """A server unless `config` says otherwise, not started yet. Its folder is named after `number`."""
        agent = self.add_plain(f"server-{number}", {
            "node_name": f"server-{number}", "server": True, "bind_addr": "127.0.0.1",
            "ports": {"grpc": -1, "grpc_tls": -1, "serf_lan": -1, "serf_wan": -1, **ports},
            "retry_join": join, "performance": {"raft_multiplier": 5}, "limits": {"http_max_conns_per_client": 1000},
            **({"bootstrap_expect": expect} if expect else {}), **(config or {})}, prefix=prefix)
        agent.number, agent.ports = number, dict(ports)
        return agent

    def new_ports(self):
        """For one more agent."""
        return dict(zip(self._port_names, free_ports(len(self._port_names))))

    @staticmethod
    def _join_addresses(ports):
        return [f"127.0.0.1:{each.get('serf_lan', each['server'])}" for each in ports]

    @classmethod
    def of_servers(cls, count=3, expect=None, config=None, start=True, gossip=False):
        """`count` servers that expect each other. They find each other by asking, or with `gossip` by that alone."""
        cluster = cls()
        cluster.config, cluster._starts = config, start
        cluster._port_names = ["dns", "http", "server", *(["serf_lan"] if gossip else [])]
        ports = [cluster.new_ports() for _ in range(count)]
        cluster.servers = [cluster.add_on_ports(i, ports[i], cls._join_addresses(ports), count if expect is None else expect, config)
                           for i in range(count)]
        return cluster

    def add_server(self):
        """One more for of_servers(), not started yet. It expects nobody and joins those that are there."""
        join = self._join_addresses([server.ports for server in self.servers])
        self.servers.append(self.add_on_ports(len(self.agents), self.new_ports(), join, 0, self.config))
        return self.servers[-1]

    @classmethod
    def datacenter(cls, server_count=3, client_count=2, name="dc1", config=None, join_wan=(), client_config=None):
        """Servers that gossip, and client agents. `config` is laid over every agent's configuration. Another
        datacenter joins this one with its `wan` as `join_wan`."""
        cluster = cls()
        cluster._starts, cluster._port_names = True, list(PORTS)
        ports = [cluster.new_ports() for _ in range(server_count + client_count)]
        cluster.lan = cls._join_addresses(ports[:server_count])
        cluster.wan = [f"127.0.0.1:{each['serf_wan']}" for each in ports[:server_count]]

        def add(number, role, expect, settings):
            return cluster.add_on_ports(number, ports[number], cluster.lan, expect, {
                "node_name": f"{name}-{role}-{number}", "datacenter": name, "log_level": "DEBUG",
                **QUICK_GOSSIP, **settings, **(config or {})})

        cluster.servers = [add(i, "server", server_count, {"retry_join_wan": list(join_wan)}) for i in range(server_count)]
        # The ports of their servers are told to them by gossip alone.
        cluster.clients = [add(i, "client", 0, {"server": False, "leave_on_terminate": False, **(client_config or {})})
                           for i in range(server_count, len(ports))]
        return cluster

    # State.

    def running(self):
        return [server for server in self.servers if server.running]

    def leader(self):
        """A running server that one of them names as the leader; None when there is none."""
        for server in self.running():
            try:
                address = server.leader(seconds=2)  # It may be paused.
            except OSError:
                continue
            for other in self.running():
                if address == other.raft_address:
                    return other
        return None

    def wait_leader(self, seconds=SECONDS):
        return until(self.leader, "a leader", seconds)

    @staticmethod
    def voters(server, token="", query=""):
        return sorted(each["Node"] for each in server.get(f"operator/raft/configuration{query}", token)["Servers"] if each["Voter"])

    def wait_ready(self, agents=None, seconds=SECONDS):
        """As wait_ready(), by default for the running servers."""
        wait_ready(self.running() if agents is None else agents, seconds)
