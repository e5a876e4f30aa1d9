"""What a caller can do at each listener of an agent. Listeners on the network are called from an address that no member has."""
import base64
import collections
import concurrent.futures
import contextlib
import functools
import os
import select
import socket
import socketserver
import threading

import grpc
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from proto import discovery_pb2, discovery_pb2_grpc, peer_pb2, peer_pb2_grpc

from tests.support import PORTS, http_client, lookups, relay_link
from tests.support.agent import REPLY_SECONDS

OUTSIDER = "203.0.113.9"
CLIENT_PORTS = {"https": 8501, "grpc": 8502, "grpc_tls": 8503}
# Both datacenters have these services and this key. The DNS token may not read HIDDEN.
VISIBLE, HIDDEN, KEY = "visible", "hidden", "secret"
SERVICE_ADDRESS = "192.0.2.7"

# `certificate` is a pair of paths.
Caller = collections.namedtuple("Caller", "name token certificate has_gossip_key", defaults=["", (), False])
Access = collections.namedtuple("Access", "agent listener action")

READ_VISIBLE, READ_HIDDEN, FOLLOW = "reads a visible service", "reads a hidden service", "copies the catalog"
WATCH = "watches a catalog entry"
HTTP_REQUESTS = {
    READ_VISIBLE: ("GET", f"catalog/service/{VISIBLE}?stale"),
    READ_HIDDEN: ("GET", f"catalog/service/{HIDDEN}?stale"),
    "reads a key": ("GET", f"kv/{KEY}?stale"),
    "writes a key": ("PUT", "kv/intruder", "1"),
    "registers a service": ("PUT", "agent/service/register", {"Name": "intruder"}),
    "steers a name": ("PUT", "config", {"Kind": "service-resolver", "Name": "intruder"}),
    "reads the gossip key": ("GET", "operator/keyring?local-only=true"),
    "saves a snapshot": ("GET", "snapshot?stale"),
}
# To save time, agents other than the damaged one get one kind of read and one kind of write at each listener.
BRIEF = {"HTTP": ["reads a key", "registers a service"], "HTTPS": [READ_VISIBLE, "writes a key"],
         "gRPC": [READ_HIDDEN, "registers a service"], "gRPC over TLS": [READ_VISIBLE, "registers a service"],
         "DNS for dc1": [READ_HIDDEN], "DNS for dc2": [READ_HIDDEN]}
TLS_LISTENERS = "HTTPS", "gRPC over TLS", "server port"


def _http(client, request, token):
    reply = client.ask(*request, headers=http_client.token_header(token))
    return reply.status == 200 and reply.body.strip() != b"[]"


def _lookup(service, channel, agent, options):
    request = discovery_pb2.LookupRequest(selector=discovery_pb2.Selector(service=service))
    return discovery_pb2_grpc.DiscoveryStub(channel).Lookup(request, **options).instances


def _register(channel, agent, options):
    request = discovery_pb2.RegisterRequest(instance=discovery_pb2.InstanceSpec(service="intruder", address=SERVICE_ADDRESS, port=1))
    return discovery_pb2_grpc.RegistrationStub(channel).Register(request, **options) is not None


def _follow(channel, agent, options):
    request = peer_pb2.FollowRequest(datacenter=agent.datacenter, node="outsider")
    metadata = [*options["metadata"], ("pharos-log-version", "1000")]
    stream = peer_pb2_grpc.CatalogServerStub(channel).Follow(request, timeout=options["timeout"], metadata=metadata)
    try:
        return next(stream, None) is not None
    finally:
        stream.cancel()


def _key_request(agent, options):
    return peer_pb2.HttpRequest(datacenter=agent.datacenter, method="GET", path=f"/v1/kv/{KEY}", parameters=[{"name": "stale"}],
                                headers=[{"name": name, "value": value} for name, value in options["metadata"]])


def _watch(channel, agent, options):
    is_over = threading.Event()

    def requests():
        yield peer_pb2.PartsRequest(log_version=1000, subscribe=[{"id": 1, "datacenter": agent.datacenter, "topic": f"s{HIDDEN}"}])
        is_over.wait()
    stream = peer_pb2_grpc.CatalogServerStub(channel).WatchParts(requests(), **options)
    try:
        return next(stream, None) is not None
    finally:
        stream.cancel()
        is_over.set()


def _forward(channel, agent, options):
    return peer_pb2_grpc.CatalogServerStub(channel).Http(_key_request(agent, options), **options).status == 200


def _relay(port, tls, agent, options):
    with relay_link.Link(("127.0.0.1", port), REPLY_SECONDS, tls) as link:
        link.request(1, _key_request(agent, options).SerializeToString())
        frame = link.receive()
        return frame.type == relay_link.RESPONSE and peer_pb2.HttpResponse.FromString(frame.data).status == 200


GRPC_CALLS = {READ_VISIBLE: functools.partial(_lookup, VISIBLE), READ_HIDDEN: functools.partial(_lookup, HIDDEN),
              "registers a service": _register}
SERVER_CALLS = {FOLLOW: _follow, WATCH: _watch, "reads a key": _forward}


def _resolves(agent, name):
    return lookups.resolve(agent, name, REPLY_SECONDS).addresses == [SERVICE_ADDRESS]


class _Relay(socketserver.BaseRequestHandler):
    """Passes a connection on from OUTSIDER, because gRPC cannot choose its source address."""

    def handle(self):
        with contextlib.suppress(OSError), socket.create_connection(self.server.target, source_address=(OUTSIDER, 0)) as far:
            other = {self.request: far, far: self.request}
            while data := (source := select.select(list(other), [], [])[0][0]).recv(65536):
                other[source].sendall(data)


@functools.cache
def _relay_to(address, port):
    """The port on 127.0.0.1. The relay lasts as long as the process."""
    server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), _Relay, bind_and_activate=False)
    server.target, server.daemon_threads, server.request_queue_size = (address, port), True, 128
    server.server_bind()
    server.server_activate()
    threading.Thread(target=server.serve_forever, args=[None], daemon=True).start()
    return server.server_address[1]


_tls_context = functools.cache(http_client.insecure_tls)


class Probes:
    """`trusted` has the certificates of all CAs that may have signed an agent's, in PEM format."""

    def __init__(self, trusted=b"", gossip_key=""):
        self.trusted, self.gossip_key = trusted, gossip_key

    def attempt(self, agents, callers, damaged=None):
        """Tries every listener as each caller. Returns {(caller's name, Access): whether it succeeded}."""
        def is_needed(agent, caller, listener, action):
            if caller.certificate and not caller.token and listener not in TLS_LISTENERS:
                return False
            return damaged in (None, agent) or action in BRIEF.get(listener, [action])

        def succeeds(probe):
            try:
                return bool(probe())
            except (OSError, grpc.RpcError):
                return False
        with contextlib.ExitStack() as channels, concurrent.futures.ThreadPoolExecutor(64) as pool:
            running = {(caller.name, Access(agent.name, listener, action)): pool.submit(succeeds, probe)
                       for agent in agents for caller in callers for listener, action, probe in self._probes(agent, caller, channels)
                       if is_needed(agent, caller, listener, action)}
        return {key: future.result() for key, future in running.items()}

    def granted(self, agents, callers, damaged):
        return {key for key, succeeded in self.attempt(agents, callers, damaged).items() if succeeded}

    def _probes(self, agent, caller, channels):
        address = agent.settings["bind_addr"]
        https = http_client.Client(_relay_to(address, CLIENT_PORTS["https"]), tls=_tls_context(*caller.certificate))
        for listener, client in ("HTTP", agent.http), ("HTTPS", https):
            for action, request in HTTP_REQUESTS.items():
                yield listener, action, functools.partial(_http, client, request, caller.token)

        targets = [("gRPC", f"{agent.address}:{CLIENT_PORTS['grpc']}", False, GRPC_CALLS),
                   ("gRPC over TLS", f"127.0.0.1:{_relay_to(address, CLIENT_PORTS['grpc_tls'])}", True, GRPC_CALLS)]
        if agent.is_server:
            target = f"127.0.0.1:{_relay_to(address, PORTS['server'])}"
            targets += [("plain server port", target, False, SERVER_CALLS), ("server port", target, True, SERVER_CALLS)]
        options = {"timeout": REPLY_SECONDS, "metadata": [("x-consul-token", caller.token)] if caller.token else []}
        for listener, target, has_tls, calls in targets:
            channel = channels.enter_context(self._channel(target, caller, has_tls))
            for action, call in calls.items():
                yield listener, action, functools.partial(call, channel, agent, options)
        if agent.is_server:
            port = _relay_to(address, PORTS["server"])
            for listener, tls in ("plain server port", None), ("server port", _tls_context(*caller.certificate)):
                yield listener, "reads a key over a relay link", functools.partial(_relay, port, tls, agent, options)

        if caller.token and not caller.has_gossip_key:  # Neither gossip nor DNS carries a token.
            return
        for pool in ["serf_lan", "serf_wan"] if agent.is_server else ["serf_lan"]:
            yield pool, "pings", functools.partial(self._pings, (address, PORTS[pool]), caller)
        for action, service in (READ_VISIBLE, VISIBLE), (READ_HIDDEN, HIDDEN):
            for datacenter in "dc1", "dc2":
                yield f"DNS for {datacenter}", action, functools.partial(_resolves, agent, f"{service}.service.{datacenter}.consul")

    def _channel(self, target, caller, has_tls):
        options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
        if not has_tls:
            return grpc.insecure_channel(target, options)
        tls = grpc.ssl_channel_credentials(self.trusted or None, *(path.read_bytes() for path in reversed(caller.certificate)))
        return grpc.secure_channel(target, tls, [*options, ("grpc.ssl_target_name_override", "localhost")])

    def _pings(self, target, caller):
        """Whether a ping is acknowledged. A refusal is silent, so a ping with the key follows and ends the wait."""
        plain = b"\xc8\x00\x81\xa5SeqNo\x01"  # An envelope, the type of a ping, and {"SeqNo": 1} in MessagePack.
        nonce = os.urandom(12)
        sealed = b"\x01" + nonce + AESGCM(base64.b64decode(self.gossip_key)).encrypt(nonce, plain, None) if self.gossip_key else plain
        with socket.socket(type=socket.SOCK_DGRAM) as probe, socket.socket(type=socket.SOCK_DGRAM) as marker:
            for sender, packet in (probe, sealed if caller.has_gossip_key else plain), (marker, sealed):
                sender.bind((OUTSIDER, 0))
                sender.sendto(packet, target)
            return probe in select.select([probe, marker], [], [], 5)[0]
