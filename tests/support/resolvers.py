"""Debian's resolvers, each configured to stand in front of an agent."""
import getpass
import subprocess

from tests.support import behind


class Bind(behind.Resolver):
    """Knows the root's keys and cannot fetch the root's signatures, so that every name it is not
    told to trust is SERVFAIL. `options` is more for its options."""

    program = "named"
    agent_address, between_agents = r"127\.0\.0\.1 port PORT;", " "

    def __init__(self, zone, outside, options=""):
        super().__init__(zone, outside)
        self.options = options

    def arguments(self, config_path):
        return ["-g", "-n", "1", "-c", config_path]

    def config(self):
        return f"""
options {{
  directory "{self.folder}";
  listen-on port {self.port} {{ 127.0.0.1; }};
  listen-on-v6 {{ none; }};
  pid-file none;
  session-keyfile none;
  dnssec-validation auto;
  forward only;
  forwarders {{ 127.0.0.1 port {self.outside}; }};
  validate-except {{ "consul"; "10.in-addr.arpa"; "example.com"; }};
  {self.options}
}};
controls {{ }};
{self.zone}
"""


class Dnsdist(behind.Resolver):
    """It follows no names itself, so the agent needs recursors."""

    program = "dnsdist"
    agent_address, between_agents = "^newServer.*:PORT'.*$", "\n"

    def arguments(self, config_path):
        return ["--supervised", "--disable-syslog", "-C", config_path]

    def config(self):
        return f"""
setLocal('127.0.0.1:{self.port}')
setSecurityPollSuffix('')
newServer({{ address = '127.0.0.1:{self.outside}', checkName = 'db.example.com.' }})
{self.zone}
"""


class Dnsmasq(behind.Resolver):
    program = "dnsmasq"
    agent_address, between_agents = r"^server=.*#PORT$", "\n"

    def arguments(self, config_path):
        return ["--keep-in-foreground", f"--conf-file={config_path}"]

    def config(self):
        return f"""
listen-address=127.0.0.1
bind-interfaces
port={self.port}
user={getpass.getuser()}
pid-file=
log-facility=-
log-queries
no-hosts
no-resolv
server=127.0.0.1#{self.outside}
{self.zone}
"""


class KnotResolver(behind.Resolver):
    program = "kresd"
    agent_address, between_agents = "'127.0.0.1@PORT'", ", "

    def arguments(self, config_path):
        return ["-n", "-c", config_path, self.folder]

    def config(self):
        # What asks the world on its own is switched off: nobody there would answer.
        return f"""
net.listen('127.0.0.1', {self.port}, {{ kind = 'dns' }})
net.ipv6 = false
cache.open(10 * MB, 'lmdb://{self.folder}')
log_level('info')
modules.unload('ta_update')
modules.unload('ta_signal_query')
modules.unload('priming')
modules.unload('detect_time_skew')
{self.zone}
policy.add(policy.all(policy.STUB({{ '127.0.0.1@{self.outside}' }})))
"""


class Recursor(behind.Resolver):
    """`zone` is the text of the recipe's files: settings, then Lua."""

    program = "pdns_recursor"
    agent_address, between_agents = "127.0.0.1:PORT", ";"

    def arguments(self, config_path):
        config_path.rename(self.folder / "recursor.conf")
        usage = subprocess.run([self.program_path(), "--help"], capture_output=True, text=True, check=False)
        old = ["--enable-old-settings"] if "enable-old-settings" in usage.stdout + usage.stderr else []
        return [f"--config-dir={self.folder}", *old]

    def config(self):
        settings, lua = self.zone
        lua_path = self.folder / "consul.lua"
        # The world outside is not signed either.
        lua_path.write_text(lua + 'addNTA("example.com", "outside")\n')
        named = settings.replace("/etc/powerdns/consul.lua", str(lua_path))
        assert named != settings, settings
        return f"""
local-address=127.0.0.1
local-port={self.port}
socket-dir={self.folder}
config-dir={self.folder}
daemon=no
disable-syslog=yes
write-pid=no
loglevel=6
threads=1
hint-file=no
security-poll-suffix=
dnssec=validate
forward-zones-recurse=.=127.0.0.1:{self.outside}
{named}
"""


class Unbound(behind.Resolver):
    """Knows the root's keys and cannot fetch the root's signatures, so that every name it is not
    told to trust is SERVFAIL. `server` is more for its server clause."""

    program = "unbound"
    agent_address, between_agents = r"^ *forward-addr: .*@PORT$", "\n"

    def __init__(self, zone, outside, server=""):
        super().__init__(zone, outside)
        self.server = server

    def add_agent(self, port, other_port):
        """Also omits a setting, as the guide says."""
        super().add_agent(port, other_port)
        self.zone = self.zone.replace("  infra-host-ttl: 1\n", "")

    def arguments(self, config_path):
        return ["-d", "-p", "-c", config_path]

    def config(self):
        return f"""
server:
  interface: 127.0.0.1
  port: {self.port}
  access-control: 127.0.0.0/8 allow
  do-daemonize: no
  do-ip6: no
  username: ""
  chroot: ""
  directory: "{self.folder}"
  pidfile: ""
  use-syslog: no
  logfile: ""
  verbosity: 2
  num-threads: 1
  module-config: "validator iterator"
  trust-anchor-file: "/usr/share/dns/root.key"
  domain-insecure: "example.com."
  qname-minimisation: yes
  {self.server}
remote-control:
  control-enable: no
forward-zone:
  name: "."
  forward-addr: 127.0.0.1@{self.outside}
{self.zone}
"""
