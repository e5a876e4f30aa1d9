"""Debian's BIND, NSD, Knot and PowerDNS as secondaries of a zone, each as its manual has it."""
import collections
import contextlib
import os
import pathlib
import re
import signal
import sqlite3
import subprocess
import tempfile

from tests import support

READY_SECONDS = 20
KEY = ("xfr", "hmac-sha256", "c2VjcmV0IG9mIHRoZSB0ZXN0cw==")
# As `dns_config.zone_transfer.keys` and `dig -y` have it.
KEY_TEXT = f"{KEY[1]}:{KEY[0]}:{KEY[2]}"


def transfer(port, zone="consul", options=()):
    """All records of a zone but the SOA record, counted, and its serial number."""
    run = subprocess.run(["dig", "-r", "@127.0.0.1", "-p", str(port), "+time=60", "+tries=1",
                          "+noall", "+answer", "+onesoa", *options, "-q", zone, "-t", "AXFR"],
                         stdout=subprocess.PIPE, text=True, check=False)
    records, serial = collections.Counter(), None
    for line in run.stdout.splitlines():
        if not line or line.startswith(";"):
            continue
        owner, ttl, _, rtype, rdata = line.split(None, 4)
        if rtype == "SOA":
            serial = int(rdata.split()[2])
        else:
            records[owner.lower(), ttl, rtype, rdata.lower()] += 1
    if serial is None:
        raise AssertionError(f"no zone from port {port}: {run.stdout}")
    return records, serial


def _group_runs(group):
    for path in pathlib.Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):
            state, _, its_group = path.read_text().rpartition(")")[2].split()[:3]
            if state != "Z" and int(its_group) == group:
                return True
    return False


class Secondary:
    """A server of the zone `consul`, for use in `with`. `primary` is the port of its primary on
    `primary_address`; with `key` it signs what it asks. `more_zones` has the address of each one's primary."""

    def __init__(self, primary, port=None, key=False, zone="consul", primary_address="127.0.0.1", more_zones=None):
        self.primary, self.key, self.zone = primary, key, zone
        self.zones = {zone: primary_address, **(more_zones or {})}
        self.port = port or support.free_ports(1)[0]
        self._folder = tempfile.TemporaryDirectory(prefix=f"pharos-{self.program}-")
        self.folder = pathlib.Path(self._folder.name)
        self.process = None

    def __enter__(self):
        self.prepare()
        return self.start()

    def __exit__(self, *unused):
        self.stop()
        self._folder.cleanup()

    def prepare(self):
        (self.folder / "config").write_text(self.config())

    def start(self):
        with open(self.folder / "log", "ab") as log:
            self.process = subprocess.Popen(self.command(), stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=subprocess.STDOUT, cwd=self.folder, start_new_session=True)
        return self

    def stop(self):
        if self.process is None:
            return
        self.signal(signal.SIGKILL)
        self.process.wait()
        # NSD's children hold its port until they have ended too.
        support.until(lambda: not _group_runs(self.process.pid), f"all processes of {self.program} have ended")
        self.process = None

    def signal(self, number):
        os.killpg(self.process.pid, number)  # NSD is several processes.

    def log(self, lines=30):
        text = (self.folder / "log").read_text(errors="replace")
        return "\n".join(text.splitlines()[-lines:])

    def dig(self, name, type="A", *options, seconds=READY_SECONDS):
        return support.dig(self.port, name, type, *options, seconds=seconds)

    def serial(self):
        rdata = self.dig(self.zone, "SOA").rdata(type="SOA")
        return int(rdata[0].split()[2]) if rdata else None

    def records(self):
        return transfer(self.port, self.zone)


class Bind(Secondary):
    program = "named"
    recursion = "no"

    def command(self):
        return ["named", "-g", "-n", "1", "-c", str(self.folder / "config")]

    def config(self):
        key = f'key "{KEY[0]}" {{ algorithm {KEY[1]}; secret "{KEY[2]}"; }};' if self.key else ""
        return f"""
options {{
  directory "{self.folder}";
  listen-on port {self.port} {{ 127.0.0.1; }};
  listen-on-v6 {{ none; }};
  pid-file none; session-keyfile none;
  recursion {self.recursion}; notify no; dnssec-validation no;
  allow-transfer {{ 127.0.0.1; }};
}};
controls {{ }};
{key}
""" + "".join(f"""zone "{zone}" {{
  type secondary;
  file "{'zone' if zone == self.zone else zone}";
  max-records-per-type 0;
  primaries {{ {address} port {self.primary}{f' key {KEY[0]}' if self.key else ''}; }};
}};
""" for zone, address in self.zones.items())


class Nsd(Secondary):
    program = "nsd"

    def command(self):
        return ["nsd", "-d", "-c", str(self.folder / "config")]

    def config(self):
        key = (f"key:\n  name: {KEY[0]}\n  algorithm: {KEY[1]}\n  secret: \"{KEY[2]}\"\n"
               if self.key else "")
        name = KEY[0] if self.key else "NOKEY"
        return f"""
server:
  ip-address: 127.0.0.1@{self.port}
  server-count: 1
  username: ""
  zonesdir: "{self.folder}"
  database: ""
  pidfile: ""
  xfrdfile: "{self.folder}/xfrd"
  xfrdir: "{self.folder}"
  zonelistfile: "{self.folder}/zones"
remote-control:
  control-enable: no
{key}""" + "".join(f"""zone:
  name: "{zone}"
  zonefile: "{zone}.zone"
  request-xfr: {address}@{self.primary} {name}
  allow-notify: {address} NOKEY
  provide-xfr: 127.0.0.1 NOKEY
""" for zone, address in self.zones.items())


class Knot(Secondary):
    program = "knotd"

    def command(self):
        return ["knotd", "-c", str(self.folder / "config")]

    def config(self):
        key = (f"key:\n  - id: {KEY[0]}\n    algorithm: {KEY[1]}\n    secret: {KEY[2]}\n"
               if self.key else "")
        return f"""
server:
  listen: 127.0.0.1@{self.port}
  rundir: "{self.folder}"
  udp-workers: 1
  tcp-workers: 1
  background-workers: 1
log:
  - target: stdout
    any: info
database:
  storage: "{self.folder}"
{key}acl:
  - id: notify
    address: 127.0.0.0/8
    action: [notify, transfer]
""" + "".join(f"""remote:
  - id: {zone}
    address: {address}@{self.primary}
{f'    key: {KEY[0]}' if self.key else ''}
zone:
  - domain: {zone}
    storage: "{self.folder}"
    master: {zone}
    acl: notify
    journal-content: none
    zonefile-sync: 10
""" for zone, address in self.zones.items())


class PowerDns(Secondary):
    program = "pdns_server"
    SCHEMA = pathlib.Path("/usr/share/pdns-backend-sqlite3/schema/schema.sqlite3.sql")

    def prepare(self):
        super().prepare()
        database = sqlite3.connect(self.folder / "zones")
        database.executescript(self.SCHEMA.read_text())
        for number, (zone, address) in enumerate(self.zones.items(), 1):
            database.execute("INSERT INTO domains (name, type, master) VALUES (?, 'SLAVE', ?)",
                             (zone, f"{address}:{self.primary}"))
            database.execute("INSERT INTO domainmetadata (domain_id, kind, content) VALUES (?, 'IXFR', '1')", (number,))
        if self.key:
            database.execute("INSERT INTO tsigkeys (name, algorithm, secret) VALUES (?, ?, ?)", KEY)
            database.execute("INSERT INTO domainmetadata (domain_id, kind, content) "
                             "VALUES (1, 'AXFR-MASTER-TSIG', ?)", (KEY[0],))
        database.commit()
        database.close()

    def command(self):
        return ["pdns_server", f"--config-dir={self.folder}"]

    def config(self):
        (self.folder / "pdns.conf").write_text(f"""
launch=gsqlite3
gsqlite3-database={self.folder}/zones
gsqlite3-pragma-synchronous=0
local-address=127.0.0.1
local-port={self.port}
socket-dir={self.folder}
secondary=yes
dname-processing=yes
allow-notify-from=127.0.0.0/8
allow-axfr-ips=127.0.0.0/8
xfr-cycle-interval=5
dname-processing=yes
guardian=no
daemon=no
disable-syslog=yes
""")
        return ""


ALL = (Bind, Nsd, Knot, PowerDns)


class Primary(Bind):
    """A BIND that takes updates of its zone from who has the key, and is nobody's secondary."""

    def config(self):
        (self.folder / "zone").write_text(f"""$ORIGIN {self.zone}.
$TTL 300
@ SOA ns.{self.zone}. hostmaster.{self.zone}. 1 3600 600 86400 60
@ NS ns.{self.zone}.
ns A 127.0.0.1
mail A 192.0.2.25
""")
        config = super().config()
        return re.sub(r"  type secondary;.*?\n\};", f"""  type primary;
  file "zone";
  allow-update {{ key "{KEY[0]}"; }};
}};""", config, flags=re.DOTALL)

    def update(self, *commands):
        """nsupdate, as an operator would."""
        text = "\n".join([f"server 127.0.0.1 {self.port}", f"zone {self.zone}", *commands, "send", ""])
        subprocess.run(["nsupdate", "-y", KEY_TEXT], input=text, text=True, check=True,
                       env={**os.environ, "HOME": str(self.folder)})
