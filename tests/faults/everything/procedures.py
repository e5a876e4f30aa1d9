"""What operators do in several steps, as docs/guides/security.md and docs/reference/gossip.md describe it."""
import subprocess

from tests.support import Agent, until
from tests.support.secured import shown_at
from . import credentials
from .fleet import HANG_S, PORTS, SERVERS, say

# The procedures run in the first two of so many rounds.
ROUNDS_PER_CYCLE = 10


class Step:
    """`act` may be repeated, and may fail in part or in whole. `confirm` asserts that it has taken effect everywhere."""

    def __init__(self, text, act, confirm):
        self.text, self.act, self.confirm = text, act, confirm

    def attempt(self):
        self.act()
        return f"attempt: {self.text}"

    def complete(self):
        def confirm_or_repeat():
            try:
                self.confirm()
            except (AssertionError, OSError):
                self.act()
                raise
            return True
        self.act()
        until(confirm_or_repeat, self.text, HANG_S, pause=0.2)
        say(f"done: {self.text}")


class Procedures:
    """Two procedures span a round of faults. One step of each, chosen at random, is attempted among the faults and is
    repeated after the healing. The steps before and after it are taken while nothing fails, so no lookup may fail."""

    def __init__(self, fleet, random):
        self.fleet, self.random = fleet, random
        self.rounds, self.plan, self.unfinished = 0, [], []

    def begin_round(self):
        """Returns the attempts to be made among the faults. Each is a function that returns what it did."""
        if self.rounds % ROUNDS_PER_CYCLE == 0:
            # A machine that is added during a key rotation may miss a step, so those two are in different rounds.
            first, second = self.random.sample((self.replace_ca, self.replace_tokens), 2)
            self.plan = self.random.sample(([first, self.rotate_gossip_key], [second, self.add_machine]), 2)
        self.rounds += 1
        attempts = []
        for procedure in self.random.sample(self.plan.pop(), 2) if self.plan else ():
            if steps := procedure():
                position = self.random.randrange(len(steps))
                for step in steps[:position]:
                    step.complete()
                self.unfinished += steps[position:]
                attempts.append(steps[position].attempt)
        return attempts

    def finish_round(self):
        while self.unfinished:
            self.unfinished.pop(0).complete()

    @staticmethod
    def _reload(agents):
        """Whether each that can answer has accepted."""
        return all([agent.call("PUT", "agent/reload")[0] == 200 for agent in agents if agent.awake])

    def replace_ca(self):
        fleet, certificates = self.fleet, self.fleet.certificates
        old, new = certificates.issuer, certificates.new_authority()

        def change(trusted, issuer):
            def act():
                with fleet.rotation:
                    certificates.trust(*trusted)
                    if certificates.issuer is not issuer:
                        certificates.issuer = issuer
                        for agent in fleet.agents:
                            certificates.install(agent)
            return act

        def connects(visitor, trusted):
            def confirm():
                for agent in fleet.agents:
                    for address, port in agent.tls_ports():
                        assert shown_at(port, visitor.files(agent.dc, trusted.pem), address), f"{agent.name} fails at port {port}"
            return confirm

        def is_removed():
            certificates.removed = old
            for agent in fleet.agents:
                for address, port in agent.tls_ports():
                    assert not shown_at(port, old.files(agent.dc, new.pem), address), f"{agent.name} accepts it at port {port}"
                if agent.auto_encrypt:
                    issued = agent.data / "auto-encrypt.pem"
                    done = subprocess.run(["openssl", "verify", "-no_check_time", "-allow_proxy_certs", "-CAfile", new.pem,
                                           "-untrusted", issued, issued], capture_output=True, text=True, check=False)
                    assert done.returncode == 0, f"{agent.name} has no certificate of the new CA: {done.stderr}"
            connects(new, new)()
            fleet.write_through_each_agent()
        return [Step("add the new CA", change((old, new), old), connects(new, old)),
                Step("replace the certificates", change((old, new), new), connects(old, new)),
                Step("remove the old CA", change((new,), new), is_removed)]

    def rotate_gossip_key(self):
        """`encrypt` keeps the old key in the agents' files, from where it must not return."""
        fleet = self.fleet
        old, new = fleet.gossip_keys[0], credentials.new_gossip_key()
        order = self.random.sample([agent for agent in fleet.agents if agent.is_server], 2 * SERVERS)

        def send(method, key):
            def act():
                awake = [server for server in order if server.awake]
                if awake:
                    awake[0].call(method, "operator/keyring", {"Key": key})
                fleet.gossip_keys = None
            return act

        def have(*keys):
            def confirm():
                fleet.expect_gossip_keys(keys)
                fleet.gossip_keys = keys
            return confirm

        def is_removed():
            have(new)()
            for dc in 1, 2:
                self._expect_refusal_of(old, dc)
        return [Step("install the new gossip key", send("POST", new), have(old, new)),
                Step("use the new gossip key", send("PUT", new), have(new, old)),
                Step("remove the old gossip key", send("DELETE", old), is_removed)]

    def _expect_refusal_of(self, key, dc):
        outsider = Agent({"node_name": "outsider", "datacenter": f"dc{dc}", "bind_addr": f"10.91.{dc}.254", "encrypt": key})
        outsider.ready_seconds = HANG_S
        with outsider:
            for agent in self.fleet.of(dc):
                status, said = outsider.ask("PUT", f"agent/join/{agent.peer}:{PORTS['serf_lan']}")
                assert status == 500 and "decrypt" in said, f"{agent.name} answers a join with it: {status} {said}"

    def replace_tokens(self):
        fleet, tokens = self.fleet, self.fleet.tokens
        old, new = tokens.current, credentials.new_secrets()
        primary = fleet.agents[0]

        def are_known():
            for agent in fleet.agents:
                for secret in new.values():
                    agent.get("catalog/services?stale", token=secret)

        def configure():
            tokens.current, tokens.were_replaced = new, True
            for agent in fleet.agents:
                agent.set_tokens(new)
            return self._reload(fleet.agents)

        def are_configured():
            assert configure(), "a reload has failed"

        def are_deleted():
            for agent in fleet.agents:
                agent.expect_refusal_of(old.values())
            tokens.deleted = list(old.values())
        return [Step("create new tokens", lambda: primary.awake and tokens.create(primary, new), are_known),
                Step("give the agents the new tokens", configure, are_configured),
                Step("delete the old tokens", lambda: primary.awake and tokens.delete(primary, old), are_deleted)]

    def add_machine(self):
        """A client agent, with the credentials of the moment."""
        fleet, dc = self.fleet, self.random.choice((1, 2))
        if fleet.added:
            return []

        def start():
            if not fleet.added:
                fleet.add_client(dc)

        def is_in_the_catalog():
            for agent in fleet.agents:
                assert agent.addresses(f"{fleet.added.name}.node.dc{dc}.consul") == {fleet.added.peer}, f"{agent.name} lacks it"
            fleet.write_through_each_agent()
        return [Step(f"add a machine to dc{dc}", start, is_in_the_catalog)]
