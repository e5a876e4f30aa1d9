"""Servers that are down or stalled, and data directories that are empty or older."""
import shutil
import signal

from tests.faults.failures.base import ANY_SERVERS, ONE_SERVER, SECONDS, NoFault
from tests.support import until


class Down(NoFault):
    """The victim cannot be restarted meanwhile, so all other agents are."""

    name = "down"
    roles = ANY_SERVERS
    stops_voting = leaves_the_pool = is_a_warning = True

    @property
    def may_advise(self):
        return ["force-leave", *(["raft recover"] if self.deployment.hits_the_quorum else [])]

    def symptom(self, restarted):
        return self.victim.name, f"{self.victim.address}:"

    def observers(self):
        return self.deployment.datacenter_of(self.victim)

    def _survivors(self):
        is_first = self.victim is self.deployment.victims[0]
        return [agent for agent in self.deployment.agents if is_first and agent not in self.deployment.victims]

    def begin(self):
        self.victim.kill()

    def stop_victim(self):
        for agent in self._survivors():
            agent.stop()

    def start_victim(self):
        for agent in self._survivors():
            agent.start()

    def end(self):
        self.victim.start()


class Stalled(Down):
    name = "stalled"

    def begin(self):
        self.victim.signal(signal.SIGSTOP)

    def end(self):
        self.victim.signal(signal.SIGCONT)


class EmptyDataDirectory(NoFault):
    """Without a quorum, the operator follows the recovery guide."""

    name = "empty_data_directory"
    times = ["restarted"]
    lasts = 5

    @property
    def may_advise(self):
        return ["raft recover", "force-leave"] if self.deployment.role == "majority" else []

    def symptom(self, restarted):
        return ("without data", self.deployment.servers[-1].name) if self.deployment.role == "majority" else None

    def stop_victim(self):
        self.victim.kill()
        shutil.rmtree(self.victim.data_dir)

    def end(self):
        if self.deployment.role == "majority" and self.victim is self.deployment.victims[0]:
            survivor = self.deployment.servers[-1]
            survivor.stop()
            survivor.recover()
            survivor.start()


class NewServers(EmptyDataDirectory):
    """All victims are replaced at once, by machines with other names and addresses."""

    name = "new_servers"
    roles = [role for role in ANY_SERVERS if role not in ("leader", "follower")]
    leaves_the_pool = True

    @property
    def may_advise(self):
        return [*super().may_advise, "force-leave"]

    def stop_victim(self):
        super().stop_victim()
        self.deployment.move(self.victim)


class RollingReplacement(NoFault):
    """Each victim is replaced by a new machine as soon as the one before is ready."""

    name = "rolling_replacement"
    roles = ["leader", "follower", "majority", "all_servers"]
    leaves_the_pool = True
    may_advise = ["force-leave"]

    def begin(self):
        self.victim.kill()
        shutil.rmtree(self.victim.data_dir)
        self.deployment.move(self.victim)
        self.victim.start()
        until(lambda: self.victim.ask("GET", "status/ready").status == 200, f"{self.victim.name} is ready", SECONDS, pause=0.1)


class OlderDataDirectory(NoFault):
    """The machine is rolled back to an image of its disk."""

    name = "older_data_directory"
    times = ["restarted"]
    needs_history = True
    lasts = 5

    def __init__(self, victim):
        super().__init__(victim)
        if self.deployment.role == "majority":  # The server that has everything is the last to start an election.
            self.deployment.servers[-1].configure(performance={"raft_multiplier": 10})

    def remember(self):
        self.image = self.victim.copy_data(self.victim.folder / "image")

    def stop_victim(self):
        self.victim.kill()
        shutil.rmtree(self.victim.data_dir)
        self.image.rename(self.victim.data_dir)


class OlderSnapshot(NoFault):
    """An operator restores it. With everything on, it has older signing keys."""

    name = "older_snapshot"
    roles = [*ONE_SERVER, "primary_datacenter"]
    needs_history = is_on_purpose = True
    lasts = 5

    def remember(self):
        self.snapshot = self.victim.must_eventually("GET", "snapshot").body

    def begin(self):
        self.victim.must_eventually("PUT", "snapshot", self.snapshot)


FAULTS = [Down, Stalled, EmptyDataDirectory, NewServers, RollingReplacement, OlderDataDirectory, OlderSnapshot]
