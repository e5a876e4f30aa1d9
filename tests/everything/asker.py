"""Asks every agent for names over UDP, five times a second, and judges each answer."""
import collections
import random
import select
import socket
import threading
import time
import traceback

from tests.support import wire
from .fleet import ADDED, EXTERNAL_ADDRESS, EXTERNAL_NAME, PORTS, addresses_in, addresses_of_mine, extended_error

INTERVAL_S = 0.2
ANSWER_S = 8.0  # A query is unanswered after that.
SILENT_S = 60.0  # An agent has started after that, however busy the machine.
# An agent that is cut off takes up to 7 s to notice it, and only then marks its answers as stale.
NOTICE_S = 15.0
SPREAD_S = 2.0  # While nothing fails, every agent knows a write after that.
DNSSEC_OK = 0x8000
STALE_ANSWER, STALE_NXDOMAIN, NOT_READY, PROHIBITED, NO_AUTHORITY = 3, 19, 14, 18, 22

Asked = collections.namedtuple("Asked", "agent life at kind dc name instance present_since")


class Asker:
    """For use in `with`."""

    def __init__(self, fleet, instances, seed, report):
        self.fleet, self.instances, self.random, self.report = fleet, instances, random.Random(seed), report
        self.counts = collections.Counter()
        self._heard = {}  # By agent: its last life that has answered, and when it first did.
        self._ended = set()
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 21)
        self._socket.setblocking(False)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *unused):
        self._stop.set()
        self._thread.join()
        self._socket.close()

    def _queries(self, agent, now):
        def asked(kind, dc, name, instance=None):
            return Asked(agent, agent.life, now, kind, dc, name, instance, instance and instance.present_since)
        for instance in self.random.sample(self.instances, 3):
            yield asked(instance.way, instance.dc, instance.qname, instance)
        dc = self.random.choice((1, 2))
        suffix = "consul" if dc == agent.dc and self.random.random() < 0.5 else f"dc{dc}.consul"
        yield asked("mine", dc, f"mine.service.{suffix}")
        yield asked("none", dc, f"none.service.{suffix}")
        yield asked("external", agent.dc, EXTERNAL_NAME)

    def _run(self):
        try:
            self._ask()
        except Exception:
            self.report(traceback.format_exc())

    def _ask(self):
        waiting, ident, due = {}, 0, time.monotonic()
        while not self._stop.is_set():
            now = time.monotonic()
            if now >= due:
                due = now + INTERVAL_S
                for agent in self.fleet.agents:
                    self._check_alive(agent)
                    # One that was paused needs a moment to see that time has passed.
                    for asked in self._queries(agent, now) if agent.awake and now - agent.life_began > 0.3 else ():
                        ident = ident % 65535 + 1
                        waiting[ident] = asked
                        # The client that joins later gets its DNSSEC keys some seconds after its catalog.
                        edns = wire.opt(flags=DNSSEC_OK if ident % 5 == 0 and agent.number != ADDED else 0)
                        self._socket.sendto(wire.query(asked.name, ident=ident, edns=edns), (agent.address, PORTS["dns"]))
            select.select([self._socket], [], [], 0.02)
            self._receive(waiting)
            for number in [number for number, asked in waiting.items() if now - asked.at > ANSWER_S]:
                self._on_silence(waiting.pop(number))

    def _check_alive(self, agent):
        process = agent.process
        if process is not None and process.poll() is not None and process is agent.process and process not in self._ended:
            self._ended.add(process)
            self.report(f"{agent.name} ended by itself with {process.returncode} ({agent.binary})")

    def _receive(self, waiting):
        while True:
            try:
                message = self._socket.recv(65535)
            except BlockingIOError:
                return
            asked = waiting.pop(wire.Head(message).ident, None)
            if asked is None or asked.life != asked.agent.life:
                continue
            if self._heard.get(asked.agent, (None,))[0] != asked.life:
                self._heard[asked.agent] = asked.life, time.monotonic()
            if why := self._judge(message, asked):
                self.report(f"{asked.agent.name} {asked.name}: {why}")

    def _on_silence(self, asked):
        agent = asked.agent
        life, first = self._heard.get(agent, (None, 0))
        # What was asked before its first answer may have come while it was starting.
        had_started = life == asked.life and asked.at > first or asked.at - agent.life_began > SILENT_S
        # During a restart in its process, the first answer may be from before the restart.
        if not agent.restarting and asked.life == agent.life and had_started:
            self.report(f"{agent.name} {asked.name}: no answer")

    def _judge(self, message, asked):
        """What is wrong with the answer, if anything."""
        rcode, error, addresses = wire.Head(message).rcode, extended_error(message), addresses_in(message)
        self.counts[asked.kind, rcode, error] += 1
        seen = f"RCODE {rcode}, EDE {error}, {addresses or 'no addresses'}"
        calm = self.fleet.was_calm(asked.at)
        if asked.kind == "external":
            return None if addresses == {EXTERNAL_ADDRESS} else seen
        if rcode == wire.SERVFAIL:
            # An agent that was killed may start from a catalog that is older than its token.
            lacks_token = error == PROHIBITED and (self.fleet.tokens.were_replaced or asked.agent.is_old)
            return None if not calm and (error in (NOT_READY, NO_AUTHORITY) or lacks_token) else seen
        if rcode != (wire.NOERROR if addresses else wire.NXDOMAIN):
            return seen
        if asked.kind == "none":
            return seen if addresses else None
        if asked.kind == "mine":
            right = addresses_of_mine(asked.dc)
            return seen if not addresses <= right or calm and addresses != right else None
        instance = asked.instance
        if addresses:
            if len(addresses) > 1 or not addresses <= instance.ever:
                return f"{seen}, which was never written"
            age = asked.at - instance.replaced_at.get(min(addresses), asked.at)
            is_late = age > SPREAD_S and self.fleet.was_calm(asked.at - SPREAD_S)
            return f"{seen}, which was replaced {age:.0f} s before" if is_late else None
        since = asked.present_since
        is_present = since is not None and since == instance.present_since and asked.at > since + NOTICE_S
        is_healthy = instance.owner is None or calm
        # Version 50b9580 denies names while it catches up, and so may those who ask it.
        is_promised = not any(agent.is_old for agent in self.fleet.agents) or calm
        if is_present and is_healthy and is_promised and error not in (STALE_ANSWER, STALE_NXDOMAIN):
            return f"{seen}, {asked.at - since:.0f} s after it was acknowledged"
        return None
