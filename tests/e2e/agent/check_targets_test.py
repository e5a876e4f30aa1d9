"""Checks reach what Consul's would reach, and trust exactly the configured authorities."""
import concurrent.futures
import http.server
import pathlib
import ssl
import subprocess
import tempfile
import threading
import unittest

from tests.support import grpc_client

grpc_client.use_debian_python()
from tests.support import namespace

namespace.enter()
import grpc

from tests import support
from tests.support import Cluster, hanging_files, until

SERVING = b"\x08\x01"  # A HealthCheckResponse.


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.answer(200 if self.server.server_address[0] == "127.0.0.1" else 500)

    def do_PUT(self):
        self.answer(int(self.path[1:]) if self.path[1:].isdigit() else 405)

    def answer(self, status):
        self.send_response(status)
        self.send_header("Location", "/result")
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *unused):
        pass


class CheckTargets(unittest.TestCase):
    def serve(self, host="127.0.0.1", port=0, tls=None):
        server = http.server.ThreadingHTTPServer((host, port), Handler)
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server.server_address[1]

    def start(self, env=None, **config):
        self.cluster = self.enterContext(Cluster.of_servers(1, config=config, start=False))
        self.agent = self.cluster[0]
        self.agent.env = env
        self.agent.start()
        self.cluster.wait_ready()

    def check(self, name):
        return self.agent.get("/v1/agent/checks")[name]

    def first_status(self, name, **check):
        self.assertEqual(self.agent.ask("PUT", "/v1/agent/check/register", {"Name": name, "Interval": "1s", **check}).status, 200)
        until(lambda: self.check(name)["Output"], f"{name} has run")
        return self.check(name)["Status"]

    def authority(self):
        """A folder with a new CA and a certificate for localhost, and a server's context with them."""
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        subprocess.run([support.PHAROS, "tls", "create"], cwd=folder, check=True, stdout=subprocess.DEVNULL)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(folder / "dc1-server-consul-0.pem", folder / "dc1-server-consul-0-key.pem")
        return folder, context

    def test_a_target_without_a_host_is_this_machine(self):
        port = self.serve()
        self.start()
        self.assertEqual(self.first_status("tcp", TCP=f":{port}"), "passing")
        self.assertEqual(self.first_status("http", HTTP=f"http://:{port}/a b"), "passing")

    def test_only_307_and_308_keep_the_method(self):
        port = self.serve()
        self.start()
        self.assertEqual(self.first_status("see", HTTP=f"http://127.0.0.1:{port}/303", Method="PUT"), "passing")
        self.assertEqual(self.first_status("same", HTTP=f"http://127.0.0.1:{port}/307", Method="PUT"), "critical")
        self.assertIn("405", self.check("same")["Output"])

    def test_a_check_follows_its_name_to_a_new_address(self):
        hosts = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "hosts"
        hosts.write_text("127.0.0.1 web.example\n")
        namespace.put_over("/etc/hosts", hosts)
        self.addCleanup(namespace.take_off, "/etc/hosts")
        port = self.serve("127.0.0.2", self.serve())
        self.start()
        self.assertEqual(self.first_status("web", HTTP=f"http://web.example:{port}/"), "passing")
        hosts.write_text("127.0.0.2 web.example\n")
        until(lambda: ": 500 " in self.check("web")["Output"], "the new address is asked")

    def test_with_agent_tls_a_check_trusts_the_agents_authority_alone_and_shows_its_certificate(self):
        (own, own_server), (public, public_server) = self.authority(), self.authority()
        own_server.load_verify_locations(own / "consul-agent-ca.pem")
        own_server.verify_mode = ssl.CERT_REQUIRED
        urls = [f"https://localhost:{self.serve(tls=context)}/" for context in (own_server, public_server)]
        system = {"SSL_CERT_FILE": str(public / "consul-agent-ca.pem")}
        self.start(system)
        self.assertEqual([self.first_status(f"c{i}", HTTP=url) for i, url in enumerate(urls)], ["critical", "passing"])
        for trust in {"ca_file": str(own / "consul-agent-ca.pem")}, {"ca_path": str(own)}:
            self.start(system, enable_agent_tls_for_checks=True, cert_file=str(own / "dc1-server-consul-0.pem"),
                       key_file=str(own / "dc1-server-consul-0-key.pem"), **trust)
            self.assertEqual([self.first_status(f"c{i}", HTTP=url) for i, url in enumerate(urls)], ["passing", "critical"])

    def test_checks_keep_their_authorities_while_the_file_hangs(self):
        folder, context = self.authority()
        target, ca = f"localhost:{self.serve(tls=context)}", folder / "consul-agent-ca.pem"
        self.start({"SSL_CERT_FILE": str(ca)})
        with hanging_files.leased(ca):
            self.assertEqual(self.first_status("first", TCP=target, TCPUseTLS=True, Timeout="1s"), "critical")
            self.assertEqual(self.check("first")["Output"], "TLS: timed out reading the CA and certificate files")
        until(lambda: self.check("first")["Status"] == "passing", "the file is read")
        with hanging_files.replaced_by_a_pipe(ca):
            self.assertEqual(self.agent.ask("PUT", "/v1/agent/reload").status, 200)  # It is read again.
            self.assertEqual(self.first_status("later", HTTP=f"https://{target}/"), "passing")

    def test_a_grpc_check_shows_the_agents_certificate_also_when_it_does_not_verify(self):
        own, _ = self.authority()
        ca, cert, key = (own / name for name in ("consul-agent-ca.pem", "dc1-server-consul-0.pem", "dc1-server-consul-0-key.pem"))
        service = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [grpc.method_handlers_generic_handler(
            "grpc.health.v1.Health", {"Check": grpc.unary_unary_rpc_method_handler(lambda request, context: SERVING)})])
        port = service.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials(
            [(key.read_bytes(), cert.read_bytes())], ca.read_bytes(), require_client_auth=True))
        service.start()
        self.addCleanup(service.stop, 0)
        for with_agent_tls, expected in (False, "critical"), (True, "passing"):
            self.start(enable_agent_tls_for_checks=with_agent_tls, ca_path=str(own), cert_file=str(cert), key_file=str(key))
            for skip in False, True:
                status = self.first_status(f"skip-{skip}", GRPC=f"127.0.0.1:{port}", GRPCUseTLS=True, TLSSkipVerify=skip)
                self.assertEqual(status, expected, self.check(f"skip-{skip}")["Output"])

    def test_later_output_waits_for_check_update_interval_even_through_a_sync(self):
        self.start()

        def tell(state, note):
            self.assertEqual(self.agent.ask("PUT", f"/v1/agent/check/{state}/ttl?note={note}").status, 200)
            self.assertEqual(self.agent.ask("PUT", "/v1/agent/reload").status, 200)  # Which syncs.
            return [each["Output"] for each in self.agent.get("/v1/health/node/server-0") if each["CheckID"] == "ttl"]
        self.assertEqual(self.agent.ask("PUT", "/v1/agent/check/register", {"Name": "ttl", "TTL": "1h"}).status, 200)
        self.assertEqual(tell("pass", "one"), ["one"])
        self.assertEqual(tell("pass", "two"), ["one"])
        self.assertEqual(tell("warn", "three"), ["three"])


if __name__ == "__main__":
    support.main()
