"""What all faults have in common."""
import contextlib

SECONDS = 120  # Only ends a hang.
OLD, NEW, FOREIGN = "192.0.2.1", "192.0.2.2", "198.51.100.9"
TIMES = ["running", "restarted"]
CONFIGURATIONS = ["defaults", "everything"]

ONE_SERVER = ["only_server", "leader", "follower", "second_datacenter"]
CLIENTS = ["client_agent", "on_demand_agent"]
ONE_AGENT = [*ONE_SERVER, *CLIENTS]
ANY_SERVERS = [*ONE_SERVER, "majority", "all_servers", "primary_datacenter"]
ANY_AGENTS = [*ANY_SERVERS, *CLIENTS]


class NoFault(contextlib.ExitStack):
    """The base of all faults, and the control. Each victim has an instance; closing it must leave the victim able to stop."""

    name = "no_fault"
    group = None  # A name for several faults in the manual's table.
    roles, times, configurations = ANY_AGENTS, TIMES, CONFIGURATIONS  # Those that it can hit.
    disk_megabytes = None  # Of a disk of the victim's own.
    stops_voting = False
    ends_with_a_restart = False
    is_a_warning = False  # Whether `status` may name the symptom and still succeed, if writes are accepted.
    may_advise = ()  # Steps that would harm a working cluster, but are right here.
    leaves_the_pool = False  # Whether gossip declares the victim failed. Otherwise it never does that to any node.
    needs_history = False  # Whether remember() is called, followed by more changes.
    is_on_purpose = False  # Whether an operator has asked for the loss of data.
    lasts = 0  # Seconds for which it acts before a restart and before the checks, to give an automatic step time to do harm.

    @classmethod
    def hits(cls, role, time, configuration):
        return role in cls.roles and time in cls.times and configuration in cls.configurations

    def __init__(self, victim):
        """Before the victim's first start."""
        super().__init__()
        self.victim, self.deployment = victim, victim.deployment

    def symptom(self, restarted):
        """What `status` and `doctor` must name, or a tuple of alternatives. None if the agent need not notice the fault."""
        return None

    def observers(self):
        """The agents that must name the symptom, if they answer."""
        return [self.victim]

    def cut_off(self):
        """The agents that lose writes and fresh answers, if the cell loses these."""
        return self.deployment.datacenter_of(self.victim) if self.deployment.hits_the_quorum else self.deployment.victims

    def remember(self):
        pass

    def begin(self):
        pass

    def stop_victim(self):
        self.victim.stop()

    def start_victim(self):
        self.victim.start()

    def end(self):
        self.close()
