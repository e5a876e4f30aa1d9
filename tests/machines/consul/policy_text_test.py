"""Policies with unusual characters in every position grant no more than in a real Consul."""
import random
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace
from tests.support.consul import Consul
from tests.support.secured import MANAGER, OTHER_IP, deny, make_token, must, retried, start_server

BREAKS = ["\r", "\v", "\f", "\x85", "\u2028", "\u2029"]
CHARACTERS = [*BREAKS, "\n", "\r\n", "\t", "\0", "\x1a", "\xa0", "\u1680", "\u200b", "\u200e", "\ufeff"]
OPEN = 'key_prefix "" { policy = "read" }\n'
DENY = 'key "a" {policy="deny"}'
GRANT = 'key "b" {policy="write"}'
TEMPLATES = [
    f"# a b\n{DENY} // c d\n{GRANT}\n",
    f'# {GRANT}\n// {DENY}\nacl = # c\n"read"',
    f"/* a\n# b */ {DENY} # /*\n{GRANT} # */\n",
    'key "a" { # b\npolicy="read" # policy="write"\n}',
    f"x=<<E\na E\nE\n{DENY}\ny=<<-E\n E\n",
    f"x=<<-E\nE\n{GRANT}\ny=<<E\r\n E\r\r\n",
    f"x=<<E\r\nE\n{GRANT}\ny=<<E\nE\r\r\n",
    'acl="" # acl="write"',
    'x="\\x24{" \u212aey "a" {policy="deny"} y="}"',
]
JSON = '{"key_prefix":{"":{"policy":"read"}}, "key":{"a":{"policy":"deny"}}}'
PIECES = [DENY, GRANT, "# a", "// b", "#", "more words", "it's", "/*", "*/", "x=<<E", "E", 'acl="write"', 'acl="deny"', "acl=", '"read"']
SUBJECTS = [("acl", ""), *(("key", name) for name in ("a", "b", "c", *("a" + each for each in CHARACTERS)))]
REQUESTS = [{"Resource": resource, "Segment": name, "Access": access} for resource, name in SUBJECTS for access in ("read", "write")]


def variants(text):
    for character in CHARACTERS:
        yield text.replace("\n", character)
        for at in range(len(text) + 1):
            yield text[:at] + character + text[at:]
            if text[at:at + 1].isspace():
                yield text[:at] + character + text[at + 1:]


def single_changes():
    return sorted({*variants(JSON), *(OPEN + text for template in TEMPLATES for text in variants(template))})


def mixtures(count):
    chance = random.Random(support.seed())
    for _ in range(count):
        separators = [" ", "\n", "\r\n", chance.choice(CHARACTERS)]
        pieces = ["#", *chance.choices(PIECES, k=chance.randint(1, 6))]
        yield OPEN + "".join(piece + chance.choice(separators) for piece in pieces)


class Policy:
    """A policy and a token that has it."""

    def __init__(self, server):
        self.server, self.token = server, make_token(server, "")
        self.link = must(server, "GET", "acl/token/self", token=self.token)["Policies"][0]

    def grants(self, rules):
        """What the token may do with these rules, or None if they are refused."""
        reply = self.server.ask("PUT", f"acl/policy/{self.link['ID']}", {**self.link, "Rules": rules}, MANAGER)
        if reply.status != 200:
            assert any(reason in reply.body for reason in (b"Failed to parse", b"Invalid")), reply.body
            return None
        replies = must(self.server, "POST", "internal/acl/authorize", REQUESTS, self.token)
        return {tuple(request.values()) for request, reply in zip(REQUESTS, replies, strict=True) if reply["Allow"]}


class PolicyText(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cluster = cls.enterClassContext(Cluster())
        consul = cluster.start("consul", OTHER_IP, kind=Consul, **SERVER, primary_datacenter="dc1", acl=deny(master=MANAGER))
        retried(consul, "PUT", "acl/token", {})
        cls.consul, cls.pharos = Policy(consul), Policy(start_server(cluster))

    def assert_no_more_grants(self, texts):
        compared, wrong = 0, []
        for text in texts:
            theirs = self.consul.grants(text)
            ours = None if theirs is None else self.pharos.grants(text)
            if ours is not None:
                compared += 1
                if ours - theirs:
                    wrong.append((text, ours - theirs))
        self.assertFalse(wrong[:5], f"{len(wrong)} of {compared} policies grant more")
        self.assertGreater(compared, len(texts) // 10)

    def test_a_character_in_any_position_grants_no_more(self):
        self.assert_no_more_grants(single_changes())

    def test_mixed_comments_and_rules_grant_no_more(self):
        self.assert_no_more_grants(list(mixtures(2000)))

    def test_repeated_blocks_grant_the_same(self):
        for text in (JSON[:-1] + ', "key":{"b":{"policy":"write"}}}', '{"key":{"a":{"policy":"deny"}, "a":{"policy":"write"}}}',
                     f'{OPEN}{DENY} key "a" {{policy="write"}}'):
            self.assertSetEqual(self.pharos.grants(text), self.consul.grants(text), text)

    def test_a_level_that_consul_ignores_is_refused(self):
        for text, grants in ('acl = "WRITE"', set()), ('key a {policy="WRITE"} key a {policy="read"}', {("key", "a", "read")}):
            self.assertEqual(self.consul.grants(text), grants)
            self.assertIsNone(self.pharos.grants(text))

    def test_a_break_that_consul_accepts_is_refused(self):
        for each in BREAKS:
            for text in f"{OPEN}# a{each}{DENY}", f'{OPEN}key "a{each}" {{policy="deny"}}':
                self.assertIn(("key", "a", "read"), self.consul.grants(text), repr(text))
                self.assertIsNone(self.pharos.grants(text), repr(text))


if __name__ == "__main__":
    namespace.enter()
    support.main()
