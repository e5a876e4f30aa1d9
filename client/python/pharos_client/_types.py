"""Instances and errors. proto/discovery.proto describes what each field may contain."""
import dataclasses
import enum
from collections.abc import Mapping, Sequence

import grpc


class Health(enum.IntEnum):
    PASSING = 1
    WARNING = 2
    CRITICAL = 3


@dataclasses.dataclass(frozen=True)
class InstanceSpec:
    """What a program registers."""

    service: str
    port: int = 0
    _: dataclasses.KW_ONLY
    id: str = ""  # Default: the service's name.
    address: str = ""  # Default: PHAROS_SERVICE_ADDRESS, else this machine's.
    tags: Sequence[str] = ()
    meta: Mapping[str, str] = dataclasses.field(default_factory=dict)
    weight: int = 1
    warning_weight: int = 1
    region: str = ""
    zone: str = ""
    health: Health = Health.PASSING


@dataclasses.dataclass(frozen=True)
class Instance:
    """What a program discovers."""

    service: str
    id: str
    node: str
    datacenter: str
    address: str
    port: int
    tags: Sequence[str]
    meta: Mapping[str, str]
    weight: int  # For its current health.
    region: str
    zone: str
    health: Health


class Error(Exception):
    """A gRPC status."""

    def __init__(self, code: grpc.StatusCode, message: str) -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message

    def __str__(self) -> str:
        return f"{self.code.name}: {self.message}"


def tag_list(tags: Sequence[str]) -> list[str]:
    if isinstance(tags, str):
        raise TypeError(f"tags is the string {tags!r}; expected a list of strings")
    return list(tags)
