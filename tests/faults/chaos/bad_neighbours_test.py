"""One client, check, name or reader that hangs does not hurt the others."""
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest

from tests.support import namespace

namespace.enter()
from tests import support
from tests.support import Cluster, until, wire


def register(server, name, **check):
    return server.ask("PUT", "/v1/agent/service/register", {"Name": name, "Check": {"Interval": "1s", **check}}).status


def status(server, name):
    return server.get("/v1/agent/checks")[f"service:{name}"]["Status"]


class BadNeighbours(unittest.TestCase):
    def alone(self, prefix=(), env=None, **config):
        self.cluster = self.enterContext(Cluster.of_servers(1, config=config, start=False))
        server = self.cluster[0]
        server.prefix, server.env = list(prefix), env
        server.start()
        self.cluster.wait_ready()
        return server

    def test_a_check_runs_beside_800_that_hang(self):
        hung = self.enterContext(socket.create_server(("127.0.0.1", 0), backlog=4096))
        check = {"http": f"http://127.0.0.1:{hung.getsockname()[1]}/", "interval": "1s", "timeout": "1h"}
        server = self.alone(["prlimit", "--nofile=8192"],
                            services=[{"name": "slow", "id": f"s{i}", "check": check} for i in range(800)])
        until(lambda: server.metric("process_open_fds") > 800, "all of them hang")
        with socket.create_server(("127.0.0.1", 0)) as database:
            register(server, "db", TCP=f"127.0.0.1:{database.getsockname()[1]}")
            until(lambda: status(server, "db") == "passing", "it passes")
        until(lambda: status(server, "db") == "critical", "it fails")

    def test_names_without_an_answer_delay_neither_other_checks_nor_the_stop(self):
        resolv = self.enterContext(tempfile.NamedTemporaryFile("w"))
        print("nameserver 127.0.0.53\noptions timeout:30 attempts:5", file=resolv, flush=True)
        namespace.put_over("/etc/resolv.conf", resolv.name)
        self.addCleanup(namespace.take_off, "/etc/resolv.conf")
        silent = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        silent.bind(("127.0.0.53", 53))
        silent.settimeout(20)
        self.cluster = self.enterContext(Cluster.datacenter(1, 0, config={"retry_join": ["join.example"]}))
        server = self.cluster[0]
        for number in range(20):
            register(server, f"far{number}", TCP=f"far{number}.example:80")
        names = set()
        while len(names) < 21:
            query = silent.recv(512)
            names.add(query[13:13 + query[12]])
        register(server, "near", TCP=f"localhost:{server.ports['http']}")
        until(lambda: status(server, "near") == "passing", "the check of localhost passes")
        self.assertIn(server.stop(seconds=support.STOP_SECONDS), (0, 1))
        self.assertNotIn("did not stop in time", server.log())

    def test_the_agent_works_and_stops_while_its_output_is_not_read(self):
        self.cluster = self.enterContext(Cluster.of_servers(1, start=False))
        server = self.cluster[0]
        os.mkfifo(server.log_path)
        self.addCleanup(os.close, os.open(server.log_path, os.O_RDWR))
        server.start()
        self.cluster.wait_ready()
        for number in range(400):
            body = {"Name": "web", "ID": f"{number:0400}"}
            self.assertEqual(server.ask("PUT", "/v1/agent/service/register", body).status, 200)
        self.assertIn(server.stop(seconds=support.STOP_SECONDS), (0, 1))

    def test_the_agent_works_and_stops_while_syslog_does_not_read(self):
        devices = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        syslog = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        syslog.bind(str(devices / "log"))
        syslog.settimeout(20)
        own_devices = ["unshare", "--mount", "sh", "-c", f'mount --bind {devices} /dev && exec "$@"', "sh"]
        server = self.alone(own_devices, enable_syslog=True)
        self.assertRegex(syslog.recv(9999), rb"pharos\[\d+\]: \[\w+\] +agent")
        for number in range(1200):
            self.assertEqual(server.ask("PUT", "/v1/agent/service/register", {"Name": f"s{number}"}).status, 200)
        self.assertGreater(server.metric("pharos_log_dropped_lines_total"), 0)
        self.assertIn(server.stop(seconds=support.STOP_SECONDS), (0, 1))
        self.assertNotIn("did not stop in time", server.log())

    def test_sigterm_ends_an_agent_that_hangs_on_a_file(self):
        pipe = self.enterContext(tempfile.TemporaryDirectory()) + "/pharos.log"
        os.mkfifo(pipe)
        self.cluster = self.enterContext(Cluster.of_servers(1, config={"pid_file": pipe, "log_file": pipe}, start=False))
        server = self.cluster[0].start()
        tasks = pathlib.Path(f"/proc/{server.process.pid}/task")
        until(lambda: "pool\n" in [each.read_text() for each in tasks.glob("*/comm")], "it has begun")
        server.signal(signal.SIGTERM)
        self.assertEqual(server.wait_exit(2 * support.STOP_SECONDS), 1)
        self.assertIn("did not stop in time", server.log())

    def test_frequent_reloads_do_not_starve_the_watchdog(self):
        manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        path = self.enterContext(tempfile.TemporaryDirectory()) + "/notify"
        manager.bind(path)
        manager.settimeout(20)
        server = self.alone(env={"NOTIFY_SOCKET": path, "WATCHDOG_USEC": "6000000"})
        while b"WATCHDOG=1" not in manager.recv(999):
            pass
        deadline, heard = time.monotonic() + 20, b""
        server.signal(signal.SIGHUP)
        while b"WATCHDOG=1" not in (heard := manager.recv(999)):
            self.assertLess(time.monotonic(), deadline)
            if b"READY=1" in heard:
                server.signal(signal.SIGHUP)

    def test_dns_is_answered_while_replies_wait_for_a_client_without_arp(self):
        namespace.put_empty_over("/run")
        self.addCleanup(namespace.take_off, "/run")
        for command in ("netns add gone", "link add here address 02:00:00:00:00:01 type veth peer name there netns gone",
                        "address add 10.9.0.1/24 dev here", "link set here up",
                        "ntable change name arp_cache dev here retrans 600000",  # The replies wait for the whole test.
                        "-n gone address add 10.9.0.2/24 dev there", "-n gone link set there arp off up",
                        "-n gone neighbour add 10.9.0.1 lladdr 02:00:00:00:00:01 dev there"):
            subprocess.run(["ip", *command.split()], check=True)
        server = self.alone(addresses={"dns": "0.0.0.0"}, dns_config={"threads": 1})
        query = wire.query("consul.service.consul")
        flood = ("import socket, time\nlink = socket.socket(type=socket.SOCK_DGRAM)\nfor _ in range(400):\n"
                 f"    link.sendto({query!r}, ('10.9.0.1', {server.ports['dns']})); time.sleep(0.0005)")
        subprocess.run(["ip", "netns", "exec", "gone", sys.executable, "-c", flood], check=True)
        self.assertTrue(server.dig("consul.service.consul").answer)
        self.assertEqual(server.metric("pharos_dns_udp_send_failed_total"), 0)


if __name__ == "__main__":
    support.main()
