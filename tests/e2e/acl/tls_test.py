"""TLS on every port: who counts as a server, the protocol settings, renewal, and auto_encrypt."""
import json
import pathlib
import shutil
import socket
import ssl
import subprocess
import unittest

from tests import support
from tests.support import Cluster, namespace, secured, until
from tests.support.secured import CLIENT_IP, MANAGER, OTHER_IP, READS, SERVER_IP, SERVER_NAME, VERIFY, deny, must, shown_at, writes

ALL_PORTS = {**support.PORTS, "https": 8501, "grpc": -1, "grpc_tls": 8503}
TLS_PORTS = 8300, 8501, 8503


def pem_of(files):
    return pathlib.Path(files["cert_file"]).read_text()


class TlsTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.ca = secured.Authority(self.cluster.folder)

    def start_server(self, **config):
        return secured.start_server(self.cluster, ports=ALL_PORTS, **{**VERIFY, **config})

    def start_client(self, name="app", address=CLIENT_IP, **config):
        return self.cluster.start(name, address, **{"retry_join": [SERVER_IP], "acl": deny(agent=MANAGER, default=MANAGER),
                                                    **VERIFY, **config})


class Ports(TlsTest):
    def test_the_minimum_version_and_the_cipher_suites_hold_everywhere_and_reload(self):
        files = self.ca.issue(SERVER_NAME)
        server = self.start_server(tls_min_version="tls13", **files)
        for port in TLS_PORTS:
            self.assertEqual(shown_at(port, files), pem_of(files), port)
            self.assertIsNone(shown_at(port, files, version=ssl.TLSVersion.TLSv1_2), port)
            self.assertIsNone(shown_at(port, {"ca_file": files["ca_file"]}), port)
        self.assertEqual(secured.reload(server, tls_min_version="tls12",
                                        tls_cipher_suites="TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384")[0], 200)
        for port in TLS_PORTS:
            for bits, accepted in (256, True), (128, False):
                suite = f"ECDHE-ECDSA-AES{bits}-GCM-SHA{384 if bits == 256 else 256}"
                self.assertEqual(bool(shown_at(port, files, version=ssl.TLSVersion.TLSv1_2, ciphers=suite)), accepted, (port, bits))

    def test_a_missing_certificate_file_is_called_missing(self):
        agent = self.cluster.add("server", SERVER_IP, **support.SERVER, ports=ALL_PORTS, cert_file="/absent/a.pem", key_file="/absent/b.pem")
        self.assertRegex(agent.cli("agent", "-config-file", str(agent.config_path), one_line=True)[1], "/absent/a.pem.*No such file")

    def test_the_minimum_version_holds_for_outgoing_connections(self):
        files = self.ca.issue(SERVER_NAME)
        old = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        old.load_cert_chain(files["cert_file"], files["key_file"])
        old.maximum_version = ssl.TLSVersion.TLSv1_2
        with socket.create_server((SERVER_IP, 8300)) as listener:
            listener.settimeout(20)
            self.start_client(tls_min_version="tls13", ports={**support.PORTS, "serf_lan": -1, "grpc_tls": -1},
                              **self.ca.issue("client.dc1.consul"))
            with listener.accept()[0] as plain, self.assertRaisesRegex(ssl.SSLError, "UNSUPPORTED_PROTOCOL"):
                old.wrap_socket(plain, server_side=True)

    def test_certificates_are_renewed_under_the_same_or_a_new_name(self):
        files = self.ca.issue(SERVER_NAME, "own")
        server = self.start_server(**files)
        self.ca.issue(SERVER_NAME, "own")
        for port in TLS_PORTS:
            until(lambda: shown_at(port, files) == pem_of(files), f"port {port} takes the replaced files")
        renamed = self.ca.issue(SERVER_NAME)
        status, said = secured.reload(server, cert_file=renamed["cert_file"])
        self.assertEqual((status, "key_file" in said), (500, True), said)
        self.assertEqual([shown_at(port, files) for port in TLS_PORTS], [pem_of(files)] * 3)
        self.assertEqual(secured.reload(server, **renamed)[0], 200)
        self.assertEqual([shown_at(port, files) for port in TLS_PORTS], [pem_of(renamed)] * 3)

    def test_ca_path_takes_any_file_name_and_an_intermediate_needs_no_root(self):
        middle = secured.Authority(self.cluster.folder, "middle", self.ca)
        other = secured.Authority(self.cluster.folder, "other")
        authorities = pathlib.Path(self.cluster.folder) / "authorities"
        authorities.mkdir()
        shutil.copy(middle.pem, authorities / "our issuer.txt")
        (authorities / "README").write_text("no certificate")
        files = middle.issue(SERVER_NAME)
        self.start_server(ca_path=str(authorities), cert_file=files["cert_file"], key_file=files["key_file"])
        client = self.start_client(**middle.issue("client.dc1.consul"))
        until(lambda: client.addresses("consul.service.consul"), "the client follows")
        stranger = {**other.issue("client.dc1.consul"), "ca_file": files["ca_file"]}
        self.assertEqual([shown_at(port, stranger) for port in TLS_PORTS], [None] * 3)
        shutil.copy(other.pem, authorities / "next")
        for port in TLS_PORTS:
            until(lambda: shown_at(port, stranger), f"port {port} trusts the added CA")


class Identity(TlsTest):
    def test_a_client_follows_nobody_without_the_name_of_its_servers(self):
        server = self.start_server(**self.ca.issue("server.dc2.consul"))
        client = self.start_client(**self.ca.issue("client.dc1.consul"))
        until(lambda: "it is not valid for server.dc1.consul" in client.log(), "the refusal")
        self.assertEqual(client.dig("consul.service.consul").status, "SERVFAIL")
        server.wait_for_log("is not a certificate for server.dc1.consul")
        self.assertEqual(secured.reload(server, **self.ca.issue(SERVER_NAME))[0], 200)
        until(lambda: client.addresses("consul.service.consul"), "the client follows")

    def test_a_server_of_another_datacenter_needs_the_name_of_that(self):
        one = self.start_server(acl={}, **self.ca.issue(SERVER_NAME))
        two = self.cluster.start("far", OTHER_IP, datacenter="dc2", retry_join_wan=[SERVER_IP], **support.SERVER, **VERIFY,
                                 **self.ca.issue("client.dc2.consul"))
        until(lambda: "it is not valid for server.dc2.consul" in one.log(), "the refusal")
        self.assertEqual(one.dig("far.node.dc2.consul").status, "SERVFAIL")
        self.assertEqual(secured.reload(two, **self.ca.issue("server.dc2.consul"))[0], 200)
        until(lambda: one.addresses("far.node.dc2.consul"), "dc1 asks dc2", 40)
        until(lambda: two.addresses("server.node.dc1.consul"), "dc2 asks dc1")


class AutoEncrypt(TlsTest):
    def start_issuer(self, **ca_config):
        return self.start_server(auto_encrypt={"allow_tls": True}, connect={"enabled": True, "ca_config": ca_config},
                                 **self.ca.issue(SERVER_NAME))

    def start_asker(self, token, **config):
        return self.start_client(auto_encrypt={"tls": True}, ca_file=str(self.ca.pem), verify_incoming=False,
                                 acl=deny(agent=token, default=token), **config)

    def test_a_client_with_a_token_gets_a_certificate_and_renews_it(self):
        server = self.start_issuer(leaf_cert_ttl="4s")
        token = secured.make_token(server, READS)
        client = self.start_asker(token)
        until(lambda: "lacks permission 'node:write'" in client.log(), "the refusal")
        self.assertEqual(client.dig("consul.service.consul").status, "SERVFAIL")
        secured.set_rules(server, token, READS + writes("node", "app"))
        until(lambda: client.addresses("consul.service.consul"), "the client follows")
        until(lambda: client.log().count("Received a certificate") >= 3, "two renewals")
        # A new connection needs a certificate that is valid now.
        server.kill()
        server.start()
        until(lambda: must(server, "GET", "catalog/nodes?consistent"), "the server leads")
        secured.register(server, "db", "10.0.0.5")
        until(lambda: client.addresses("db.service.consul"), "the client follows again")

    def test_a_client_gets_a_new_certificate_when_the_ca_has_changed(self):
        server = self.start_issuer()
        client = self.start_asker(MANAGER)
        until(lambda: client.addresses("consul.service.consul"), "the client follows")
        files = secured.Authority(self.cluster.folder).issue(SERVER_NAME)  # It replaces the CA's file.
        server.kill()
        server.start(**files)
        until(lambda: must(server, "GET", "catalog/nodes?consistent"), "the server leads")
        secured.register(server, "db", "10.0.0.5")
        until(lambda: client.addresses("db.service.consul"), "the client follows again", 40)

    def test_a_connected_client_renews_when_it_is_rejected_or_its_ca_file_changes(self):
        both = pathlib.Path(self.cluster.folder) / "both.pem"
        new = secured.Authority(self.cluster.folder, "new")
        both.write_text(self.ca.pem.read_text() + new.pem.read_text())
        server = self.start_issuer()
        client = self.start_client(auto_encrypt={"tls": True}, ca_file=str(both), verify_incoming=False)
        until(lambda: client.addresses("consul.service.consul"), "the client follows")
        # Only the server's files change, and the connection that the client has stays open.
        self.assertEqual(secured.reload(server, **new.issue(SERVER_NAME))[0], 200)
        until(lambda: must(client, "PUT", "kv/probe", 1), "a write on a new connection")
        renewals = client.log().count("Received a certificate")
        self.assertGreater(renewals, 1)
        both.write_text(new.pem.read_text())
        until(lambda: client.log().count("Received a certificate") > renewals, "a renewal for the changed file")

    def test_a_server_whose_certificate_has_no_subject_says_that_it_cannot_sign(self):
        files = self.ca.issue(SERVER_NAME)
        subprocess.run(["openssl", "req", "-x509", "-key", files["key_file"], "-out", files["cert_file"], "-subj", "/",
                        "-CA", self.ca.pem, "-CAkey", self.ca.key, "-addext", "basicConstraints=CA:FALSE",
                        "-addext", f"subjectAltName=critical,DNS:{SERVER_NAME}"], check=True)
        self.start_server(auto_encrypt={"allow_tls": True}, **files)
        client = self.start_asker(MANAGER)
        until(lambda: "has an empty subject" in client.log(), "the reason")
        self.assertNotIn("Received a certificate", client.log())

    def test_the_key_of_the_other_role_is_named(self):
        for role, key in ({}, "allow_tls"), (support.SERVER, "tls"):
            agent = self.cluster.add(key, CLIENT_IP, auto_encrypt={key: True}, **role)
            self.assertIn(f"auto_encrypt.{key} has no effect", agent.cli("validate", str(agent.config_path), one_line=True)[1])

    def test_its_certificate_does_not_make_a_server(self):
        server = self.start_issuer()
        client = self.start_asker(MANAGER)
        until(lambda: client.addresses("consul.service.consul"), "the client follows")
        issued = str(client.folder / "data" / "auto-encrypt.pem")
        self.assertEqual(pathlib.Path(issued).stat().st_mode & 0o777, 0o600)
        other = self.start_client("other", OTHER_IP, server=True, acl=deny(), ca_file=str(self.ca.pem), cert_file=issued,
                                  key_file=issued)
        until(lambda: "Refused a server" in server.log(), "the refusal")
        self.assertFalse(secured.stores(other, MANAGER))

    def test_with_a_signing_key_the_certificate_serves_https(self):
        signer = secured.Authority(self.cluster.folder, "signer", self.ca)
        self.start_issuer(root_cert=signer.pem.read_text(), private_key=signer.key.read_text())
        client = self.start_asker(MANAGER, ports=ALL_PORTS)
        until(lambda: shown_at(8501, {"ca_file": str(self.ca.pem)}, CLIENT_IP), "HTTPS can be verified")
        for agent in self.cluster.agents:
            for path in "connect/ca/roots", "agent/connect/ca/roots":
                roots = until(lambda agent=agent, path=path: must(agent, "GET", path, token=""), path)["Roots"]
                self.assertEqual([(root["Active"], root["RootCert"]) for root in roots], [(True, signer.pem.read_text())])
        self.assertNotIn("PRIVATE", json.dumps(must(self.cluster.agents[0], "GET", "agent/self")))
        until(lambda: client.addresses("consul.service.consul"), "the client follows")

    def test_auto_config_loads_and_says_what_is_missing(self):
        agent = self.cluster.start("app", CLIENT_IP, auto_config={"enabled": True})
        until(lambda: "auto_config" in agent.log() and agent.get("agent/self"), "the log")
        file = str(agent.config_path)
        for words in ("validate", file), ("doctor", "-config-file", file):
            self.assertIn("do not send this agent a gossip key, token or certificate",
                          support.unwrapped(agent.cli(*words, one_line=True)[1]))


if __name__ == "__main__":
    namespace.enter()
    support.main()
