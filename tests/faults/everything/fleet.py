"""Two datacenters in network namespaces, each with three servers, a full client and an on-demand
client, and every security and DNS feature on. A third network, which never fails, reaches all agents."""
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import tempfile
import threading
import time

from tests import support
from tests.support import Agent, secondaries, upstream, wire
from tests.support.wall_clock import WallClock
from . import credentials

PORTS = {"dns": 8600, "http": 8500, "https": 8501, "grpc": -1, "grpc_tls": 8503, "server": 8300, "serf_lan": 8301,
         "serf_wan": 8302}
SERVERS, CLIENTS = 3, 2
ADDED = SERVERS + CLIENTS  # The number of the client that joins later.
OWNERS = 2, 3  # The agents that have services: a server and the full client.
TESTER = "10.99.0.254"
SECONDARY_PORT = 5353
DOT_PORT = 853
DISK_BYTES = 512 << 20
LOG_BYTES = 1 << 20
HANG_S = 60  # Nothing takes that long, however busy the machine.
SANITIZED = bool(re.search(rb"__[at]san_init", support.PHAROS.read_bytes()))
EXTERNAL_NAME, EXTERNAL_ADDRESS = "www.example", "192.0.2.9"


def run(*words):
    subprocess.run(words, check=True)


def say(text):
    print(f"{time.strftime('%T')} {text}", flush=True)


def addresses_of_mine(dc):
    return {f"10.{dc}.1.{number}" for number in OWNERS}


def addresses_in(message):
    return {socket.inet_ntoa(rdata) for section, rtype, _, _, rdata in wire.records(message)
            if section == "answer" and rtype == wire.TYPES["A"]}


def extended_error(message):
    error = wire.options(message).get(wire.EXTENDED_ERROR)
    return int.from_bytes(error[:2], "big") if error else None


class FleetAgent(Agent):
    def __init__(self, folder, dc, number):
        name = f"dc{dc}-{number}"
        super().__init__({}, prefix=["ip", "netns", "exec", name], mode="plain", folder=folder / name)
        self.dc, self.number, self.name, self.ports = dc, number, name, PORTS
        self.config_path = self.folder / "conf.d/agent.json"
        self.is_server, self.on_demand = number < SERVERS, number == SERVERS + 1
        self.follows_policy = self.on_demand and dc == 2
        self.auto_encrypt = self.follows_policy or number == ADDED
        self.has_kernel_cache = number in (1, SERVERS)
        self.peer, self.address = f"10.91.{dc}.{number + 1}", f"10.99.{dc}.{number + 1}"
        self.data = self.folder / "data"
        self.data.mkdir()
        run("mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES}", "none", self.data)
        self.cut = self.paused = self.disk_full = False
        self.life = 0  # Ends when the agent is stopped or paused, but not at a restart in its process.
        self._make_namespace()

    def _make_namespace(self):
        run("ip", "netns", "add", self.name)
        run("ip", "-n", self.name, "link", "set", "lo", "up")
        for link, bridge, address in ((f"link{self.name}", f"dc{self.dc}", f"{self.peer}/24"),
                                      (f"ask{self.name}", "asks", f"{self.address}/16")):
            run("ip", "link", "add", link, "type", "veth", "peer", "name", bridge, "netns", self.name)
            run("ip", "link", "set", link, "master", bridge, "up")
            run("ip", "-n", self.name, "addr", "add", address, "dev", bridge)
            run("ip", "-n", self.name, "link", "set", bridge, "up")
        run("ip", "-n", self.name, "route", "add", "default", "via", f"10.91.{self.dc}.254")

    def replace(self, name, content):
        """Replaces a configuration file in one step."""
        path, new = self.folder / "conf.d" / f"{name}.json", self.folder / f"{name}.new"
        new.write_text(json.dumps(content))
        os.replace(new, path)

    def set_up(self, ca, gossip_key):
        config = {
            "node_name": self.name, "datacenter": f"dc{self.dc}", "primary_datacenter": "dc1",
            "server": self.is_server, "data_dir": str(self.data), "bind_addr": self.peer, "client_addr": "0.0.0.0",
            "ports": PORTS | {"dns_tls": DOT_PORT}, "retry_join": [f"10.91.{self.dc}.{i + 1}" for i in range(SERVERS)],
            "retry_interval": "1s", "retry_interval_wan": "1s", "leave_on_terminate": False, "log_level": "DEBUG",
            "gossip_lan": {"profile": "local"}, "gossip_wan": {"profile": "local"}, "encrypt": gossip_key,
            "performance": {"raft_multiplier": 5, "rpc_hold_timeout": "2s"},
            "acl": {"enabled": True, "default_policy": "deny"},
            "tls": {"defaults": {"ca_file": str(ca), "cert_file": str(self.folder / "cert.pem"),
                                 "key_file": str(self.folder / "key.pem"), "verify_incoming": True,
                                 "verify_outgoing": True, "verify_server_hostname": True}},
            "recursors": [TESTER], "dns_config": {"rate_limit": {"responses_per_second": 5000, "exempt": []}},
            "query_log": {"file": str(self.folder / "queries"), "sample": 0.1},
            # So that servers which were away need snapshots.
            "raft_snapshot_bytes": LOG_BYTES, "raft_trailing_bytes": LOG_BYTES,
        }
        if self.has_kernel_cache:  # The rate limit and the query log would stop it.
            config["dns_config"] = {"kernel_cache": ["lo", "asks"]}
            del config["query_log"]
        config["dns_config"]["dnssec"] = {"enabled": True}
        # The recursor never fails, but it is a thread of this test, and may be slow.
        config["dns_config"].update(recursor_timeout=f"{HANG_S // 3}s", recursor_deadline=f"{HANG_S // 2}s")
        if self.is_server:
            config["bootstrap_expect"] = SERVERS
            config.update(auto_encrypt={"allow_tls": True}, connect={"ca_config": {"leaf_cert_ttl": "30s"}})
            config["retry_join_wan"] = [f"10.91.{3 - self.dc}.{i + 1}" for i in range(SERVERS)]
            if self.dc == 1:
                config["acl"]["tokens"] = {"initial_management": credentials.MANAGER}
            config["dns_config"]["zone_transfer"] = {
                "allow": ["127.0.0.1"], "keys": [secondaries.KEY_TEXT],
                "notify": [f"127.0.0.1:{SECONDARY_PORT}"] if self.name == "dc1-0" else []}
        if self.on_demand:
            config["catalog_replica"] = "on-demand"
        if self.follows_policy:
            del config["acl"]
        if self.auto_encrypt:
            files = {key: config["tls"]["defaults"].pop(key) for key in ("cert_file", "key_file")}
            config["tls"].update(https=files, grpc=files, dns=files)
            config["auto_encrypt"] = {"tls": True}
        if self.number in OWNERS:
            config["services"] = [{"name": "mine", "port": 80, "address": f"10.{self.dc}.1.{self.number}",
                                   "token": credentials.SERVICES}]
        self.configure(**config)

    def set_tokens(self, secrets):
        kinds = ["agent", "dns", *(["replication"] if self.is_server and self.dc == 2 else [])]
        self.replace("tokens", {"acl": {"tokens": {kind: secrets[kind] for kind in kinds}}})

    def tls_ports(self):
        """The address and number of each."""
        return [(self.address, PORTS["https"]), (self.address, PORTS["grpc_tls"]),
                *([(self.peer, PORTS["server"])] if self.is_server else [])]

    @property
    def running(self):
        """Whether it is meant to."""
        return self.process is not None

    @property
    def awake(self):
        return self.running and not self.paused

    def count_starts(self):
        """The completed ones of this process."""
        return self._read_log(self._log_offset).count("Pharos agent running!")

    def start(self):
        self.life += 1
        return super().start()

    def command(self):
        return [self.binary, "agent", "-config-dir", self.folder / "conf.d"]

    def stop(self, how=signal.SIGTERM, seconds=None):
        self.paused = False
        self.life += 1
        return super().stop(how, seconds)

    def set_paused(self, paused):
        self.life += 1
        self.paused = True
        self.signal(signal.SIGSTOP if paused else signal.SIGCONT)
        if not paused:
            # The thread of its catalog must have a turn to see that time has passed.
            self.call("GET", "agent/self", seconds=HANG_S)
            self.life += 1
            self.paused = False

    def set_cut(self, cut):
        self.cut = cut
        run("ip", "link", "set", f"link{self.name}", "down" if cut else "up")

    def set_disk_full(self, full):
        self.disk_full = full
        filler = self.data / "filler"
        if not full:
            run("mount", "-o", f"remount,size={DISK_BYTES}", self.data)
            return filler.unlink()
        space = os.statvfs(self.data)
        run("mount", "-o", f"remount,size={(space.f_blocks - space.f_bfree) * space.f_frsize + (32 << 20)}", self.data)
        subprocess.run(["dd", "if=/dev/zero", f"of={filler}", "bs=1M"], stderr=subprocess.DEVNULL, check=False)

    def resident_bytes(self):
        status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        return int(re.search(r"RssAnon:\s+(\d+)", status)[1]) << 10

    def call(self, method, path, body=None, token=credentials.MANAGER, seconds=5):
        """The status, 0 without an answer, and the JSON or text that came with it."""
        try:
            reply = self.ask(method, path, body, token, seconds)
        except OSError as error:
            return 0, str(error)
        return reply.status, reply.value

    def get(self, path, **options):
        status, value = self.call("GET", path, **options)
        assert status == 200, f"{path} at {self.name}: {status} {value}"
        return value

    def expect_refusal_of(self, secrets):
        for secret in secrets:
            status = self.call("GET", "catalog/services?stale", token=secret)[0]
            assert status == 403, f"{self.name} answers {status} to a deleted token"

    def query(self, name):
        with wire.udp(PORTS["dns"], self.address) as asker:
            asker.send(wire.query(name, edns=wire.opt()))
            return asker.recv(65535)

    def addresses(self, name):
        """Of an answer that is neither stale nor an error; empty for NXDOMAIN."""
        message = self.query(name)
        rcode, error = wire.Head(message).rcode, extended_error(message)
        assert rcode in (wire.NOERROR, wire.NXDOMAIN) and not error, f"{name} at {self.name}: RCODE {rcode}, EDE {error}"
        return addresses_in(message)


class Secondary(secondaries.Knot):
    """On the machine of its primary."""

    def __init__(self, primary):
        super().__init__(PORTS["dns"], SECONDARY_PORT, key=True)
        self.prefix = primary.prefix

    def command(self):
        return [*self.prefix, *super().command()]

    def addresses(self, name):
        return set(support.dig(self.port, name, seconds=2, prefix=self.prefix).rdata())


class Fleet:
    """Made in new network and mount namespaces. Nothing is started yet; `stack` ends everything."""

    def __init__(self, stack, steps_clock=False):
        """With `steps_clock`, the agents read the time from `clock`."""
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="pharos-everything-")))
        for name, address in ("dc1", "10.91.1.254/24"), ("dc2", "10.91.2.254/24"), ("asks", f"{TESTER}/16"):
            run("ip", "link", "add", name, "type", "bridge")
            run("ip", "addr", "add", address, "dev", name)
            run("ip", "link", "set", name, "up")
        self.set_wan(True)
        self.certificates, self.tokens = credentials.Certificates(folder, SANITIZED), credentials.Tokens()
        self.rotation = threading.Lock()  # Held while certificates and keys do not match.
        self.gossip_keys = (credentials.new_gossip_key(),)  # The primary key first; None while they change.
        self.clock, self.steps_clock = WallClock(folder / "clock"), steps_clock
        self._folder, self._stack = folder, stack
        self.agents = [self._new_agent(dc, number) for dc in (1, 2) for number in range(SERVERS + CLIENTS)]
        self.added = None
        recursor = stack.enter_context(upstream.Upstream(53, TESTER))
        recursor.add(EXTERNAL_NAME, "A", wire.record(EXTERNAL_NAME, "A", 2, socket.inet_aton(EXTERNAL_ADDRESS)))
        self.secondary = Secondary(self.agents[0])
        stack.callback(self.secondary.__exit__)
        # When everything was found healed; None if anything has failed since.
        self.calm_since = None

    def _new_agent(self, dc, number):
        agent = FleetAgent(self._folder, dc, number)
        agent.env = self.clock.env if self.steps_clock else None
        self._stack.callback(run, "umount", "--lazy", agent.data)
        self._stack.callback(agent.close)
        self.certificates.install(agent)
        agent.set_up(self.certificates.ca, self.gossip_keys[0])
        agent.set_tokens(self.tokens.current)
        return agent

    def add_client(self, dc):
        self.added = self._new_agent(dc, ADDED).start()
        self.agents.append(self.added)

    def expect_gossip_keys(self, keys):
        """Every member of every pool has exactly these, and encrypts with the first."""
        def expect(server, parameters, wan, size):
            (pool,) = [each for each in server.get(f"operator/keyring{parameters}", seconds=20) if each["WAN"] == wan]
            assert (pool["Keys"], pool["PrimaryKeys"]) == (dict.fromkeys(keys, size), {keys[0]: size}), \
                f"{server.name} lists {pool}; expected {keys} on {size} nodes"
        expect(self.agents[0], "", True, 2 * SERVERS)
        for dc in 1, 2:
            expect(self.of(dc)[0], "?local-only=true", False, len(self.of(dc)))

    def write_through_each_agent(self):
        for agent in self.agents:
            for dc in 1, 2:
                status, said = agent.call("PUT", f"catalog/register?dc=dc{dc}", {"Node": "written", "Address": "192.0.2.4"})
                assert status == 200, f"a write to dc{dc} at {agent.name}: {status} {said}"

    def set_wan(self, up):
        self.wan = up
        pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("1" if up else "0")

    def of(self, dc):
        return [agent for agent in self.agents if agent.dc == dc]

    def keep_logs(self, name):
        folder = support.ROOT / "build-logs" / name
        folder.mkdir(parents=True, exist_ok=True)
        for agent in self.agents:
            (folder / f"{agent.name}.log").write_text(agent.log())
        say(f"the agents' logs are in {folder}")

    def was_calm(self, at):
        since = self.calm_since
        return since is not None and since <= at
