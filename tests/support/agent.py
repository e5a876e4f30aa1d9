"""An agent's process. Every way in which it ends is checked, so a crash fails the test that caused it."""
import contextlib
import json
import os
import pathlib
import re
import subprocess
import tempfile
from signal import SIGCONT, SIGKILL, SIGTERM

from tests.support import dns_client, http_client, over_kernel_cache, over_xdp
from tests.support.paths import PHAROS, dynamically_linked
from tests.support.ports import free_ports
from tests.support.waiting import send_signal, until

# These limits only end a hang. An agent that takes too long to stop says so itself, which stop() checks.
READY_SECONDS = 30
STOP_SECONDS = 21 + 9 * int(os.environ.get("PHAROS_TEST_TIMEOUT_FACTOR", "1"))
REPLY_SECONDS = 30
LEAVE_SECONDS = 20
PORT_NAMES = ["dns", "http", "grpc", "serf_lan", "serf_wan", "server"]


def use_real_timeouts():
    """For a test file whose subject is one of the timeouts that scripts/test stretches."""
    os.environ.pop("PHAROS_TEST_TIMEOUT_FACTOR", None)


def sanitizer_report(log):
    """The first report of a sanitizer in an agent's log, with its summary first; empty if there is none."""
    found = re.search(r"^.*((ERROR|WARNING|FATAL): \w+Sanitizer|: runtime error: )", log, re.MULTILINE)
    if not found:
        return ""
    first, *rest = (line[:220] for line in log[found.start():].splitlines())
    # Other threads go on logging during the report.
    lines = [first] + [line for line in rest if not re.match(r" *\d{4}-\d\d-\d\dT", line)]
    summaries = [line for line in lines if line.startswith("SUMMARY: ")]
    return "\n".join(summaries[:1] + lines[:90])


class Agent:
    """`with Agent()` runs one until the end of the block; entering again after stop() or kill() restarts it with an
    empty log. start() appends to the log, and does not wait; wait_started() does.

    `mode` is one of:
      "dev"     `agent -dev`. `config` is laid over a configuration with a free port for everything.
      "server"  The same, but a single server with a data directory.
      "plain"   `config` is the whole configuration.
    `definitions` are file name -> text (or something to be written as JSON) of its -config-dir. Its files are in
    `folder`, by default a temporary one. `prefix` is put before its command, and `env` is added to its environment.
    """

    dig_seconds = 20
    ready_seconds = READY_SECONDS
    stdin = subprocess.DEVNULL
    may_diverge = False  # Whether its data may be found to differ from another server's.

    def __init__(self, config=None, definitions=None, args=(), binary=PHAROS, prefix=(), env=None, mode="dev", folder=None):
        self.binary, self.args, self.prefix, self.env, self.mode = binary, list(args), list(prefix), env, mode
        self._cleanups = contextlib.ExitStack()
        self.folder = pathlib.Path(folder or self._cleanups.enter_context(tempfile.TemporaryDirectory(prefix="pharos-test-")))
        self.config_path, self.log_path = self.folder / "config.json", self.folder / "log"
        (self.folder / "conf.d").mkdir(parents=True, exist_ok=True)
        self.process = None  # None unless it is meant to run.
        self.settings = dict(config) if mode == "plain" else self._over_defaults(config or {})
        self._xdp = over_xdp.Attachment(self.settings) if over_xdp.ON else None
        self._xdp_began = False
        if over_kernel_cache.ON:
            over_kernel_cache.turn_on(self.settings)
        self.ports = dict(self.settings.get("ports", {}))
        self.name = self.settings.get("node_name", "the agent")
        self.address = "127.0.0.1"  # Where clients reach it.
        self._written = None
        self.configure()
        for name, definition in (definitions or {}).items():
            self.write(f"conf.d/{name}", definition)

    @staticmethod
    def _over_defaults(config):
        base = {"node_name": "agent-1", "bind_addr": "127.0.0.1", "log_level": "DEBUG",
                "ports": {**dict(zip(PORT_NAMES, free_ports(len(PORT_NAMES)))), "grpc_tls": -1}}
        return base | {key: {**base.get(key, {}), **value} if isinstance(value, dict) else value
                       for key, value in config.items()}

    # Files.

    def write(self, name, content):
        text = content if isinstance(content, str) else json.dumps(content)
        (self.folder / name).write_text(text)

    def configure(self, **config):
        """Writes `settings` with these changes. If they are as before, a file that the test has edited is kept."""
        self.settings.update(config)
        text = json.dumps(self.settings)
        if text != self._written:
            self.config_path.write_text(text)
            self._written = text

    def log(self, lines=None):
        """All of it, or the last lines."""
        text = self._read_log(0)
        return "\n".join(text.splitlines()[-lines:]) if lines else text

    def wait_for_log(self, text):
        """A thread of its own writes the log, so a line can appear after the reply or change that it reports."""
        until(lambda: text in self.log(), lambda: f"{self.name} logs {text!r}\n{self.log(30)}")

    def _read_log(self, offset):
        if not self.log_path.is_file():  # A test may have put a pipe there.
            return ""
        with self.log_path.open("rb") as log:
            log.seek(offset)
            return log.read().decode(errors="replace")

    # The process.

    def command(self):
        flags = {"dev": ["-dev"], "server": ["-server", "-bootstrap", "-data-dir", self.folder / "data"], "plain": []}
        folder = [] if self.mode == "plain" else ["-config-dir", self.folder / "conf.d"]
        return [self.binary, "agent", *flags[self.mode], "-config-file", self.config_path, *folder, *self.args]

    def start(self, **config):
        assert self.process is None, f"{self.name} is already running"
        self.configure(**config)
        if "LD_PRELOAD" in (self.env or {}) and self.binary == PHAROS:
            self.binary = dynamically_linked(PHAROS)
        self._log_offset = self.log_path.stat().st_size if self.log_path.exists() else 0
        with self.log_path.open("ab") as log:
            self.process = subprocess.Popen([str(word) for word in (*self.prefix, *self.command())], cwd=self.folder,
                                            stdin=self.stdin, stdout=log, stderr=subprocess.STDOUT,
                                            env={**os.environ, **(self.env or {})})
        return self

    def is_ready(self):
        """The agent prints this line when it sends READY=1 to systemd."""
        return re.search("==> (Pharos|Consul) agent running!", self._read_log(self._log_offset)) is not None

    def wait_started(self):
        until(lambda: not self.running or self.is_ready(), lambda: f"{self.name} has started\n{self.log(50)}",
              self.ready_seconds, pause=0.01)
        self._expect_running()
        return self

    def __enter__(self):
        self.log_path.unlink(missing_ok=True)
        self.start()
        with contextlib.ExitStack() as on_failure:
            on_failure.callback(self.close)
            self.wait_started()
            if self._xdp:
                self._xdp.begin()
                self._xdp_began = True
            if over_kernel_cache.ON:
                until(lambda: over_kernel_cache.state(self.http), "the kernel cache has started")
                dns_client.answers(self.dns_port)  # The response admits this client.
            on_failure.pop_all()
        return self

    def __exit__(self, *unused):
        self.close()

    def close(self):
        """Stops it unless the test has, and removes a temporary folder."""
        with self._cleanups:
            try:
                if self._xdp_began:
                    self._xdp_began = False
                    self._xdp.end()
            finally:
                if self.process is not None:
                    self.stop()

    @property
    def running(self):
        return self.process is not None and self.process.poll() is None

    def signal(self, number):
        self._expect_running()
        send_signal(self.process, number)

    def kill(self):
        """SIGKILL, if it is meant to run."""
        if self.process is not None:
            self.stop(SIGKILL)

    def allow_kill(self):
        """Call it after another program of the test may have sent SIGKILL. Any other end still fails."""
        if self.process.poll() == -SIGKILL:
            self._collect(0)

    def stop(self, how=SIGTERM, seconds=None):
        """Ends it and returns its exit status, which must be the documented one."""
        self._expect_running()
        expected = self.expected_statuses(how)
        self.ask_to_stop(how)
        status, log = self._collect(seconds or STOP_SECONDS + (LEAVE_SECONDS if 0 in expected else 0))
        # A signal ends a process that has not yet installed its handlers.
        if status not in expected and (status != -how or "Pharos agent" in log):
            self._fail(f"ended with {status} on {how.name}; expected {expected}", log)
        if "did not stop in time" in log:
            self._fail("hung while it stopped", log)
        return status

    def ask_to_stop(self, how):
        self.process.send_signal(how)
        self.process.send_signal(SIGCONT)

    def expected_statuses(self, how):
        """0 if it leaves its cluster first, else 1."""
        if how == SIGKILL:
            return [-SIGKILL]
        is_server = self.settings.get("server", self.mode != "plain")
        leaves = (self.settings.get("leave_on_terminate", not is_server) if how == SIGTERM
                  else not self.settings.get("skip_leave_on_interrupt", is_server))
        return [0 if leaves else 1]

    def wait_exit(self, seconds=STOP_SECONDS):
        """For an agent that is meant to end by itself: returns its exit status, 0 or 1."""
        status, log = self._collect(seconds)
        if status not in (0, 1):
            self._fail(f"ended with {status}", log)
        return status

    def _expect_running(self):
        assert self.process is not None, f"{self.name} was not started"
        if not self.running:
            status, log = self._collect(0)
            self._fail(f"ended by itself with {status}", log)

    def _collect(self, seconds):
        """The exit status, and the log since the start."""
        process, self.process = self.process, None
        try:
            process.wait(seconds)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            self._fail(f"did not end within {seconds} s", self._read_log(self._log_offset))
        finally:
            if process.stdin:
                process.stdin.close()
        log = self._read_log(self._log_offset)
        if report := sanitizer_report(log):
            raise AssertionError(f"{self.name}: {report}")
        assert "Cannot fork" not in log, f"{self.name} restarted without its stand-in:\n{log[-3000:]}"
        if found := re.search("has diverged|servers hold different data|Dropped a message that is malformed", log):
            assert self.may_diverge, f"{self.name}: {log[max(0, found.start() - 2000):found.end() + 500]}"
        return process.returncode, log

    def _fail(self, what, log):
        raise AssertionError("\n".join([f"{self.name} {what}:", *log.splitlines()[-30:]])) from None

    # HTTP.

    @property
    def http(self):
        return http_client.Client(self.ports["http"], host=self.address)

    def ask(self, method, path, body=None, token="", seconds=REPLY_SECONDS):
        """The reply, whatever its status; OSError if there is none."""
        return self.http.ask(method, path, body, http_client.token_header(token), seconds)

    def get(self, path, token="", seconds=REPLY_SECONDS):
        """The JSON of the reply; OSError unless its status is 200."""
        return self.http.must(path, headers=http_client.token_header(token), seconds=seconds).json

    def register(self, name, address=None, **more):
        """Registers a service of this agent."""
        status, said = self.ask("PUT", "agent/service/register", {
            "Name": name, "Port": 80, **({"Address": address} if address else {}), **more})
        assert status == 200, said

    def catalog_register(self, service, port, node="alpha", seconds=REPLY_SECONDS):
        """Registers a service of an external node, and returns the status."""
        return self.ask("PUT", "catalog/register", {"Node": node, "Address": "10.0.0.1", "SkipNodeUpdate": False,
                                                    "Service": {"Service": service, "Port": port}}, seconds=seconds).status

    def port_of(self, service, mode="consistent", seconds=REPLY_SECONDS):
        instances = self.get(f"catalog/service/{service}?{mode}", seconds=seconds)
        return instances[0]["ServicePort"] if instances else None

    def datacenters(self):
        return self.get("catalog/datacenters")

    def leader(self, seconds=REPLY_SECONDS):
        """The raft_address of the leader; empty if it knows of none."""
        return self.get("status/leader", seconds=seconds)

    @property
    def raft_address(self):
        return f"{self.settings['bind_addr']}:{self.ports['server']}"

    def metric(self, name, token=""):
        """The value of the sample with that name, and labels if any."""
        def sample():
            text = self.ask("GET", "agent/metrics?format=prometheus", token=token).text
            return re.search(rf"^{re.escape(name)} (\S+)$", text, re.MULTILINE)
        # DNS answers a moment before its metrics are listed.
        return float(until(sample, f"the metric {name}", READY_SECONDS, strict=True)[1])

    # DNS and commands.

    @property
    def dns_port(self):
        return self.ports["dns"]

    def dig(self, name, type="A", *options, seconds=None):
        return dns_client.dig(self.dns_port, name, type, *options, seconds=seconds or self.dig_seconds,
                              server=dns_client.DNS_HOST if self._xdp else self.address)

    def addresses(self, name):
        return self.dig(name).rdata(type="A")

    def cli(self, *words, one_line=False, seconds=100):
        """The exit status and output of a command that talks to this agent. `one_line` joins wrapped lines."""
        done = subprocess.run([PHAROS, *words], text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False,
                              timeout=seconds, env={**os.environ, "PHAROS_HTTP_ADDR": f"{self.address}:{self.ports['http']}"})
        assert done.returncode >= 0 and not sanitizer_report(done.stdout), f"{words} crashed ({done.returncode}): {done.stdout}"
        return done.returncode, re.sub(r"\s+", " ", done.stdout) if one_line else done.stdout
