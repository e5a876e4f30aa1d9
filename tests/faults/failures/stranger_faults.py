"""Machines that do not belong in the cluster: clones, and servers of other clusters."""
import shutil
import subprocess

from tests.faults.failures.base import FOREIGN, ONE_AGENT, ONE_SERVER, SECONDS, NoFault
from tests.support import until
from tests.support.secured import MANAGER

# A stranger that had these would offer the victim's services too.
REGISTRATIONS = "services", "checks", "leases"


class StrangerFault(NoFault):
    """It ends when the operator turns the stranger off. The stranger may also refuse to run."""

    roles = ONE_AGENT
    may_advise = ["force-leave", "mv"]  # For the servers whose data the operator gives up.
    is_a_warning = True
    lasts = 10
    stranger = None

    def symptom(self, restarted):
        return (self.stranger.name, self.stranger.address) if self.stranger.running and self.is_noticed() else None

    def is_noticed(self):
        return self.victim.is_server

    def copy_data(self):
        self.victim.copy_data(self.stranger.data_dir)
        for folder in REGISTRATIONS:
            shutil.rmtree(self.stranger.data_dir / folder, ignore_errors=True)

    def start_stranger(self):
        """Meanwhile the victim's server port refuses new connections, so a check at the start cannot find it."""
        rule = f"ip daddr {self.victim.address} tcp dport {self.victim.ports['server']} tcp flags syn reject with tcp reset"
        subprocess.run(["nft", f"table ip stranger {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}"], check=True)
        try:
            self.stranger.start()
            self.callback(self._turn_off)
            until(lambda: not self.stranger.running or self.stranger.ask("GET", "status/leader"), "the stranger starts", SECONDS, pause=0.1)
        finally:
            subprocess.run(["nft", "delete table ip stranger"], check=True)

    def _turn_off(self):
        if self.stranger.running:
            self.stranger.kill()
        else:
            self.stranger.wait_exit()


class Clone(StrangerFault):
    """A machine with another name starts with a copy of the victim's data directory; if that is restarted, before it."""

    name = "clone"

    @classmethod
    def hits(cls, role, time, configuration):
        # The copy of an only server that starts first is that server, on a new machine.
        return super().hits(role, time, configuration) and (time == "running" or role not in ("only_server", "second_datacenter"))

    def is_noticed(self):
        return True

    def begin(self):
        self.stranger = self.deployment.add_stranger("twin", like=self.victim)
        self.deployment.clones.append(self.stranger)
        if self.deployment.time == "running":
            self.copy_data()
            self.start_stranger()
            until(self._has_yielded, "the clone gives up the vote", SECONDS, pause=0.5)

    def _has_yielded(self):
        return not (self.victim.is_server and self.stranger.running) or "another server has its ID" in self.stranger.log()

    def start_victim(self):
        self.copy_data()
        self.start_stranger()
        until(lambda: not self.stranger.running or self.stranger.leader(), "the clone finds the leader", SECONDS, pause=0.1)
        self.victim.start()

    def end(self):
        self.close()
        if self.deployment.time == "restarted" and self.victim.is_server:  # It started later, so it has yielded.
            said = self.victim.cli("status", "-token", MANAGER, one_line=True)[1]
            assert "restart" in said, f"status does not name the step: {said}"
            self.victim.stop()
            self.victim.start()


class RecoveredCopy(StrangerFault):
    """An operator practices a recovery on a spare machine, with an older copy of the victim's data directory."""

    name = "recovered_copy"
    roles = ONE_SERVER
    needs_history = True

    def remember(self):
        self.stranger = self.deployment.add_stranger("spare", like=self.victim, bootstrap_expect=1, retry_join=[], retry_join_wan=[])
        # The member list is saved in the background. Without it the copy would contact nobody, and nobody could notice it.
        pool, others = "local", [agent.name for agent in self.deployment.datacenter_of(self.victim) if agent is not self.victim]
        if not others:
            pool, others = "remote", [f"{server.name}.{server.datacenter}" for server in self.deployment.servers]
        for path in (self.victim.data_dir / folder / f"serf/{pool}.snapshot" for folder in ("", "copies")):
            until(lambda: all(f"alive: {name} " in path.read_text() for name in others), f"{path} has the members", SECONDS)
        self.copy_data()

    def begin(self):
        self.stranger.recover()
        self.start_stranger()


class OtherCluster(StrangerFault):
    """It has the same datacenter name, credentials and service names, and the victim joins its gossip pool."""

    name = "other_cluster"
    join_options = ""

    def model(self):
        return self.deployment.datacenter_of(self.victim)[0]

    def begin(self):
        self.stranger = self.deployment.add_stranger("staging", like=self.model(), bootstrap_expect=1, retry_join=[], retry_join_wan=[])
        if acl := self.stranger.settings.get("acl"):
            self.stranger.configure(primary_datacenter=self.stranger.datacenter,
                                    acl=acl | {"tokens": acl["tokens"] | {"initial_management": MANAGER}})
        self.start_stranger()
        for agent in self.deployment.agents:
            self.stranger.must_eventually("PUT", "catalog/register", agent.external("file", FOREIGN))
        self.victim.must_eventually("PUT", f"agent/join/{self.stranger.address}{self.join_options}")

    def end(self):
        self.stranger.ask("PUT", "agent/leave", token=MANAGER, seconds=SECONDS)
        self.stranger.process.wait(SECONDS)
        self.close()


class OtherPrimary(OtherCluster):
    """The same, with the name of the primary datacenter, in the WAN pool."""

    name = "other_primary"
    roles = ["second_datacenter"]
    join_options = "?wan=1"

    def model(self):
        return self.deployment.servers[0]


FAULTS = [Clone, RecoveredCopy, OtherCluster, OtherPrimary]
