"""What Registration and Watcher share: a thread that keeps a stream open to the first agent that works."""
import abc
import atexit
import dataclasses
import inspect
import logging
import os
import random
import threading
import time
from collections.abc import Callable
from typing import Any, TypeVar

import grpc

from . import _agents, _process
from ._messages import PACKAGE, Message
from ._types import Error

Code = grpc.StatusCode
Self = TypeVar("Self", bound="Failover")
Value = TypeVar("Value")
LOG = logging.getLogger("pharos_client")

# In seconds.
BACKOFF_MIN, BACKOFF_MAX = 0.05, 1.0
PROBE_INTERVAL, PROBE_TIMEOUT = 1.0, 2.0
RESPONSE_TIMEOUT = 20.0  # For the first response of a stream.
AVOID_AFTER_REFUSAL = 5.0
UWSGI_START_TIMEOUT, UWSGI_SETTLE_TIME = 3.0, 0.05

SERVING = b"\x08\x01"  # An encoded grpc.health.v1.HealthCheckResponse.


@dataclasses.dataclass
class Stream:
    """One attempt at one agent."""

    agent: int  # An index into the addresses.
    call: Any = None
    established: bool = False
    cut_off: bool = False
    timed_out: bool = False
    move_to: int | None = None  # Set if it was canceled in favor of another agent.
    ended: threading.Event = dataclasses.field(default_factory=threading.Event)


def check_callback(name: str, callback: object) -> None:
    if callback is not None and (not callable(callback) or inspect.iscoroutinefunction(callback)):
        raise TypeError(f"{name} is {callback!r}; expected a function that is not async. With asyncio, pass one that "
                        "calls loop.call_soon_threadsafe()")


class Failover(abc.ABC):
    def __init__(self, service: str, agents: _agents.Agents | None, on_error: Callable[[Error], object] | None) -> None:
        if not isinstance(agents, _agents.Agents | None):
            raise TypeError(f"agents is a {type(agents).__name__}; expected Agents(addresses=...)")
        check_callback("on_error", on_error)
        self._service = f"{PACKAGE}.{service}"
        self._agents = agents or _agents.Agents()
        self._addresses = _agents.addresses(self._agents)
        self._on_error = on_error or (lambda error: LOG.warning("%s: %s", self._service, error))
        self._pid = os.getpid()
        self._has_gevent = _process.uses_gevent()
        self._closing = threading.Event()
        self._thread = threading.Thread(target=self._run_and_leave, name="pharos", daemon=True)
        self._avoid_until = [0.0] * len(self._addresses)
        self._reported: dict[int, object] = {}  # The last failure of each agent.
        self._changed = threading.Condition()  # Guards what follows, and the state of subclasses.
        self._stream = Stream(0)
        self._error: Error | None = Error(Code.UNAVAILABLE, "no agent has responded yet")
        self._final: Error | None = None

    @abc.abstractmethod
    def _start_call(self, stream: Stream, channel: grpc.Channel, metadata: _agents.Metadata) -> Any:
        """Returns the call, which is an iterator of responses."""

    @abc.abstractmethod
    def _receive(self, stream: Stream, response: Message) -> None:
        """Handles any response but the agent's state. Raising an Error ends the stream."""

    @abc.abstractmethod
    def _stream_ended(self, stream: Stream, error: Error) -> bool:
        """Returns whether the error is final. Called with the lock held."""

    def _tick(self) -> None:
        """Called about once a second while there is a stream."""

    def _release(self) -> None:
        """Called by close() before it cancels the stream."""

    def close(self) -> None:
        """Ends the stream. No callback runs after this returns, unless a callback is the caller."""
        if os.getpid() != self._pid:
            return
        atexit.unregister(self.close)
        self._closing.set()
        self._release()
        with self._changed:
            self._error = self._final = Error(Code.CANCELLED, "closed")
            self._changed.notify_all()
            if self._stream.call:
                self._stream.call.cancel()
        if threading.current_thread() is not self._thread:
            self._thread.join()

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, *unused: object) -> None:
        self.close()

    def _start(self) -> None:
        _process.enter(self)
        self._thread.start()
        atexit.register(self.close)
        if warning := _process.uwsgi_warning():
            LOG.warning("%s", warning)
            # The threads run while this one waits, and are idle by the time of the fork.
            with self._changed:
                self._changed.wait_for(lambda: self._final or self._stream.established, UWSGI_START_TIMEOUT)
            time.sleep(UWSGI_SETTLE_TIME)

    def _lock(self) -> threading.Condition:
        """For public methods. A forked child has the state, but not the thread that updates it."""
        if os.getpid() != self._pid:
            raise Error(Code.FAILED_PRECONDITION, "this process was forked; create the object after the fork, and none "
                        "before it (Gunicorn: without --preload; uWSGI: with --lazy-apps)")
        return self._changed

    def _status(self) -> Error | None:
        return self._final or self._error

    @property
    def error(self) -> Error | None:
        """Why the instances are not held, or why the list is stale."""
        try:
            with self._lock():
                return self._status()
        except Error as error:
            return error

    def _wait_for(self, done: Callable[[], object], timeout: float | None) -> None:
        """Call with the lock held."""
        if not self._changed.wait_for(lambda: self._final or done(), timeout):
            raise Error(Code.DEADLINE_EXCEEDED, f"timed out: {self._status() or 'the agent has not responded yet'}")
        if self._final:
            raise Error(self._final.code, self._final.message)

    def _notify(self, callback: Callable[[Value], object], value: Value) -> None:
        """Call without the lock."""
        try:
            if not self._closing.is_set():
                callback(value)
        except BaseException:  # Even sys.exit() would end only this thread, and leave a list that looks current.
            LOG.exception("a callback failed")

    def _establish(self, stream: Stream) -> None:
        """Call with the lock held."""
        if not stream.established:
            stream.established, self._error = True, None
            self._reported.pop(stream.agent, None)
        self._changed.notify_all()

    def _run_and_leave(self) -> None:
        try:
            self._run()
        finally:
            with self._changed:
                self._stream.call = None  # gRPC stops its threads with its last object, and a fork is safe again.
            _process.leave(self)

    def _run(self) -> None:
        agent, backoff = 0, BACKOFF_MIN
        refusals: dict[int, Error] = {}  # By agent. They explain more than another agent's being down.
        while not self._closing.is_set():
            stream, began = Stream(agent), time.monotonic()
            cause = self._follow(stream)
            error = Error(cause.code, f"{self._addresses[agent]}: {cause.message}")
            if stream.established:
                refusals.clear()
            refusals.pop(agent, None)
            if not stream.established and error.code != Code.UNAVAILABLE:
                refusals[agent] = error
                self._avoid_until[agent] = time.monotonic() + AVOID_AFTER_REFUSAL
            with self._changed:
                stream.ended.set()
                self._error = refusals[min(refusals)] if refusals else error
                if self._stream_ended(stream, error):
                    self._final = self._final or error
                self._changed.notify_all()
            if stream.move_to is not None:
                agent = stream.move_to
                continue
            # The text of a connection error varies from attempt to attempt.
            kind = error.code if error.code == Code.UNAVAILABLE else error.message
            if self._reported.get(agent) != kind:
                self._reported[agent] = kind
                self._notify(self._on_error, error)
            if self._final:
                return
            if stream.established and time.monotonic() - began > BACKOFF_MAX:
                backoff = BACKOFF_MIN
            self._closing.wait(random.uniform(backoff / 2, backoff))
            agent, backoff = (agent + 1) % len(self._addresses), min(2 * backoff, BACKOFF_MAX)

    def _follow(self, stream: Stream) -> Error:
        """Runs a stream, and returns why it ended."""
        try:
            _process.check_threads(self._has_gevent)
            with _agents.open_channel(self._agents, self._addresses[stream.agent]) as channel:
                call = self._start_call(stream, channel, _agents.metadata(self._agents))
                with self._changed:
                    stream.call, self._stream = call, stream
                    if self._closing.is_set():
                        call.cancel()
                threading.Thread(target=self._supervise, args=(stream,), name="pharos-probe", daemon=True).start()
                for response in call:
                    if response.HasField("agent_state"):
                        self._set_agent_state(stream, response.agent_state)
                    else:
                        self._receive(stream, response)
            return Error(Code.UNAVAILABLE, "the agent ended the stream")
        except Error as error:
            return error
        except grpc.RpcError as error:
            error.__traceback__ = None  # It is the call itself, which this cycle would keep alive.
            if stream.move_to is not None:
                return Error(Code.UNAVAILABLE, f"moving to {self._addresses[stream.move_to]}")
            if stream.timed_out:
                return Error(Code.UNAVAILABLE, f"no response within {RESPONSE_TIMEOUT:.0f} s")
            return Error(error.code(), error.details())

    def _set_agent_state(self, stream: Stream, state: Message) -> None:
        # A reason alone means that the watched datacenter is unreachable. Another agent would not help.
        reason = f"the agent is cut off: {state.reason}" if state.cut_off else state.reason
        error = Error(Code.UNAVAILABLE, f"{self._addresses[stream.agent]}: {reason}") if reason else None
        with self._changed:
            stream.cut_off, self._error = state.cut_off, error
            self._changed.notify_all()
        if error:
            self._notify(self._on_error, error)

    def _supervise(self, stream: Stream) -> None:
        """Cancels the stream if it gets no response, or if there is a better agent."""
        deadline = time.monotonic() + RESPONSE_TIMEOUT
        while not stream.ended.wait(PROBE_INTERVAL * random.uniform(0.75, 1.25)):
            self._tick()
            better = self._better_agent(stream)
            with self._changed:
                if stream.ended.is_set():
                    return
                stream.move_to, stream.timed_out = better, not stream.established and time.monotonic() > deadline
                if better is not None or stream.timed_out:
                    stream.call.cancel()
                    return

    def _better_agent(self, stream: Stream) -> int | None:
        if len(self._addresses) == 1:
            return None
        if stream.established and not stream.cut_off:
            return 0 if stream.agent != 0 and self._is_serving(0) else None
        if not stream.established and self._is_serving(stream.agent):
            return None  # It is only slow.
        others = (agent for agent in range(len(self._addresses)) if agent != stream.agent)
        better = next(filter(self._is_serving, others), None)
        return None if stream.established and not stream.cut_off else better

    def _is_serving(self, agent: int) -> bool:
        if time.monotonic() < self._avoid_until[agent]:
            return False
        request = bytes([0x0A, len(self._service)]) + self._service.encode()  # A HealthCheckRequest.
        try:
            with _agents.open_channel(self._agents, self._addresses[agent]) as channel:
                check = channel.unary_unary("/grpc.health.v1.Health/Check")
                return bool(check(request, timeout=PROBE_TIMEOUT, metadata=_agents.metadata(self._agents)) == SERVING)
        except (Error, grpc.RpcError):
            return False
