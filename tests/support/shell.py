"""An operator's shell, in which tests run the manual's commands."""
import os
import signal
import socket
import subprocess
import threading

from tests.support.paths import PHAROS
from tests.support.waiting import until


class Shell:
    """As in a shell that stays open, the directory and exported variables carry over from one run to the next."""

    def run(self, commands, succeeds=True):
        """Returns the output. The commands must all succeed; with `succeeds` False one must fail, with None it may."""
        status, output = self._execute(f"""[ ! -e ~/.shell-state ] || . ~/.shell-state
trap '{{ export -p; printf "cd %q\\n" "$PWD"; }} >~/.shell-state' EXIT
set -e -o pipefail
{commands}""")
        assert succeeds in (None, status == 0), f"{self.name}:\n{commands}\nended with {status}:\n{output}\n{self._log()}"
        return output


class MachineShell(Shell):
    """On a Machine, which has the package and systemd."""

    def __init__(self, machine):
        self.machine, self.name = machine, machine.name

    def _execute(self, script):
        done = self.machine.run(script, check=False)
        return done.returncode, done.stdout

    def _log(self):
        return self.machine.run("journalctl -u pharos | tail -n 30").stdout


class AgentShell(Shell):
    """On the machine that an Agent stands for, which starts much faster than a Machine. The package's directories
    and loopback addresses become the agent's, and `systemctl ACTION pharos` acts on it."""

    def __init__(self, agent, token=""):
        self.agent, self.name, self.token = agent, agent.name, token
        self.home = agent.folder / "home"
        self.home.mkdir(exist_ok=True)

    def add_command(self, name, script):
        """A stand-in for a program that this machine lacks."""
        path = self.home / "bin" / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"#!/bin/sh -e\n{script}\n")
        path.chmod(0o755)

    def _localize(self, script):
        agent = self.agent
        http = f"{agent.address}:{agent.ports['http']}"
        for usual, own in (("/var/lib/pharos", agent.settings["data_dir"]), ("/etc/pharos.d", agent.config_path.parent),
                           ("localhost:8500", http), ("127.0.0.1:8500", http),
                           ("@127.0.0.1 -p 8600", f"@{agent.address} -p {agent.dns_port}")):
            script = script.replace(usual, str(own))
        return script

    def _execute(self, script):
        ours, theirs = socket.socketpair()
        errors = []
        systemd = threading.Thread(target=self._serve_systemctl, args=(ours, errors, "pharos leave" in script))
        systemd.start()
        systemctl = f'systemctl() {{ echo "$*" >&{theirs.fileno()}; read -r -u {theirs.fileno()}; return "$REPLY"; }}\n'
        environment = {"PATH": f"{self.home}/bin:{PHAROS.parent}:{os.environ['PATH']}", "HOME": str(self.home), "PHAROS_HTTP_TOKEN": self.token,
                       "PHAROS_HTTP_ADDR": f"{self.agent.address}:{self.agent.ports['http']}"}
        with ours, theirs:
            try:
                done = subprocess.run(["bash", "-c", systemctl + self._localize(script)], cwd=self.home, env=environment,
                                      stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                      pass_fds=[theirs.fileno()], text=True, timeout=120, check=False)
            finally:
                theirs.shutdown(socket.SHUT_WR)
                systemd.join()
        if errors:
            raise errors[0]
        return done.returncode, done.stdout

    def _serve_systemctl(self, connection, errors, has_left):
        with connection.makefile() as requests:
            for request in requests:
                try:
                    self._systemctl(request.split(), has_left)
                except Exception as error:
                    errors.append(error)
                connection.sendall(b"1\n" if errors else b"0\n")

    def _systemctl(self, words, has_left):
        agent = self.agent
        assert words in ([action, "pharos"] for action in ("start", "stop", "restart", "reload")), f"systemctl {words}"
        if words[0] == "reload":
            agent.signal(signal.SIGHUP)
        if words[0] == "stop" and has_left:
            assert agent.wait_exit() == 0, f"{agent.name} did not leave\n{agent.log(30)}"
        if words[0] in ("stop", "restart") and agent.process is not None:
            agent.stop()
        if words[0] in ("start", "restart") and agent.process is None:
            starts = agent.log().count("Pharos agent running!")
            agent.start()
            until(lambda: agent.log().count("Pharos agent running!") > starts, lambda: f"{agent.name} starts\n{agent.log(30)}")

    def _log(self):
        return self.agent.log(30)
