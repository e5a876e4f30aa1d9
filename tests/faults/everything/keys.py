"""Clients of keys and locks, which use any agent for either datacenter while things fail."""
import base64
import collections
import itertools
import json
import random
import threading
import time
import traceback

from tests.support.linearizable import NEVER, Operation, is_linearizable
from .workload import OUTSIDE

CLIENTS = 3
OPERATIONS_PER_KEY = 60  # The checker's work grows fast with the length of a history.


class Keys:
    """Each client runs on a thread of its own between start() and stop()."""

    pause_seconds = 0.03

    def __init__(self, fleet, seed, report):
        self.fleet, self.report = fleet, report
        self.randoms = [random.Random(f"{seed} {client}") for client in range(CLIENTS)]
        self.counts, self.serial = collections.Counter(), itertools.count(1)
        self.histories = collections.defaultdict(list)  # By datacenter and key.
        self.turns = {1: itertools.count(), 2: itertools.count()}
        # By datacenter: from when a lock was granted until its release was sent.
        self.holds = collections.defaultdict(list)
        self.sessions, self.doubtful = {}, set()  # By client and datacenter.
        self._stop, self._threads = threading.Event(), []

    def start(self):
        self._stop.clear()
        self._threads = [threading.Thread(target=self._run, args=(i,), daemon=True) for i in range(CLIENTS)]
        for thread in self._threads:
            thread.start()

    def stop(self):
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def _run(self, client):
        chance = self.randoms[client]
        try:
            while not self._stop.wait(self.pause_seconds):
                awake = [agent for agent in self.fleet.agents if agent.awake] or self.fleet.agents
                agent, dc = chance.choice(awake), chance.choice((1, 2))
                if chance.random() < 0.3:
                    self.lock(agent, dc, client)
                else:
                    key = f"register/{next(self.turns[dc]) // OPERATIONS_PER_KEY}"
                    chance.choice((self.write, self.read))(agent, dc, key)
        except Exception:
            self.report(traceback.format_exc())

    def write(self, agent, dc, key):
        value, begun = next(self.serial), time.monotonic()
        is_done = agent.call("PUT", f"kv/{key}?dc=dc{dc}", value) == (200, True)
        self.histories[dc, key].append(Operation(True, value, begun, time.monotonic() if is_done else NEVER))
        self.counts["key write", "acknowledged" if is_done else "failed"] += 1

    def read(self, agent, dc, key):
        begun = time.monotonic()
        status, found = agent.call("GET", f"kv/{key}?consistent&dc=dc{dc}")
        if status not in (200, 404):
            return False
        value = json.loads(base64.b64decode(found[0]["Value"])) if status == 200 else None
        self.histories[dc, key].append(Operation(False, value, begun, time.monotonic()))
        self.counts["key read", "answered"] += 1
        return True

    def lock(self, agent, dc, client):
        """The session has neither checks nor a TTL, so only its client ends it."""
        own = client, dc
        if own in self.doubtful:
            # A request of unknown outcome may still arrive, so its session is not used again.
            if agent.call("PUT", f"session/destroy/{self.sessions[own]}?dc=dc{dc}")[0] == 200:
                self.doubtful.remove(own)
                del self.sessions[own]
            return
        if own not in self.sessions:
            status, made = agent.call("PUT", f"session/create?dc=dc{dc}",
                                      {"Node": OUTSIDE["Node"], "NodeChecks": [], "LockDelay": "0s"})
            if status != 200:
                return
            self.sessions[own] = made["ID"]
        session = self.sessions[own]
        status, granted = agent.call("PUT", f"kv/lock?acquire={session}&dc=dc{dc}")
        self.counts["lock", "failed" if status != 200 else "granted" if granted else "refused"] += 1
        if status == 200 and granted:
            since = time.monotonic()
            renewed = agent.call("PUT", f"session/renew/{session}?dc=dc{dc}")[0]
            self._stop.wait(0.05)
            self.holds[dc].append((since, time.monotonic(), client))
            status, released = agent.call("PUT", f"kv/lock?release={session}&dc=dc{dc}")
            if renewed == 404 or (status == 200 and not released):
                self.report(f"client {client} has lost its lock in dc{dc}, at {agent.name}")
        if status != 200:
            self.doubtful.add(own)

    def read_all(self):
        """Whether each key could be read once more, which shows a lost write."""
        return all(self.read(self.fleet.of(dc)[0], dc, key) for dc, key in list(self.histories))

    def check(self):
        for (dc, key), history in self.histories.items():
            assert is_linearizable(history), f"the history of {key} in dc{dc} is not linearizable: {history}"
        for dc, holds in self.holds.items():
            for first, second in itertools.pairwise(sorted(holds)):
                assert first[1] <= second[0], f"the lock in dc{dc} had two holders: {first} and {second}"

    def servers_agree(self):
        for dc in 1, 2:
            copies = [agent.call("GET", "kv/?recurse&stale") for agent in self.fleet.of(dc)]
            assert copies[0][0] in (200, 404) and all(each == copies[0] for each in copies), f"the keys of dc{dc} differ"
