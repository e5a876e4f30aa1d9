"""Two datacenters of the last release, with everything on, are upgraded to this build and go back, one agent at a time.

Needs root; it makes its own network namespaces.

PHAROS      the new program
PHAROS_OLD  the program of the last release; by default the one that `python3 -m tests.support.releases` has built
"""
import contextlib
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import unittest

from tests.support import grpc_client

grpc_client.use_debian_python()
from tests.support import namespace

namespace.enter()
STUBS = grpc_client.make_stubs()
from tests import support
from tests.faults.everything import credentials, healed, keys, workload
from tests.faults.everything.fleet import HANG_S, PORTS, Fleet, run, say
from tests.faults.everything.healed import eventually
from tests.machines.released import probes
from tests.machines.released.probes import INTRUDER, STEADY, STEADY_ADDRESS
from tests.support import releases, secured, until

SERVERS, CLIENTS = "servers", "client agents"
ANONYMOUS_TOKEN = "acl/token/00000000-0000-0000-0000-000000000002"


def put(agent, path, body):
    return secured.must(agent, "PUT", path, body, credentials.MANAGER)


def register(agent, dc, service, address):
    put(agent, f"catalog/register?dc=dc{dc}", {**workload.OUTSIDE, "Service": {"Service": service, "Address": address}})


def install(program, agent):
    """Replaces the file that the agent was started from, as dpkg does."""
    agent.binary = agent.folder / "pharos"
    os.link(program, agent.folder / "pharos.new")
    os.replace(agent.folder / "pharos.new", agent.binary)


def run_command(agent, *words):
    """Runs the program that is installed on the agent's machine."""
    env = {"PHAROS_HTTP_ADDR": f"127.0.0.1:{PORTS['http']}", "PHAROS_HTTP_TOKEN": credentials.MANAGER}
    done = subprocess.run([*agent.prefix, agent.binary, *words], env=os.environ | env, text=True, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=2 * HANG_S, check=False)
    assert done.returncode == 0, f"{words} at {agent.name} ends with {done.returncode}: {done.stdout}"


@unittest.skipUnless(support.is_real_root(), "the kernel cache needs root")
class Upgrade(unittest.TestCase):
    def setUp(self):
        self.stack = self.enterContext(contextlib.ExitStack())
        folder = pathlib.Path(self.stack.enter_context(tempfile.TemporaryDirectory(prefix="pharos-programs-")))
        self.old, self.new = shutil.copy(releases.PROGRAM, folder / "old"), shutil.copy(support.PHAROS, folder / "new")
        self.assertIn(releases.VERSION, subprocess.check_output([self.old, "version"], text=True))
        self.problems, self.steps = [], 0
        self.address = self.token = None  # What the last step has written.
        self.query_ids = {}  # By datacenter.
        self.fleet = Fleet(self.stack)
        self.users = workload.Workload(self.fleet, support.seed(), self.problems.append)
        self.key_users = keys.Keys(self.fleet, support.seed(), self.problems.append)
        self.users.pause_seconds, self.key_users.pause_seconds = 0.2, 0.4
        self.checks = healed.Healed(self.fleet, self.users)
        self.probes = probes.Probes(self.fleet, self.stack)

    def test_no_lookup_fails_and_no_request_without_a_token_succeeds(self):
        try:
            self.start_release()
            with self.probes:
                self.roll(self.new, [SERVERS, CLIENTS], self.restart_in_place)
                self.roll(self.old, [CLIENTS, SERVERS], self.restart_in_place)
                self.roll(self.new, [CLIENTS, SERVERS], self.stop_and_start)
                self.roll(self.old, [SERVERS, CLIENTS], self.stop_and_start)
                self.expect_work_was_done()
                self.expect_probes_notice_open_agents()
                self.expect_probes_notice_a_dead_agent()
        except Exception:
            print(*self.problems[:20], *self.probes.failures[:20], sep="\n")
            self.fleet.keep_logs("upgrade")
            raise

    def start_release(self):
        for agent in self.fleet.agents:
            # The fleet shortens these timeouts, so that its faults take effect soon. An upgrade must fit in the defaults.
            for key in "gossip_lan", "gossip_wan", "performance":
                del agent.settings[key]
            agent.ready_seconds = HANG_S
            install(self.old, agent)
            agent.start()
        eventually(self.fleet.tokens.create_first, self.fleet.agents[0])
        self.checks.check()
        for dc in 1, 2:
            register(self.fleet.agents[0], dc, STEADY, STEADY_ADDRESS)
            put(self.fleet.agents[0], f"kv/{STEADY}?dc=dc{dc}", STEADY)
        self.write_through(self.fleet.agents[0])
        for agent in self.fleet.agents:
            eventually(self.has_the_writes, agent)
        say(f"all agents run {releases.VERSION}")

    def roll(self, program, order, restart):
        """The primary datacenter goes first in both directions, so each version is once the primary of the other."""
        for role in order:
            with self.load():
                for dc in 1, 2:
                    for agent in self.leader_last(dc, role):
                        self.replace(agent, program, restart)
            self.expect_whole_data()
            say(f"the {role} run the {program.name} program, and the data is whole")

    def leader_last(self, dc, role):
        """In this order, a leader of each version has followers of the other."""
        leader = until(self.fleet.of(dc)[0].leader, f"dc{dc} has a leader", HANG_S)
        agents = [agent for agent in self.fleet.of(dc) if agent.is_server == (role == SERVERS)]
        return sorted(agents, key=lambda agent: agent.raft_address == leader)

    @contextlib.contextmanager
    def load(self):
        with contextlib.ExitStack() as stack:
            for users in self.users, self.key_users:
                users.start()
                stack.callback(users.stop)
            yield

    def replace(self, agent, program, restart):
        if agent.is_server:
            run_command(agent, "operator", "autopilot", "safe-to-stop", f"-timeout={HANG_S}s")
        install(program, agent)
        with self.probes.replacing(agent):
            restart(agent)
        self.assertTrue(program.samefile(f"/proc/{agent.process.pid}/exe"), f"{agent.name} runs the {program.name} program")
        self.write_through(agent)
        self.expect_no_failures(f"the restart of {agent.name}")
        for each in self.fleet.agents:
            eventually(self.has_the_writes, each)
            eventually(self.has_no_faults, each)
        say(f"{agent.name} runs the {program.name} program ({restart.__name__})")

    def restart_in_place(self, agent):
        """As debian/service-hook does. The agent must answer lookups throughout."""
        starts = agent.count_starts()
        run_command(agent, "validate", "-quiet", agent.folder / "conf.d")
        agent.signal(signal.SIGUSR2)
        until(lambda: agent.count_starts() > starts, lambda: f"{agent.name} is back\n{agent.log(30)}", HANG_S, pause=0.1)

    def stop_and_start(self, agent):
        """As when a container is replaced. The new program has only the data directory."""
        with self.probes.without_denials(agent):
            with self.probes.without_lookups(agent):
                agent.stop()
                agent.start().wait_started()
            until(lambda: agent.call("GET", "status/ready")[0] == 200, f"{agent.name} passes its readiness probe", HANG_S)

    def write_through(self, writer):
        """Writes a service and a key in each datacenter through this agent, creates a token, and deletes the previous one."""
        self.steps += 1
        self.address, deleted = f"198.51.100.{self.steps}", self.token
        for dc in 1, 2:
            register(writer, dc, "step", self.address)
            put(writer, f"kv/step?dc=dc{dc}", self.address)
        self.token = put(writer, "acl/token", {"Policies": [{"Name": "dns"}]})
        for dc in 1, 2:
            self.write_names(writer, dc)
        if deleted:
            secured.must(writer, "DELETE", f"acl/token/{deleted['AccessorID']}", token=credentials.MANAGER)
            self.fleet.tokens.deleted.append(deleted["SecretID"])

    def write_names(self, writer, dc):
        """A resolver that selects the new address, and a prepared query with the new token. Earlier versions of both answer nothing."""
        put(writer, f"config?dc=dc{dc}", {"Kind": "service-resolver", "Name": "step", "DefaultSubset": "last",
                                          "Subsets": {"last": {"Filter": f'Service.Address == "{self.address}"'}}})
        query = {"Name": "step", "Token": self.token["SecretID"], "Service": {"Service": "step"}}
        if dc in self.query_ids:
            put(writer, f"query/{self.query_ids[dc]}?dc=dc{dc}", query)
        else:
            self.query_ids[dc] = secured.must(writer, "POST", f"query?dc=dc{dc}", query, credentials.MANAGER)["ID"]

    def has_the_writes(self, agent):
        for dc in 1, 2:
            assert agent.addresses(f"step.query.dc{dc}.consul") == {self.address}, f"{agent.name} lacks the query of dc{dc}"
            assert agent.addresses(f"step.service.dc{dc}.consul") == {self.address}, f"{agent.name} lacks the service of dc{dc}"
            assert agent.get(f"kv/step?raw&stale&dc=dc{dc}") == f'"{self.address}"', f"{agent.name} lacks the key of dc{dc}"
        assert STEADY in agent.get("catalog/services?stale", token=self.token["SecretID"]), f"{agent.name} lacks the token"
        agent.expect_refusal_of(self.fleet.tokens.deleted[-1:])

    def has_no_faults(self, agent):
        faults = agent.get("agent/self").get("Faults")
        assert not faults, f"{agent.name} reports {faults}"

    def expect_whole_data(self):
        self.checks.check()
        eventually(self.key_users.read_all)
        eventually(self.key_users.servers_agree)
        self.key_users.check()
        # A write without a token could have been applied although its connection was closed.
        for dc in 1, 2:
            server = self.fleet.of(dc)[0]
            self.assertNotIn(INTRUDER, server.get("catalog/services"))
            self.assertNotIn(INTRUDER, server.get("kv/?keys"))
            self.assertIn(STEADY, server.get(f"kv/{STEADY}?raw"))
        self.expect_no_failures("the check of the data")

    def expect_no_failures(self, during):
        failures = self.problems + self.probes.failures_after_each_request()
        assert not failures, "\n".join([f"{len(failures)} failures during {during}:", *map(str, failures[:20])])

    def expect_work_was_done(self):
        for way in "catalog", "http", "grpc", "file":
            self.assertTrue(self.users.counts[way, "acknowledged"], way)
        for outcome in ("key write", "acknowledged"), ("key read", "answered"), ("lock", "granted"):
            self.assertTrue(self.key_users.counts[outcome], outcome)
        for protocol, counts in self.probes.counts.items():
            say(f"{sum(counts.values())} {protocol} probes, at least {min(counts.values())} of each request at each agent")
            self.assertGreater(min(counts.values()), self.steps, protocol)

    def expect_failures(self, expected):
        """`expected` has the name of a probe and the start of its message, for each failure that must be reported."""
        def are_reported():
            failures = self.probes.failures_after_each_request()
            expected[:] = [(name, start) for name, start in expected
                           if not any(failed == name and text.startswith(start) for failed, text in failures)]
            assert not expected, f"the probes do not report {expected}"
        eventually(are_reported)

    def expect_probes_notice_open_agents(self):
        put(self.fleet.agents[0], ANONYMOUS_TOKEN, {"Policies": [{"Name": "global-management"}]})
        requests = [*(("http", f"{method} {path}") for method, path, _ in probes.HTTP_REQUESTS),
                    *(("grpc", method) for _, method, _, _ in probes.GRPC_CALLS)]
        self.expect_failures([((agent.name, protocol), f"{request} succeeds")
                              for agent in self.fleet.agents for protocol, request in requests])

    def expect_probes_notice_a_dead_agent(self):
        dead, other = self.fleet.agents[-1], self.fleet.agents[0]
        # A query fails at once only if the kernel reports the closed port. Otherwise it takes HANG_S.
        run(*dead.prefix, "sh", "-c", "echo 0 >/proc/sys/net/ipv4/icmp_ratelimit")
        with self.probes.without_lookups(dead):
            dead.kill()
        register(other, 2, STEADY, "203.0.113.1")
        self.expect_failures([((dead.name, "dns"), "[Errno 111]"), ((dead.name, "http"), "GET agent/self is unanswered"),
                              ((dead.name, "grpc"), "Lookup is unanswered"), ((other.name, "dns"), f"{STEADY}.service.{{other}}")])


if __name__ == "__main__":
    namespace.put_empty_over("/run")
    support.main()
