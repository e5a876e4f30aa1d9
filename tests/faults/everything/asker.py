"""Asks every agent for names over UDP, five times a second, and judges each answer."""
import bisect
import collections
import math
import random
import select
import socket
import threading
import time
import traceback

from tests.support import until, wire
from .fleet import EXTERNAL_ADDRESS, EXTERNAL_NAME, HANG_S, PORTS, addresses_in, addresses_of_mine, extended_error

INTERVAL_S = 0.2
# An agent that is cut off takes up to 7 s to notice it, and only then marks its answers as stale. These are 15 s of
# ticks, or longer on a busy machine.
NOTICE_TICKS = 75
OWED_MAX = 200  # Queries to one agent. However long it takes to restart, they fit in its socket.
DNSSEC_OK = 0x8000
STALE_ANSWER, STALE_NXDOMAIN, NOT_READY, PROHIBITED, NO_AUTHORITY = 3, 19, 14, 18, 22

# `is_owed`: the agent had answered in this life, so its sockets were open.
Asked = collections.namedtuple("Asked", "agent life is_owed at kind dc name instance present_since")


class Asker:
    """For use in `with`."""

    def __init__(self, fleet, instances, seed, report):
        self.fleet, self.instances, self.random, self.report = fleet, instances, random.Random(seed), report
        self.counts = collections.Counter()
        self.ticks = []  # The times of the rounds before which every agent that had started answered something.
        self._waiting = {}  # By the ID of the query.
        self._heard = {}  # By agent: its last life that has answered, and when it last did.
        # By agent and sequence of writes: when the latest write that it has shown was sent, and when it showed it.
        self._shown = {}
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

    def wait_ticks(self, count):
        end = len(self.ticks) + count
        until(lambda: len(self.ticks) >= end, "all agents answer", HANG_S + count)

    def wait_for_answers(self, before):
        """Until each query sent before that time is answered or reported. Otherwise a fault could hide its loss."""
        until(lambda: not any(asked.at <= before for asked in self._owed()), "queries are answered", 2 * HANG_S)

    def _owed(self):
        return [asked for asked in list(self._waiting.values()) if asked.is_owed and self._may_answer(asked)]

    def _may_answer(self, asked):
        return asked.agent.awake and asked.life == asked.agent.life and asked.agent.process not in self._ended

    def _has_started(self, agent, life):
        return self._heard.get(agent, (None,))[0] == life

    def _queries(self, agent, now):
        life = agent.life

        def asked(kind, dc, name, instance=None):
            return Asked(agent, life, self._has_started(agent, life), now, kind, dc, name, instance,
                         instance and instance.present_since)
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
        ident, began = 0, 0.0
        while not self._stop.is_set():
            now = time.monotonic()
            if now >= began + INTERVAL_S:
                if all(heard >= began for agent, (life, heard) in self._heard.items() if agent.awake and life == agent.life):
                    self.ticks.append(now)
                began = now
                owed = collections.Counter(asked.agent for asked in self._owed())
                for agent in self.fleet.agents:
                    self._check_alive(agent)
                    for asked in self._queries(agent, now) if agent.awake and owed[agent] < OWED_MAX else ():
                        ident = ident % 65535 + 1
                        self._waiting[ident] = asked
                        edns = wire.opt(flags=DNSSEC_OK if ident % 5 == 0 else 0)
                        self._socket.sendto(wire.query(asked.name, ident=ident, edns=edns), (agent.address, PORTS["dns"]))
                for number in [number for number, asked in self._waiting.items() if now - asked.at > HANG_S]:
                    self._on_silence(self._waiting[number])
                    del self._waiting[number]
            select.select([self._socket], [], [], 0.02)
            self._receive()

    def _check_alive(self, agent):
        process = agent.process
        if process is not None and process.poll() is not None and process is agent.process and process not in self._ended:
            self._ended.add(process)
            self.report(f"{agent.name} ended by itself with {process.returncode} ({agent.binary})")

    def _receive(self):
        while True:
            try:
                message = self._socket.recv(65535)
            except BlockingIOError:
                return
            asked = self._waiting.pop(wire.Head(message).ident, None)
            if asked is None or asked.life != asked.agent.life:
                continue
            self._heard[asked.agent] = asked.life, time.monotonic()
            if why := self._judge(message, asked):
                self.report(f"{asked.agent.name} {asked.name}: {why}")

    def _on_silence(self, asked):
        if self._may_answer(asked) and (asked.is_owed or not self._has_started(asked.agent, asked.life)):
            self.report(f"{asked.agent.name} {asked.name}: no answer to a query of {time.monotonic() - asked.at:.0f} s ago")

    def _is_overtaken(self, asked, address):
        """Whether the agent has shown a write that must have been applied after this address was replaced."""
        instance, agent = asked.instance, asked.agent
        # A replica applies the writes to its catalog in order. Elsewhere each name is fetched on its own.
        in_order = instance.owner is None and instance.dc == agent.dc and not agent.on_demand
        outdated_after = {instance: instance.sent_at[address]}
        if in_order:
            outdated_after[instance.dc] = instance.replaced_at.get(address, math.inf)
        is_overtaken = False
        for sequence, limit in outdated_after.items():
            sent, shown = self._shown.get((agent, sequence), (0, 0))
            is_overtaken |= sent > limit and shown < asked.at and self.fleet.was_calm(shown)
            if instance.sent_at[address] > sent:
                self._shown[agent, sequence] = instance.sent_at[address], time.monotonic()
        return is_overtaken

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
            lacks_token = error == PROHIBITED and self.fleet.tokens.were_replaced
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
            if len(addresses) > 1 or min(addresses) not in instance.sent_at:
                return f"{seen}, which was never written"
            return f"{seen}, after it has shown a later write" if self._is_overtaken(asked, min(addresses)) else None
        since = asked.present_since
        is_present = since is not None and since == instance.present_since and \
            bisect.bisect(self.ticks, asked.at) - bisect.bisect(self.ticks, since) > NOTICE_TICKS
        is_healthy = instance.owner is None or calm
        if is_present and is_healthy and error not in (STALE_ANSWER, STALE_NXDOMAIN):
            return f"{seen}, {asked.at - since:.0f} s after it was acknowledged"
        return None
