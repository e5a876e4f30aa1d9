"""One round of what users do to a cluster. Most names never repeat, so whatever remembers them has to forget them again."""
import os
import socket
import ssl
import subprocess

from tests.support import libraries, secured, until, wire
from tests.support.grpc_client import DEBIAN_PYTHON
from tests.support.secured import MANAGER, retried

HANG_S = 120
DOT_PORT, HTTPS_PORT, GRPC_PORT = 8853, 8501, 8503
LOOKUPS, SERVICES, KEYS = 200, 10, 10  # For each agent and round.
# Service names do repeat, because the history keeps 262,144 timestamps, which this load would not reach for hours.
SERVICE_NAMES = 600
# Large changes and requests fill the followers' 32 MiB of changes and the response cache within a quarter of an hour.
META, PADDING = {f"key{number}": "x" * 500 for number in range(24)}, "x" * 8000
DNS_THREADS = 2
SIGNED_NAMES = 32_000 * DNS_THREADS  # Each thread caches the signatures of 28,000 missing names.
LABELLED_NAMES = 3000  # Each of the two HTTP threads has metrics for 1,000 service names.
DNSSEC_OK = 0x8000
# Ends without a release, as a program that crashes.
HOLDER = """
import os, sys
from pharos_client import Agents, InstanceSpec, Registration, Watcher
for name, address in zip(sys.argv[1::2], sys.argv[2::2]):
    for _ in range(2):
        Registration(InstanceSpec(name, port=80), agents=Agents(address)).wait()
    Watcher(name, agents=Agents(address)).wait()
os._exit(0)
"""


def _queries(name):
    for number in range(LOOKUPS // 4):
        yield wire.query("steady.service.consul", "SRV", edns=wire.opt(flags=DNSSEC_OK * (number % 2))), wire.NOERROR
        yield wire.query(f"{name}-{number}.service.consul", edns=wire.opt(flags=DNSSEC_OK * (number % 2))), wire.NXDOMAIN
        yield wire.query(f"{name}-{number}.steady.service.consul"), wire.NXDOMAIN
        yield wire.query(f"{name}-{number}.example"), wire.NXDOMAIN


class Load:
    def __init__(self, files):
        """`files` has a client's certificate, key and CA."""
        self._files, self._serial, self._services = files, 0, 0
        self._tls = ssl.create_default_context(cafile=files["ca_file"])
        self._tls.load_cert_chain(files["cert_file"], files["key_file"])

    def _name(self):
        self._serial += 1
        return f"name-{self._serial}"

    def _service_name(self, kind="service"):
        self._services += kind == "service"
        return f"{kind}-{self._services % SERVICE_NAMES}"

    def fill_signature_cache(self, agent):
        """Counts names, because the cache's size rises only in a few large steps."""
        signed = 0
        while signed < SIGNED_NAMES:
            with wire.udp(agent.dns_port, agent.address) as client:  # From many ports, to reach every thread.
                for _ in range(50):
                    client.send(wire.query(f"{self._name()}.service.consul", edns=wire.opt(flags=DNSSEC_OK)))
                signed += sum(wire.rcode(client.recv(65535)) != wire.SERVFAIL for _ in range(50))

    def fill_metric_labels(self, agent):
        for _ in range(LABELLED_NAMES):
            retried(agent, "GET", f"health/service/{self._name()}?stale")

    def run(self, agents):
        for agent in agents:
            self._change_services(agent)
            self._change_keys(agent)
            self._use_token(agent)
            self._look_up(agent)
            self._abandon_connections(agent)
        self._hold_leases(agents)

    def _change_services(self, agent):
        names = [self._service_name() for _ in range(SERVICES)]
        for name in names:
            retried(agent, "PUT", "agent/service/register", {"Name": name, "Tags": [name], "Meta": {self._name(): name, **META}, "Checks": [
                {"TCP": f"{agent.address}:{HTTPS_PORT + 1000}", "Interval": "1s"}, {"TTL": "1m", "Status": "passing"}]})
        for name in names:
            for _ in range(3):
                retried(agent, "GET", f"health/service/{name}?stale&filter=Service.ID!=%22{self._name()}{PADDING}%22")
            until(lambda: secured.call(agent, "PUT", f"agent/service/deregister/{name}", token=MANAGER)[0] in (200, 404),
                  f"{name} is deregistered", HANG_S)

    def _change_keys(self, agent):
        session = retried(agent, "PUT", "session/create", {"TTL": "60s", "Behavior": "delete", "LockDelay": "1ms", "Checks": []})["ID"]
        for _ in range(KEYS):
            retried(agent, "PUT", f"kv/soak/{self._name()}?acquire={session}", os.urandom(1000).hex())
        retried(agent, "PUT", f"session/destroy/{session}")

    def _use_token(self, agent):
        token = retried(agent, "PUT", "acl/token", {"ServiceIdentities": [{"ServiceName": self._name()}]})
        secured.call(agent, "GET", "catalog/services", token=token["SecretID"])
        retried(agent, "DELETE", f"acl/token/{token['AccessorID']}")

    def _look_up(self, agent):
        with wire.udp(agent.dns_port, agent.address) as client:
            for query, rcode in _queries(self._name()):
                client.send(query)
                reply = client.recv(65535)
                assert wire.rcode(reply) == rcode, f"{agent.name} answers {query!r} with RCODE {wire.rcode(reply)}"

    def _abandon_connections(self, agent):
        query = wire.framed(wire.query(f"{self._name()}.example"))
        blocking = f"GET /v1/health/service/{self._name()}?index={1 << 40}&wait=10m HTTP/1.1\r\nHost: localhost\r\n" \
                   f"X-Consul-Token: {MANAGER}\r\n\r\n".encode()
        for port, request in (agent.dns_port, query), (agent.dns_port, query[:9]), (DOT_PORT, query), (HTTPS_PORT, blocking):
            with socket.create_connection((agent.address, port), HANG_S) as plain:
                with plain if port == agent.dns_port else self._tls.wrap_socket(plain, server_hostname="localhost") as connection:
                    connection.sendall(request)

    def _hold_leases(self, agents):
        words = [word for agent in agents for word in (self._service_name("lease"), f"https://{agent.address}:{GRPC_PORT}")]
        subprocess.run([DEBIAN_PYTHON, "-c", HOLDER, *words], check=True, timeout=HANG_S, env=libraries.environment(
            CONSUL_HTTP_TOKEN=MANAGER, CONSUL_CACERT=self._files["ca_file"], CONSUL_CLIENT_CERT=self._files["cert_file"],
            CONSUL_CLIENT_KEY=self._files["key_file"], CONSUL_TLS_SERVER_NAME="localhost"))
