"""Tokens and certificates for the agents of a Cluster."""
import base64
import contextlib
import json
import os
import pathlib
import socket
import ssl
import subprocess
import uuid

from tests import support
from tests.support import Agent, http_client, until
from tests.support.agent import REPLY_SECONDS

MANAGER = "5ec5ec5e-0000-4000-8000-0000000000aa"
READS = 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" } '
SERVER_IP, CLIENT_IP, OTHER_IP = "127.0.0.2", "127.0.0.10", "127.0.0.11"
SERVER_NAME = "server.dc1.consul"
VERIFY = {"verify_incoming": True, "verify_outgoing": True, "verify_server_hostname": True}


def deny(**tokens):
    return {"enabled": True, "default_policy": "deny", "tokens": tokens}


def writes(resource, name):
    return f'{resource} "{name}" {{ policy = "write" }} '


def _json(body):
    return None if body is None else json.dumps(body)


def begin(agent, method, path, body=None, token=""):
    """The connection on which a request has been sent."""
    return agent.http.begin(method, path, _json(body), http_client.token_header(token), seconds=REPLY_SECONDS)


def call(agent, method, path, body=None, token=""):
    """The status, the JSON or text, and the headers."""
    reply = agent.ask(method, path, _json(body), token)
    return reply.status, reply.value, reply.headers


def must(agent, method, path, body=None, token=MANAGER):
    status, answer, _ = call(agent, method, path, body, token)
    assert status == 200, f"{path}: {status} {answer}"
    return answer


def retried(agent, method, path, body=None):
    """As must(), but repeats the request, which fails during an election."""
    return until(lambda: [must(agent, method, path, body)], f"{method} {path} at {agent.name}", 120, pause=0.2)[0]


def make_token(server, rules, *known_at):
    """The secret of a token with a policy of its own, once the other agents know it."""
    policy = must(server, "PUT", "acl/policy", {"Name": uuid.uuid4().hex, "Rules": rules})
    secret = must(server, "PUT", "acl/token", {"Policies": [{"ID": policy["ID"]}]})["SecretID"]
    for agent in known_at:
        until(lambda: call(agent, "GET", "agent/services", token=secret)[0] == 200, f"{agent.name} knows the token")
    return secret


def set_rules(server, secret, rules):
    policy = must(server, "GET", "acl/token/self", token=secret)["Policies"][0]
    must(server, "PUT", f"acl/policy/{policy['ID']}", {"Name": policy["Name"], "Rules": rules})


def revoke(server, secret, by=MANAGER):
    must(server, "DELETE", "acl/token/" + must(server, "GET", "acl/token/self", token=secret)["AccessorID"], token=by)


def start_server(cluster, **config):
    """One that denies by default unless `acl` is given; returned once it leads."""
    config.setdefault("acl", deny(initial_management=MANAGER, dns=MANAGER))
    server = cluster.start("server", SERVER_IP, **support.SERVER, **config)
    cluster.wait_ready([server])
    return server


def register(server, service, address, node="outside", **more):
    must(server, "PUT", "catalog/register",
         {"Node": node, "Address": "192.0.2.1", "Service": {"Service": service, "Address": address}, **more})


def reload(agent, **config):
    """The status and text of a reload with these changes."""
    agent.configure(**config)
    return call(agent, "PUT", "agent/reload", token=MANAGER)[:2]


def set_reviewer(server, authority, claims):
    """Writes the Kubernetes auth method `k8s`, with a reviewer token that has these claims."""
    payload = base64.urlsafe_b64encode(json.dumps(claims).encode()).decode().rstrip("=")
    must(server, "PUT", "acl/auth-method", {"Name": "k8s", "Type": "kubernetes", "Config": {
        "Host": "https://127.0.0.1:6443", "CACert": authority.pem.read_text(),
        "ServiceAccountJWT": f"eyJhbGciOiJSUzI1NiJ9.{payload}.c2ln"}})


def stores(agent, secret):
    """Whether the secret is in a file of its data directory."""
    for path in (agent.folder / "data").rglob("*"):
        with contextlib.suppress(FileNotFoundError):  # The agent may be replacing it.
            if path.is_file() and secret.encode() in path.read_bytes():
                return True
    return False


def shown_at(port, files, address=SERVER_IP, version=None, ciphers=None):
    """The certificate that a client with these files is shown, as PEM; None if either side refuses."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(files["ca_file"])
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if "cert_file" in files:
        context.load_cert_chain(files["cert_file"], files["key_file"])
    context.set_alpn_protocols(["h2", "http/1.1"])
    if version:
        context.maximum_version = version
    if ciphers:
        context.set_ciphers(ciphers)
    try:
        with socket.create_connection((address, port), REPLY_SECONDS) as plain, context.wrap_socket(plain, server_hostname="localhost") as tls:
            # In TLS 1.3 a refusal comes after the handshake.
            is_http2 = tls.selected_alpn_protocol() == "h2"
            tls.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" if is_http2 else b"GET /v1/status/leader HTTP/1.0\r\n\r\n")
            answer = tls.recv(100)
            return ssl.DER_cert_to_PEM_cert(tls.getpeercert(True)) if answer and (is_http2 or b" 200 " in answer) else None
    except (ssl.SSLError, ConnectionError):
        return None


class Authority:
    """A CA made by openssl; with `parent` an intermediate one. `env` is added to the environment of openssl."""

    DAYS = 90

    def __init__(self, folder, name="ca", parent=None, env=None):
        self.folder, self.env = pathlib.Path(folder), env or {}
        self.pem, self.key = self._make(name, name, parent, "basicConstraints=critical,CA:TRUE")

    def _make(self, stem, name, issuer, *extensions):
        pem, key = self.folder / f"{stem}.pem", self.folder / f"{stem}.key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
                        "-days", str(self.DAYS), "-subj", f"/CN={name}", "-keyout", key, "-out", pem,
                        *(["-CA", issuer.pem, "-CAkey", issuer.key] if issuer else []),
                        *(word for each in extensions for word in ("-addext", each))], check=True, capture_output=True,
                       env=os.environ | self.env)
        return pem, key

    def issue(self, name, stem=None):
        """The keys of a configuration for a new certificate."""
        pem, key = self._make(stem or uuid.uuid4().hex, name, self, f"subjectAltName=DNS:{name},DNS:localhost",
                              "basicConstraints=CA:FALSE")
        return {"ca_file": str(self.pem), "cert_file": str(pem), "key_file": str(key)}


class Node(Agent):
    """An agent that reads a folder, as the package's does. Pass it to Cluster.add as `kind`."""

    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.etc = self.folder / "etc"
        self.etc.mkdir()
        self.config_path = self.config_path.rename(self.etc / "pharos.json")

    def command(self):
        return [self.binary, "agent", "-config-dir", self.etc]

    def setup(self, *words):
        return self.cli("setup", "secure", "-config-dir", self.etc, "-state-dir", self.folder / "state", *words)
