"""Tokens, certificates and keys that are no longer valid, and wrong clocks."""
import pathlib
import subprocess

from tests.faults.failures.base import CLIENTS, ONE_AGENT, ONE_SERVER, SECONDS, NoFault
from tests.support import hanging_files, until
from tests.support.secured import MANAGER, READS, writes
from tests.support.wall_clock import HOUR, WallClock

NEW_GOSSIP_KEY = "cGhhcm9zLWZhaWx1cmUtbWF0cml4LXJvdGF0ZWQta2U="


class ClockAhead(NoFault):
    name = "clock_ahead"
    roles = ONE_AGENT
    seconds = 3 * HOUR
    lasts = 5

    def __init__(self, victim):
        super().__init__(victim)
        self.clock = WallClock(victim.folder / "clock")
        victim.env = self.clock.env

    def begin(self):
        self.clock.set(self.seconds)

    def end(self):
        self.clock.set(0)


class ClockBehind(ClockAhead):
    name = "clock_behind"
    seconds = -3 * HOUR


class CredentialFault(NoFault):
    roles = ONE_AGENT
    configurations = ["everything"]

    def reload(self, **config):
        self.victim.configure(**config)
        self.victim.must_eventually("PUT", "agent/reload")

    def remove_files(self, *patterns):
        """And their copies."""
        for path in [path for pattern in patterns for path in self.victim.data_dir.rglob(pattern)]:
            path.unlink()


class TokenFault(CredentialFault):
    """It ends when the victim has the management token again."""

    kinds = ()

    def use(self, secret):
        acl = self.victim.settings["acl"]
        self.reload(acl=acl | {"tokens": acl["tokens"] | dict.fromkeys(self.kinds, secret)})

    def use_new_token(self, rules):
        primary = self.deployment.servers[0]
        primary.must_eventually("PUT", "acl/policy", {"Name": "victim", "Rules": rules})
        token = primary.must_eventually("PUT", "acl/token", {"Policies": [{"Name": "victim"}]}).json
        until(lambda: self.victim.get("acl/token/self", token["SecretID"]), f"{self.victim.name} knows the token", SECONDS, pause=0.2)
        self.use(token["SecretID"])
        return token["AccessorID"]

    def end(self):
        self.use(MANAGER)


class DeletedAgentToken(TokenFault):
    """Outside the primary datacenter, it is also the replication token."""

    name = "deleted_agent_token"
    kinds = "agent", "config_file_service_registration", "replication"
    lasts = 5

    @property
    def is_a_warning(self):
        return self.victim.datacenter != "dc1" and "replication" in self.kinds

    def symptom(self, restarted):
        return "token", "ACL not found"

    def begin(self):
        rules = 'acl = "read" keyring = "write" ' + writes("node_prefix", "") + writes("service_prefix", "")
        self.deployment.servers[0].must_eventually("DELETE", f"acl/token/{self.use_new_token(rules)}")


class DeletedDnsToken(DeletedAgentToken):
    name = "deleted_dns_token"
    kinds = ["dns"]


class MissingSigningKeys(TokenFault):
    """The victim starts without them, and its token may not fetch them."""

    name = "missing_signing_keys"
    roles, times = CLIENTS, ["restarted"]
    kinds = ["agent"]

    def symptom(self, restarted):
        return "lacks permission"

    def begin(self):
        self.use_new_token(READS + writes("node", self.victim.name))

    def start_victim(self):
        self.remove_files("*dnssec-key*")
        self.victim.start()


class ExpiredCertificate(CredentialFault):
    name = "expired_certificate"
    roles = [*ONE_SERVER, "on_demand_agent"]  # The client agent renews its own.

    def symptom(self, restarted):
        return "expired"

    def cut_off(self):
        return self.deployment.agents[1:] if self.deployment.hits_the_quorum else [self.victim]

    def begin(self):
        self.valid = self.victim.settings["tls"]
        authority = self.deployment.authority
        name = f"{'server' if self.victim.is_server else 'client'}.{self.victim.datacenter}.consul"

        def loads_one_that_expires_soon():
            authority.env = WallClock(self.victim.folder / "clock", 5 - authority.DAYS * 24 * HOUR).env
            self.victim.configure(tls={"defaults": self.valid["defaults"] | authority.issue(name)})
            return self.victim.put("agent/reload").status == 200
        until(loads_one_that_expires_soon, "a reload", SECONDS)
        until(lambda: "Not valid" in self.victim.cli("status", "-token", MANAGER, one_line=True)[1], "it expires", SECONDS, pause=1)

    def end(self):
        self.reload(tls=self.valid)


class HangingKeyFile(CredentialFault):
    """The TLS key has been renewed, but the file cannot be opened."""

    name = "hanging_key_file"
    roles = ONE_SERVER
    times = ["running"]

    def begin(self):
        key = pathlib.Path(self.victim.settings["tls"]["defaults"]["key_file"])
        self.enter_context(hanging_files.leased(key))
        key.touch()

        def has_tried_it():
            subprocess.run(["openssl", "s_client", "-connect", self.victim.raft_address], input=b"", capture_output=True,
                           timeout=SECONDS, check=False)
            return "using the previous ones" in self.victim.log()
        until(has_tried_it, "a handshake makes the agent read the file", SECONDS, pause=0.3)


class OldGossipKey(CredentialFault):
    """The key is rotated, and the victim starts with only the one in its configuration."""

    name = "old_gossip_key"
    times = ["restarted"]
    leaves_the_pool = True
    is_a_warning = True
    may_advise = ["force-leave"]
    lasts = 18  # A server waits 15 seconds for the nodes in its catalog to join.

    def symptom(self, restarted):
        return "encrypt"

    def begin(self):
        for step, key in ("-install", NEW_GOSSIP_KEY), ("-use", NEW_GOSSIP_KEY), ("-remove", self.victim.settings["encrypt"]):
            until(lambda: self.victim.cli("keyring", "-token", MANAGER, step, key)[0] == 0, f"keyring {step}", SECONDS)

    def start_victim(self, **config):
        self.remove_files("*.keyring*", "*.removed-keys*")
        self.victim.start(**config)

    def end(self):
        self.victim.stop()
        self.start_victim(encrypt=NEW_GOSSIP_KEY)


FAULTS = [ClockAhead, ClockBehind, DeletedAgentToken, DeletedDnsToken, MissingSigningKeys, ExpiredCertificate, HangingKeyFile,
          OldGossipKey]
