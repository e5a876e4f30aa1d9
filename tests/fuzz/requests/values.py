"""Odd values for requests. Field and parameter names are read from the product's source, so that new
ones are tried without a change here. Every address is on loopback or reserved for documentation."""
import json
import re

from tests import support

TEXTS = [
    b"", b" ", b"web", b"WEB", b"web-1", b"dc1", b"dc2", b"agent-1", b"_agent", b"_ip", b"consul", b"serfHealth",
    b"service:web", b"passing", b"critical", b"maintenance", b"true", b"false", b"null", b"0", b"1", b"-1", b"65536",
    b"18446744073709551615", b"99999999999999999999", b"1e999", b"NaN", b"1ns", b"1s", b"-1s", b"9999999h",
    b"127.0.0.1", b"127.0.0.1:1", b"::1", b"[::1]:0", b"192.0.2.1", b"192.0.2.0/33", b"http://127.0.0.1:1/",
    b"00000000-0000-0000-0000-000000000000", b"2001-01-01T00:00:00Z", b"9999-12-31T23:59:59Z", b".", b"..", b"../x",
    b"a/b", b"a.b", b"a..b", b"*", b"%", b"%s%n", b"${", b"${match(99)}", b"${name.full}", b"{{", b"(", b"(a*)*",
    b'"', b"\\", b"<b>", b"\0", b"a\0b", b"\r\n", b"\x1b[0m", b"\x7f", b"\xfc", b"\xc3", b"\xc0\x80", b"\xed\xa0\x80",
    b"\xf4\x90\x80\x80", b"\xef\xbb\xbf", "ü€😀".encode(), "İ".encode(), b"name_prefix_match", b"ingress-gateway",
    b"connect-proxy", b'Node == "x"', b"Meta.x is empty", b'service "" { policy = "read" }', b"a" * 63, b"a" * 64,
    b"a." * 130,
]
NUMBERS = [0, 1, -1, 2, 80, 255, 65535, 65536, 2**31 - 1, 2**31, 2**32, 2**53, 2**63 - 1, -2**63, 2**64 - 1]


def _literals(pattern, folders):
    found = set()
    for folder in folders:
        for path in (support.ROOT / folder).rglob("*.cc"):
            if not path.name.endswith("_test.cc"):
                found.update(re.findall(pattern, path.read_text()))
    assert found, f"nothing in {folders} matches {pattern}"
    return sorted(found)


FIELDS = _literals(r'"([A-Z][A-Za-z0-9]{1,40})"', ["http/json", "http/routes", "agent/api", "agent/local"])
PARAMETERS = _literals(r'(?:Parameters?|Flag)\((?:\w+(?:->request\(\))?, )?"([a-z][\w-]*)"', ["http", "agent/api"])


class Raw(bytes):
    """JSON text that is written as it is."""


class Members(list):
    """A JSON object as (name, value) pairs, so that a name can be repeated."""


def encode(value):
    """JSON, but with any bytes in its strings."""
    if isinstance(value, Raw):
        return bytes(value)
    if isinstance(value, bytes):
        return b'"' + re.sub(rb'["\\\0-\x1f]', lambda found: b"\\u%04x" % found[0][0], value) + b'"'
    if isinstance(value, (dict, Members)):
        pairs = value.items() if isinstance(value, dict) else value
        return b"{" + b",".join(encode(name) + b":" + encode(each) for name, each in pairs) + b"}"
    if isinstance(value, list):
        return b"[" + b",".join(map(encode, value)) + b"]"
    return json.dumps(value).encode()


class Values:
    def __init__(self, random):
        self.random = random
        self.known = []  # Identifiers that the agent has returned.

    def text(self):
        kind = self.random.random()
        if kind < 0.2 and self.known:
            return self.random.choice(self.known)
        if kind < 0.22:
            return self.random.choice(TEXTS[2:])[:4] * self.random.choice((300, 5_000, 40_000))
        if kind < 0.27:
            return self.random.randbytes(self.random.randrange(1, 12))
        if kind < 0.35:
            return self.random.choice(TEXTS) + self.random.choice(TEXTS)
        return self.random.choice(TEXTS)

    def any(self, depth=0):
        kind = self.random.randrange(11 if depth < 2 else 8)
        if kind < 4:
            return self.text()
        if kind == 4:
            return self.random.choice(NUMBERS)
        if kind == 5:
            return self.random.choice((None, None, True, False, [], {}, [None], 0.5))
        if kind == 6:
            return Raw(self.random.choice((b"1e999", b"-0", b'"\\ud800"', b"1" * 400, b"[" * 3000 + b"]" * 3000)))
        if kind == 7:
            return [self.text()[:100]] * self.random.choice((1, 2, 2, 300))
        if kind == 8:
            return [self.any(depth + 1) for _ in range(self.random.randrange(3))]
        return Members((self.name(), self.any(depth + 1)) for _ in range(self.random.randrange(1, 5)))

    def name(self):
        return self.random.choice(FIELDS) if self.random.random() < 0.9 else self.text()[:100]

    def mutate(self, value):
        """`value` with one change somewhere in it."""
        kind = self.random.random()
        if isinstance(value, (dict, Members)) and value:
            pairs = Members(value.items() if isinstance(value, dict) else value)
            at = self.random.randrange(len(pairs))
            if kind < 0.65:
                pairs[at] = (pairs[at][0], self.mutate(pairs[at][1]))
            elif kind < 0.75:
                del pairs[at]
            else:
                pairs.append((pairs[at][0] if kind < 0.8 else self.name(), self.any()))
            return pairs
        if isinstance(value, list) and value and kind < 0.7:
            return value * 3 if kind < 0.1 else [self.mutate(value[0]), *value[1:]]
        if isinstance(value, (str, bytes)) and kind < 0.8:
            return self.text()
        if isinstance(value, int) and kind < 0.8:
            return self.random.choice(NUMBERS)
        return self.any()
