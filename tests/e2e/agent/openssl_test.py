"""TLS depends on the agent's settings and certificates, and not on OpenSSL's configuration or habits."""
import os
import pathlib
import subprocess
import tempfile
import unittest

from tests import support
from tests.support import Agent, secured, until
from tests.support.ports import free_ports

# It leaves a program that reads it without any algorithm.
NEEDS_A_MISSING_MODULE = """openssl_conf = init
[init]
providers = providers
alg_section = algorithms
[providers]
fips = fips
[fips]
module = /nonexistent/fips.so
activate = 1
[algorithms]
default_properties = fips=yes
"""


class Tls(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def start_and_check_itself(self, env=None, **config):
        """Starts an agent, and waits until each type of check passes against its TLS ports."""
        https, grpc = free_ports(2)
        checks = {"http": {"http": f"https://localhost:{https}/v1/status/leader"}, "tcp": {"tcp": f"localhost:{https}", "tcp_use_tls": True},
                  "grpc": {"grpc": f"localhost:{grpc}", "grpc_use_tls": True}, "h2ping": {"h2ping": f"localhost:{grpc}"}}
        agent = self.enterContext(Agent({"ports": {"https": https, "grpc_tls": grpc}, **config, "checks": [
            {"name": name, "interval": "1s", **check} for name, check in checks.items()]}, env=env))
        until(lambda: [each["Status"] for each in agent.get("/v1/agent/checks").values()] == ["passing"] * len(checks),
              lambda: f"all checks pass: {agent.get('/v1/agent/checks')}")
        return agent

    def test_the_machines_configuration_is_not_read_but_its_authorities_are(self):
        files = secured.Authority(self.folder).issue("agent.example")
        (self.folder / "openssl.cnf").write_text(NEEDS_A_MISSING_MODULE)
        env = {"OPENSSL_CONF": str(self.folder / "openssl.cnf"), "SSL_CERT_FILE": files.pop("ca_file")}

        def run(*command):
            return subprocess.run(command, env=os.environ | env, cwd=self.folder, capture_output=True, text=True, check=False)

        self.assertNotEqual(run("openssl", "rand", "-hex", "1").returncode, 0, "the configuration is harmless")
        agent = self.start_and_check_itself(env, tls={"defaults": files})
        for words in ("members", f"-http-addr=https://localhost:{agent.ports['https']}"), ("tls", "create"):
            done = run(support.PHAROS, *words)
            self.assertEqual(done.returncode, 0, done)

    def unidentified(self, stem, extension, issuer=None):
        """A certificate without key identifiers. All have the same subject."""
        subprocess.run(["openssl", "req", "-config", "/dev/null", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1",
                        "-nodes", "-subj", "/O=Example", "-keyout", f"{stem}.key", "-out", f"{stem}.pem", "-addext", extension,
                        "-addext", "subjectKeyIdentifier=none", "-addext", "authorityKeyIdentifier=none",
                        *(["-CA", f"{issuer}.pem", "-CAkey", f"{issuer}.key"] if issuer else [])],
                       cwd=self.folder, check=True, capture_output=True)
        return {"cert_file": str(self.folder / f"{stem}.pem"), "key_file": str(self.folder / f"{stem}.key")}

    def test_certificates_may_share_their_subject_with_their_authorities(self):
        authorities = {name: pathlib.Path(self.unidentified(name, "basicConstraints=CA:TRUE")["cert_file"]) for name in ("old", "new", "other")}
        bundle = self.folder / "bundle.pem"
        bundle.write_text(authorities["old"].read_text() + authorities["new"].read_text())
        own, stranger = (self.unidentified(f"of-{name}", "subjectAltName=DNS:localhost", name) for name in ("new", "other"))
        agent = self.start_and_check_itself(enable_agent_tls_for_checks=True,
                                            tls={"defaults": {**own, "ca_file": str(bundle), "verify_incoming": True}})
        for port in "https", "grpc_tls":
            for client, is_accepted in (own, True), (stranger, False):
                shown = secured.shown_at(agent.ports[port], {**client, "ca_file": own["cert_file"]}, "127.0.0.1")
                self.assertEqual(shown is not None, is_accepted, (port, client))


if __name__ == "__main__":
    support.main()
