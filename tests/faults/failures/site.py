"""The machines of one harmless event. Each is a network namespace behind one router, and gossip has its default timing."""
import contextlib
import itertools
import pathlib
import re
import subprocess

from tests.faults.failures.availability import AvailabilityMonitor
from tests.faults.failures.base import OLD, SECONDS
from tests.faults.failures.deployment import RELOADED_TTL, Members
from tests.support import namespace, until, use_real_timeouts, wait_ready
from tests.support.secured import MANAGER

ROUTER = "10.97.0.254"


def _ip(*commands, options=()):
    subprocess.run(["ip", *options, "-batch", "-"], input="\n".join(commands), text=True, check=True)


def _nft(*commands):
    subprocess.run(["nft", "; ".join(commands)], check=True)


class Site(Members):
    """`agents` are those whose every answer is checked, and `running` all that belong to the site now."""

    _machines, _serial = itertools.count(1), itertools.count()

    def __init__(self, stack, event):
        super().__init__(stack, event.configuration)
        stack.enter_context(self.cluster)
        self.finder, self.running, self.monitor = event.finder, [], None
        self._hosts, self._tagged = (pathlib.Path(self.cluster.folder, name) for name in ("hosts", "tagged"))
        self._set_up_network(stack)
        self._first_servers = [self.new_machine() for _ in range(event.servers)]
        self.publish(self._first_servers)
        self.servers = [self._add(f"server-{i + 1}", address, server=True, bootstrap_expect=event.servers, retry_join=self._first_servers)
                        for i, address in enumerate(self._first_servers)]
        self.running += self.servers
        self.clients = [self.add_client("client"), self.add_client("on-demand", catalog_replica="on-demand"), self.add_client("neighbor")]
        self.remotes = [self._add("remote", self.new_machine(), datacenter="dc2", server=True, bootstrap_expect=1,
                                  retry_join_wan=self.retry_join())] if event.has_remote else []
        self.running += self.remotes
        self.agents = list(self.clients)

    def _set_up_network(self, stack):
        self._hosts.touch()
        namespace.put_over("/etc/hosts", self._hosts)
        namespace.put_empty_over("/run")
        stack.callback(namespace.take_off, "/etc/hosts", "/run")
        pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        _ip(f"address replace {ROUTER}/32 dev lo")
        _nft("table ip site { chain forward { type filter hook forward priority 0; }; }")
        stack.callback(_nft, "delete table ip site")

    def new_machine(self):
        number = next(self._machines)
        address = f"10.97.{1 + number // 250}.{1 + number % 250}"
        _ip(f"netns add {address}", f"link add v{number} up type veth peer eth0 netns {address}", f"route add {address} dev v{number} src {ROUTER}")
        _ip("link set lo up", "link set eth0 up", f"address add {address}/32 dev eth0", f"route add default via {ROUTER} dev eth0 onlink",
            options=["-n", address])
        return address

    def _add(self, name, address, **config):
        agent = self.add_member(name, address, gossip_lan={}, gossip_wan={}, dns_config={"service_ttl": {"*": f"{RELOADED_TTL}s"}}, **config)
        self.relocate(agent, address)
        return agent

    @staticmethod
    def relocate(agent, address, **config):
        agent.address, agent.prefix = address, ["nsenter", f"--net=/run/netns/{address}"]
        agent.configure(bind_addr=address, client_addr=address, **config)

    def add_client(self, name, **config):
        agent = self._add(name, self.new_machine(), **{"retry_join": self.retry_join(), **config})
        agent.configure(services=[agent.definition("file")])
        self.running.append(agent)
        return agent

    def start_client(self, name, **config):
        agent = self.add_client(name, **config).start()
        self.wait_for_name(agent, agent.name_of("file"))
        return agent

    def start_other_cluster(self, name):
        server = self._add(name, self.new_machine(), server=True, bootstrap_expect=1).start()
        server.must_eventually("PUT", "kv/founded")
        return server

    def retire(self, agent):
        agent.kill()
        self.running = [each for each in self.running if each is not agent]

    # How servers are found.

    def retry_join(self):
        return {"host_name": ["servers.test"], "discovery": [f"exec=cat {self._tagged}"]}.get(self.finder, self._first_servers)

    def publish(self, addresses):
        self._hosts.write_text("".join(f"{address} servers.test\n" for address in addresses))
        self._tagged.write_text(" ".join(addresses))

    def join_pools_from(self, server):
        for target in self.clients[0].address, *(f"{remote.address}?wan=1" for remote in self.remotes):
            server.must_eventually("PUT", f"agent/join/{target}")

    def switch_to(self, server):
        if self.finder == "address":
            server.stop()
            self.relocate(server, self._first_servers[0])
            server.start()
        elif self.finder == "join":
            for agent in self.clients[0], *self.remotes:
                agent.must_eventually("PUT", f"agent/join/{server.address}{'?wan=1' if agent.is_server else ''}")
        elif self.finder == "join_on_server":
            self.join_pools_from(server)
        self.publish([server.address])
        self.servers, self.running = [server], [*{*self.running, server}]

    # The network.

    @staticmethod
    def cut(these, those, match=""):
        sides = ["{" + ",".join(agent.address for agent in side) + "}" for side in (these, those)]
        _nft(*(f"add rule ip site forward ip saddr {a} ip daddr {b} {match} drop" for a, b in (sides, sides[::-1])))

    @staticmethod
    def renumber(agent):
        """Its machine gets another address, as from DHCP. The agent keeps advertising the former one."""
        link = subprocess.check_output(["ip", "route", "show", agent.address], text=True).split()[2]
        agent.address, former = agent.address.replace("10.97.", "10.98."), agent.address
        _ip(f"route add {agent.address} dev {link} src {ROUTER}")
        _ip(f"address add {agent.address}/32 dev eth0", f"address del {former}/32 dev eth0", options=["-n", former])

    @staticmethod
    def mend(*matches):
        _nft(*(f"insert rule ip site forward {match} accept" for match in matches))

    # Checks.

    def wait(self, condition, what, seconds=SECONDS):
        def holds():
            if self.monitor:
                self.monitor.check()
            return condition()
        until(holds, what, seconds, pause=0.3, now=self.clock.now)

    def let_pass(self, seconds):
        """Gives a wrong automatic step time to change an answer."""
        end = self.clock.now() + seconds
        self.wait(lambda: self.clock.now() >= end, "time passes")

    def wait_for_name(self, agent, name):
        self.wait(lambda: agent.resolve(name).addresses == [OLD], f"{name} resolves at {agent.name}")

    def wait_for_health(self, server, agents, status, seconds=SECONDS):
        """With None, until their nodes are removed."""
        def statuses():
            found = {check["Node"]: check["Status"] for check in server.get("health/state/any", MANAGER) if check["CheckID"] == "serfHealth"}
            return {found.get(agent.name) for agent in agents}
        self.wait(lambda: statuses() == {status}, f"{[agent.name for agent in agents]} are {status} at {server.name}", seconds)

    def wait_for_report(self, agent, pattern):
        for command in "status", "doctor":
            self.wait(lambda: re.search(pattern, agent.cli(command, "-token", MANAGER, one_line=True)[1]), f"{command} on {agent.name} says {pattern}")

    def expect_changes(self):
        """Registers a new service with a client agent, and returns its name once it resolves everywhere."""
        kind, owner = f"new{next(self._serial)}", self.clients[0]
        owner.must_eventually("PUT", "agent/service/register", owner.definition(kind))
        token = self.servers[0].must_eventually("PUT", "acl/token", {}).json["AccessorID"] if self.has_everything else None
        for agent in self.running:
            self.wait_for_name(agent, owner.name_of(kind))
        for remote in self.remotes if token else []:
            self.wait(lambda: token in str(remote.get("acl/tokens", MANAGER)), "a new token is replicated")
        return owner.name_of(kind)

    def expect_healthy(self):
        def status():
            return agent.cli("status", "-token", MANAGER, one_line=True)
        for agent in self.running:
            self.wait(lambda: status()[0] == 0, lambda: f"{agent.name} is healthy: {status()[1]}")


def run(event):
    use_real_timeouts()
    with contextlib.ExitStack() as stack:
        site = Site(stack, event)
        for agent in site.running:
            agent.start()
        wait_ready(site.servers, SECONDS)
        names = [client.name_of("file") for client in site.clients]
        for agent, name in itertools.product(site.running, names):
            site.wait_for_name(agent, name)
        site.expect_healthy()
        with AvailabilityMonitor(site, names, lambda *unused: set()) as site.monitor:
            event.run(site)
            site.expect_changes()
            site.expect_healthy()
