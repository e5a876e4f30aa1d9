"""The cluster's certificates and tokens, and their rotation."""
import os
import shutil
import subprocess
import uuid

from tests import support
from tests.support.wall_clock import HOUR, WallClock

MANAGER = "5ec5ec5e-0000-4000-8000-000000000001"
REPLICATION = "5ec5ec5e-0000-4000-8000-000000000002"
SERVICES = "5ec5ec5e-0000-4000-8000-000000000003"
GOSSIP_KEY = "ZmVkY2JhOTg3NjU0MzIxMA=="
RULES = {
    "replication": 'acl = "read"',
    "services": 'service_prefix "" { policy = "write" } node_prefix "" { policy = "read" }',
    "agent": 'service_prefix "" { policy = "read" } node_prefix "" { policy = "write" }',
    "dns": 'service_prefix "" { policy = "read" } node_prefix "" { policy = "read" }',
    "narrow": 'service "narrow" { policy = "write" } node "outside" { policy = "read" }',
}
ROTATED = "agent", "dns", "narrow"


def new_secrets():
    return {policy: str(uuid.uuid4()) for policy in ROTATED}


class Certificates:
    """One CA, and the newest certificates that it has signed."""

    def __init__(self, folder, sanitized):
        self.folder = folder / "tls"
        self.folder.mkdir()
        self.ca = self.folder / "consul-agent-ca.pem"
        # So that they are valid when the agents' clocks are stepped back.
        self.env = None if sanitized else {**os.environ, **WallClock(folder / "yesterday", -24 * HOUR).env}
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

    def install(self, agent):
        """Replaces the agent's certificate and key, each in one step."""
        for source, name in zip(self.pair(agent.dc, "server" if agent.is_server else "client"), ("cert.pem", "key.pem")):
            shutil.copy(source, agent.folder / "new")
            os.replace(agent.folder / "new", agent.folder / name)


class Tokens:
    """`current` and, during a rotation, `next` have a secret for each policy of ROTATED. Those in
    `retired` are still valid."""

    def __init__(self):
        self.current, self.next, self.retired, self.deleted = new_secrets(), None, [], []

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
        return self.create(server, {"replication": REPLICATION, "services": SERVICES, **self.current})

    def delete_retired(self, server):
        """Whether all are gone now; may be called again."""
        for secret in list(self.retired):
            status, token = server.call("GET", "acl/token/self", token=secret)
            if status == 200:
                server.call("DELETE", f"acl/token/{token['AccessorID']}")
            elif status == 403:
                self.retired.remove(secret)
                self.deleted.append(secret)
        return not self.retired
