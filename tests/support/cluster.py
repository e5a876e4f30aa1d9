"""Clusters of agents that have the usual ports, each at an address of its own, as on machines of their
own. A test file that uses them begins with `namespace.enter()`, so that those ports are free."""
import http.client
import json
import os
import pathlib
import re
import subprocess
import tempfile
import time

import lib

PORTS = {"http": 8500, "dns": 8600, "server": 8300, "serf_lan": 8301, "serf_wan": 8302}
SERVER = {"server": True, "bootstrap_expect": 1}
SECONDS = 20


class Agent:
    """One agent; its data stays from start to start. `config` is laid over what agents have here."""

    def __init__(self, folder, name, address, prefix=(), **config):
        self.name, self.address, self.prefix = name, address, list(prefix)
        self.folder = pathlib.Path(folder) / name
        self.folder.mkdir()
        self.process = None
        self.settings = {
            "node_name": name, "bind_addr": address, "client_addr": address,
            "data_dir": str(self.folder / "data"), "ports": {**PORTS, "grpc": -1, "grpc_tls": -1},
            "performance": {"raft_multiplier": 1}, "retry_interval": "1s",
            "retry_interval_wan": "1s", "gossip_lan": {"profile": "local"},
            "gossip_wan": {"profile": "local"}, "leave_on_terminate": False, **config}

    def start(self, **config):
        self.settings.update(config)
        (self.folder / "agent.json").write_text(json.dumps(self.settings))
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen(
                [*self.prefix, str(lib.PHAROS), "agent", "-config-file",
                 str(self.folder / "agent.json")], stdout=log, stderr=subprocess.STDOUT)
        return self

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None

    def log(self):
        return (self.folder / "log").read_text(errors="replace")

    def ask(self, method, path, body=None):
        """Status and text; 0 when nobody answers."""
        connection = http.client.HTTPConnection(self.address, PORTS["http"], timeout=12)
        try:
            connection.request(method, "/v1/" + path, None if body is None else json.dumps(body))
            reply = connection.getresponse()
            return reply.status, reply.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error)
        finally:
            connection.close()

    def get(self, path):
        """What is answered, read as JSON; None when that is an error."""
        status, text = self.ask("GET", path)
        return json.loads(text) if status == 200 else None

    def register(self, name, address=None, **more):
        status, said = self.ask("PUT", "agent/service/register", {
            "Name": name, "Port": 80, **({"Address": address} if address else {}), **more})
        assert status == 200, said

    def dig(self, name, type="A", seconds=8):
        return lib.dig(PORTS["dns"], name, type, server=self.address, seconds=seconds)

    def addresses(self, name):
        return self.dig(name).rdata(type="A")

    def command(self, *words):
        """Exit status and what a command says; lines that were wrapped are whole again."""
        done = subprocess.run(
            [str(lib.PHAROS), *words], text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            timeout=30, env={**os.environ, "PHAROS_HTTP_ADDR": f"{self.address}:{PORTS['http']}"})
        return done.returncode, re.sub(r"\s+", " ", done.stdout)

    def datacenters(self):
        return self.get("catalog/datacenters") or []


class Clusters:
    """Agents that are started one by one, for use in `with`."""

    def __enter__(self):
        self._folder = tempfile.TemporaryDirectory(prefix="pharos-clusters-")
        self.path = self._folder.name
        self.agents = []
        return self

    def __exit__(self, *exception):
        for agent in self.agents:
            if any(exception):
                print(f"--- {agent.name}\n" + "\n".join(agent.log().splitlines()[-25:]))
            agent.kill()
        self._folder.cleanup()

    def add(self, name, address, prefix=(), **config):
        """An agent that is not started yet."""
        agent = Agent(self.path, name, address, prefix, **config)
        self.agents.append(agent)
        return agent

    def start(self, name, address, prefix=(), **config):
        return self.add(name, address, prefix, **config).start()

    def start_three_servers(self):
        """At 127.0.0.2 to 4; returns them once all vote."""
        addresses = [f"127.0.0.{i}" for i in (2, 3, 4)]
        three = [self.start(f"server-{address[-1]}", address, server=True, bootstrap_expect=3, retry_join=addresses)
                 for address in addresses]
        wait(lambda: sum(each["Voter"] for each in
                         (three[0].get("operator/raft/configuration") or {})["Servers"]) == 3, "three voters", 60)
        return three


def wait(condition, what, seconds=SECONDS):
    """What the condition says once it is true."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            result = condition()
        except (OSError, ValueError, KeyError, IndexError, AssertionError):
            result = None
        if result:
            return result
        if time.monotonic() > deadline:
            raise AssertionError(f"not within {seconds} s: {what}")
        time.sleep(0.05)
