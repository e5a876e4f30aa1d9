"""A new user's mistakes get a short answer that names the cause."""
import base64
import unittest

from tests import support
from tests.support import Agent


class Mistakes(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.agent = cls.enterClassContext(Agent(mode="server"))

    def test_commands_and_options(self):
        self.assertEqual(self.agent.cli("help"), self.agent.cli("-h"))
        self.assertEqual(self.agent.cli("help", "agent"), self.agent.cli("agent", "-h"))
        self.assertIn('did you mean "pharos agent"', self.agent.cli("start")[1])
        self.assertEqual(self.agent.cli("agent", "-datadir=x"), (1, "flag provided but not defined: -datadir; did you mean -data-dir?\n"
                                                                    "Usage: pharos agent [options]\nAdd -h to list the options.\n"))

    def test_an_empty_token_file(self):
        self.agent.write("token", "\n")
        status, said = self.agent.cli("members", f"-token-file={self.agent.folder}/token")
        self.assertEqual(status, 0)
        self.assertIn(f"the empty token file {self.agent.folder}/token", said)

    def test_a_secret_and_rules_that_powershell_wrote(self):
        secret, rules = "0b6f1c1e-8d0e-4c57-9d4c-3f1a5a7e2b90", 'key "a" { policy = "deny" }'
        with Agent({"acl": {"enabled": True, "default_policy": "deny"}}) as agent:
            for name, text in ("secret", secret), ("rules", rules):
                (agent.folder / name).write_text(text + "\r\n", "utf-16")
            self.assertIn(secret, agent.cli("acl", "bootstrap", agent.folder / "secret")[1])
            self.assertIn(rules, agent.cli("acl", "policy", "create", "-name=a", f"-rules=@{agent.folder}/rules",
                                           f"-token-file={agent.folder}/secret")[1])

    def test_a_file_in_another_encoding_is_named_with_its_line(self):
        path = self.agent.folder / "latin.json"
        path.write_text("\n# f\u00fcr\n{}", "latin-1")
        for words in (["validate", path], ["services", "register", path], ["members", f"-token-file={path}"], ["kv", "import", f"@{path}"],
                      ["acl", "policy", "create", "-name=a", f"-rules=@{path}"], ["acl", "bootstrap", path],
                      ["acl", "auth-method", "create", "-name=a", "-type=jwt", f"-config=@{path}"],
                      ["login", "-method=a", f"-bearer-token-file={path}", f"-token-sink-file={path}.token"]):
            status, said = self.agent.cli(*words, one_line=True)
            self.assertEqual(status, 1, said)
            self.assertIn(f"{path}:2:4: invalid UTF-8 byte", said)
        self.assertEqual(self.agent.cli("kv", "put", "latin", f"@{path}")[0], 0)
        self.assertEqual(base64.b64decode(self.agent.get("kv/latin")[0]["Value"]), path.read_bytes())

    def test_the_web_interface_is_off(self):
        status, said = self.agent.ask("GET", "/ui/")
        self.assertEqual(status, 404)
        self.assertIn("with -ui", said)

    def test_an_address_with_a_port_or_scheme(self):
        for address in "10.0.0.8:25", "http://10.0.0.7":
            self.agent.register("mail", address)
            self.agent.wait_for_log(f'service mail is "{address}"')
            row, = self.agent.get("ui/problems")["Rows"]
            self.assertEqual((row["Hidden"], row["Critical"]), (1, 0))
            for said in row["Output"], self.agent.cli("explain", "mail.service.consul", one_line=True)[1]:
                self.assertIn("is not an IP address or host name", said)


if __name__ == "__main__":
    support.main()
