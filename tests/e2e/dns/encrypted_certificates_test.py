"""The certificates of DNS over TLS and over HTTPS: renewal, client certificates and resumption."""
import concurrent.futures
import os
import pathlib
import re
import shutil
import ssl
import subprocess
import time

from tests import support
from tests.support import secured, until
from tests.support.encrypted_dns import NAME, SECONDS, EncryptedDnsTest
from tests.support.wall_clock import HOUR, WallClock


class Certificates(EncryptedDnsTest):
    def install(self, **files):
        for key, path in files.items():
            os.rename(shutil.copy(path, self.folder / "next"), self.files[key])

    def test_a_port_without_a_certificate_is_an_error(self):
        for config, error in (("ports { dns_tls = 853 }", "ports.dns_tls is 853 but there is no certificate"),
                              ("ports { dns_https = 8600 }", "DNS over HTTPS address 127.0.0.1:8600 already configured for DNS")):
            path = self.folder / "agent.hcl"
            path.write_text(f'data_dir = "/data"\nbind_addr = "127.0.0.1"\n{config}')
            done = subprocess.run([support.PHAROS, "validate", path], capture_output=True, text=True, check=False)
            self.assertEqual(done.returncode, 1)
            self.assertIn(error, support.unwrapped(done.stdout + done.stderr))

    def test_replaced_files_serve_new_connections_and_old_ones_stay(self):
        agent = self.start()
        old = [connect() for _, _, connect in self.both()]
        renewed = self.ca.issue(NAME)
        other_algorithm = self.folder / "ed25519.key"
        subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", other_algorithm], check=True)

        def old_pair_serves_and_doctor_says(reason):
            for connection, (_, _, connect) in zip(old, self.both()):
                self.assert_resolves(connection)
                self.assertEqual(connect().certificate(), connection.certificate())
            with concurrent.futures.ThreadPoolExecutor() as pool:
                doctor = pool.submit(agent.cli, "doctor", one_line=True)
                while not concurrent.futures.wait([doctor], timeout=1).done:  # It may outlast the idle timeout.
                    for connection in old:
                        self.assert_resolves(connection)
            return reason in doctor.result()[1]
        for key_file, reason in (other_algorithm, "no certificate assigned"), (renewed["key_file"], "key values mismatch"):
            self.install(key_file=key_file)
            until(lambda: old_pair_serves_and_doctor_says(reason), "the mismatch is reported", pause=0.3, strict=True)
        self.install(cert_file=renewed["cert_file"])
        # The promise is a time, so this waits for exactly that.
        time.sleep(2)
        for _, _, connect in self.both():
            self.assertEqual(connect().certificate(), pathlib.Path(renewed["cert_file"]).read_text())
        for connection in old:
            self.assert_resolves(connection)

    def test_a_reload_takes_other_files_unless_they_are_wrong(self):
        agent = self.start()
        renewed = self.ca.issue(NAME)
        self.assertEqual(secured.reload(agent, tls={"dns": {**renewed, "key_file": self.files["key_file"]}})[0], 500)
        self.assert_resolves(self.dot())
        self.assertEqual(secured.reload(agent, tls={"dns": renewed})[0], 200)
        for _, _, connect in self.both():
            self.assertEqual(connect().certificate(), pathlib.Path(renewed["cert_file"]).read_text())

    def test_the_whole_chain_is_sent_with_or_without_sni(self):
        intermediate = secured.Authority(self.folder, "intermediate", self.ca)
        self.files = intermediate.issue(NAME)
        with open(self.files["cert_file"], "a") as chain:
            chain.write(intermediate.pem.read_text())
        self.start()
        for _, protocol, connect in self.both():
            context = self.context(protocol)
            context.check_hostname = False
            for name in NAME, None, "other.example.com":
                self.assert_resolves(connect(context, name=name))

    def resume(self, connect, context, session):
        """Whether the session was resumed, and the one for the next connection."""
        with connect(context, session=session) as connection:
            self.assert_resolves(connection)
            return connection.socket.session_reused, connection.socket.session

    def test_tickets_work_across_threads(self):
        self.start(dns_config={"threads": 4})
        for transport, protocol, connect in self.both():
            for version in ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3:
                context, session = self.context(protocol, version=version), None
                for i in range(13):
                    reused, session = self.resume(connect, context, session)
                    self.assertEqual(reused, i > 0, (transport, version, i))
            self.assertEqual((self.handshakes(transport, "full"), self.handshakes(transport, "resumed")), (2, 24))
        shown = subprocess.run(["openssl", "s_client", "-connect", f"127.0.0.1:{self.tls_port}", "-ign_eof"], input=b"\0\0",
                               capture_output=True, timeout=SECONDS, check=False).stdout
        self.assertIn(b"Max Early Data: 0", shown)

    def assert_refused(self, connect, context, session=None):
        with self.assertRaises(ssl.SSLError):
            self.assert_resolves(connect(context, session=session))

    def test_verify_incoming_covers_new_and_resumed_connections(self):
        self.files["ca_file"] = shutil.copy(self.ca.pem, str(self.folder / "trusted.pem"))
        agent = self.start(tls={"defaults": {**self.files, "verify_incoming": True}})
        stranger = secured.Authority(self.folder, "stranger")
        sessions = []
        for _, protocol, connect in self.both():
            self.assert_refused(connect, self.context(protocol))
            self.assert_refused(connect, self.context(protocol, identity=stranger.issue("client")))
            context = self.context(protocol, identity=self.ca.issue("client"))
            reused, session = self.resume(connect, context, self.resume(connect, context, None)[1])
            self.assertTrue(reused)
            sessions.append((connect, context, session))
        self.install(ca_file=stranger.pem)
        self.assertEqual(secured.reload(agent)[0], 200)
        for each in sessions:
            self.assert_refused(*each)

    def test_a_ticket_does_not_outlive_the_clients_certificate(self):
        clock = WallClock(self.folder / "clock")
        self.agent_options = {"env": clock.env}
        identity = self.ca.issue("client")
        # Its last half hour is less than the lifetime of a ticket.
        clock.set(90 * 24 * HOUR - HOUR // 2)
        self.start(tls={"dns": {**self.files, "verify_incoming": True}})
        self.assertRegex(self.agent.cli("doctor", one_line=True)[1], re.escape(self.files["cert_file"]) + ".* expires on ")
        context = self.context("dot", identity=identity)
        reused, session = self.resume(self.dot, context, self.resume(self.dot, context, None)[1])
        self.assertTrue(reused)
        clock.set(90 * 24 * HOUR + 60)
        until(lambda: self.assert_refused(self.dot, context, session) is None, "the ticket is refused", pause=0.2)

    def test_tls_dns_overrides_verify_incoming(self):
        self.start(tls={"defaults": {**self.files, "verify_incoming": True}, "dns": {"verify_incoming": False}})
        for _, _, connect in self.both():
            self.assert_resolves(connect())


if __name__ == "__main__":
    support.main()
