"""Debian's systemd-resolved. The test file begins with `namespace.enter()` and `namespace.add_link()`."""
import os
import pathlib
import socket

from tests import support
from tests.support import behind, namespace

# Installed it would be this host's resolver; so scripts/setup only unpacks it where it is not.
UNPACKED = support.ROOT / "build-packages" / "systemd-resolved"
STUB = "127.0.0.53"


class Resolved(behind.Resolver):
    """`zone` is a file of resolved.conf.d. It runs as the root of its namespace, as no other user
    may exist there, and without D-Bus."""

    program = "systemd-resolved"
    agent_address, between_agents = "127.0.0.1:PORT", " "
    link_server = None  # The name server that DHCP has given eth0.

    def program_path(self):
        installed = pathlib.Path("/lib/systemd/systemd-resolved")
        return installed if installed.exists() else next(UNPACKED.glob("**/lib/systemd/systemd-resolved"))

    def environment(self):
        libraries = UNPACKED / f"usr/lib/{os.uname().machine}-linux-gnu/systemd"
        return {**os.environ, "LD_LIBRARY_PATH": str(libraries), "SYSTEMD_LOG_LEVEL": "debug",
                "SYSTEMD_LOG_TARGET": "console"}

    def arguments(self, config_path):
        return []

    def config(self):
        etc = self.folder / "systemd"
        (etc / "resolved.conf.d").mkdir(parents=True)
        (etc / "resolved.conf.d" / "consul.conf").write_text(self.zone)
        (etc / "resolved.conf").write_text(f"[Resolve]\nDNSStubListenerExtra=127.0.0.1:{self.port}\n")
        namespace.put_over("/etc/systemd", etc)
        links = namespace.put_empty_over("/run") / "systemd/netif/links"
        links.mkdir(parents=True)
        if self.link_server:
            (links / str(socket.if_nametoindex("eth0"))).write_text(
                f"ADMIN_STATE=configured\nOPER_STATE=routable\nDNS={self.link_server}\n")
        for name, line in ("passwd", "systemd-resolve:x:0:0::/:/usr/sbin/nologin\n"), (
                "group", "systemd-resolve:x:0:\n"):
            theirs = "".join(
                each for each in pathlib.Path("/etc", name).read_text().splitlines(True)
                if not each.startswith("systemd-resolve:"))
            (self.folder / name).write_text(theirs + line)
            namespace.put_over(f"/etc/{name}", self.folder / name)
        (self.folder / "resolv.conf").write_text(f"nameserver {STUB}\noptions edns0 trust-ad\n")
        namespace.put_over("/etc/resolv.conf", self.folder / "resolv.conf")
        (self.folder / "nsswitch.conf").write_text("hosts: files dns\n")
        namespace.put_over("/etc/nsswitch.conf", self.folder / "nsswitch.conf")
        return ""

    def __exit__(self, *unused):
        namespace.take_off("/etc/nsswitch.conf", "/etc/resolv.conf", "/etc/group", "/etc/passwd",
                           "/run", "/etc/systemd")
        super().__exit__()
