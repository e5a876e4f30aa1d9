"""What users do while things fail: they register, change and read services by every way there is, and
one of them has a narrow token. A new feature adds its operations to Workload.OPERATIONS."""
import collections
import contextlib
import random
import threading
import time
import traceback

import grpc
from proto import discovery_pb2, discovery_pb2_grpc

from tests.support import wire
from . import credentials, crowd
from .fleet import HANG_S, OWNERS, PORTS, addresses_in, extended_error

OUTSIDE = {"Node": "outside", "Address": "192.0.2.1"}  # A node without an agent, which never fails.
NARROW_SEES = {"narrow", "outside"}


class Instance:
    """The only instance of its service, and what may be true of it. `owner` is None in the catalog."""

    def __init__(self, name, dc, way, owner=None, stays=False):
        self.name, self.dc, self.way, self.owner, self.stays = name, dc, way, owner, stays
        self.qname = f"{name}.service.dc{dc}.consul"
        # The last acknowledged address, and one that was sent after it without success. None: absent.
        self.possible = {None}
        self.sent_at = {}  # By address: when it was written.
        self.replaced_at = {}  # By address: when a later write was acknowledged.
        self.present_since = None  # From an acknowledgement until a deregistration is sent.
        # A write whose outcome is unknown may still arrive, so no other follows it before the healing.
        self.in_doubt = False


class Workload:
    """Runs on a thread of its own between start() and stop()."""

    OPERATIONS = ["change"] * 16 + ["read", "overstep", "change_crowd"] * 4 + ["write_large"]
    pause_seconds = 0.03

    def __init__(self, fleet, seed, report):
        self.fleet, self.random, self.report = fleet, random.Random(seed), report
        self.counts, self.serial = collections.Counter(), 0
        self.instances = []
        for dc in 1, 2:
            self.instances += [Instance(name, dc, "catalog", stays=True) for name in ("fixed", "narrow")]
            self.instances += [Instance(f"catalog-{i}", dc, "catalog") for i in range(4)]
            self.instances += [Instance(f"{way}-{agent.number}", dc, way, agent)
                               for agent in fleet.of(dc) if agent.number in OWNERS for way in ("http", "grpc", "file")]
        self._stop, self._thread = threading.Event(), None

    def start(self):
        self._stop.clear()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def stop(self):
        self._stop.set()
        self._thread.join()

    def _run(self):
        try:
            while not self._stop.wait(self.pause_seconds):
                getattr(self, self.random.choice(self.OPERATIONS))()
        except Exception:
            self.report(traceback.format_exc())

    def _grpc(self, agent, stub, method, request, token):
        """The response; None if the call failed."""
        certificate, key = agent.folder / "cert.pem", agent.folder / "key.pem"
        with self.fleet.rotation:
            tls = grpc.ssl_channel_credentials(self.fleet.certificates.ca.read_bytes(), key.read_bytes(),
                                               certificate.read_bytes())
        options = [("grpc.ssl_target_name_override", "localhost"), ("grpc.enable_http_proxy", 0),
                   ("grpc.use_local_subchannel_pool", 1)]
        with grpc.secure_channel(f"{agent.address}:{PORTS['grpc_tls']}", tls, options) as channel:
            try:
                return getattr(stub(channel), method)(request, timeout=3, metadata=[("x-consul-token", token)])
            except grpc.RpcError:
                return None

    # Each way writes the address, or deregisters for None, and returns whether that was acknowledged.

    def _by_catalog(self, agent, instance, address, token=credentials.MANAGER):
        path = f"catalog/{'register' if address else 'deregister'}?dc=dc{instance.dc}"
        change = {"Service": {"Service": instance.name, "Address": address}} if address else {"ServiceID": instance.name}
        return agent.call("PUT", path, {**OUTSIDE, **change}, token)[0] == 200

    def _by_http(self, agent, instance, address, token=credentials.SERVICES):
        if address is None:
            return agent.call("PUT", f"agent/service/deregister/{instance.name}", token=token)[0] == 200
        return agent.call("PUT", "agent/service/register", {"Name": instance.name, "Address": address}, token)[0] == 200

    def _by_grpc(self, agent, instance, address, token=credentials.SERVICES):
        self.serial += 1
        if address is None:
            method, request = "Deregister", discovery_pb2.DeregisterRequest(id=instance.name)
        else:
            method, request = "Register", discovery_pb2.RegisterRequest(
                request_id=str(self.serial), instance=discovery_pb2.InstanceSpec(service=instance.name, address=address))
        return self._grpc(agent, discovery_pb2_grpc.RegistrationStub, method, request, token) is not None

    def _by_file(self, agent, instance, address):
        service = {"name": instance.name, "address": address, "token": credentials.SERVICES}
        if address:
            agent.replace(instance.name, {"service": service})
        else:
            (agent.folder / "conf.d" / f"{instance.name}.json").unlink()
        return agent.call("PUT", "agent/reload")[0] == 200

    def write(self, agent, instance, remove=False):
        self.serial += 1
        address = None if remove else f"10.{100 + instance.dc}.{self.serial // 250 % 250}.{self.serial % 250 + 1}"
        instance.possible.add(address)
        instance.sent_at[address] = time.monotonic()
        if remove:
            instance.present_since = None
        acknowledged = getattr(self, f"_by_{instance.way}")(agent, instance, address)
        self.counts[instance.way, "acknowledged" if acknowledged else "failed"] += 1
        instance.in_doubt = not acknowledged
        if acknowledged:
            instance.replaced_at.update(dict.fromkeys(instance.possible - {address}, time.monotonic()))
            instance.possible = {address}
            if address and instance.present_since is None:
                instance.present_since = time.monotonic()
        return acknowledged

    def _any_agent(self):
        return self.random.choice([agent for agent in self.fleet.agents if agent.awake] or self.fleet.agents)

    def change(self):
        instance = self.random.choice(self.instances)
        agent = instance.owner or self._any_agent()
        if instance.in_doubt or not agent.awake:
            return
        remove = not instance.stays and None not in instance.possible and self.random.random() < 0.15
        if not self.write(agent, instance, remove) or remove:
            return
        # Whoever acknowledged it knows it. An agent's own instances are hidden while its node counts as failed.
        if instance.owner is None and agent.dc == instance.dc and not agent.on_demand:
            try:
                message = agent.query(instance.qname)
            except OSError:
                return
            if not addresses_in(message) and wire.Head(message).rcode == wire.NXDOMAIN and not extended_error(message):
                self.report(f"{agent.name} denies {instance.qname}, which it has just acknowledged")

    def change_crowd(self):
        self.counts["crowd", "acknowledged" if crowd.change(self._any_agent(), self.random) else "failed"] += 1
        agent = self._any_agent()
        if agent.awake:
            with contextlib.suppress(OSError):
                agent.query(self.random.choice(crowd.NAMES))

    def write_large(self):
        """A body above the size at which its permission is checked early, for either datacenter."""
        self.serial += 1
        agent, dc = self._any_agent(), self.random.choice((1, 2))
        checks = [{"Name": f"c{i}", "Status": "passing", "Output": str(self.serial).ljust(4000)} for i in range(70)]
        body = {"Node": "busy", "Address": "192.0.2.2", "Checks": checks, "Datacenter": f"dc{dc}"}
        # It takes seconds under TSan. During faults, a long wait would hold up the other operations.
        status, text = agent.call("PUT", "catalog/register", body, seconds=HANG_S if self.fleet.calm_since else 5)
        self.counts["large", "acknowledged" if status == 200 else "failed"] += 1
        if status == 413:
            self.report(f"{agent.name} refuses a body of 300 KB: {text}")

    def read(self):
        agent, instance = self._any_agent(), self.random.choice(self.instances)
        if instance.owner is None and not instance.in_doubt:
            status, found = agent.call("GET", f"catalog/service/{instance.name}?consistent&dc=dc{instance.dc}")
            if status == 200:
                self.counts["consistent read", "answered"] += 1
                if not {each["ServiceAddress"] for each in found} <= instance.possible or \
                        not found and None not in instance.possible:
                    self.report(f"a consistent read of {instance.qname} at {agent.name} gives {found}; "
                                f"expected {instance.possible}")
        agent.call("GET", self.random.choice(("agent/self", "coordinate/nodes", "agent/metrics", "ui/problems",
                                              f"dns/explain?name={instance.qname}")))

    def overstep(self):
        """The narrow token tries what it must not, and looks at what it is shown."""
        agent, token = self._any_agent(), self.fleet.tokens.current["narrow"]
        victim = self.random.choice([each for each in self.instances if each.name != "narrow"])
        way = self.random.choice(("catalog", "http", "grpc"))
        if getattr(self, f"_by_{way}")(agent, victim, "203.0.113.1", self.random.choice((token, ""))):
            self.report(f"the narrow token has registered {victim.name} by {way} at {agent.name}")
        if victim.owner is agent and None not in victim.possible and \
                agent.call("PUT", "agent/service/register", {"Name": "narrow", "ID": victim.name.upper()}, token)[0] == 200:
            self.report(f"the narrow token has taken the id of {victim.name} at {agent.name}")
        path, member = self.random.choice((
            ("catalog/services", None), ("agent/services", None), ("catalog/nodes", "Node"), ("agent/members", "Name"),
            ("health/state/any", "Node"), (f"catalog/service/{victim.name}", "ServiceName"),
            ("catalog/service/narrow", "ServiceName")))
        status, shown = agent.call("GET", f"{path}?stale&dc=dc{victim.dc}", token=token)
        names = {each[member] if member else each for each in shown} if status == 200 else set()
        found = self._grpc(agent, discovery_pb2_grpc.DiscoveryStub, "Lookup",
                           discovery_pb2.LookupRequest(selector=discovery_pb2.Selector(service=victim.name)), token)
        names |= {each.service for each in (found.instances if found else ())}
        self.counts["narrow read", "sees something" if names else "sees nothing"] += 1
        if not names <= NARROW_SEES:
            self.report(f"the narrow token sees {names} at {agent.name}, by {path} or gRPC")
