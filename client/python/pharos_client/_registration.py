"""Keeps instances registered."""
import queue
import threading
from collections.abc import Callable
from typing import Any

import grpc

from . import _agents, _messages, _process
from ._failover import Code, Failover, Stream
from ._lease import Entry, Lease
from ._machine import container_id, machine_addresses
from ._messages import Message
from ._types import Error, Health, InstanceSpec, tag_list

RELEASE_TIMEOUT = 1.0
REMOTE_GRACE_MIN = 1.0  # Keeps the instances in DNS while they move back to the first agent.
# An agent would end the stream on a larger message.
SPEC_BYTES_MAX, OUTPUT_BYTES_MAX = 4 << 20, 1 << 20
REFUSALS = {Code.INVALID_ARGUMENT, Code.ALREADY_EXISTS, Code.PERMISSION_DENIED, Code.RESOURCE_EXHAUSTED}


def _entry(instance: InstanceSpec) -> tuple[str, Entry]:
    spec = _messages.InstanceSpec(
        id=instance.id, service=instance.service, port=instance.port, address=instance.address,
        tags=tag_list(instance.tags), meta=dict(instance.meta),
        weights={"passing": instance.weight, "warning": instance.warning_weight},
        locality={"region": instance.region, "zone": instance.zone} if instance.region or instance.zone else None)
    if spec.ByteSize() > SPEC_BYTES_MAX:
        raise ValueError(f"the instance has {spec.ByteSize()} bytes; expected at most {SPEC_BYTES_MAX}")
    return (instance.id or instance.service).lower(), Entry(spec, Health(instance.health))


class Registration(Failover):
    """Keeps the instances in DNS until close() or the end of the process. Any thread may call it.

    `grace` is how many seconds they stay after the connection is lost, and `ttl` how many a restarted agent waits for
    this program (0: the agent's default). `on_error` runs on the registration's thread; by default, errors are logged.
    """

    def __init__(self, *instances: InstanceSpec, agents: _agents.Agents | None = None, grace: float = 0, ttl: float = 0,
                 on_error: Callable[[Error], object] | None = None) -> None:
        super().__init__("Registration", agents, on_error)
        if not (0 <= grace <= 86400 and 0 <= ttl <= 86400):
            raise ValueError(f"grace is {grace} and ttl is {ttl}; expected 0 to 86400 seconds")
        self._grace, self._ttl = grace, ttl
        self._lease = Lease(list(map(_entry, instances)))
        self._lease_ids: dict[int, str] = {}  # By agent.
        self._one_by_one: set[int] = set()  # Agents that refused the instances as a whole.
        self._stated_address = _agents.service_address()
        self._container_id = "" if self._stated_address else container_id()
        self._home_address = ""
        self._maintenance: Message = {}  # The last report of any agent.
        self._requests: queue.SimpleQueue[Message | None] = _process.new_queue()
        self._open = False
        self._refused: Error | None = None
        self._start()

    @property
    def held(self) -> bool:
        """Whether an agent that is in contact with its cluster holds all the instances."""
        return self.error is None

    def wait(self, timeout: float | None = None) -> None:
        """Waits until DNS reflects every change so far. Raises Error on a timeout, and once after a refused change."""
        with self._lock():
            self._wait_for(lambda: not self._status() and self._lease.settled(), timeout)
            refused, self._refused = self._refused, None
        if refused:
            raise refused

    def set(self, instance: InstanceSpec) -> None:
        """Adds an instance, or replaces the one with its ID."""
        with self._lock():
            self._lease.replace(*_entry(instance))
            self._send_next()

    def remove(self, id: str) -> None:
        with self._lock():
            for key in self._lease.keys_of(id):
                self._lease.remove(key)
            self._send_next()

    def set_health(self, id: str, health: Health, output: str = "") -> None:
        """Raises KeyError if there is no such instance."""
        output = output.encode(errors="replace")[:OUTPUT_BYTES_MAX].decode(errors="ignore")
        with self._lock():
            for key in self._lease.keys_of(id):
                self._lease.put(key, Entry(self._lease.wanted[key].spec, Health(health), output))
            self._send_next()

    def _status(self) -> Error | None:
        error = super()._status() or next(iter(self._lease.missing.values()), None)
        return error or (Error(Code.UNAVAILABLE, "not all instances are registered yet") if self._lease.unsent() else None)

    def _send_next(self) -> None:
        if self._open and not self._closing.is_set() and (request := self._lease.next_request()):
            self._requests.put(request)
        self._changed.notify_all()

    def _start_call(self, stream: Stream, channel: grpc.Channel, metadata: _agents.Metadata) -> Any:
        fallback = stream.agent != 0
        own = (self._home_address if fallback else "") or _agents.local_address(self._addresses[stream.agent])
        address = self._stated_address or (own if fallback else "")
        with self._changed:
            if not self._home_address:
                self._lease.sibling_address, self._lease.sibling_origin = address, address or own
            empty = stream.agent in self._one_by_one
            self._requests = _process.new_queue()
            self._requests.put(_messages.HoldRequest(open={
                "lease_id": "" if empty else self._lease_ids.get(stream.agent, ""), "ttl_ms": round(1000 * self._ttl),
                "grace_ms": round(1000 * max(self._grace, REMOTE_GRACE_MIN if fallback else 0)),
                "instances": self._lease.open(address, empty), "container_id": self._container_id,
                "holder_address": "" if fallback and (self._stated_address or self._home_address) else own,
                "report_agent_state": True, "maintenance": self._maintenance, "fallback": fallback,
                "machine_addresses": [] if fallback else machine_addresses()}))
        hold = channel.stream_stream(f"/{self._service}/Hold", _messages.HoldRequest.SerializeToString,
                                     _messages.HoldResponse.FromString)
        return hold(iter(self._requests.get, None), metadata=metadata)

    def _receive(self, stream: Stream, response: Message) -> None:
        if response.HasField("maintenance"):
            self._maintenance = response.maintenance
            self._home_address = response.maintenance.node_address or self._home_address
            return
        error = None
        if response.HasField("error"):
            error = Error(next((code for code in Code if code.value[0] == response.error.code), Code.UNKNOWN),
                          response.error.message)
            if error.code == Code.UNAVAILABLE:
                raise error  # The next stream repeats the change.
        with self._changed:
            if response.HasField("opened"):
                self._lease_ids[stream.agent] = response.opened.lease_id
                self._one_by_one.discard(stream.agent)
                if stream.agent == 0:
                    self._home_address = response.opened.node_address
                self._lease.sibling_address = self._lease.sibling_address or response.opened.node_address
                self._open = True
                self._establish(stream)
            elif not self._closing.is_set():
                error = self._lease.answer(error)
                if error and error not in self._lease.missing.values():
                    self._refused = error
            self._send_next()
        if error:
            self._notify(self._on_error, error)

    def _stream_ended(self, stream: Stream, error: Error) -> bool:
        self._open = False
        self._requests.put(None)
        if error.code in REFUSALS and len(self._lease.wanted) > 1 and not stream.established:
            self._one_by_one.add(stream.agent)
        return error.code == Code.ABORTED or (error.code == Code.INVALID_ARGUMENT and not self._lease_ids)

    def _tick(self) -> None:
        with self._changed:
            self._lease.retry_missing()
            self._send_next()

    def _release(self) -> None:
        with self._changed:
            # DNS has the instances before the response to `open` arrives.
            self._open, has_stream = False, self._stream.call is not None and not self._stream.ended.is_set()
            self._requests.put(_messages.HoldRequest(release={}))
        if has_stream and threading.current_thread() is not self._thread:
            self._thread.join(RELEASE_TIMEOUT)
