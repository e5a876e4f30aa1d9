"""The cluster of docs/guides/secure-cluster.md with a second datacenter. `pharos setup secure` and the guide's monitoring step write
its settings. Each agent has a loopback address for its local programs, and an address on the network."""
import pathlib
import shutil
import subprocess

from tests.faults.closed import cells, probes
from tests.faults.closed.probes import CLIENT_PORTS, FOLLOW, HIDDEN, KEY, READ_VISIBLE, SERVICE_ADDRESS, VISIBLE, WATCH, Caller, Probes
from tests.support import PORTS, ROOT, SERVER, secured, until, wait_ready
from tests.support.guide import Guide, replaced
from tests.support.secured import call, must
from tests.support.shell import AgentShell

SECONDS = 90  # Only ends a hang.
NETWORK = "198.51.100."
MONITORING = Guide("production").section("Monitoring with Prometheus")
STRANGER = Caller("a caller without credentials")
REVOKED = "a token that was revoked before the restart"


class Member(secured.Node):
    @property
    def datacenter(self):
        return self.settings.get("datacenter", "dc1")

    @property
    def is_server(self):
        return self.settings.get("server", False)

    @property
    def security_files(self):
        return [self.etc / name for name in ("secure.json", "metrics.hcl", "grpc.json")]


class Deployment:
    def __init__(self, cluster):
        self.cluster = cluster
        subprocess.run(["sh", "-ec", f"ip address replace {probes.OUTSIDER}/32 dev lo"], check=True)
        other, self.public = (secured.Authority(cluster.folder, name) for name in ("other", "public"))
        self.foreign = other.issue(secured.SERVER_NAME)
        servers = [f"{NETWORK}{number}" for number in (2, 3, 4)]
        self.primaries = [self._add(f"server-{number}", number, server=True, bootstrap_expect=3, retry_join=servers,
                                    autopilot={"server_stabilization_time": "1s"}) for number in (2, 3, 4)]
        self.first = self.primaries[0]
        self.roles = dict(zip(cells.ROLES, [
            *self.primaries[1:], self._add("far-server", 5, datacenter="dc2", retry_join_wan=servers, **SERVER),
            self._add("app", 6, retry_join=servers), self._add("small", 7, retry_join=servers, catalog_replica="on-demand"),
            self._add("far-app", 8, datacenter="dc2", retry_join=[f"{NETWORK}5"])], strict=True))
        self.agents = cluster.agents
        self.servers = [agent for agent in self.agents if agent.is_server]
        self.state, self.manager = self.first.folder / "state", ""

        self._start_open_servers()
        self._secure_servers()
        self._add_client_agents()
        self._make_callers(other)
        self._check_intact_cluster()
        self.cells = {name: cell for role, agent in self.roles.items()
                      for name, cell in cells.of_role(role, agent.security_files, self.foreign).items()}

    def _add(self, name, number, **config):
        subprocess.run(["ip", "address", "replace", f"{NETWORK}{number}/32", "dev", "lo"], check=True)
        agent = self.cluster.add(name, f"127.0.0.{number}", kind=Member, bind_addr=f"{NETWORK}{number}",
                                 ports={**PORTS, "grpc": CLIENT_PORTS["grpc"]}, gossip_lan={}, gossip_wan={}, **config)
        # The system's CAs sign a certificate for anyone.
        agent.env = dict.fromkeys(["SSL_CERT_FILE", "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"], str(self.public.pem))
        return agent

    def _start_open_servers(self):
        for server in self.servers:
            server.start()
        wait_ready(self.servers, SECONDS)
        for server in self.servers:
            until(lambda: len(server.datacenters()) == 2, f"{server.name} knows both datacenters", SECONDS)
        for server in self.first, self.roles["secondary_server"]:
            for service in VISIBLE, HIDDEN:
                secured.register(server, service, SERVICE_ADDRESS)
            must(server, "PUT", f"kv/{KEY}", 1)
        # No credential opens these later, so this is where their probes show that they work.
        self._expect_success(Probes(), self.servers, STRANGER, lambda access: access.listener in ("plain server port", "serf_lan", "serf_wan"))

    def _setup(self, agent, *words):
        status, said = agent.setup("-yes", *words)
        assert status == 0, f"setup secure at {agent.name}: {said}"
        return said

    def _equip(self, agent):
        """Copies its directory, and writes the monitoring step's file, which its next start applies."""
        folder, address = agent.etc / "secure", agent.settings["bind_addr"]
        shutil.copytree(self.state / "nodes" / agent.name, folder, dirs_exist_ok=True)
        AgentShell(agent).run(replaced(MONITORING.block("metrics.hcl"), {"0.0.0.0": address, "pharos reload -restart -wait": ""}))
        # The guide leaves gRPC over TLS off.
        agent.write("etc/grpc.json", {"ports": {"grpc_tls": CLIENT_PORTS["grpc_tls"]}, "addresses": {"grpc_tls": address}, "tls": {"grpc": {
            "ca_file": f"{folder}/ca.pem", "cert_file": f"{folder}/agent.pem", "key_file": f"{folder}/agent-key.pem", "verify_incoming": True}}})

    def _secure_servers(self):
        self._setup(self.first)
        for server in self.servers:
            self._equip(server)
        for _ in range(3):
            for server in *self.servers[1:], self.first:
                said = self._setup(server)
        assert "The cluster is secure" in said, said
        self.manager = (self.state / "management-token").read_text()

    def _add_client_agents(self):
        for agent in self.agents:
            if not agent.is_server:
                self._setup(self.first, "-add", agent.name, "-dc", agent.datacenter)
                self._equip(agent)
                self._setup(agent)
                agent.start()

    def _make_callers(self, other):
        shell = AgentShell(self.first)
        shell.run(f"export PHAROS_HTTP_TOKEN={self.manager}")
        shell.run(replaced(MONITORING.block("pharos-token"), {"/var/lib/pharos-setup/secure": str(self.state),
                                                              "/usr/share/pharos/monitoring": str(ROOT / "monitoring")}))
        self.certificate = tuple(shell.home / "prometheus" / name for name in ("pharos-cert.pem", "pharos-key.pem"))
        public = self.public.issue("outsider.example")
        self.outsiders = [STRANGER, Caller("a certificate of a public CA", "", (pathlib.Path(public["cert_file"]), pathlib.Path(public["key_file"])))]
        self.operator = Caller("the operator", self.manager, self.certificate, has_gossip_key=True)
        self.probes = Probes((self.state / "ca.pem").read_bytes() + other.pem.read_bytes(), (self.state / "gossip-key").read_text())

    def _check_intact_cluster(self):
        self._expect_success(self.probes, self.agents, self.operator, lambda access: access.listener != "plain server port")
        policy = must(self.first, "GET", "acl/policy/name/questions", token=self.manager)
        must(self.first, "PUT", f"acl/policy/{policy['ID']}", {**policy, "Rules": f'{policy["Rules"]}service "{HIDDEN}" {{ policy = "deny" }}'},
             self.manager)
        callers = [*self.outsiders, self.revoked_caller()]

        def is_allowed(caller, access):
            if caller == REVOKED:  # It has a certificate, like a client agent.
                return access.listener == "server port" and access.action in (FOLLOW, WATCH)
            return access.action == READ_VISIBLE and access.listener in ("HTTP", "gRPC", "DNS for dc1", "DNS for dc2")

        def is_as_documented():
            outcomes = self.probes.attempt(self.agents, callers)
            wrong = [(key, succeeded) for key, succeeded in outcomes.items() if succeeded != is_allowed(*key)]
            assert not wrong, wrong
            return {key for key, succeeded in outcomes.items() if succeeded}
        self.intact = until(is_as_documented, "the intact cluster allows only local lookups", SECONDS)

    @staticmethod
    def _expect_success(with_probes, agents, caller, is_expected):
        def succeeds():
            failed = [access for (_, access), succeeded in with_probes.attempt(agents, [caller]).items() if is_expected(access) and not succeeded]
            assert not failed, failed
            return True
        until(succeeds, f"the probes succeed for {caller.name}", SECONDS)

    # Tokens.

    def new_token(self):
        """A token with every permission, once all agents accept it."""
        token = until(lambda: must(self.first, "PUT", "acl/token", {"Policies": [{"Name": "global-management"}]}, self.manager), "a token", SECONDS)
        self._wait_for_status(token, 200)
        return token

    def revoke(self, token, through):
        """Whether the agent acknowledges the deletion."""
        return self._acknowledges(through, "DELETE", f"acl/token/{token['AccessorID']}")

    def revoked_caller(self):
        token = self.new_token()
        until(lambda: self.revoke(token, self.first), "the deletion of a token", SECONDS)
        self._wait_for_status(token, 403)
        return Caller(REVOKED, token["SecretID"], self.certificate)

    def _wait_for_status(self, token, status):
        for agent in self.agents:
            until(lambda: call(agent, "GET", "agent/self", token=token["SecretID"])[0] == status, f"status {status} at {agent.name}", SECONDS)

    # State.

    def _acknowledges(self, agent, method, path):
        try:
            return agent.ask(method, path, token=self.manager).status == 200
        except OSError:
            return False

    def reaches(self, agent, datacenter="dc1"):
        return self._acknowledges(agent, "PUT", f"kv/reached?dc={datacenter}")

    def _raft_server(self, server):
        return next(each for each in self.first.get("operator/raft/configuration", self.manager)["Servers"] + [{"Node": server.name}]
                    if each["Node"] == server.name)

    def offer_leadership(self, server):
        """Whether the server leads now. If not, the leader is asked to hand over."""
        known = self._raft_server(server)
        if not known.get("Leader"):
            self._acknowledges(self.first, "POST", f"operator/raft/transfer-leader?id={known.get('ID')}")
        return known.get("Leader")

    def wait_whole(self, restored):
        """Also shows that the probes of the restored agent still succeed with the right credentials."""
        for agent in self.agents:
            until(lambda: self.reaches(agent), f"{agent.name} reaches the primary", SECONDS)
        until(lambda: self.first.get("operator/autopilot/health", self.manager)["FailureTolerance"] == 1, "three healthy voters", SECONDS)
        self._expect_success(self.probes, [restored], self.operator, lambda access: access.listener != "plain server port" and not (
            access.listener.startswith("DNS") and access.action == probes.READ_HIDDEN))
