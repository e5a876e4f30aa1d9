"""What must become true once nothing fails any more. A new feature adds its invariants to check()."""
import contextlib
import itertools
import socket
import ssl
import time

import grpc

from tests.support import dnssec, secured, until, wire
from . import credentials, crowd
from .fleet import DOT_PORT, HANG_S, PORTS, SANITIZED, SERVERS, addresses_in, addresses_of_mine, say

SPREAD_ROUNDS = 15
RAFT_CALL = "/pharos.peer.v1.Peers/Introduce"
ALIVE = 1  # A member's status.
# An agent's memory may grow by this factor and this much more from where it was at the first check.
# A sanitizer's own memory doubles in the first minutes. ASan's check at exit finds leaks there.
MEMORY_FACTOR = 4 if SANITIZED else 1.5
MEMORY_SLACK_BYTES = 64 << 20


def eventually(check, *arguments):
    """Repeats the check until it raises nothing and does not return False."""
    began = time.monotonic()
    until(lambda: check(*arguments) is not False, check.__name__, HANG_S, pause=0.2)
    if time.monotonic() - began > 8:
        say(f"{check.__name__} took {time.monotonic() - began:.0f} s")


class Healed:
    def __init__(self, fleet, workload):
        self.fleet, self.workload = fleet, workload
        self.first_memory = self.last_memory = self.anchors = None

    def check(self):
        fleet = self.fleet
        for agent in fleet.agents:
            eventually(self.knows_members, agent)
        # Before anything is written again, which would hide a lost write.
        eventually(self.all_agree)
        for instance in self.workload.instances:
            instance.in_doubt = False
            if instance.stays:
                eventually(self.workload.write, fleet.of(instance.dc)[0], instance)
        for agent in fleet.agents:
            eventually(self.has_newest_credentials, agent)
        if fleet.gossip_keys:
            eventually(fleet.expect_gossip_keys, fleet.gossip_keys)
        eventually(self.all_agree)
        eventually(self.secondary_agrees)
        eventually(crowd.create, fleet.agents[0])
        eventually(crowd.agrees, fleet)
        for dc in 1, 2:
            eventually(self.servers_have_caught_up, dc)
        for agent in fleet.agents:
            eventually(self.is_closed, agent)
            eventually(self.signs, agent)
            eventually(self.answers_over_tls, agent)
        fleet.calm_since = time.monotonic()

    def expect_prompt_spread(self):
        """While nothing fails and nothing more is written, every agent soon knows the last writes. The limit is a
        number of round trips through every agent to both leaders, so it grows when the machine is busy."""
        for _ in range(SPREAD_ROUNDS):
            with contextlib.suppress(AssertionError, OSError):
                return self.all_agree()
            time.sleep(0.2)
            for agent, dc in itertools.product(self.fleet.agents, (1, 2)):
                agent.call("GET", f"catalog/service/none?consistent&dc=dc{dc}", seconds=HANG_S)
        return self.all_agree()

    def knows_members(self, agent):
        members = {each["Name"]: each["Status"] for each in agent.get("agent/members")}
        assert list(members.values()) == [ALIVE] * len(self.fleet.of(agent.dc)), f"{agent.name} knows of {members}"

    def has_newest_credentials(self, agent):
        agent.expect_refusal_of(self.fleet.tokens.deleted)
        if removed := self.fleet.certificates.removed:
            files = removed.files(agent.dc, self.fleet.certificates.ca)
            assert not secured.shown_at(PORTS["https"], files, agent.address), f"{agent.name} accepts a removed CA"
        context = ssl.create_default_context(cafile=self.fleet.certificates.ca)
        context.load_cert_chain(*self.fleet.certificates.issuer.pair(agent.dc, "cli"))
        with socket.create_connection((agent.address, PORTS["https"]), 5) as plain:
            with context.wrap_socket(plain, server_hostname="localhost") as secure:
                shown = secure.getpeercert(binary_form=True)
        if shown != ssl.PEM_cert_to_DER_cert((agent.folder / "cert.pem").read_text()):
            # It was paused when the others were reloaded.
            agent.call("PUT", "agent/reload")
            raise AssertionError(f"{agent.name} shows an old certificate")

    def signs(self, agent):
        # The first anchors must outlast every fault.
        self.anchors = self.anchors or dnssec.anchors_of(self.fleet.agents[0], credentials.MANAGER)
        name = f"{'mine' if agent.number % 2 else 'none'}.service.dc{3 - agent.dc}.consul"
        assert dnssec.validates(PORTS["dns"], name, self.anchors, agent.address), f"{name} at {agent.name} does not validate"

    def answers_over_tls(self, agent):
        context = ssl.create_default_context(cafile=self.fleet.certificates.ca)
        context.load_cert_chain(*self.fleet.certificates.issuer.pair(agent.dc, "cli"))
        with socket.create_connection((agent.address, DOT_PORT), 5) as plain, \
                context.wrap_socket(plain, server_hostname="localhost") as secure:
            secure.sendall(wire.framed(wire.query("mine.service.consul")))
            assert addresses_in(secure.recv(65535)[2:]) == addresses_of_mine(agent.dc)

    def is_closed(self, agent):
        assert agent.get("catalog/services?stale", token="") == {}, f"{agent.name} shows services without a token"
        if not agent.is_server:
            assert not secured.stores(agent, credentials.MANAGER), f"{agent.name} stores the management token"
            return
        # Only a server may send Raft's messages, and only one of this datacenter.
        for dc, kind in (agent.dc, "client"), (3 - agent.dc, "server"):
            certificate, key = self.fleet.certificates.issuer.pair(dc, kind)
            tls = grpc.ssl_channel_credentials(self.fleet.certificates.ca.read_bytes(), key.read_bytes(), certificate.read_bytes())
            options = [("grpc.ssl_target_name_override", "localhost"), ("grpc.enable_http_proxy", 0)]
            with grpc.secure_channel(f"{agent.peer}:{PORTS['server']}", tls, options) as channel:
                code = channel.unary_unary(RAFT_CALL).future(b"", timeout=5).code()
            assert code == grpc.StatusCode.PERMISSION_DENIED, f"{agent.name} answers {code} to a {kind} of dc{dc}"

    def all_agree(self):
        def agreed(name):
            answers = {agent.name: frozenset(agent.addresses(name)) for agent in self.fleet.agents}
            assert len(set(answers.values())) == 1, f"the agents disagree about {name}: {answers}"
            return answers.popitem()[1]
        for dc in 1, 2:
            assert agreed(f"mine.service.dc{dc}.consul") == addresses_of_mine(dc)
            assert not agreed(f"none.service.dc{dc}.consul")
            catalogs = [agent.get("catalog/services?stale") for agent in self.fleet.of(dc)]
            assert all(each == catalogs[0] for each in catalogs), f"the catalogs of dc{dc} differ: {catalogs}"
            checks = self.fleet.of(dc)[0].get("health/state/critical")
            assert not checks, f"checks are critical: {checks}"
        for instance in self.workload.instances:
            addresses = agreed(instance.qname) or {None}
            assert addresses <= instance.possible, \
                f"a write is lost: {instance.qname} has {set(addresses)}; expected one of {instance.possible}"

    def servers_have_caught_up(self, dc):
        for server in self.fleet.of(dc)[:SERVERS]:
            assert server.get("operator/autopilot/health")["Healthy"]

    def secondary_agrees(self):
        if self.fleet.secondary.process is None:
            self.fleet.secondary.__enter__()  # Not before there is a zone, or Knot waits long to try again.
        name = "fixed.service.consul"
        theirs, ours = self.fleet.secondary.addresses(name), self.fleet.agents[0].addresses(name)
        assert theirs == ours, f"the secondary has {theirs}; expected {ours}\n{self.fleet.secondary.log(8)}"

    def check_memory(self):
        now = {agent.name: agent.resident_bytes() for agent in self.fleet.agents}
        self.first_memory = self.first_memory or max(now.values())
        self.last_memory = max(now.values())
        assert self.last_memory <= self.first_memory * MEMORY_FACTOR + MEMORY_SLACK_BYTES, \
            f"memory does not level off: {now}; at first {self.first_memory} at most"
