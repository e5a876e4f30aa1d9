"""Each row of the threat table in docs/guides/security.md, with its protection off and on."""
import pathlib
import socket
import subprocess
import unittest
import urllib.error
import urllib.request

from tests import support
from tests.support import PORTS, Cluster, namespace, secured, until, upstream, wire
from tests.support.secured import CLIENT_IP, MANAGER, OTHER_IP, SERVER_IP, SERVER_NAME, VERIFY, call, deny

GOSSIP_KEY = "ZmVkY2JhOTg3NjU0MzIxMA=="


class Threats(unittest.TestCase):
    def check(self, succeeds):
        """`succeeds(cluster, protected)` tries it, and returns once it has worked or been refused."""
        for protected in False, True:
            with self.subTest(protected=protected), Cluster() as cluster:
                self.assertEqual(bool(succeeds(cluster, protected)), not protected)

    def test_somebody_changes_what_a_name_stands_for(self):
        def succeeds(cluster, protected):
            server = secured.start_server(cluster, **({} if protected else {"acl": {}}))
            call(server, "PUT", "agent/service/register", {"Name": "db", "Address": "203.0.113.1"})
            return server.addresses("db.service.consul")
        self.check(succeeds)

    def test_a_machine_reads_the_catalog(self):
        def succeeds(cluster, protected):
            tls = {**VERIFY, **secured.Authority(cluster.folder).issue(SERVER_NAME)} if protected else {}
            secured.start_server(cluster, acl={}, **tls)
            machine = cluster.start("machine", CLIENT_IP, retry_join=[SERVER_IP])
            until(lambda: "8300 is unavailable" in machine.log() or machine.addresses("consul.service.consul"), "an outcome")
            return machine.addresses("consul.service.consul")
        self.check(succeeds)

    def test_a_machine_with_a_client_certificate_acts_as_a_server(self):
        def succeeds(cluster, protected):
            ca = secured.Authority(cluster.folder)
            server = secured.start_server(cluster, **{**VERIFY, "verify_server_hostname": protected}, **ca.issue(SERVER_NAME))
            machine = cluster.start("machine", CLIENT_IP, server=True, retry_join=[SERVER_IP], acl=deny(),
                                    verify_incoming=True, verify_outgoing=True, **ca.issue("client.dc1.consul"))
            until(lambda: "Refused a server" in server.log() or secured.stores(machine, MANAGER), "an outcome")
            if protected:
                real = cluster.start("real", OTHER_IP, server=True, retry_join=[SERVER_IP], acl=deny(), **VERIFY,
                                     **ca.issue(SERVER_NAME))
                until(lambda: secured.stores(real, MANAGER), "a real server joins meanwhile")
            return secured.stores(machine, MANAGER)
        self.check(succeeds)

    def test_somebody_joins_the_gossip(self):
        def succeeds(cluster, protected):
            secured.start_server(cluster, acl={}, **({"encrypt": GOSSIP_KEY} if protected else {}))
            machine = cluster.start("machine", CLIENT_IP)
            until(lambda: machine.get("agent/self"), "the start")
            machine.ask("PUT", f"agent/join/{SERVER_IP}")
            return len(machine.get("agent/members")) == 2
        self.check(succeeds)

    def test_somebody_listens_to_http(self):
        def succeeds(cluster, protected):
            files = secured.Authority(cluster.folder).issue(SERVER_NAME)
            secured.start_server(cluster, ports={**PORTS, "https": 8501, "grpc_tls": -1}, **files)
            scheme, port = ("https", 8501) if protected else ("http", 8500)
            with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x0800)) as listener:
                listener.bind(("lo", 0))
                subprocess.run(["curl", "-fsS", "--noproxy", "*", "--cacert", files["ca_file"], "--resolve",
                                f"localhost:{port}:{SERVER_IP}", "-H", f"X-Consul-Token: {MANAGER}",
                                f"{scheme}://localhost:{port}/v1/agent/services"], check=True, capture_output=True)
                listener.setblocking(False)
                heard = b""
                try:
                    while True:
                        heard += listener.recv(65536)
                except BlockingIOError:
                    self.assertTrue(heard)
                    return MANAGER.encode() in heard
        self.check(succeeds)

    def test_a_web_page_writes(self):
        def succeeds(cluster, protected):
            page = "https://page.example"
            server = secured.start_server(cluster, acl={}, http_config={"allowed_origins": [] if protected else [page]})
            request = urllib.request.Request(f"http://{SERVER_IP}:8500/v1/agent/service/register", b'{"Name": "db"}',
                                             {"Origin": page}, method="PUT")
            try:
                urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=20).close()
            except urllib.error.HTTPError as refusal:
                self.assertEqual(refusal.code, 403)
            return server.get("agent/services")
        self.check(succeeds)

    def test_a_registered_check_runs_commands(self):
        def succeeds(cluster, protected):
            server = secured.start_server(cluster, acl={}, enable_local_script_checks=True, enable_script_checks=not protected)
            trace = pathlib.Path(cluster.folder) / "ran"
            if call(server, "PUT", "agent/check/register", {"Name": "c", "Args": ["touch", str(trace)], "Interval": "1s"})[0] == 200:
                until(trace.exists, "the command")
            return trace.exists()
        self.check(succeeds)

    def test_dns_is_used_against_others(self):
        def succeeds(cluster, protected):
            server = secured.start_server(cluster, acl={}, recursors=["127.0.0.53"],
                                          dns_config={} if protected else {"allow_recursion": ["0.0.0.0/0"]})
            with upstream.Upstream(53, "127.0.0.53") as recursor, socket.socket(type=socket.SOCK_DGRAM) as asker:
                recursor.add("www.example", "A", wire.record("www.example", "A", 2, socket.inet_aton("192.0.2.9")))
                asker.bind(("203.0.113.9", 0))
                asker.settimeout(20)
                asker.sendto(wire.query("www.example"), (server.address, PORTS["dns"]))
                return wire.Head(asker.recv(512)).answers
        # Reached over loopback, without being an address of the machine.
        subprocess.run(["ip", "route", "add", "local", "203.0.113.0/24", "dev", "lo"], check=True)
        self.check(succeeds)

    def test_dns_is_flooded(self):
        def succeeds(cluster, protected):
            limit = {"rate_limit": {"responses_per_second": 5, "exempt": []}} if protected else {}
            server = secured.start_server(cluster, acl={}, dns_config=limit)
            with wire.udp(PORTS["dns"], server.address) as asker:
                asker.settimeout(20)
                for _ in range(100):
                    asker.send(wire.query("consul.service.consul"))
                try:
                    return all(wire.Head(asker.recv(512)).answers for _ in range(100))
                except TimeoutError:
                    return False
        self.check(succeeds)


if __name__ == "__main__":
    namespace.enter()
    support.main()
