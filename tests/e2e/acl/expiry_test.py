"""Certificates, CAs and tokens announce their end in a gauge, the log, `status` and `doctor`."""
import json
import subprocess
import time
import unittest

from tests import support
from tests.support import Cluster, namespace, secured, until
from tests.support.secured import CLIENT_IP, MANAGER, SERVER_IP, SERVER_NAME, VERIFY, deny, must

DAY_S = 86400
LIFETIME_S = 61  # Just above the least that a token can have.


def status(agent):
    return agent.cli("status", "-token", MANAGER, one_line=True)


def doctor(agent):
    """Whether each finding is critical, by its name."""
    said = agent.cli("doctor", "-token", MANAGER, "-config-file", str(agent.config_path), "-format=json")[1]
    return {finding["Name"]: finding["Status"] == "critical" for finding in json.loads(said)}


class Expiry(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster())
        self.ca = secured.Authority(self.cluster.folder)

    def test_certificates_and_the_ca_that_signed_them(self):
        files = self.ca.issue(SERVER_NAME, "own")
        server = secured.start_server(self.cluster, **VERIFY, **files)
        until(lambda: status(server)[0] == 0, "the server is healthy", pause=0.2)
        for name in ('pharos_tls_certificate_expiry_seconds{key="tls.internal_rpc.cert_file"}',
                     'pharos_tls_ca_expiry_seconds{key="tls.internal_rpc.ca_file"}'):
            self.assertAlmostEqual(server.metric(name, MANAGER), 90 * DAY_S, delta=3600)
        self.assertRegex(server.ask("GET", "agent/metrics?format=prometheus", token=MANAGER).text,
                         r"(?m)^consul_\w*agent_tls_cert_expiry \d")

        client = self.cluster.start("client", secured.CLIENT_IP, retry_join=[server.address], **VERIFY, **self.ca.issue("client.dc1.consul", "client"))
        self.cluster.wait_ready([client])

        # The same CA, expired. A valid one beside it does not help the certificate that it has signed.
        valid = self.ca.pem.read_text()
        expired = subprocess.run(["openssl", "x509", "-in", self.ca.pem, "-key", self.ca.key, "-days", "-1"], check=True,
                                 capture_output=True, text=True).stdout
        self.ca.pem.write_text(secured.Authority(self.cluster.folder, "next").pem.read_text() + expired)
        until(lambda: status(server)[0] == 1, "the server is unhealthy", pause=0.2)
        self.assertRegex(status(server)[1], r"NOT healthy: .*the CA in \S+ca.pem .*expired on")
        self.assertTrue(doctor(server)["certificate"])
        self.assertLess(server.metric('pharos_tls_ca_expiry_seconds{key="tls.internal_rpc.ca_file"}', MANAGER), 0)
        server.wait_for_log("Not valid: the CA")
        client.wait_for_log("Not valid: the CA")
        _, said = client.cli("operator", "autopilot", "safe-to-stop", "-node=server", "-timeout=2s", "-token", MANAGER, one_line=True)
        self.assertIn("the server may be unable to return. Not valid: the CA", said)
        self.ca.pem.write_text(valid)
        until(lambda: status(server)[0] == 0, "the server is healthy again", pause=0.2)

    def test_the_token_of_an_agent(self):
        server = secured.start_server(self.cluster)
        client = self.cluster.start("app", CLIENT_IP, retry_join=[SERVER_IP], acl=deny(agent=MANAGER, default=MANAGER))
        until(lambda: status(client)[0] == 0, "the client is healthy", pause=0.2)
        token = must(server, "PUT", "acl/token", {"Policies": [{"Name": "global-management"}], "ExpirationTTL": f"{LIFETIME_S}s"})
        must(client, "PUT", "agent/token/agent", {"Token": token["SecretID"]})
        left = until(lambda: client.metric('pharos_acl_token_expiry_seconds{key="acl.tokens.agent"}', MANAGER), "the gauge")
        self.assertLessEqual(left, LIFETIME_S)
        until(lambda: "Not valid: the token acl.tokens.agent: it expired" in client.log(), "the expiry", LIFETIME_S + 30, pause=0.5)
        client.wait_for_log("Expires soon: the token acl.tokens.agent")
        self.assertEqual((status(client)[0], doctor(client)["agent-token"]), (1, True))
        self.assertNotIn(token["SecretID"], client.log())
        must(client, "PUT", "agent/token/agent", {"Token": MANAGER})
        until(lambda: status(client)[0] == 0, "the client is healthy again", pause=0.2)

    def test_the_token_of_a_reviewer(self):
        server = secured.start_server(self.cluster)
        until(lambda: status(server)[0] == 0, "the server is healthy", pause=0.2)
        secured.set_reviewer(server, self.ca, {"exp": int(time.time()) + 3600})
        until(lambda: 'Expires soon: the reviewer token of auth method "k8s"' in server.log(), "the warning")
        self.assertAlmostEqual(server.metric('pharos_acl_reviewer_token_expiry_seconds{method="k8s"}', MANAGER), 3600, delta=300)
        self.assertEqual((status(server)[0], doctor(server)["reviewer-token"]), (0, False))
        secured.set_reviewer(server, self.ca, {"exp": int(time.time()) - 1})
        until(lambda: status(server)[0] == 1, "the server is unhealthy", pause=0.2)
        secured.set_reviewer(server, self.ca, {"sub": "lasting"})
        until(lambda: status(server)[0] == 0, "the server is healthy again", pause=0.2)
        self.assertNotIn("reviewer-token", doctor(server))


if __name__ == "__main__":
    namespace.enter()
    support.main()
