"""Logins, checks and commands trust the same CAs, and never show a URL's password."""
import pathlib
import shutil
import unittest
import uuid

from tests import support
from tests.support import SERVER, Cluster, namespace, secured, until
from tests.support.issuers import Key, Provider, openssl
from tests.support.secured import MANAGER, SERVER_IP, call, must


class OutgoingHttp(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = cls.enterClassContext(Cluster())
        cls.public, cls.private = (secured.Authority(cluster.folder, name) for name in ("public", "private"))
        cls.key = Key(cluster.folder, "first")
        cls.provider = cls.enterClassContext(Provider(cls.public.issue("provider")))
        cls.provider.pages = {"/keys": {"keys": [cls.key.jwk()]}, "/moved": "/keys", "/plain": "http://127.0.0.1:9/keys",
                              "/v1/catalog/datacenters": ["dc1"]}
        # A system whose CAs are only in a directory, which is not OpenSSL's default.
        store = pathlib.Path(cluster.folder, "store")
        store.mkdir()
        shutil.copy(cls.public.pem, store)
        openssl("rehash", store)
        namespace.put_over("/etc/ssl/certs", store)
        namespace.put_empty_over("/usr/lib/ssl")
        cls.server = cluster.add("server", SERVER_IP, **SERVER, acl=secured.deny(agent=MANAGER, initial_management=MANAGER))
        cls.server.prefix = ["env", "-u", "SSL_CERT_FILE", "-u", "SSL_CERT_DIR"]
        cls.server.start()
        until(lambda: must(cls.server, "GET", "acl/auth-methods") is not None, "ACLs work", 60)

    def add_method(self, url, **config):
        """Returns the name, and the status and text of the reply."""
        name = uuid.uuid4().hex
        return name, *call(self.server, "PUT", "acl/auth-method", {"Name": name, "Type": "jwt", "Config": {"JWKSURL": url, **config}},
                           MANAGER)[:2]

    def test_a_configured_ca_replaces_those_of_the_system(self):
        self.assertEqual(self.add_method(f"{self.provider.url}/keys")[1], 200)
        self.assertIn("certificate", self.add_method(f"{self.provider.url}/keys", JWKSCACert=self.private.pem.read_text())[2])
        for ca, status in (self.public, 0), (self.private, 1):
            self.assertEqual(self.server.cli("catalog", "datacenters", f"-http-addr={self.provider.url}", f"-ca-file={ca.pem}")[0], status)

    def test_a_key_set_may_move_but_not_to_plain_http(self):
        self.assertEqual(self.add_method(f"{self.provider.url}/moved")[1], 200)
        self.assertIn("expected an https URL", self.add_method(f"{self.provider.url}/plain")[2])

    def test_a_password_is_in_no_error_output_or_log(self):
        url = self.provider.url.replace("//", "//reader:open@sesame@")
        self.provider.pages["/withdrawn"] = self.provider.pages["/keys"]
        method, status, text = self.add_method(f"{url}/withdrawn")
        self.assertEqual(status, 200, text)
        del self.provider.pages["/withdrawn"]
        shown = [call(self.server, "POST", "acl/login", {"AuthMethod": method, "BearerToken": self.key.sign({"kid": "new"})}, "")[1],
                 self.server.cli("members", "-http-addr=http://reader:open@sesame@127.0.0.1:9")[1]]
        must(self.server, "PUT", "agent/check/register", {"Name": "web", "HTTP": f"{url}/keys", "Interval": "1s"})
        shown.append(until(lambda: must(self.server, "GET", "agent/checks")["web"]["Output"], "the check has run"))
        self.assertIn("200 OK", shown[-1])
        for text in *shown, self.server.log():
            self.assertIn("reader:***@", text)
            self.assertNotIn("sesame", text)


if __name__ == "__main__":
    namespace.enter()
    support.main()
