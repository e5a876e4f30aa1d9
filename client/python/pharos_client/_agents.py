"""Where the agents are and how to authenticate, from options and environment variables."""
import contextlib
import dataclasses
import ipaddress
import json
import os
import pathlib
import re
import socket
import threading
from collections.abc import Sequence
from typing import Any

import grpc

from ._types import Error

Metadata = list[tuple[str, str]]
LOOKUP_TIMEOUT = 2.0  # In seconds. A silent resolver must not delay the move to another agent.


@dataclasses.dataclass(frozen=True)
class Agents:
    """What is not set here comes from the environment."""

    addresses: Sequence[str] | str = ()  # In order of preference, the local agent first.
    token: str = dataclasses.field(default="", repr=False)
    credentials: grpc.ChannelCredentials | None = None  # Replaces the TLS variables.

    def xds_bootstrap(self) -> str:
        """A value for GRPC_XDS_BOOTSTRAP_CONFIG, with these agents and this token."""
        if self.credentials:
            raise _misconfigured("credentials cannot be written to an xDS bootstrap; set the TLS variables instead")
        files = {"ca_certificate_file": _ca_variable(), "certificate_file": _variable("CLIENT_CERT"),
                 "private_key_file": _variable("CLIENT_KEY")}
        tls = {"type": "tls", "config": {key: os.environ[name] for key, name in files.items() if name}}
        servers = [{"server_uri": target, "channel_creds": [tls if secure else {"type": "insecure"}],
                    "server_features": ["xds_v3"]} for target, secure in map(_parse, addresses(self))]
        node = {"id": socket.gethostname(), "locality": {}, "metadata": dict(metadata(self))}
        return json.dumps({"xds_servers": servers, "node": node})


def _misconfigured(message: str) -> Error:
    return Error(grpc.StatusCode.FAILED_PRECONDITION, message)


def _first_set(*names: str) -> str:
    return next((name for name in names if os.environ.get(name)), "")


def _variable(suffix: str) -> str:
    """The name of the variable that is set, or an empty string."""
    return _first_set(f"PHAROS_{suffix}", f"CONSUL_{suffix}")


def _ca_variable() -> str:
    return _variable("GRPC_CACERT") or _variable("CACERT")


def _read(variable: str) -> bytes | None:
    try:
        return pathlib.Path(os.environ[variable]).read_bytes() if variable else None
    except OSError as error:
        raise _misconfigured(f"cannot read {variable}: {error}") from None


def addresses(agents: Agents) -> list[str]:
    given = agents.addresses or os.environ.get(_variable("GRPC_ADDR"), "")
    listed = [each.strip() for each in (given.split(",") if isinstance(given, str) else given) if each.strip()]
    return listed or ["127.0.0.1:8503" if _variable("GRPC_CACERT") else "127.0.0.1:8502"]


def service_address() -> str:
    """The address that the environment states for instances, or an empty string."""
    address = os.environ.get("PHAROS_SERVICE_ADDRESS", "")
    try:
        is_valid = not ipaddress.ip_address(address).is_unspecified and "%" not in address
    except ValueError:
        is_valid = bool(re.fullmatch(r"([\w-]+\.)*\d*[A-Za-z_-][\w-]*\.?", address, re.ASCII))
    if address and not is_valid:
        raise _misconfigured(f'PHAROS_SERVICE_ADDRESS is "{address}"; '
                             "expected an IP address or a host name, without a port, and neither 0.0.0.0 nor ::")
    return address


def metadata(agents: Agents) -> Metadata:
    name = _first_set("PHAROS_HTTP_TOKEN_FILE", "PHAROS_HTTP_TOKEN", "CONSUL_HTTP_TOKEN_FILE", "CONSUL_HTTP_TOKEN")
    token = agents.token
    if not token:
        token = (_read(name) or b"").decode("latin-1").strip() if name.endswith("FILE") else os.environ.get(name, "")
    if not re.fullmatch("[ -~]*", token):
        raise _misconfigured("the token has invalid characters; expected printable ASCII")
    return [("x-consul-token", token)] if token else []


def _parse(address: str) -> tuple[str, bool]:
    """gRPC's name for the address, and whether it uses TLS."""
    if address.startswith("unix:"):
        return address, False
    found = re.fullmatch(r"(?:(https?)://)?([^/]+:(\d+))/?", address)
    if not found:
        raise _misconfigured(f'the address is "{address}"; expected HOST:PORT, https://HOST:PORT or unix:///PATH')
    scheme, target, port = found.groups()
    return target, scheme == "https" if scheme else bool(_variable("GRPC_CACERT") or port == "8503" and _variable("CACERT"))


def open_channel(agents: Agents, address: str) -> grpc.Channel:
    """Each stream has a new channel, which reads renewed certificates and skips gRPC's long reconnect delays."""
    target, secure = _parse(address)
    several = len(addresses(agents)) > 1  # With one agent, there is no reason to give up on it early.
    options: dict[str, int | str] = {
        "grpc.keepalive_time_ms": 2000 if several else 10_000,
        "grpc.keepalive_timeout_ms": 5000 if several else 20_000,
        "grpc.http2.ping_timeout_ms": 5000 if several else 20_000,  # The same, in newer versions.
        "grpc.http2.max_pings_without_data": 0, "grpc.max_receive_message_length": -1,
        "grpc.use_local_subchannel_pool": 1, "grpc.enable_http_proxy": 0}
    credentials = agents.credentials
    if secure and not credentials:
        certificate, key = _variable("CLIENT_CERT"), _variable("CLIENT_KEY")
        if bool(certificate) != bool(key):
            raise _misconfigured(f"only {certificate or key} is set; expected both a client certificate and its key")
        credentials = grpc.ssl_channel_credentials(_read(_ca_variable()), _read(key), _read(certificate))
        if name := _variable("TLS_SERVER_NAME"):
            options["grpc.ssl_target_name_override"] = os.environ[name]
    if credentials:
        return grpc.secure_channel(target, credentials, list(options.items()))
    return grpc.insecure_channel(target, list(options.items()))


def _resolve(host: str) -> list[tuple[Any, ...]]:
    found: list[tuple[Any, ...]] = []

    def look_up(flags: int) -> None:
        with contextlib.suppress(OSError, UnicodeError):
            found.extend(socket.getaddrinfo(host, 9, type=socket.SOCK_DGRAM, flags=flags))
    look_up(socket.AI_NUMERICHOST)
    if not found:
        thread = threading.Thread(target=look_up, args=(0,), name="pharos-lookup", daemon=True)
        thread.start()
        thread.join(LOOKUP_TIMEOUT)
    return found


def _address_towards(host: str) -> str:
    """This machine's address on the route to a host; empty if there is none. Nothing is sent."""
    for family, kind, _, _, remote in _resolve(host):
        with contextlib.suppress(OSError), socket.socket(family, kind) as probe:
            probe.connect(remote)
            return str(probe.getsockname()[0])
    return ""


def local_address(address: str) -> str:
    """This machine's address on the route to an agent; on the default route, if it is at a loopback address or a socket."""
    own = "" if address.startswith("unix:") else _address_towards(_parse(address)[0].rpartition(":")[0].strip("[]"))
    if own and not own.startswith("127.") and own != "::1":
        return own
    # Documentation addresses (RFC 5737, RFC 3849) select the default route.
    return _address_towards("192.0.2.1") or _address_towards("2001:db8::1") or own
