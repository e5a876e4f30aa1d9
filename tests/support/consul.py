"""A real Consul cluster beside one of Pharos, for tests of the migration. They run in namespaces of their own.

PHAROS_CONSUL  another Consul than that of `scripts/setup consul`
"""
import contextlib
import os
import pathlib
import signal
import socket
import subprocess
import threading
import time

from tests import support
from tests.support import PHAROS, Agent, until, wire
from tests.support.cluster import QUICK_GOSSIP

CONSUL = pathlib.Path(os.environ.get("PHAROS_CONSUL", support.ROOT / "build-packages/consul/bin/consul"))
# With ACLs, a client of Consul 1.7 sometimes panics here as it starts. Only that is retried.
CONSUL_PANIC = "consul.(*Client).monitorACLMode("


class Consul(Agent):
    """Pass it to Cluster.add as `kind`. A takeover may replace its process."""

    def __init__(self, config, **options):
        for key in "ports", "leave_on_terminate", *(key for key, value in QUICK_GOSSIP.items() if config[key] == value and "gossip" in key):
            del config[key]
        # With its default, even an only server takes 5 to 10 seconds to lead.
        super().__init__({"performance": {"raft_multiplier": 1}, **config, "disable_update_check": True}, binary=CONSUL, **options)
        self.etc = self.folder / "pharos.d"

    def command(self):
        return [self.binary, "agent", "-config-file", self.config_path, "-config-dir", self.folder / "conf.d"]

    def pids(self):
        """Of all programs that run in its folder, by name."""
        found = {}
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if (process / "cwd").readlink() == self.folder:
                    found[(process / "comm").read_text().strip()] = int(process.name)
        return found

    def close(self):
        for pid in self.pids().values():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        if self.process:
            self.process.wait()
        until(lambda: not self.pids(), f"the programs of {self.name} end")

    def move_options(self):
        return [f"-node={self.name}", f"-config-dir={self.etc}", f"-data-dir={self.folder / 'pharos'}"]


@contextlib.contextmanager
def following(words, folder, name):
    """Runs `pharos WORDS`, an import, from the end of its first round."""
    log = pathlib.Path(folder, f"{name}.log")
    with log.open("w") as output, subprocess.Popen([PHAROS, *words], cwd=folder, stdout=output, stderr=output) as process:
        try:
            until(lambda: "Following changes" in log.read_text(), log.read_text, 60)
            yield process
        finally:
            process.kill()


class Denials(threading.Thread):
    """For use in `with`. Asks each server for each name ten times a second. `found` lists the answers without a record."""

    def __init__(self, servers, names):
        super().__init__()
        self.servers, self.names, self.found, self.answers = servers, names, [], 0
        self._end = threading.Event()

    def __enter__(self):
        for server in self.servers:
            for name in self.names:
                until(lambda: self._ask(server, name), f"{server.name} resolves {name}", 60)
        self.start()
        return self

    def __exit__(self, *unused):
        self._end.set()
        self.join()

    def run(self):
        while not self._end.wait(0.1):
            for server in self.servers:
                for name in self.names:
                    with contextlib.suppress(TimeoutError):  # The machine is busy; that denies nothing.
                        if not self._ask(server, name):
                            self.found.append(f"{time.strftime('%T')} {server.name} {name}")
                        self.answers += 1

    @staticmethod
    def _ask(server, name):
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.settimeout(5)
            client.sendto(wire.query(name), (server.address, server.dns_port))
            reply = client.recv(4096)
        if wire.rcode(reply) == wire.SERVFAIL:
            raise TimeoutError("SERVFAIL")
        return reply[6:8] != b"\0\0"
