"""What goes wrong, and what operators do to a running cluster. A new feature adds its own to KINDS."""
import signal
import threading

from tests import support
from tests.support import until
from tests.support.wall_clock import HOUR
from .fleet import HANG_S


class Faults:
    """Each kind returns what it did, or None if this kind of run lacks it. The seed alone decides the
    sequence, as no choice depends on what an agent answers, or when."""

    KINDS = ["cut_wan", "cut", "pause", "kill", "stop", "kill_servers", "start", "start", "restart", "reload",
             "reload_restart", "fill_disk", "rotate_certificates", "swap", "step_clock", "step_clock"]
    ROUNDS_PER_DECK = 2  # Half a deck leaves some agents awake, so every kind is possible.

    def __init__(self, fleet, random, old_binary):
        self.fleet, self.random, self.old_binary = fleet, random, old_binary
        self.deck, self.direction = [], random.choice((-1, 1))

    def draw_round(self):
        """Returns the next faults as functions. Every kind has its turn before any has a second one."""
        if not self.deck:
            kinds = self.random.sample(self.KINDS, len(self.KINDS))
            self.deck = [kinds[i::self.ROUNDS_PER_DECK] for i in range(self.ROUNDS_PER_DECK)]
        return [getattr(self, kind) for kind in self.deck.pop()]

    def heal(self):
        self.fleet.set_wan(True)
        self.fleet.clock.set(0)
        for agent in self.fleet.agents:
            if agent.cut:
                agent.set_cut(False)
            if agent.paused:
                agent.set_paused(False)
            if agent.disk_full:
                agent.set_disk_full(False)
            if not agent.running:
                agent.start()

    def _do(self, action, text, fits=lambda agent: True):
        agents = [agent for agent in self.fleet.agents if agent.awake and fits(agent)]
        if not agents:
            return None
        agent = self.random.choice(agents)
        action(agent)
        return f"{agent.name} {text}"

    def _end_under_load(self, action, text):
        """Requests that cross threads are under way while the agent ends."""
        def under_load(agent):
            done = threading.Event()

            def ask(path):
                while not done.is_set():
                    if agent.call("GET", path, seconds=1)[0] != 200:
                        done.wait(0.02)
            askers = [threading.Thread(target=ask, args=(path,))
                      for path in ("agent/self", "dns/explain?name=fixed.service.consul") * 2]
            for asker in askers:
                asker.start()
            try:
                action(agent)
            finally:
                done.set()
                for asker in askers:
                    asker.join()
        return self._do(under_load, text)

    def cut_wan(self):
        self.fleet.set_wan(not self.fleet.wan)
        return f"the WAN is {'healed' if self.fleet.wan else 'cut'}"

    def cut(self):
        return self._do(lambda agent: agent.set_cut(True), "is cut off", lambda agent: not agent.cut)

    def pause(self):
        return self._do(lambda agent: agent.set_paused(True), "is paused")

    def kill(self):
        return self._do(lambda agent: agent.kill(), "is killed")

    def stop(self):
        return self._end_under_load(lambda agent: agent.stop(), "is stopped")

    def kill_servers(self):
        dc = self.random.choice((1, 2))
        for agent in self.fleet.of(dc):
            if agent.is_server and agent.running:
                agent.kill()
        return f"all servers of dc{dc} are killed"

    def start(self):
        dead = [agent for agent in self.fleet.agents if not agent.running]
        if not dead:
            return self.restart()
        agent = self.random.choice(dead)
        agent.start()
        return f"{agent.name} is started"

    def restart(self):
        return self._do(lambda agent: (agent.kill(), agent.start()), "is killed and started")

    def reload(self):
        return self._do(lambda agent: agent.call("PUT", "agent/reload"), "is reloaded")

    def reload_restart(self):
        def restart(agent):
            starts = until(agent.count_starts, f"{agent.name} has started", HANG_S, pause=0.2)
            # An agent that has no tokens yet refuses the request.
            if agent.call("PUT", "agent/reload?restart", seconds=HANG_S)[0] != 200:
                agent.signal(signal.SIGUSR2)
            until(lambda: agent.process.poll() is not None or agent.count_starts() > starts, f"{agent.name} is back",
                  HANG_S, pause=0.2)
        return self._end_under_load(restart, "is restarted in its process")

    def fill_disk(self):
        return self._do(lambda agent: agent.set_disk_full(True), "has a full disk", lambda agent: not agent.disk_full)

    def rotate_certificates(self):
        with self.fleet.rotation:
            self.fleet.certificates.issuer.renew()
            for agent in self.fleet.agents:
                self.fleet.certificates.install(agent)
        for agent in self.fleet.agents:
            if agent.awake:
                agent.call("PUT", "agent/reload")
        return "all certificates are replaced"

    def step_clock(self):
        """Of all agents, in each direction by turns. Healing steps it again, to the true time."""
        if not self.fleet.steps_clock:
            return None
        self.direction = -self.direction
        hours = self.random.randrange(2, 6) * self.direction
        self.fleet.clock.set(hours * HOUR)
        return f"the wall clock is stepped to {hours:+} hours"

    def swap(self):
        def swap(agent):
            agent.stop()
            agent.binary = support.PHAROS if agent.binary == self.old_binary else self.old_binary
            agent.start()
        return self.old_binary and self._do(swap, "runs the other version")
