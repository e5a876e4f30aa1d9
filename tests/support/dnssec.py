"""What tests of DNSSEC ask of agents and their keys."""
import contextlib
import re
import subprocess
import tempfile

from tests.support import until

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


def validates(address, port, name, anchors, type="A"):
    """Whether delv validates the answer or denial. `anchors` are lines of `pharos dnssec ds`."""
    fields = [anchor.split() for anchor in anchors]
    with tempfile.NamedTemporaryFile("w") as file:
        for zone, _, _, tag, algorithm, kind, digest in fields:
            file.write(f'trust-anchors {{ {zone} static-ds {tag} {algorithm} {kind} "{digest}"; }};\n')
        file.flush()
        done = subprocess.run(["delv", f"@{address}", "-p", str(port), "-a", file.name, f"+root={fields[0][0]}", name, type],
                              capture_output=True, text=True, check=False, timeout=60)
    return "fully validated" in done.stdout
