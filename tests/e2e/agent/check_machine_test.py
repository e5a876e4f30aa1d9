"""A check reports on its target, and not on the machine's ports, name server or signals."""
import pathlib
import socket
import subprocess
import tempfile
import threading
import unittest

from tests import support
from tests.support import Agent, namespace, until

namespace.enter()


def ip(words):
    subprocess.run(["ip", *words.split()], check=True)


def every_second(name, **check):
    return {"name": name, "interval": "1s", **check}


def wait_for(agent, name, status, text=""):
    def check():
        return agent.get("/v1/agent/checks")[name]
    until(lambda: (now := check())["Status"] == status and text in now["Output"], lambda: f"{status} with {text!r}: {check()}")


class Dialing(unittest.TestCase):
    def replace(self, path, text):
        file = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "file"
        file.write_text(text)
        namespace.put_over(path, file)
        self.addCleanup(namespace.take_off, path)

    def test_a_connection_to_itself_is_a_refusal(self):
        kinds = {kind: f"192.0.2.{i + 1}" for i, kind in enumerate(["tcp", "udp", "http", "grpc", "h2ping"])}
        for address in kinds.values():
            ip(f"address add {address}/32 dev lo")
        agent = Agent({"checks": [every_second(kind, status="passing", **{kind: f"{address}:61000"}) for kind, address in kinds.items()]})
        ports = pathlib.Path("/proc/sys/net/ipv4/ip_local_port_range")
        self.addCleanup(ports.write_text, ports.read_text())
        ports.write_text("61000 61000")
        with agent:
            for kind, address in kinds.items():
                agent.wait_for_log(f"dial {'udp' if kind == 'udp' else 'tcp'} {address}:61000: {'' if kind == 'udp' else 'connect: '}connection refused")
        socket.create_server((kinds["tcp"], 61000)).close()  # No TIME_WAIT holds the port.

    def test_names_in_the_hosts_file_need_no_name_server(self):
        self.replace("/etc/hosts", "127.0.0.1 localhost\n127.0.0.2 app dns app.localhost\n")
        self.replace("/etc/resolv.conf", "nameserver 127.0.0.53\noptions timeout:30\n")
        self.enterContext(socket.socket(type=socket.SOCK_DGRAM)).bind(("127.0.0.53", 53))
        target = self.enterContext(Agent({"client_addr": "127.0.0.2"}))
        grpc, http = target.ports["grpc"], target.ports["http"]
        checks = [check for host in ("app", "dns", "app.localhost") for check in (
            every_second(f"tcp {host}", tcp=f"{host}:{http}"),
            every_second(f"http {host}", http=f"http://{host}:{http}/v1/status/leader", header={"Host": ["localhost"]}),
            every_second(f"grpc {host}", grpc=f"{host}:{grpc}"),
            every_second(f"h2ping {host}", h2ping=f"{host}:{grpc}", h2ping_use_tls=False))]
        agent = self.enterContext(Agent({"checks": checks}))
        for check in checks:
            wait_for(agent, check["name"], "passing")

    def test_localhost_has_both_families(self):
        self.replace("/etc/hosts", "127.0.0.1 localhost\n")
        port = self.enterContext(socket.create_server(("::1", 0), family=socket.AF_INET6)).getsockname()[1]
        wait_for(self.enterContext(Agent({"checks": [every_second("six", tcp=f"localhost:{port}")]})), "six", "passing")

    def test_an_unknown_name_below_localhost_is_this_machine(self):
        self.replace("/etc/resolv.conf", "nameserver 127.0.0.53\n")
        port = self.enterContext(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
        agent = self.enterContext(Agent({"checks": [every_second(host, tcp=f"{host}:{port}") for host in ("web.localhost", "notlocalhost")]}))
        wait_for(agent, "web.localhost", "passing")
        wait_for(agent, "notlocalhost", "critical", "lookup notlocalhost: ")


class Udp(unittest.TestCase):
    def test_an_answer_is_remembered_until_the_check_is_removed(self):
        server = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        server.bind(("127.0.0.1", 0))
        check = every_second("udp", udp=f"127.0.0.1:{server.getsockname()[1]}", timeout="1m")
        agent = self.enterContext(Agent({"checks": [check]}, mode="server"))
        threading.Thread(target=lambda: server.sendto(b"", server.recvfrom(1)[1]), daemon=True).start()
        wait_for(agent, "udp", "passing")

        def reload(*checks):
            agent.configure(checks=checks)
            self.assertEqual(agent.ask("PUT", "/v1/agent/reload").status, 200)

        check["timeout"] = "50ms"
        reload(check)
        wait_for(agent, "udp", "critical", "answered before")
        agent.stop()
        agent.start().wait_started()
        wait_for(agent, "udp", "critical", "answered before")
        reload()
        reload(check)
        wait_for(agent, "udp", "passing", "no answer")

    def test_an_unreachable_host_is_not_silent(self):
        ip("link add near type veth peer name far")
        self.addCleanup(ip, "link delete near")
        for words in "address add 198.51.100.1/24 dev near", "link set near up", "link set far up":
            ip(words)
        pathlib.Path("/proc/sys/net/ipv4/neigh/near/retrans_time_ms").write_text("20")
        agent = self.enterContext(Agent({"checks": [every_second("udp", udp="198.51.100.2:514", timeout="1m")]}))
        wait_for(agent, "udp", "critical", "host is unreachable")


class Children(unittest.TestCase):
    def test_have_an_exit_status_although_sigchld_was_ignored(self):
        checks = [every_second(status, args=["sh", "-c", f"exit {code}"]) for code, status in enumerate(["passing", "warning"])]
        agent = self.enterContext(Agent(
            {"enable_local_script_checks": True, "checks": checks, "watches": [{"type": "nodes", "args": ["sh", "-c", "exit 7"]}]},
            prefix=["env", "--ignore-signal=CHLD"]))
        for check in checks:
            wait_for(agent, check["name"], check["name"])
        agent.wait_for_log("exited with status 7")


if __name__ == "__main__":
    support.main()
