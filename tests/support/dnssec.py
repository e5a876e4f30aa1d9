"""What tests of DNSSEC ask of agents and their keys."""
import contextlib
import pathlib
import re

from tests.support import Cluster, until, validators
from tests.support.cluster import PORTS
from tests.support.wall_clock import WallClock

SIGNS = {"dnssec": {"enabled": True}}
# An ECDSA P-256 key in DER form (RFC 5915), up to the end of its secret.
_PRIVATE_KEY = re.compile(rb"\x30\x77\x02\x01\x01\x04\x20.{32}", re.DOTALL)


def signing(agent, token=""):
    """What the agent says about its keys; empty unless it is to sign."""
    return agent.get("agent/self", token)["Stats"].get("dnssec", {})


def wait_for_keys(agent, token=""):
    """Returns the tag of its zone key."""
    return int(until(lambda: signing(agent, token).get("zone_key"), lambda: f"{agent.name} has keys\n{agent.log(10)}", 60))


def tags(server, role, token=""):
    """State -> tag, of the keys with the role `zone` or `key-signing`."""
    return {key["State"]: key["Tag"] for key in server.get("operator/dnssec", token)["Keys"] if key["Role"] == role}


def private_keys(agent):
    """All that its data directory contains."""
    found = set()
    for path in (agent.folder / "data").rglob("*"):
        with contextlib.suppress(FileNotFoundError, IsADirectoryError):
            found |= set(_PRIVATE_KEY.findall(path.read_bytes()))
    return found


def anchors_of(agent, token=""):
    return validators.parse_anchors(agent.cli("dnssec", "ds", "-token", token)[1])


def validates(port, name, anchors, address="127.0.0.1"):
    """Whether delv validates the addresses of the name, or their denial."""
    with validators.Delv(port, anchors, address) as delv:
        return delv.outcome(name, "A") in (validators.DATA, validators.NXDOMAIN)


class SteppedCluster(Cluster):
    """Its agents share a clock that skips the waits of a rollover. Each also answers DNS at 127.0.0.1, for validators."""

    def __init__(self):
        super().__init__()
        self.clock, self._ahead = WallClock(pathlib.Path(self.folder, "clock")), 0

    def add(self, name, address, *args, **config):
        ports = PORTS | {"grpc": -1, "grpc_tls": -1, "dns": PORTS["dns"] + len(self.agents)}
        agent = super().add(name, address, *args, ports=ports, addresses={"dns": f"{address} 127.0.0.1"}, **config)
        agent.env = self.clock.env
        return agent

    def skip_wait(self):
        self._ahead += 302
        self.clock.set(self._ahead)

    def take_step(self, server, token=""):
        """Of the zone key's rollover."""
        before = tags(server, "zone", token)
        until(lambda: server.get("operator/dnssec", token)["NextStep"], "all agents have the keys", 60)
        self.skip_wait()
        until(lambda: tags(server, "zone", token) != before, "the next step")
