"""The agents of one cell: one or three servers, a client agent, an on-demand agent, and for two roles a second datacenter."""
import copy
import pathlib
import shutil
import signal
import socket
import threading

import grpc
from proto import discovery_pb2, discovery_pb2_grpc

from tests.faults.failures.base import OLD, SECONDS
from tests.support import PORTS, Agent, Cluster, disks, dnssec, lookups, secured, until, upstream, wait_ready
from tests.support.echo_clock import EchoClock
from tests.support.secured import MANAGER
from tests.support.wall_clock import HOUR, WallClock

GRPC_PORT, CHECKED_PORT = 8502, 8080
RELOADED_TTL = 7


class Member(Agent):
    token_without_servers = "5ec5ec5e-0000-4000-8000-0000000000bb"
    deployment = monitored_query = disk = None
    starts = 0
    started_at = None  # By the deployment's clock. None from the moment at which it is told to stop.
    last_port, tags = 80, ()  # Of its service `changed`.

    @property
    def datacenter(self):
        return self.settings["datacenter"]

    @property
    def is_server(self):
        return self.settings.get("server", False)

    @property
    def data_dir(self):
        return pathlib.Path(self.settings["data_dir"])

    def copy_data(self, target):
        """As a snapshot of its disk would."""
        if self.running:
            self.signal(signal.SIGSTOP)
        shutil.copytree(self.data_dir, target)
        if self.running:
            self.signal(signal.SIGCONT)
        return target

    def recover(self):
        status, said = self.cli("operator", "raft", "recover", "-data-dir", self.data_dir, "-yes")
        assert status == 0, said

    def start(self, **config):
        self.starts += 1
        super().start(**config)
        self.started_at = self.deployment.clock.now()
        return self

    def ask_to_stop(self, how):
        self.started_at = None
        with self.monitored_query:  # Otherwise the stop would hide that it was lost.
            super().ask_to_stop(how)

    def expect_running(self):
        if self.process is not None and not self.running:
            raise RuntimeError(f"{self.name} ended by itself with {self.process.returncode}")

    def put(self, path, body=None):
        return self.ask("PUT", path, body, MANAGER, SECONDS)

    def must_eventually(self, method, path, body=None):
        def succeeds():
            self.expect_running()
            reply = self.ask(method, path, body, MANAGER, SECONDS)
            assert reply.status == 200, f"{reply.status} {reply.text}"
            return reply
        return until(succeeds, f"{method} {path} at {self.name}", SECONDS, pause=0.2)

    resolve = lookups.resolve

    def service(self, kind):
        return f"{kind}-{self.name}"

    def name_of(self, kind):
        return f"{self.service(kind)}.service.{self.datacenter}.consul"

    def definition(self, kind, address=OLD, **more):
        return {"name": self.service(kind), "address": address, "port": 80, **more}

    def external(self, kind, address=OLD):
        """The body that registers a service on a node without an agent."""
        return {"Node": "outside", "Address": OLD, "Service": {"Service": self.service(kind), "Address": address}}


class Members:
    """Makes agents with the defaults, or with everything on."""

    def __init__(self, stack, configuration):
        self.has_everything = configuration == "everything"
        self.clock = stack.enter_context(EchoClock())
        self.cluster = Cluster()
        if self.has_everything:  # Certificates are older than any clock is behind.
            self.authority = secured.Authority(self.cluster.folder, env=WallClock(f"{self.cluster.folder}/yesterday", -24 * HOUR).env)

    def add_member(self, name, address, **config):
        config = {"datacenter": "dc1", "performance": {"raft_multiplier": 5}, "ports": PORTS | {"grpc": GRPC_PORT, "grpc_tls": -1},
                  "dns_config": {}, **config}
        if self.has_everything:
            self._turn_everything_on(name, config)
        agent = self.cluster.add(name, address, kind=Member, **config)
        agent.deployment, agent.monitored_query = self, threading.Lock()
        return agent

    def _turn_everything_on(self, name, config):
        is_server, datacenter = config.get("server"), config["datacenter"]
        tokens = dict.fromkeys(["agent", "dns", "config_file_service_registration"], MANAGER)
        if is_server:
            tokens["initial_management" if datacenter == "dc1" else "replication"] = MANAGER
            config.update(auto_encrypt={"allow_tls": True}, raft_snapshot_threshold=50, raft_trailing_logs=20)
            config["dns_config"]["zone_transfer"] = {"allow": ["127.0.0.1"]}
        if name == "client":
            config["auto_encrypt"] = {"tls": True}
            tls = {"ca_file": str(self.authority.pem), **secured.VERIFY, "verify_incoming": False}
        else:
            tls = self.authority.issue(f"{'server' if is_server else 'client'}.{datacenter}.consul") | secured.VERIFY
        config.update(primary_datacenter="dc1", encrypt="cGhhcm9zLWZhaWx1cmUtbWF0cml4LWdvc3NpcC1rZXk=", tls={"defaults": tls},
                      acl=secured.deny(agent_recovery=Member.token_without_servers, **tokens) | {"enable_token_persistence": True},
                      query_log={"file": f"{self.cluster.folder}/{name}.queries"})
        config["dns_config"].update(dnssec.SIGNS)


class Deployment(Members):
    """Nothing runs before start(). `stack` ends everything."""

    def __init__(self, stack, cell):
        super().__init__(stack, cell.configuration)
        self.role, self.time = cell.role, cell.time
        self._fault = cell.fault
        self.recursor = stack.enter_context(upstream.Upstream())
        count = 3 if self.role in ("leader", "follower", "majority", "all_servers") else 1
        self._join = [f"127.0.0.{2 + i}" for i in range(count)]
        self.servers = [self._add(f"server-{i + 1}", address, server=True, bootstrap_expect=count)
                        for i, address in enumerate(self._join)]
        others = {"client_agent": self._add("client", "127.0.0.10"),
                  "on_demand_agent": self._add("on-demand", "127.0.0.11", catalog_replica="on-demand")}
        if self.role in ("primary_datacenter", "second_datacenter"):
            others["second_datacenter"] = self._add("remote", "127.0.0.20", datacenter="dc2", server=True, bootstrap_expect=1,
                                                    retry_join=[], retry_join_wan=self._join)
        if self.role == "primary_datacenter":  # Otherwise an empty one cannot know of the other.
            self.servers[0].configure(retry_join_wan=[others["second_datacenter"].address])
        self.agents, self.client, self.clones = list(self.cluster.agents), others["client_agent"], []
        several = {"majority": self.servers[:2], "all_servers": self.servers}
        self.victims = several.get(self.role, [others.get(self.role, self.servers[0])])
        self.hits_the_quorum = self.victims[0].is_server and self.role not in ("leader", "follower")
        for victim in self.victims if cell.fault.disk_megabytes else []:
            victim.disk = stack.enter_context(disks.Disk(cell.fault.disk_megabytes))
            victim.configure(data_dir=str(victim.disk.path / "data"))
        stack.enter_context(self.cluster)
        self.checked_port = stack.enter_context(socket.create_server(("127.0.0.1", CHECKED_PORT), backlog=4096))

    def _add(self, name, address, **config):
        # No stall of the machine makes a node fail, so a healthy instance that is denied is always a fault.
        gossip = {"profile": "local", "probe_interval": "3s", "suspicion_mult": 7 if self._fault.leaves_the_pool else 100}
        return self.add_member(name, address, **{"retry_join": self._join, "gossip_lan": gossip, "gossip_wan": gossip,
                                                 "recursors": [self.recursor.address], **config})

    def add_stranger(self, name, like, **config):
        """Not started yet. It has the other agent's role and credentials, and nothing is promised of it."""
        same = {key: copy.deepcopy(like.settings[key]) for key in ("datacenter", "server", "bootstrap_expect", "catalog_replica",
                                                                   "retry_join", "retry_join_wan") if key in like.settings}
        return self._add(name, "127.0.0.99", **same | config)

    def move(self, server):
        """Gives a stopped server another node name and address, and the addresses of all that it must join."""
        server.address = server.address.replace("127.0.0.", "127.0.1.")
        server.configure(node_name=f"new-{server.name}", bind_addr=server.address, client_addr=server.address,
                         retry_join=[agent.address for agent in self.datacenter_of(server)],
                         retry_join_wan=[agent.address for agent in self.agents if agent.is_server and agent.datacenter != server.datacenter])

    def datacenter_of(self, agent):
        return [each for each in self.agents if each.datacenter == agent.datacenter]

    def start(self):
        for agent in self.agents:
            agent.start()
        wait_ready(self.servers, SECONDS)
        for agent in self.agents:
            self._populate(agent)

    def _populate(self, agent):
        for kind in "rare", "moved":
            agent.must_eventually("PUT", "catalog/register", agent.external(kind))
        agent.configure(services=[agent.definition("file")], dns_config=agent.settings["dns_config"] | {
            "service_ttl": {"*": f"{RELOADED_TTL}s"}})
        agent.must_eventually("PUT", "agent/reload")
        self.register_by_api(agent)

    def register_by_api(self, agent):
        services = {"http": {}}
        if agent in self.victims:
            services |= {"ttl": {"check": {"ttl": "24h", "status": "passing"}}, "maintained": {}, "changed": {"port": agent.last_port},
                         "tcp": {"check": {"tcp": f"127.0.0.1:{CHECKED_PORT}", "interval": "1s", "timeout": "2m"}}}
        for kind, more in services.items():
            agent.must_eventually("PUT", "agent/service/register", agent.definition(kind, **more))
        request = discovery_pb2.RegisterRequest(instance=discovery_pb2.InstanceSpec(service=agent.service("grpc"), address=OLD))
        with grpc.insecure_channel(f"{agent.address}:{GRPC_PORT}", [("grpc.enable_http_proxy", 0)]) as channel:
            register = discovery_pb2_grpc.RegistrationStub(channel).Register
            until(lambda: register.future(request, SECONDS, [("x-consul-token", MANAGER)]).code() == grpc.StatusCode.OK,
                  f"{agent.name} registers by gRPC", SECONDS, pause=0.2)

    def assign_role(self):
        """A stall may move leadership again, so no check depends on it."""
        if self.role in ("leader", "follower", "majority"):
            leader = self.servers[self.role == "follower"]
            node_id = leader.get("agent/self", MANAGER)["Config"]["NodeID"]

            def leads():
                if leader.leader() == leader.raft_address:
                    return True
                leader.ask("POST", f"operator/raft/transfer-leader?id={node_id}", token=MANAGER)
                return False
            until(leads, f"{leader.name} leads", SECONDS, pause=0.3)
