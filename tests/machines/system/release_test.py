"""The release: one static, hardened file that is the same in all packages and needs nothing of the machine."""
import http.server
import json
import os
import pathlib
import shutil
import ssl
import subprocess
import tempfile
import threading
import unittest

from tests import support
from tests.support import machine, namespace, until

OTHER_ROOT = pathlib.Path(os.environ.get("PHAROS_OTHER_ROOT", support.ROOT / "build-packages" / "trixie"))


def shell(script, *arguments, **options):
    return subprocess.run(["bash", "-ec", script, "-", *arguments], check=True, stdout=subprocess.PIPE, text=True,
                          **options).stdout


class Healthy(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *unused):
        pass


class Release(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.packages = pathlib.Path(os.environ.get("PACKAGES", support.ROOT / "packages"))
        cls.folder = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="pharos-release-")))
        shell('tar -xzf "$1"/pharos_*_linux_*.tar.gz --strip-components=1', cls.packages, cwd=cls.folder)
        cls.program = cls.folder / "pharos"
        for name in "trusted", "other":
            shell("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=$1 -days 2 "
                  "-addext subjectAltName=DNS:web.test -keyout $1.key -out $1.pem 2>&1", name, cwd=cls.folder)

    def test_all_packages_have_the_same_file_and_its_notices(self):
        self.assertEqual(shell("sha256sum -c SHA256SUMS", cwd=self.packages).count(": OK"), 4)
        shell('dpkg-deb --fsys-tarfile pharos_*.deb | tar -xO ./usr/bin/pharos | cmp - "$1"\n'
              'rpm2archive -n - <pharos-*.rpm | tar -xO ./usr/bin/pharos | cmp - "$1"', self.program, cwd=self.packages)
        notices = (self.folder / "THIRD-PARTY-NOTICES").read_text()
        for name in "glibc", "liburcu", "libbpf", "xdp-tools", "libnl3", "elfutils", "raft", "openssl", "curl", "grpc", "preact", "LGPL-2.1", "LGPL-3", "GPL-3":
            self.assertIn(f"======== {name} ", notices)

    def test_all_packages_have_the_monitoring_files(self):
        for command in 'dpkg-deb --fsys-tarfile "$1"/pharos_*.deb', 'rpm2archive -n - <"$(echo "$1"/pharos-*.rpm)"':
            with tempfile.TemporaryDirectory() as folder:
                shell(f'{command} | tar -x ./usr/share/pharos/monitoring\n'
                      'diff -r usr/share/pharos/monitoring "$2"', self.packages.resolve(), support.ROOT / "monitoring", cwd=folder)
        shell('diff -r monitoring "$1"', support.ROOT / "monitoring", cwd=self.folder)

    def test_it_is_static_and_hardened(self):
        headers = shell('readelf -W --program-headers --dynamic "$1"', self.program)
        for absent in "INTERP", "NEEDED", " RWE ":
            self.assertNotIn(absent, headers)
        self.assertIn("GNU_RELRO", headers)
        self.assertRegex(headers, r"Flags: NOW PIE")
        # Debian's archives have these calls too, so look at our own.
        symbols = shell('nm --undefined-only "$1"/build-release/{dns/libdns.a,agent/libagent.a}', support.ROOT)
        self.assertIn("__stack_chk_fail", symbols)
        self.assertRegex(symbols, r"__\w+_chk\n")

    def serve_https(self, name):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Healthy)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.folder / f"{name}.pem", self.folder / f"{name}.key")
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server.server_port

    def run_in(self, root, host):
        """A server whose checks need a host name, and a CA where Red Hat's systems keep theirs."""
        trusted, other = self.serve_https("trusted"), self.serve_https("other")
        shutil.copy(self.program, root / "pharos")
        (root / "etc/pki/tls/certs").mkdir(parents=True)
        shutil.copy(self.folder / "trusted.pem", root / "etc/pki/tls/certs/ca-bundle.crt")
        (root / "etc/hosts").write_text("127.0.0.1 web.test\n")
        checks = {"by-name": {"tcp": f"{host}:{trusted}"}, "https": {"http": f"https://web.test:{trusted}/"},
                  "untrusted": {"http": f"https://web.test:{other}/"}, "unknown": {"tcp": "nowhere.test:80"}}
        (root / "agent.json").write_text(json.dumps({
            "server": True, "bootstrap_expect": 1, "bind_addr": "127.0.0.1", "data_dir": "/data",
            "services": [{"name": name, "check": {**check, "interval": "1s", "status": "warning"}}
                         for name, check in checks.items()]}))
        agent = subprocess.Popen([shutil.which("chroot"), root, "/pharos", "agent", "-config-file=/agent.json"],
                                 env={"PATH": "/usr/bin"}, stdout=subprocess.DEVNULL)
        self.addCleanup(agent.wait)
        self.addCleanup(agent.kill)

        def results():
            self.assertIsNone(agent.poll())
            found = json.loads(shell("curl -s 127.0.0.1:8500/v1/agent/checks || echo {}"))
            states = {check["ServiceName"]: check["Status"] for check in found.values()}
            return len(states) == len(checks) and "warning" not in states.values() and states
        self.assertEqual(until(results, "all checks have run", 60),
                         {"by-name": "passing", "https": "passing", "untrusted": "critical", "unknown": "critical"})
        until(lambda: support.dig(8600, "https.service.consul").rdata() == ["127.0.0.1"], "the service resolves", 30)

    def test_it_runs_in_an_empty_root(self):
        self.run_in(pathlib.Path(tempfile.mkdtemp(dir=self.folder)), "web.test")

    def test_it_finds_names_of_the_nss_modules_of_another_release(self):
        root = self.folder / "other"
        shell('cp -a "$1" "$2"; cd "$2"; for lib in usr/lib*; do [ -e "${lib#usr/}" ] || ln -s "$lib"; done', OTHER_ROOT, root)
        (root / "etc/nsswitch.conf").write_text("hosts: files myhostname dns\n")
        self.run_in(root, "only.myhostname.localhost")

    def test_the_tarball_installs_as_the_guide_says(self):
        guide = (support.ROOT / "docs/guides/installation.md").read_text()
        commands = guide[guide.index("useradd --system"):].split("```")[0]
        with machine.Machine() as node:
            for name in "pharos", "pharos.hcl", "pharos.service":
                node.copy(self.folder / name, "/root")
            node.run("set -e\n" + commands)
            self.assertEqual(node.run("stat -c '%a %G' /etc/pharos.d").stdout, "2750 pharos\n", "files with tokens go there")
            until(lambda: node.run("dig +short @127.0.0.1 -p 8600 consul.service.consul").stdout, "DNS", 30, pause=0.05, strict=True)

    def test_the_rpm_installs_upgrades_and_removes(self):
        with machine.Machine() as node:
            node.copy(next(self.packages.glob("*.rpm")), "/root/pharos.rpm")
            before = node.run("cat /etc/resolv.conf").stdout
            node.run("rpm -i --nodeps pharos.rpm && pharos setup -yes")
            process = node.run("systemctl show -p MainPID --value pharos").stdout.strip()
            node.run(f"rpm -U --force --nodeps pharos.rpm && [ /proc/{process}/exe -ef /usr/bin/pharos ]")
            until(lambda: node.run("getent hosts consul.service.consul", check=False).stdout, "it resolves", 30, pause=0.05, strict=True)
            node.run("rpm -e pharos && ! systemctl is-active pharos")
            self.assertEqual(node.run("cat /etc/resolv.conf").stdout, before)


if __name__ == "__main__":
    namespace.enter()
    support.main()
