"""Files of checks and watches that hang."""
from tests.faults.failures.base import ONE_AGENT, SECONDS, NoFault
from tests.support import hanging_files, until
from tests.support.secured import MANAGER


class CheckFault(NoFault):
    """The check belongs to a service of its own, as a node's check would take all services out of DNS."""

    roles = ONE_AGENT
    output = None  # While the file hangs.

    def shows(self):
        return self.output in self.victim.get("agent/checks", MANAGER)["service:hanging"]["Output"]

    def add_check(self, **check):
        self.victim.must_eventually("PUT", "agent/service/register", {"name": "hanging", "check": {"interval": "1s", "timeout": "1s", **check}})
        until(self.shows, "the check times out", SECONDS, pause=0.2)

    def end(self):
        self.close()
        until(lambda: not self.shows(), "the check runs again", SECONDS, pause=0.2)
        self.victim.must_eventually("PUT", "agent/service/deregister/hanging")


class HangingScript(CheckFault):
    """It is also the handler of a watch."""

    name = "hanging_script"
    output = "did not start"

    def __init__(self, victim):
        super().__init__(victim)
        self.script = hanging_files.script(victim.folder / "script")
        victim.configure(enable_script_checks=True, watches=[{"type": "services", "token": MANAGER, "args": [str(self.script)]}])

    def begin(self):
        self.enter_context(hanging_files.leased(self.script))
        self.add_check(args=[str(self.script)])


class HangingSystemCas(CheckFault):
    name = "hanging_system_cas"
    output = "timed out reading"

    def __init__(self, victim):
        super().__init__(victim)
        self.bundle = victim.folder / "bundle.pem"
        self.bundle.touch()
        victim.env = {"SSL_CERT_FILE": str(self.bundle)}

    def begin(self):
        self.enter_context(hanging_files.replaced_by_a_pipe(self.bundle))
        self.add_check(http="https://{}:{}/".format(*self.deployment.checked_port.getsockname()))


FAULTS = [HangingScript, HangingSystemCas]
