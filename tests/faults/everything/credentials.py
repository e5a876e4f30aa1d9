"""The cluster's certificates, tokens and gossip keys."""
import base64
import os
import pathlib
import random
import shutil
import subprocess
import tempfile
import uuid

from tests import support
from tests.support.wall_clock import HOUR, WallClock

MANAGER = "5ec5ec5e-0000-4000-8000-000000000001"
SERVICES = "5ec5ec5e-0000-4000-8000-000000000003"
RULES = {
    "replication": 'acl = "read" keyring = "write"',
    "services": 'service_prefix "" { policy = "write" } node_prefix "" { policy = "read" }',
    "agent": 'service_prefix "" { policy = "read" } node_prefix "" { policy = "write" } keyring = "write"',
    "dns": 'service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }',
    "narrow": 'service "narrow" { policy = "write" } node "outside" { policy = "read" }',
}
ROTATED = "agent", "dns", "replication", "narrow"
_RANDOM = random.Random(support.seed())


def new_secrets():
    return {policy: str(uuid.UUID(bytes=_RANDOM.randbytes(16), version=4)) for policy in ROTATED}


def new_gossip_key():
    return base64.b64encode(_RANDOM.randbytes(32)).decode()


class Authority:
    """One CA, and the newest certificates that it has signed."""

    def __init__(self, folder, env):
        self.folder, self.env = folder, env
        self.pem = folder / "consul-agent-ca.pem"
        self.renew()

    def renew(self):
        for old in self.folder.glob("dc*.pem"):
            old.unlink()
        for dc in "dc1", "dc2":
            subprocess.run([support.PHAROS, "tls", "create", f"-dc={dc}"], cwd=self.folder, check=True,
                           stdout=subprocess.DEVNULL, env=self.env)

    def pair(self, dc, kind):
        stem = f"dc{dc}-{kind}-consul-0"
        return self.folder / f"{stem}.pem", self.folder / f"{stem}-key.pem"

    def files(self, dc, ca_file):
        """For secured.shown_at."""
        return dict(zip(("cert_file", "key_file"), self.pair(dc, "cli")), ca_file=ca_file)


class Certificates:
    """All agents trust the file `ca`, and have certificates of `issuer`. They once trusted `removed`, if that is set."""

    def __init__(self, folder, sanitized):
        self.folder, self.ca = folder, folder / "ca.pem"
        # So that they are valid when the agents' clocks are stepped back.
        self.env = None if sanitized else {**os.environ, **WallClock(folder / "yesterday", -24 * HOUR).env}
        self.issuer, self.removed = self.new_authority(), None
        self.trust(self.issuer)

    def new_authority(self):
        return Authority(pathlib.Path(tempfile.mkdtemp(prefix="tls-", dir=self.folder)), self.env)

    def trust(self, *authorities):
        new = self.folder / "ca.new"
        new.write_text("".join(each.pem.read_text() for each in authorities))
        os.replace(new, self.ca)

    def install(self, agent):
        """Replaces the agent's certificate and key, each in one step."""
        for source, name in zip(self.issuer.pair(agent.dc, "server" if agent.is_server else "client"), ("cert.pem", "key.pem")):
            shutil.copy(source, agent.folder / "new")
            os.replace(agent.folder / "new", agent.folder / name)


class Tokens:
    """`current` has a secret for each policy of ROTATED. Every agent has refused those in `deleted`."""

    def __init__(self):
        self.current, self.deleted, self.were_replaced = new_secrets(), [], False

    @staticmethod
    def create(server, secrets):
        """Whether all exist now; may be called again."""
        for policy, secret in secrets.items():
            server.call("PUT", "acl/policy", {"Name": policy, "Rules": RULES[policy]})
            server.call("PUT", "acl/token", {"SecretID": secret, "Policies": [{"Name": policy}]})
            if server.call("GET", "acl/token/self", token=secret)[0] != 200:
                return False
        return True

    def create_first(self, server):
        return self.create(server, {"services": SERVICES, **self.current})

    @staticmethod
    def delete(server, secrets):
        """Stops at the first failure; may be called again."""
        for secret in secrets.values():
            status, token = server.call("GET", "acl/token/self", token=secret)
            if status == 200:
                status = server.call("DELETE", f"acl/token/{token['AccessorID']}")[0]
            if status not in (200, 403):
                return
