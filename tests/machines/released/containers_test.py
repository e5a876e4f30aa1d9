"""Podman's containers, alone and in a pod, keep their drains through an upgrade of their agent, a restart and a failover.
ACLs deny by default, and the agent's own token may write no service."""
import os
import pathlib
import shutil
import signal
import unittest

from tests import support
from tests.support import Cluster, libraries, namespace, releases, secured, until, veth
from tests.support.askers import Askers
from tests.support.podman import Podman
from tests.support.secured import MANAGER, must

SERVER, HOST = "10.7.0.2", "10.7.0.1"
# The name of each container, its library, and its published port.
CONTAINERS = {"alone": ("python", 9001), "drained": ("go", 9002), "pod-healthy": ("cpp", 9003), "pod-drained": ("node", 9004)}
HEALTHY, ALL = [9001, 9003], [9001, 9002, 9003, 9004]
WAIT = "wait 90000"


@unittest.skipUnless(support.is_real_root(), "containers need root")
class Containers(unittest.TestCase):
    def setUp(self):
        libraries.prepare()
        self.podman, self.cluster = self.enterContext(Podman()), self.enterContext(Cluster())
        veth.sh(f"ip address add {SERVER} dev lo; ip address add {HOST} dev lo")
        self.server = self.cluster.start("server", SERVER, **support.SERVER, ports=support.PORTS | {"grpc": 8502},
                                         acl=secured.deny(initial_management=MANAGER, agent=MANAGER, dns=MANAGER))
        self.cluster.wait_ready([self.server])
        self.token = secured.make_token(self.server, secured.writes("service", "web"))
        self.host = self.cluster.add("host", HOST, retry_join=[SERVER], ports=support.PORTS | {"grpc": 8502}, acl=secured.deny(
            agent=secured.make_token(self.server, secured.READS + secured.writes("node", "host")), dns=MANAGER))
        self.host.binary = pathlib.Path(shutil.copy(releases.PROGRAM, pathlib.Path(self.cluster.folder) / "pharos"))
        self.cluster.wait_ready([self.host.start().wait_started()])

        self.podman.run("pod", "create", "--name=pod", "--publish=9003-9004:9003-9004")
        self.prefixes = {name: self.podman.start(name, "--pod=pod" if name.startswith("pod-") else f"--publish={port}:{port}")
                         for name, (_, port) in CONTAINERS.items()}
        self.drivers = {}

    def register(self, names):
        for name in names:
            language, port = CONTAINERS[name]
            self.drivers[name] = libraries.Driver(language, self.prefixes[name], CONSUL_HTTP_TOKEN=self.token,
                                                  CONSUL_GRPC_ADDR=f"{HOST}:8502,{SERVER}:8502")
            self.addCleanup(self.drivers[name].process.kill)
            self.command(name, f"register web {port}", WAIT)

    def command(self, name, *commands):
        for command in commands:
            self.assertEqual(self.drivers[name](command), "OK", f"{name}: {command}")

    def ids(self, agent):
        return {each["Port"]: name for name, each in must(agent, "GET", "agent/services").items()}

    def in_dns(self):
        return sorted({int(each.split()[2]) for each in self.server.dig("web.service.consul", "SRV").rdata()})

    def expect_at(self, agent):
        expected = {port: f"web@{self.podman.short_id(name)}" for name, (_, port) in CONTAINERS.items()}
        until(lambda: self.ids(agent) == expected, lambda: f"{self.ids(agent)} becomes {expected}")
        for name in CONTAINERS:
            self.command(name, "health web passing told", WAIT)
        until(lambda: self.in_dns() == HEALTHY, self.in_dns)

    def drain(self, agent, enable):
        for port in 9002, 9004:
            must(agent, "PUT", f"agent/service/maintenance/{self.ids(agent)[port]}?enable={enable}", token=self.token)

    def test_drains_stay_with_their_containers(self):
        self.register(CONTAINERS)
        self.drain(self.host, "true")
        until(lambda: self.in_dns() == HEALTHY, self.in_dns)
        with Askers({"upgrade": lambda: self.in_dns() == HEALTHY}) as askers:
            os.replace(shutil.copy(support.PHAROS, self.host.binary.with_suffix(".new")), self.host.binary)
            self.host.signal(signal.SIGUSR2)
            self.expect_at(self.host)
            self.assertEqual(askers.failures_of(2), [])

        for name in CONTAINERS:
            self.drivers.pop(name).__exit__()
        self.podman.run("restart", "--time=0", "drained", "alone", *(name for name in CONTAINERS if name.startswith("pod-")))
        with Askers({"restart and failover": lambda: set(self.in_dns()) <= set(HEALTHY)}) as askers:
            self.register(reversed(CONTAINERS))
            self.expect_at(self.host)
            self.host.kill()
            self.expect_at(self.server)
            self.assertEqual(askers.failures_of(2), [])

        self.drain(self.server, "false")
        for name in CONTAINERS:
            self.command(name, "health web passing ended", WAIT)
        self.host.start().wait_started()
        until(lambda: not self.ids(self.server) and self.in_dns() == ALL, "all are back at their host, and in DNS")


if __name__ == "__main__":
    namespace.enter()
    support.main()
