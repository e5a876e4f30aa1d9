"""Follows the instances of a service."""
from collections.abc import Callable, Sequence
from typing import Any

import grpc

from . import _agents, _messages
from ._failover import Code, Failover, Stream, check_callback
from ._messages import Message
from ._types import Error, Health, Instance, tag_list


def _instance(message: Message) -> Instance:
    return Instance(
        service=message.service, id=message.id, node=message.node, datacenter=message.datacenter,
        address=message.address, port=message.port, tags=tuple(message.tags), meta=dict(message.meta),
        weight=message.weight, region=message.locality.region, zone=message.locality.zone, health=Health(message.health))


class Watcher(Failover):
    """Keeps a list of a service's healthy instances, also while no agent responds. Any thread may call it.

    `on_change` receives the first list and each different one. It and `on_error` run on the watcher's thread; by
    default, errors are logged. An instance must have all the `tags`. `filter` is an expression as in the HTTP API.
    """

    def __init__(self, service: str, on_change: Callable[[list[Instance]], object] | None = None, *,
                 agents: _agents.Agents | None = None, tags: Sequence[str] = (), filter: str = "", datacenter: str = "",
                 only_passing: bool = False, on_error: Callable[[Error], object] | None = None) -> None:
        super().__init__("Discovery", agents, on_error)
        check_callback("on_change", on_change)
        self._on_change = on_change
        self._request = _messages.WatchRequest(report_agent_state=True, selector={
            "service": service, "tags": tag_list(tags), "filter": filter, "datacenter": datacenter,
            "include": "INCLUDE_PASSING" if only_passing else "INCLUDE_HEALTHY"})
        self._parts: list[Message] = []  # Of a change whose last message has yet to arrive.
        self._known: dict[tuple[str, str], Instance] | None = None
        self._start()

    @property
    def instances(self) -> list[Instance]:
        """Sorted by node and ID. Empty until the first list arrives."""
        with self._lock():
            return [instance for _, instance in sorted((self._known or {}).items())]

    @property
    def stale(self) -> bool:
        """True until the first list arrives, while disconnected, and while the agent is cut off."""
        return self.error is not None

    def wait(self, timeout: float | None = None) -> list[Instance]:
        """Returns the instances once they are known, or raises Error."""
        with self._lock():
            self._wait_for(lambda: self._known is not None, timeout)
            return self.instances

    def _start_call(self, stream: Stream, channel: grpc.Channel, metadata: _agents.Metadata) -> Any:
        watch = channel.unary_stream(f"/{self._service}/Watch", _messages.WatchRequest.SerializeToString,
                                     _messages.WatchResponse.FromString)
        return watch(self._request, metadata=metadata)

    def _receive(self, stream: Stream, response: Message) -> None:
        self._parts.append(response)
        if response.more:
            return
        known = dict(self._known or {})
        for part in self._parts:
            if part.full:
                known.clear()
            for key in part.removed:
                known.pop((key.node, key.id), None)
            known.update({(each.node, each.id): _instance(each) for each in part.changed})
        self._parts.clear()
        self._request.resume_index, self._request.resume_epoch = response.index, response.epoch
        with self._changed:
            before, self._known = self._known, known
            self._establish(stream)
        if self._on_change and known != before:
            self._notify(self._on_change, self.instances)

    def _stream_ended(self, stream: Stream, error: Error) -> bool:
        self._parts.clear()
        return bool(error.code == Code.INVALID_ARGUMENT and self._known is None)
