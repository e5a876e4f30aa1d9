"""Docker checks: an agent with a daemon that does what the test says."""
import http.server
import json
import os
import socketserver
import struct
import threading
import unittest

from tests import support
from tests.support import Agent, http_client, namespace, until

namespace.enter()
namespace.put_empty_over("/run")  # So that no fault can lead to this machine's own daemon.


class Daemon(socketserver.ThreadingMixIn, socketserver.UnixStreamServer):
    """As much of Docker's daemon as a check asks for, for use in `with`. `containers` are name ->
    what a command in it exits with."""

    daemon_threads = True

    def __init__(self, path):
        self.containers = {}
        super().__init__(str(path), Handler)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *unused):
        self.stop()

    def stop(self):
        self.shutdown()
        self.server_close()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def parts(self):
        """The path without a version; one that is too old is refused, as newer daemons do."""
        parts = self.path.split("/")[1:]
        if parts[0].startswith("v1."):
            assert int(parts.pop(0)[3:]) >= 44, self.path
        return parts

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        what, name, step = self.parts()
        if what == "containers":
            if name not in self.server.containers:
                return self.reply(404, {"message": f"No such container: {name}"})
            assert body["Cmd"] == ["/bin/alive"], body
            return self.reply(201, {"Id": f"run-in-{name}"})
        assert (what, step) == ("exec", "start"), self.path
        printed = f"{name} ran\n".encode()
        return self.reply(200, struct.pack("!BxxxI", 1, len(printed)) + printed)

    def do_GET(self):
        name = self.parts()[1].removeprefix("run-in-")
        self.reply(200, {"ExitCode": self.server.containers[name], "Running": False})

    def reply(self, status, content):
        octets = content if isinstance(content, bytes) else json.dumps(content).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(octets)))
        self.end_headers()
        self.wfile.write(octets)

    def address_string(self):
        return "a client"

    def log_message(self, *unused):
        pass


class ResettingHandler(Handler):
    """Leaves the request's body unread, so that closing the connection resets it."""

    rbufsize = 0

    def do_POST(self):
        if not self.path.endswith("/start"):
            return super().do_POST()
        self.rfile.read(1)
        printed = b"x" * 100_000 + b"the end"
        self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n" + struct.pack("!BxxxI", 1, len(printed)) + printed)
        self.close_connection = True
        return os.close(self.connection.detach())

    def do_GET(self):
        code = self.server.containers["web"]
        self.reply(200, {"ExitCode": code or 0, "Running": code is None})


class HangingHandler(Handler):
    """A command runs until the server's `released` is set."""

    def do_POST(self):
        if not self.path.endswith("/start") or self.server.released.is_set():
            return super().do_POST()
        self.close_connection = True
        return self.server.released.wait()

    def do_GET(self):
        self.reply(200, {"ExitCode": 0, "Running": not self.server.released.is_set()})


class DaemonOverTcp(unittest.TestCase):
    def test_is_asked_where_the_environment_says(self):
        daemon = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        daemon.containers = {"web": 0}
        threading.Thread(target=daemon.serve_forever, daemon=True).start()
        self.addCleanup(daemon.shutdown)
        agent = self.enterContext(Agent(
            {"enable_script_checks": True, "service": {"name": "web", "check": {
                "docker_container_id": "web", "args": ["/bin/alive"], "interval": "1s"}}},
            prefix=["env", f"DOCKER_HOST=tcp://127.0.0.1:{daemon.server_port}"]))
        until(lambda: agent.dig("web.service.consul").rdata(), "the check passes", 20)


class DockerCheck(unittest.TestCase):
    def setUp(self):
        agent = Agent({"enable_script_checks": True}, {"web.json": {"service": {
            "name": "web", "port": 80, "address": "10.0.0.1", "check": {
                "id": "alive", "docker_container_id": "web", "args": ["/bin/alive"],
                "interval": "1s"}}}})
        self.socket = agent.folder / "docker.sock"
        agent.prefix = ["env", f"DOCKER_HOST=unix://{self.socket}"]
        self.agent = self.enterContext(agent)
        self.client = http_client.Client(agent.ports["http"])

    def check(self):
        return self.client.get("agent/checks").json["alive"]

    def is_in_dns(self):
        return self.agent.dig("web.service.consul").status == "NOERROR"

    def wait_for(self, status, *texts):
        def reached():
            check = self.check()
            return check["Status"] == status and all(text in check["Output"] for text in texts)
        try:
            until(reached, f"the check is {status} with {texts}", strict=True)
        except AssertionError as late:
            raise AssertionError(f"{late}: {self.check()}") from None
        until(lambda: self.is_in_dns() == (status != "critical"), "DNS follows", strict=True)

    def test_after_a_reset_the_exit_code_decides(self):
        with Daemon(self.socket) as daemon:
            daemon.RequestHandlerClass = ResettingHandler
            daemon.containers["web"] = 0
            self.wait_for("passing", "the end")
            daemon.containers["web"] = None
            self.wait_for("critical", "no exit code", "reset")

    def test_waits_for_commands_that_hang(self):
        with Daemon(self.socket) as daemon:
            daemon.released = threading.Event()
            self.addCleanup(daemon.released.set)
            daemon.RequestHandlerClass = HangingHandler
            self.client.put("agent/check/register", {"ID": "alive", "Name": "alive", "ServiceID": "web", "DockerContainerID": "web",
                                                     "Args": ["/bin/alive"], "Interval": "1s", "Timeout": "500ms"})
            daemon.containers["web"] = 0
            self.wait_for("critical", "is still running")
            daemon.released.set()
            self.wait_for("passing", "run-in-web ran")

    def test_follows_the_container_and_the_daemon(self):
        self.wait_for("critical", f"Docker at {self.socket}: ", "connect to server")
        with Daemon(self.socket) as daemon:
            self.wait_for("critical", "No such container: web")
            daemon.containers["web"] = 0
            self.wait_for("passing", "run-in-web ran")
            daemon.containers["web"] = 1
            self.wait_for("warning", "run-in-web ran")
            daemon.containers["web"] = 2
            self.wait_for("critical", "run-in-web ran")
            daemon.containers["web"] = 0
            self.wait_for("passing")
        # The daemon has died, and its socket is still there.
        self.wait_for("critical", f"Docker at {self.socket}: ", "connect to server")


support.main()
