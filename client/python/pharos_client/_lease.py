"""The instances of a registration: what the program wants, what the agent has, and which request comes next."""
import dataclasses

import grpc

from . import _messages
from ._messages import Message
from ._types import Error, Health

SIBLING_MARK = "\0"  # In the keys of siblings. No valid ID has it.


@dataclasses.dataclass(frozen=True)
class Entry:
    spec: Message
    health: Health
    output: str = ""


def _sibling_key(key: str, spec: Message) -> str:
    return f"{key}{SIBLING_MARK}{spec.address.lower()}:{spec.port}"


class Lease:
    """Does no I/O. The keys are IDs in lower case, because agents ignore their case.

    A sibling is an initial instance whose default ID went to a later one with another address or port.
    """

    def __init__(self, initial: list[tuple[str, Entry]]) -> None:
        entries = dict(initial)
        for key, entry in initial:
            if not entry.spec.id and _sibling_key(key, entry.spec) != _sibling_key(key, entries[key].spec):
                entries[_sibling_key(key, entry.spec)] = entry
        self.wanted = entries  # The oldest change first.
        self.missing: dict[str, Error] = {}  # Accepted instances that the current agent refuses.
        self.address = ""  # The stated one, or this machine's while the agent is not the first.
        # For the IDs of siblings: the default address, without which they wait, and the program's own.
        self.sibling_address = self.sibling_origin = ""
        # `open` is refused as a whole, so it lists only versions that were accepted before, or given at the start.
        self._accepted = {key: entry.spec for key, entry in entries.items()}
        self._held: dict[str, Entry] = {}
        self._postponed: set[str] = set()
        self._sent: tuple[str, Entry | None] | None = None

    def keys_of(self, id: str) -> list[str]:
        """The key for an ID, and those of its siblings."""
        prefix = id.lower() + SIBLING_MARK
        return [id.lower(), *(key for key in self.wanted if key.startswith(prefix))]

    def replace(self, key: str, entry: Entry) -> None:
        sibling = _sibling_key(key, entry.spec)
        self.put(sibling if not entry.spec.id and sibling in self.wanted else key, entry)

    def put(self, key: str, entry: Entry) -> None:
        self.wanted.pop(key, None)
        self.wanted[key] = entry
        self._postponed.discard(key)
        if key in self._held and self._held[key].spec == entry.spec:
            self._accepted[key] = entry.spec

    def remove(self, key: str) -> None:
        self.wanted.pop(key, None)
        self.missing.pop(key, None)
        self._accepted.pop(key, None)

    def retry_missing(self) -> None:
        self._postponed.clear()

    def open(self, address: str, empty: bool) -> list[Message]:
        """Starts over for a new stream, and returns the instances for its first message."""
        self.address, self.missing, self._postponed, self._sent = address, {}, set(), None
        self._held = {} if empty else {key: Entry(spec, self.wanted[key].health) for key, spec in self._accepted.items()
                                       if self.sibling_address or SIBLING_MARK not in key}
        return [self._for_agent(key, entry) for key, entry in self._held.items()]

    def unsent(self) -> bool:
        """Whether an accepted instance has yet to be registered at this agent."""
        return not self._accepted.keys() <= self._held.keys()

    def settled(self) -> bool:
        return not self._sent and self._held == self.wanted

    def next_request(self) -> Message | None:
        """None if there is nothing to send, or a request is in flight."""
        if self._sent:
            return None
        for key in self._held.keys() - self.wanted.keys():
            self._sent = key, None
            return _messages.HoldRequest(deregister={"id": self._id(key, self._held[key])})
        for key, entry in self.wanted.items():
            held = self._held.get(key)
            if held == entry or key in self._postponed:
                continue
            if held and held.spec == entry.spec:
                self._sent = key, entry
                return _messages.HoldRequest(health={"id": self._id(key, entry), "health": entry.health, "output": entry.output})
            if held and self._id(key, held).lower() != self._id(key, entry).lower():
                self._sent = key, None
                return _messages.HoldRequest(deregister={"id": self._id(key, held)})
            self._sent = key, Entry(entry.spec, entry.health)
            return _messages.HoldRequest(register={"instance": self._for_agent(key, entry)})
        return None

    def answer(self, error: Error | None) -> Error | None:
        """Takes the outcome of the request in flight. Returns the error if it is news to the program."""
        assert self._sent
        (key, sent), self._sent = self._sent, None
        if sent is None:
            del self._held[key]
            return None if error and error.code == grpc.StatusCode.NOT_FOUND else error
        is_health_report = key in self._held and self._held[key].spec == sent.spec
        if not error or is_health_report:
            self._held[key] = sent
            self.missing.pop(key, None)
            if key in self.wanted:
                self._accepted[key] = sent.spec
        elif self._accepted.get(key) == sent.spec:
            before, self.missing[key] = self.missing.get(key), error
            self._postponed.add(key)
            return None if before and before.message == error.message else error
        elif key in self.wanted and self.wanted[key].spec == sent.spec:
            self._revert(key, sent)
        return error

    def _revert(self, key: str, refused: Entry) -> None:
        if key not in self._accepted:
            del self.wanted[key]
            return
        entry = self.wanted[key]
        # The health that came with the refused version is dropped with it. A later report stays.
        if entry == refused and key in self._held:
            entry = self._held[key]
        self.wanted[key] = dataclasses.replace(entry, spec=self._accepted[key])

    def _id(self, key: str, entry: Entry) -> str:
        """Another machine's agent may have its own instance under the default ID."""
        if SIBLING_MARK in key:
            # Neither address is unique alone: containers share their host's, and other hosts reuse theirs.
            address = entry.spec.address or self.sibling_address
            origin = "" if self.sibling_origin in ("", address) else f"@{self.sibling_origin}"
            return f"{entry.spec.service}@{address}:{entry.spec.port}{origin}"
        return str(entry.spec.id or entry.spec.service + (self.address and f"@{self.address}"))

    def _for_agent(self, key: str, entry: Entry) -> Message:
        spec = _messages.InstanceSpec()
        spec.CopyFrom(entry.spec)
        spec.id, spec.address, spec.health = self._id(key, entry), spec.address or self.address, entry.health
        return spec
