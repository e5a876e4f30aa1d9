"""One cell: damage an agent's settings, restart it, try every listener of the cluster, and restore the agent."""
import contextlib
import json

from tests.faults.closed import cells
from tests.faults.closed.deployment import REVOKED, SECONDS
from tests.faults.closed.probes import Caller
from tests.support import until

REVOCATION_SECONDS = 20
# A request to an agent that reaches no server fails after this time.
QUICK_HOLD = {"rpc_hold_timeout": "2s"}


@contextlib.contextmanager
def damaged(cell):
    if not cell.file:
        yield
        return
    original, replacement = cell.file.read_bytes(), cell.file.with_suffix(".json")
    cell.file.unlink()
    if cell.settings == cells.DANGLING:
        replacement.symlink_to("missing")
    elif cell.settings != cells.ABSENT:
        replacement.write_text(json.dumps(cell.settings))
    try:
        yield
    finally:
        replacement.unlink(missing_ok=True)
        cell.file.write_bytes(original)


def starts(agent):
    agent.start(performance=QUICK_HOLD)
    until(lambda: not agent.running or agent.is_ready(), lambda: f"{agent.name} starts or exits\n{agent.log(30)}", SECONDS)
    if not agent.running:
        assert agent.wait_exit() == 1, agent.log(30)
    return agent.running


def gains_of_late_revocation(deployment, cell, token):
    """Deletes the token, if possible through the damaged agent. Every agent that still reaches the primary must refuse it."""
    victim, running = deployment.roles[cell.role], [agent for agent in deployment.agents if agent.running]
    if not (victim.running and deployment.revoke(token, victim) or deployment.revoke(token, deployment.first)):
        return set()
    # A mistyped primary is one that cannot be reached.
    primary = cell.settings.get("primary_datacenter", "dc1") if isinstance(cell.settings, dict) and victim.is_server else "dc1"
    connected = [agent for agent in running if deployment.reaches(agent, primary if agent.datacenter == victim.datacenter else "dc1")]
    caller = Caller("a token that was revoked after the restart", token["SecretID"], deployment.certificate)
    gains = set()

    def is_refused():
        nonlocal gains
        granted = deployment.probes.granted(connected, [caller], victim)
        gains = {(name, access) for name, access in granted if (REVOKED, access) not in deployment.intact}
        return not gains
    with contextlib.suppress(AssertionError):
        until(is_refused, "the revocation", REVOCATION_SECONDS, pause=0.3)
    return gains


def run(deployment, cell):
    """Returns what became of the agent, and the access that callers have gained. Raises if the cluster is not whole afterwards."""
    victim = deployment.roles[cell.role]
    callers, token = [*deployment.outsiders, deployment.revoked_caller()], deployment.new_token()
    if cell.role in ("leader", "follower"):
        until(lambda: deployment.offer_leadership(deployment.roles["leader"]), "the leader", SECONDS, pause=0.1)
    victim.stop()
    with damaged(cell):
        granted, outcome = set(), "refuses to start"
        if starts(victim):
            granted = deployment.probes.granted([victim], callers, victim)
            if not cell.file:
                until(lambda: deployment.reaches(victim), "the intact agent serves", SECONDS)
            outcome = "serves" if deployment.reaches(victim) else "accepts no writes"
            if cell.role == "leader" and outcome == "serves":
                deployment.offer_leadership(victim)
        granted |= deployment.probes.granted([agent for agent in deployment.agents if agent.running], callers, victim)
        gains = (granted - deployment.intact) | gains_of_late_revocation(deployment, cell, token)
        if victim.process:
            victim.stop()
    victim.start(performance={}).wait_started()
    deployment.wait_whole(victim)
    return outcome, gains
