"""A policy that 0.6.0 has stored, and whose text is now refused.

`stored-policy.snap` is a snapshot of such a server. It has MANAGER, the policy `pasted` with RULES, the role `pasted` with that
policy, the token DIRECT with the policy, and the token BY_ROLE with the role. The stored rules deny the key `secret`.
"""
import pathlib

from tests.support import Agent
from tests.support.secured import MANAGER, call

RULES = 'key_prefix "" { policy = "read" }\n# But not:\u2028key "secret" { policy = "deny" }\n'
REFUSAL = "rules:2:11: U+2028"
DIRECT, BY_ROLE = "5ec5ec5e-0000-4000-8000-0000000000d1", "5ec5ec5e-0000-4000-8000-0000000000d2"
SNAPSHOT = pathlib.Path(__file__).with_name("stored-policy.snap")


def restore(server: Agent) -> None:
    status, said = server.cli("snapshot", "restore", f"-token={MANAGER}", SNAPSHOT)
    assert status == 0, said


def readable(server: Agent, token: str) -> list[str]:
    """Which of two keys the token may read. They need not exist."""
    return [key for key in ("other", "secret") if call(server, "GET", f"kv/{key}", token=token)[0] in (200, 404)]
