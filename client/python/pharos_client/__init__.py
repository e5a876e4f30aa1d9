"""Registers and discovers services through a Pharos agent. The manual is docs/reference/client-libraries.md."""
from ._agents import Agents
from ._registration import Registration
from ._types import Error, Health, Instance, InstanceSpec
from ._watcher import Watcher

__all__ = ["Agents", "Error", "Health", "Instance", "InstanceSpec", "Registration", "Watcher"]
