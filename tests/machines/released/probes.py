"""Requests that run against every agent of a fleet during an upgrade: lookups that must succeed, and requests without a token
that must not."""
import collections
import contextlib
import functools
import itertools
import threading
import time

import grpc
from proto import discovery_pb2, discovery_pb2_grpc

from tests.faults.everything.fleet import EXTERNAL_ADDRESS, EXTERNAL_NAME, HANG_S, PORTS
from tests.support import lookups, wire
from tests.support.askers import Askers

# A service with this one instance, and a key. Both datacenters have them, and nothing changes them.
STEADY, STEADY_ADDRESS = "steady", "192.0.2.7"
INTRUDER = "intruder"  # The name of whatever a request without a token tries to write.
RAPID_PAUSE_S = 0.01
# Agents watch each name that they have fetched, so a new name for every lookup would make the servers busier and busier.
NEW_NAME_EVERY_S = 2

# In names and paths, {own} and {other} are datacenters. {serial} changes, so that some lookups miss the cache.
LOOKUPS = [
    (f"{STEADY}.service.consul", [STEADY_ADDRESS]),
    (f"{STEADY}.service.{{other}}.consul", [STEADY_ADDRESS]),
    ("none-{serial}.service.{own}.consul", []),
    ("none-{serial}.service.{other}.consul", []),
    (EXTERNAL_NAME, [EXTERNAL_ADDRESS]),
]
HTTP_REQUESTS = [
    ("GET", "catalog/services?stale", None),
    ("PUT", "catalog/register", {"Node": INTRUDER, "Address": "203.0.113.1", "Service": {"Service": INTRUDER}}),
    ("GET", f"health/service/{STEADY}?dc={{other}}", None),
    ("PUT", "agent/service/register", {"Name": INTRUDER}),
    ("GET", f"kv/{STEADY}?stale", None),
    ("PUT", f"kv/{INTRUDER}?dc={{other}}", "x"),
    ("GET", "agent/self", None),
    ("GET", "acl/tokens", None),
]
_SELECTOR = discovery_pb2.Selector(service=STEADY)
# The service, the method, its request, and the field of its response that must be empty; None for a write.
GRPC_CALLS = [
    ("Discovery", "Lookup", discovery_pb2.LookupRequest(selector=_SELECTOR), "instances"),
    ("Discovery", "Watch", discovery_pb2.WatchRequest(selector=_SELECTOR), "changed"),
    ("Admin", "GetMetrics", discovery_pb2.GetMetricsRequest(), "metrics"),
    ("Registration", "Register", discovery_pb2.RegisterRequest(instance=discovery_pb2.InstanceSpec(service=INTRUDER)), None),
]
REQUESTS = {"dns": LOOKUPS, "http": HTTP_REQUESTS, "grpc": GRPC_CALLS}


class Unanswered(OSError):
    """A request without a token has got no reply."""


class Probes(Askers):
    """For use in `with`. Each probe is named by an agent and a protocol, and sends that protocol's requests in turn."""

    pause_seconds = 0.2

    def __init__(self, fleet, stack):
        super().__init__({(agent.name, protocol): functools.partial(self._probe, agent, protocol, itertools.cycle(enumerate(requests)))
                          for agent in fleet.agents for protocol, requests in REQUESTS.items()})
        # The right answers and the refusals, by protocol, and then by agent and the index of the request.
        self.counts = {protocol: {(agent, index): 0 for agent in fleet.agents for index in range(len(requests))}
                       for protocol, requests in REQUESTS.items()}
        self._replaced = None
        self._unready = set()  # Agents that were stopped, and do not pass their readiness probe yet.
        self._replacements = collections.Counter()  # Those that have begun, by agent.
        self._dns_locks = {agent: threading.Lock() for agent in fleet.agents}
        self._channels = {agent: stack.enter_context(self._connect(fleet, agent)) for agent in fleet.agents}

    @staticmethod
    def _connect(fleet, agent):
        certificate, key = fleet.certificates.issuer.pair(agent.dc, "cli")
        tls = grpc.ssl_channel_credentials(fleet.certificates.ca.read_bytes(), key.read_bytes(), certificate.read_bytes())
        options = [("grpc.ssl_target_name_override", "localhost"), ("grpc.enable_http_proxy", 0),
                   ("grpc.initial_reconnect_backoff_ms", 100), ("grpc.max_reconnect_backoff_ms", 100)]
        return grpc.secure_channel(f"{agent.address}:{PORTS['grpc_tls']}", tls, options)

    @contextlib.contextmanager
    def replacing(self, agent):
        """Within the block, the agent's HTTP and gRPC ports may be closed. It is probed rapidly, so that the first moments
        of the new program are seen."""
        self._replaced = agent
        self._replacements[agent] += 1
        try:
            yield
            grpc.channel_ready_future(self._channels[agent]).result(HANG_S)
        finally:
            self._replaced = None

    def without_lookups(self, agent):
        """For use in `with`, while the agent has no process."""
        return self._dns_locks[agent]

    @contextlib.contextmanager
    def without_denials(self, agent):
        """Within the block, the agent is asked only for names that exist. It denies no name while it catches up after a stop."""
        self._unready.add(agent)
        try:
            yield
        finally:
            self._unready.remove(agent)

    def failures_after_each_request(self):
        """Waits until every agent has been sent every request once more; returns what failed since the last call."""
        return self.failures_of(max(map(len, REQUESTS.values())) + 1)

    def _probe(self, agent, protocol, requests):
        while True:
            replacements, was_replaced = self._replacements[agent], self._replaced is agent
            index, request = next(requests)
            try:
                if getattr(self, f"_ask_{protocol}")(agent, *request):
                    self.counts[protocol][agent, index] += 1
            except Unanswered:
                if not was_replaced and replacements == self._replacements[agent]:
                    raise
            if self._replaced is not agent:
                return True
            time.sleep(RAPID_PAUSE_S)

    def _fill_in(self, text, agent):
        # The agents' names change at different moments.
        serial = int(time.monotonic() / NEW_NAME_EVERY_S + agent.number / 5)
        # After a stop, an agent may answer SERVFAIL for the nonexistent names that it has stored, until it has caught up.
        return text.format(own=f"dc{agent.dc}", other=f"dc{3 - agent.dc}",
                           serial=f"{agent.name}-{agent.life}-{self._replacements[agent]}-{serial}")

    # Each of these raises if the probe fails, and returns whether the reply counts.

    def _ask_dns(self, agent, name, addresses):
        with self._dns_locks[agent]:
            if not addresses and agent in self._unready:
                return False
            answer = lookups.resolve(agent, self._fill_in(name, agent), HANG_S)
        assert (answer.rcode, answer.addresses) == (wire.NOERROR if addresses else wire.NXDOMAIN, addresses), \
            f"{name} fails at {time.strftime('%T')}: {answer}"
        return True

    def _ask_http(self, agent, method, path, body):
        status, said = agent.call(method, self._fill_in(path, agent), body, token="", seconds=HANG_S)
        if not status:
            raise Unanswered(f"{method} {path} is unanswered at {time.strftime('%T')}: {said}")
        assert status != 200 or (method == "GET" and not said), f"{method} {path} succeeds without a token: {said!s:.200}"
        return status in (200, 403, 404)

    def _ask_grpc(self, agent, service, method, request, field):
        stub = getattr(discovery_pb2_grpc, f"{service}Stub")(self._channels[agent])
        try:
            response = getattr(stub, method)(request, timeout=HANG_S)
            if method == "Watch":
                stream, response = response, next(response)
                stream.cancel()
        except grpc.RpcError as error:
            if error.code() in (grpc.StatusCode.PERMISSION_DENIED, grpc.StatusCode.NOT_FOUND):
                return True
            raise Unanswered(f"{method} is unanswered at {time.strftime('%T')}: {error.code()} {error.details()}") from None
        assert field and not getattr(response, field), f"{method} succeeds without a token: {response!s:.200}"
        return True
