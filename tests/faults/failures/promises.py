"""What every cell checks. A check either holds at all times, or must come to hold."""
import collections
import concurrent.futures
import contextlib
import itertools
import re
import socket
import time

from tests.faults.failures.availability import DENIED, SERVFAIL, SILENT, AvailabilityMonitor
from tests.faults.failures.base import NEW, OLD, SECONDS
from tests.faults.failures.cells import AT_START
from tests.faults.failures.deployment import RELOADED_TTL
from tests.support import dnssec, until, wire
from tests.support.secured import MANAGER

HARMFUL_ADVICE = re.compile(r"raft recover|remove-peer|force-leave|\b(?:mv|rm)(?= [^.]*/raft\b)")
LOCAL_FAILURES = "ttl", "tcp", "maintained"
POPULAR_EXTERNAL, EXPIRED_EXTERNAL = "popular.example", "expired.example"
# More than a leader sends to a follower that has not stored them.
MANY_WRITES = 300
# For a change to arrive, or else for answers to be marked stale.
CHANGE_SECONDS = 20


class Promises:
    """Knows what is registered and what was acknowledged. `lost` is what the manual lets the cell lose during the fault."""

    def __init__(self, deployment, faults, lost):
        self.deployment, self.faults, self.lost = deployment, faults, lost
        self.agents, self.victims = deployment.agents, deployment.victims
        self.popular = {agent.name_of(kind) for agent in self.agents for kind in ("file", "http", "grpc")}
        self.excused = set()  # Popular names that need not resolve.
        self.unwatched = set()  # Popular names that may be denied for a moment.
        self.recent = set()  # Popular names that older copies lack.
        self.anchors = self.signing_keys = self.token = self.backup = None
        self.is_partitioned = False  # Whether datacenters need not reach each other.
        self.forgetful = []  # The agents whose programs must register again.
        self.keys = collections.defaultdict(set)  # The acknowledged ones, by the agent that acknowledged them.
        self.moved = []  # The agents that acknowledged the new address of their service `moved`.
        self.winners = collections.defaultdict(set)  # By datacenter: the agents that acknowledged creating one and the same key.
        self.has_recovered = False  # Whether the exceptions of the table have ended.
        self._monitor = None
        self._serial = itertools.count()
        self._began = time.monotonic()
        self._add_external(POPULAR_EXTERNAL)
        self._add_external(EXPIRED_EXTERNAL, ttl=1)

    def eventually(self, check, agents=None, what="", seconds=SECONDS):
        """Repeats the check for each agent until it raises nothing."""
        def holds():
            if self._monitor:
                self._monitor.check()
            for each in self.agents:
                each.expect_running()
            check(agent)
            return True
        print(f"{time.monotonic() - self._began:5.1f} s: {check.__name__}", flush=True)
        for agent in self.agents if agents is None else agents:
            until(holds, f"{check.__name__} at {agent.name}{what}", seconds, pause=0.3, now=self.deployment.clock.now)

    def kept_unless_lost(self, promise, kept, lost, agents=None, losers=None):
        if promise in self.lost:
            self.eventually(lost, self.victims if losers is None else losers, f", as the manual says that it loses {promise}")
        else:
            self.eventually(kept, agents)

    # The phases.

    def before(self):
        if self.deployment.has_everything:
            dnssec.wait_for_keys(self.agents[0], MANAGER)
            self.anchors = dnssec.anchors_of(self.agents[0], MANAGER)
            self.token = self.agents[0].must_eventually("PUT", "acl/token", {}).json["SecretID"]
        self.eventually(self.resolves_popular_names)
        self.eventually(self.resolves_external_names)
        self.eventually(self.knows_the_token)
        self.eventually(self.signs)
        self.eventually(self.accepts_new_data)
        self.eventually(self.resolves_own_services, self.victims)
        self.eventually(self.is_healthy, self.victims)
        if "api_registrations" in self.lost:
            left = [victim for victim in self.victims if not victim.is_server]  # A client agent leaves the catalog when it stops.
            self.excused = {victim.name_of(kind) for victim in left for kind in ("http", "grpc")}

    def make_history(self):
        """Changes that an older copy lacks."""
        for agent in self.agents:
            agent.must_eventually("PUT", "catalog/register", agent.external("recent"))
            self.recent.add(agent.name_of("recent"))
        self.popular |= self.recent
        self.eventually(self.accepts_new_data)
        self.eventually(self.resolves_popular_names)
        if self.anchors:
            before = self._signing_keys(self.agents[0])
            status, said = self.agents[0].cli("dnssec", "rotate", "-token", MANAGER)
            assert status == 0, said
            self.signing_keys = until(lambda: (keys := self._signing_keys(self.agents[0])) > before and keys, "a new key", SECONDS, pause=0.2)
            self.eventually(self.has_the_last_signing_keys)

    def prepare_for_losses(self):
        own = {victim.name_of(kind) for victim in self.victims for kind in ("file", "http", "grpc")}
        self.is_partitioned = "other_datacenters" in self.lost
        if "own_services" in self.lost:
            self.excused |= own
        if "own_services_briefly" in self.lost:
            self.unwatched |= own
        if "local_state" in self.lost:
            self.forgetful = list(self.victims)
        if "recent_data" in self.lost:
            self.backup = self.victims[0].must_eventually("GET", "snapshot").body
            self.excused |= {agent.name_of("recent") for agent in self.deployment.datacenter_of(self.victims[0])} & self.recent
        if "all_data" in self.lost:
            self.unwatched |= {name for name in self.popular if name.endswith(f".{self.victims[0].datacenter}.consul")}

    def during(self):
        silent = self.victims if "all_answers" in self.lost else []
        awake = [agent for agent in self.agents if agent not in silent]
        without_catalog = self.victims if self.lost & {"all_answers", "catalog_names"} else []
        serving = [agent for agent in self.agents if agent not in without_catalog]
        victims = [agent for agent in self.victims if agent in serving]
        without_recursor = self.victims if "uncached_external_names" in self.lost else []
        self.eventually(self.resolves_external_names, [agent for agent in awake if agent not in without_recursor])
        self.eventually(self.resolves_only_cached_external_names, without_recursor)
        self.register_again(serving)
        self.eventually(self.resolves_popular_names, serving)
        if self.backup:
            self.during_a_loss_of_data()
        else:
            self.during_changes(serving, victims)
        signing = [agent for agent in serving if agent not in self.victims or "signatures" not in self.lost]
        self.eventually(self.signs, signing)
        rolled_back = self.victims if self.backup and not self.faults[0].is_on_purpose else []
        self.eventually(self.has_the_last_signing_keys, [agent for agent in signing if agent not in rolled_back])
        self.eventually(self.does_not_sign, [agent for agent in serving if agent not in signing], ", as the manual says")
        self.eventually(self.keeps_its_role, serving)
        self.eventually(self.names_the_fault, [agent for agent in awake if any(agent in fault.observers() for fault in self.faults)])
        if not self.backup:
            self.claim_one_key(serving + self.deployment.clones)
        if len(self.deployment.servers) > len(self.victims) and self.faults[0].stops_voting:
            self.eventually(self.is_not_safe_to_stop, self.deployment.servers[len(self.victims):])
        if "api_registrations" in self.lost:
            self.eventually(self.lacks_its_registrations, victims, ", as the manual says")
        elif victims:
            self.fail_locally(victims)
            self.eventually(self.applies_local_failures, victims if self.lost & {"writes", "recent_data"} else serving)
        if without_catalog:
            self.eventually(self.does_not_answer if silent else self.answers_servfail, without_catalog, ", as the manual says")

    def during_changes(self, serving, victims):
        cut_off = [agent for agent in self.faults[0].cut_off() if agent in serving]
        witnesses = [agent for agent in cut_off if agent in victims] or cut_off
        if victims:
            self.kept_unless_lost("stored_registrations", self.stores_registrations, self.says_not_stored, victims)
        if "writes" not in self.lost:
            self.kept_unless_lost("new_data", self.accepts_new_data, self.is_at_its_limit, serving)
            if self.deployment.role == "follower" and "new_data" not in self.lost:
                self.eventually(self.accepts_many_writes, self.deployment.servers[1:2])
            self.eventually(self.accepts_a_change, serving)
        else:
            self.eventually(self.refuses_writes, witnesses, ", as the manual says that it loses writes")
            self.eventually(self.accepts_a_change, [agent for agent in serving if agent not in cut_off])
        if "own_services" in self.lost and "writes" not in self.lost:
            self.eventually(self.denies_excused_names, self.deployment.servers[-1:], ", as the manual says")
        self.eventually(self.has_changes_or_says_stale, serving, seconds=CHANGE_SECONDS)
        self.kept_unless_lost("fresh_answers", self.is_fresh, self.says_stale, serving, witnesses)
        if self.is_partitioned:
            restarted = [agent for agent in serving if agent.is_server and agent.starts > 1]
            self.eventually(self.cannot_reach_the_other_datacenter, restarted, ", as the manual says")
        if "uncached_names" in self.lost:
            self.eventually(self.resolves_the_rare_names_that_it_holds, serving)
        elif victims or "writes" not in self.lost:
            self.eventually(self.resolves_rare_names, serving)
        self.eventually(self.knows_the_token, serving)

    def during_a_loss_of_data(self):
        """Nothing is written, because the backup will replace it."""
        self.eventually(self.lacks_acknowledged_keys, self.victims, ", as the manual says")
        if "all_data" not in self.lost:
            self.eventually(self.resolves_rare_names)
            self.eventually(self.denies_excused_names)
        self.eventually(self.knows_the_token, [agent for agent in self.agents if agent.datacenter != self.victims[0].datacenter])

    def after(self):
        if self.backup:
            self.victims[0].must_eventually("PUT", "snapshot", self.backup)
        self.is_partitioned = False
        self.register_again(self.agents)
        if self.faults[0].ends_with_a_restart:  # That has lost what was not stored.
            self.eventually(self.stores_registrations, self.victims)
        self.eventually(self.accepts_new_data)
        self.eventually(self.accepts_a_change)
        self.eventually(self.recovers_locally, self.victims)
        self.eventually(self.resolves_excused_names)
        self.excused = set()
        self.everything_holds()
        self.has_recovered = True

    def everything_holds(self):
        for check in (self.has_all_that_was_acknowledged, self.resolves_popular_names, self.resolves_rare_names, self.is_fresh,
                      self.resolves_external_names, self.keeps_its_role, self.signs, self.has_the_last_signing_keys, self.knows_the_token):
            self.eventually(check)
        self.eventually(self.resolves_own_services, self.victims)
        self.eventually(self.has_its_last_registration, self.victims)
        self.eventually(self.is_healthy, self.victims)
        self.eventually(self.is_safe_to_stop, self.deployment.servers[1:2])

    # Names.

    def always_answered(self):
        self._monitor = AvailabilityMonitor(self.deployment, {*self.popular, POPULAR_EXTERNAL, EXPIRED_EXTERNAL}, self._exceptions)
        return self._monitor

    def _exceptions(self, agent, name, is_starting):
        """The outcomes that the manual's table allows now."""
        lost = self.lost & {"other_datacenters_briefly"} if self.has_recovered else self.lost
        lost_here = (lost if is_starting else lost - AT_START) if agent in self.victims else lost & {"other_datacenters"}
        if not name.endswith(".consul"):
            causes = {"external_names"}
        elif name.endswith(f".{agent.datacenter}.consul"):
            causes = {"catalog_names", "catalog_names_briefly"}
        else:
            causes = {"catalog_names", "other_datacenters", *AT_START}
        allowed = {SERVFAIL} if lost_here & causes else set()
        if "all_answers" in lost_here:
            allowed.add(SILENT)
        if name in self.excused | self.unwatched and not self.has_recovered:
            allowed |= {DENIED, SERVFAIL}
        return allowed

    def _is_out_of_reach(self, agent, name, answer):
        is_remote = name.endswith(".consul") and not name.endswith(f".{agent.datacenter}.consul")
        return self.is_partitioned and is_remote and (answer.rcode == wire.SERVFAIL or (answer.stale and answer.addresses))

    def _expect(self, agent, names, addresses=(OLD,)):
        for name in names:
            if self._is_out_of_reach(agent, name, answer := agent.resolve(name)):
                continue
            assert answer.addresses == list(addresses) and answer.rcode != wire.SERVFAIL, f"{name}: {answer}"

    def resolves_popular_names(self, agent):
        self._expect(agent, names := self.popular - self.excused)
        local = min(name for name in names if name.endswith(f".{agent.datacenter}.consul"))
        assert agent.resolve(local).ttls == {RELOADED_TTL}, "the reloaded configuration is lost"

    def resolves_excused_names(self, agent):
        self._expect(agent, self.excused)

    def denies_excused_names(self, agent):
        self._expect(agent, self.excused, [])

    def resolves_rare_names(self, agent):
        self._expect(agent, [each.name_of("rare") for each in self.agents])

    def resolves_the_rare_names_that_it_holds(self, agent):
        for owner in self.agents:
            answer = agent.resolve(owner.name_of("rare"))
            must_fetch = owner.datacenter != agent.datacenter or "catalog_replica" in agent.settings
            assert answer.addresses == [OLD] or (must_fetch and answer.rcode == wire.SERVFAIL), f"{owner.name_of('rare')}: {answer}"

    def resolves_own_services(self, agent):
        self._expect(agent, map(agent.name_of, LOCAL_FAILURES))

    def _add_external(self, name, ttl=3600):
        self.deployment.recursor.add(name, "A", wire.record(name, "A", ttl, socket.inet_aton(OLD)))
        return name

    def resolves_external_names(self, agent):
        self._expect(agent, [POPULAR_EXTERNAL, EXPIRED_EXTERNAL, self._add_external(f"rare-{next(self._serial)}.example")])

    def resolves_only_cached_external_names(self, agent):
        cached = [] if "external_names" in self.lost else [POPULAR_EXTERNAL, EXPIRED_EXTERNAL]
        self._expect(agent, cached)
        for name in {POPULAR_EXTERNAL, self._add_external(f"rare-{next(self._serial)}.example")}.difference(cached):
            answer = agent.resolve(name)
            assert not answer.addresses and (answer.rcode == wire.SERVFAIL or answer.truncated), f"{name}: {answer}"

    def signs(self, agent):
        if self.anchors:
            assert dnssec.validates(agent.dns_port, agent.name_of("file"), self.anchors, agent.address)

    def does_not_sign(self, agent):
        if self.anchors:  # A new name, as a signature may be cached.
            assert not dnssec.validates(agent.dns_port, agent.name_of(f"missing-{next(self._serial)}"), self.anchors, agent.address)

    @staticmethod
    def _signing_keys(agent):
        return set(agent.dig("consul", "DNSKEY", "+dnssec").rdata(type="DNSKEY"))

    def has_the_last_signing_keys(self, agent):
        if self.signing_keys:
            assert self._signing_keys(agent) == self.signing_keys

    def knows_the_token(self, agent):
        if self.token:
            agent.get("agent/services", self.token)

    def cannot_reach_the_other_datacenter(self, agent):
        other = next(each for each in self.agents if each.datacenter != agent.datacenter)
        answer = agent.resolve(other.name_of(f"missing-{next(self._serial)}"))
        assert answer.rcode == wire.SERVFAIL, answer

    def answers_servfail(self, agent):
        answer = agent.resolve(agent.name_of("rare"))
        assert answer.rcode == wire.SERVFAIL, answer

    def does_not_answer(self, agent):
        with contextlib.suppress(OSError):
            raise AssertionError(agent.resolve(POPULAR_EXTERNAL, seconds=2))

    # Writes.

    def _write(self, agent, size):
        key = f"written/{next(self._serial)}"
        reply = agent.put(f"kv/{key}", bytes(size))
        if reply.status == 200:
            self.keys[agent].add(key)
        return reply.status, reply.text

    def accepts_new_data(self, agent):
        status, said = self._write(agent, 400_000 if agent in self.victims else 10)
        assert status == 200, said

    def accepts_many_writes(self, agent):
        while len(self.keys[agent]) < MANY_WRITES:
            self.accepts_new_data(agent)

    def is_at_its_limit(self, agent):
        status, said = self._write(agent, 400_000)
        assert status == 429, said

    def refuses_writes(self, agent):
        status, said = self._write(agent, 100_000)
        assert status >= 429 and re.search("disk|No cluster leader|no server .* can be reached", said), f"{status} {said}"

    def accepts_a_change(self, agent):
        reply = agent.put("catalog/register", agent.external("moved", NEW))
        assert reply.status == 200, reply.text
        self.moved.append(agent)

    def claim_one_key(self, agents):
        def claim(agent):
            with contextlib.suppress(OSError):
                if agent.put("kv/claimed?cas=0", agent.name).text.strip() == "true":
                    self.winners[agent.datacenter].add(agent.name)
        with concurrent.futures.ThreadPoolExecutor(len(agents)) as pool:
            list(pool.map(claim, agents))

    def has_changes_or_says_stale(self, agent):
        for each in self.moved:
            answer = agent.resolve(each.name_of("moved"))
            cannot_fetch = self.lost & {"uncached_names", "other_datacenters"} and answer.rcode == wire.SERVFAIL
            assert answer.addresses == [NEW] or answer.stale or cannot_fetch, f"{each.name_of('moved')}: {answer}"

    def is_fresh(self, agent):
        self._expect(agent, [each.name_of("moved") for each in self.moved], [NEW])
        assert not agent.resolve(agent.name_of("file")).stale

    def says_stale(self, agent):
        assert agent.resolve(agent.name_of("file")).stale

    def _acknowledged_keys(self, agent):
        return {key for each in self.deployment.datacenter_of(agent) for key in self.keys[each]}

    def lacks_acknowledged_keys(self, agent):
        reply = agent.ask("GET", "kv/written/?keys&consistent", token=MANAGER)
        assert reply.status == 404 or (reply.status == 200 and self._acknowledged_keys(agent).difference(reply.json)), reply

    def has_all_that_was_acknowledged(self, agent):
        keys = self._acknowledged_keys(agent)
        for mode in "consistent", "stale":
            missing = keys.difference(agent.get(f"kv/written/?keys&{mode}", MANAGER))
            assert not missing, f"a {mode} read lacks {missing}"
        if winners := self.winners[agent.datacenter]:
            assert winners == {agent.ask("GET", "kv/claimed?raw", token=MANAGER).text}, f"{winners} have created the same key"

    # The node's own services.

    def _register(self, agent, **more):
        """Each call changes the port. It must take effect whether or not it is stored."""
        agent.last_port = 1000 + next(self._serial)
        status, said = agent.put("agent/service/register", agent.definition("changed", port=agent.last_port, **more))
        self.has_its_last_registration(agent)
        return status, said

    def register_again(self, agents):
        for agent in [agent for agent in self.forgetful if agent in agents]:
            self.eventually(self.has_only_services_from_files, [agent], ", as the manual says that it loses local state")
            self.deployment.register_by_api(agent)
            self.forgetful.remove(agent)

    def has_only_services_from_files(self, agent):
        assert list(agent.get("agent/services", MANAGER)) == [agent.service("file")]

    def has_its_last_registration(self, agent):
        port = agent.get(f"agent/service/{agent.service('changed')}", MANAGER)["Port"]
        assert port == agent.last_port, f"the port is {port}; expected {agent.last_port}"

    def lacks_its_registrations(self, agent):
        assert agent.service("http") not in agent.get("agent/services", MANAGER)

    def stores_registrations(self, agent):
        status, said = self._register(agent)
        assert status == 200, said

    def says_not_stored(self, agent):
        # Larger each time: on a full disk, a file can be replaced by one of its own size.
        agent.tags = [f"{i:0200}" for i in range(len(agent.tags) + 60)]
        status, said = self._register(agent, tags=agent.tags)
        assert status >= 500 and "stored" in said, f"{status} {said}"

    def fail_locally(self, agents):
        """The responses may say that the changes were not stored."""
        self.deployment.checked_port.shutdown(socket.SHUT_RD)
        for agent in agents:
            agent.put(f"agent/check/fail/service:{agent.service('ttl')}")
            agent.put(f"agent/service/maintenance/{agent.service('maintained')}?enable=true")

    def applies_local_failures(self, agent):
        owners = [agent] if self.lost & {"writes", "recent_data"} else self.victims
        # Without a leader since its start, a server cannot rule out other instances in the end of its log.
        may_not_know = agent.starts > 1 and "writes" in self.lost and len(self.deployment.servers) > 1
        for name in (owner.name_of(kind) for owner in owners for kind in LOCAL_FAILURES):
            if self._is_out_of_reach(agent, name, answer := agent.resolve(name)):
                continue
            assert not answer.addresses and (answer.rcode != wire.SERVFAIL or may_not_know), f"{name}: {answer}"
        self.resolves_popular_names(agent)

    def recovers_locally(self, agent):
        self.deployment.checked_port.listen(4096)
        agent.must_eventually("PUT", f"agent/check/pass/service:{agent.service('ttl')}")
        agent.must_eventually("PUT", f"agent/service/maintenance/{agent.service('maintained')}?enable=false")

    # What an operator is told.

    def keeps_its_role(self, agent):
        assert agent.get("agent/self", MANAGER)["Config"]["Server"] == agent.is_server

    def is_healthy(self, agent):
        status, said = agent.cli("status", "-token", MANAGER, one_line=True)
        assert status == 0 and agent.settings["data_dir"] not in said.replace(" ", ""), said

    def names_the_fault(self, agent):
        fault = next(fault for fault in self.faults if agent in fault.observers())
        symptom = fault.symptom(agent.starts > 1)
        words = [symptom] if isinstance(symptom, str) else symptom
        token = agent.token_without_servers if "catalog_names" in self.lost else MANAGER
        if self.lost <= AT_START:  # An idle disk shows no fault.
            self._register(agent)
        if "uncached_external_names" in self.lost:  # Nor does an idle recursor.
            self.resolves_only_cached_external_names(agent)
        for command in "status", "doctor":
            status, said = agent.cli(command, "-token", token, one_line=True)
            assert set(HARMFUL_ADVICE.findall(said)) <= set(fault.may_advise), f"{command} gives harmful advice: {said}"
            if symptom:
                unwrapped = said.replace(" ", "")  # A path may be wrapped.
                assert any(word.replace(" ", "") in unwrapped for word in words), f"{command} does not name {symptom}: {said}"
                is_a_warning = (fault.is_a_warning and "writes" not in self.lost) or (agent.disk and not agent.is_server)
                may_succeed = command == "status" and is_a_warning
                assert status != 0 or may_succeed, f"{command} succeeds: {said}"

    @staticmethod
    def _safe_to_stop(agent):
        return agent.cli("operator", "autopilot", "safe-to-stop", "-timeout=2s", "-token", MANAGER, one_line=True)

    def is_not_safe_to_stop(self, agent):
        status, said = self._safe_to_stop(agent)
        assert status == 1, said

    def is_safe_to_stop(self, agent):
        status, said = self._safe_to_stop(agent)
        assert status == 0, said
