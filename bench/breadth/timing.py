"""Times a row at several sites. They take turns, because a machine's speed varies from second to second."""
import contextlib
import dataclasses
import random
import time
from collections.abc import Mapping

from bench.breadth.rows import Kind, Make, Row, Step
from bench.breadth.site import Site

SMALL, LARGE, CONSUL, CONTROL = "small", "large", "Consul", "control"
# A row whose round takes longer than this gets no more than ROUNDS_MIN.
SLOW_ROUND_SECONDS, ROUNDS_MIN = 0.6, 3
QUIET_SHARE_PER_AGENT, QUIET_SECONDS_MAX = 0.025, 20


@dataclasses.dataclass
class Turn:
    """Seconds for one operation."""
    cpu: float
    wall: float


Turns = dict[str, list[Turn]]  # By side, one for each round.


def idle_share(site: Site) -> float:
    """Waits until the agents have finished their background work, and returns the share of a core that they then use."""
    deadline = time.monotonic() + QUIET_SECONDS_MAX
    while (share := site.busy_share(0.2)) > QUIET_SHARE_PER_AGENT * len(site.agents) and time.monotonic() < deadline:
        pass
    return min(share, site.busy_share(0.2))


def take_turn(site: Site, step: Step, count: int, seconds: float, idle: float) -> Turn:
    steps, cpu, began = 0, site.cpu_seconds(), time.monotonic()
    while not steps or time.monotonic() - began < seconds:
        step()
        steps += 1
    wall = time.monotonic() - began
    time.sleep(0.002)  # A thread's time is added to the clock when it stops running.
    return Turn(max(site.cpu_seconds() - cpu - idle * wall, 1e-9) / (steps * count), wall / (steps * count))


def makers(row: Row, sites: Mapping[str, Site]) -> dict[str, Make]:
    rival = row.make if row.consul is True else row.consul
    return {side: make for side in sites if (make := rival if side == CONSUL else row.make)}


def time_once(row: Row, sites: Mapping[str, Site], idle: Mapping[str, float]) -> Turns:
    turns = {}
    for side, make in makers(row, sites).items():
        with sites[side].row:
            turns[side] = [take_turn(sites[side], make(sites[side]), row.count, 0, 0 if row.kind == Kind.IDLE else idle[side])]
        idle_share(sites[side])
    return turns


def time_row(row: Row, sites: Mapping[str, Site], idle: Mapping[str, float], rounds: int, seconds: float) -> Turns:
    if row.kind in (Kind.ONCE, Kind.LOADS, Kind.IDLE):
        return time_once(row, sites, idle)
    with contextlib.ExitStack() as stack:
        steps = {}
        for side, make in makers(row, sites).items():
            stack.enter_context(sites[side].row)
            steps[side] = make(sites[side])
            steps[side]()
        turns: Turns = {side: [] for side in [*steps, CONTROL]}
        for number in range(rounds):
            began = time.monotonic()
            # In a fixed order, one side would always follow the slowest.
            for side in random.Random(number).sample(list(turns), len(turns)):
                own = LARGE if side == CONTROL else side
                turns[side].append(take_turn(sites[own], steps[own], row.count, seconds, idle[own]))
            if number + 1 >= ROUNDS_MIN and time.monotonic() - began > SLOW_ROUND_SECONDS:
                break
    return turns
