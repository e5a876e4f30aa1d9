"""Validating resolvers in front of a signing agent, and the forms of names that they must accept."""
import contextlib
import pathlib
import re
import subprocess
import tempfile

from tests.support import dns_client, resolvers
from tests.support.behind import instances

SERVICES = [*instances("web", "10.0.0.1", "10.0.0.2", tags=["primary", "a.b.c"]),
            *instances("six", "fd00::1"),
            *instances("alias", "Web.service.consul"),
            *instances("dangling", "gone.service.consul"),
            *instances("many", *(f"10.1.0.{i}" for i in range(1, 101)))]
DATA, NODATA, NXDOMAIN = "data", "no data", "no name"


def forms(datacenter, node, domain="consul"):
    """(name, type, outcome) for a datacenter that has SERVICES and `node`."""
    there = f"{datacenter}.{domain}"
    return [(f"web.service.{there}", "A", DATA), (f"WeB.sErViCe.{there.upper()}", "SRV", DATA),
            (f"web.service.{there}", "AAAA", NODATA), (f"web.service.{there}", "DS", NODATA),
            (f"a.b.c.web.service.{datacenter}.dc.{domain}", "A", DATA), (f"b.c.web.service.{there}", "A", NODATA),
            (f"_web._tcp.service.{there}", "SRV", DATA), (f"six.service.{there}", "AAAA", DATA),
            (f"many.service.{there}", "A", DATA), (f"many.service.{there}", "SRV", DATA),
            (f"{node}.node.{there}", "A", DATA), (f"{node}.node.{there}", "MX", NODATA),
            (f"0a000001.addr.{there}", "A", DATA), (f"service.{there}", "SOA", NODATA), (there, "NS", NODATA),
            (f"Missing.service.{there}", "A", NXDOMAIN), (f"x.y.missing.service.{there}", "SRV", NXDOMAIN),
            (f"other.web.service.{there}", "A", NXDOMAIN), (f"missing.query.{there}", "A", NXDOMAIN),
            (f"missing.node.{there}", "TXT", NXDOMAIN), (f"missing.{domain}", "A", NXDOMAIN),
            (domain, "SOA", DATA), (domain, "NS", DATA), (domain, "DNSKEY", DATA), (domain, "HINFO", NODATA)]


def parse_anchors(text):
    """(zone, key tag, digest) for each line `ZONE [TTL] IN DS TAG 13 2 DIGEST`."""
    anchors = re.findall(r"^(\S+)\.\s.*DS\s+(\d+) 13 2 ([0-9A-F ]+)$", text, re.MULTILINE)
    assert anchors, text
    return [(zone, tag, digest.replace(" ", "")) for zone, tag, digest in anchors]


def bind_anchors(anchors):
    return "trust-anchors {\n" + "".join(f'"{zone}." static-ds {tag} 13 2 "{digest}";\n' for zone, tag, digest in anchors) + "};\n"


class Validating:
    """For a Resolver that sends all names to the agent, and trusts only the anchors."""

    def outcome(self, name, type):
        """DATA, NODATA or NXDOMAIN if the answer validated; otherwise the reply and the log."""
        return self.outcomes([(name, type)])[0]

    def outcomes(self, questions):
        replies = dns_client.dig_all(self.port, questions, "+dnssec", "+bufsize=4096")
        return [self._outcome_of(reply, type) for reply, (_, type) in zip(replies, questions)]

    def _outcome_of(self, reply, type):
        if "ad" not in reply.flags:
            return f"{reply}\n{self.log()}"
        return NXDOMAIN if reply.status == "NXDOMAIN" else DATA if type in reply.types("answer") else NODATA


class Unbound(Validating, resolvers.Unbound):
    def __init__(self, port, anchors):
        zones = "".join(f'forward-zone:\n  name: "{zone}."\n  forward-addr: 127.0.0.1@{port}\n  forward-no-cache: yes\n'
                        for zone in dict.fromkeys(zone for zone, _, _ in anchors))
        super().__init__(zones, port, "do-not-query-localhost: no\nval-log-level: 2\n" + "".join(
            f'trust-anchor: "{zone}. DS {tag} 13 2 {digest}"\n' for zone, tag, digest in anchors))


class Bind(Validating, resolvers.Bind):
    def __init__(self, port, anchors):
        super().__init__(bind_anchors(anchors), port)

    def config(self):
        return re.sub(r"validate-except .*", "", super().config()).replace("validation auto", "validation yes")


class KnotResolver(Validating, resolvers.KnotResolver):
    def __init__(self, port, anchors):
        super().__init__("trust_anchors.remove('.')\n" + "".join(
            f"trust_anchors.add('{zone}. 60 IN DS {tag} 13 2 {digest}')\n" for zone, tag, digest in anchors), port)

    def config(self):
        return super().config().replace("policy.STUB", "policy.FORWARD")


class Dnsmasq(Validating, resolvers.Dnsmasq):
    """It validates each reply as it stands, and does not ask for the rest of a CNAME chain."""

    def __init__(self, port, anchors):
        super().__init__("dnssec\nconf-file=/usr/share/dnsmasq-base/trust-anchors.conf\n" + "".join(f"trust-anchor={zone},{tag},13,2,{digest}\n" for zone, tag, digest in anchors), port)


class Delv(contextlib.AbstractContextManager):
    def __init__(self, port, anchors, address="127.0.0.1"):
        self.address, self.port, self.zones = address, port, [zone for zone, _, _ in anchors]
        self._folder = tempfile.TemporaryDirectory(prefix="pharos-test-delv-")
        self.anchors = pathlib.Path(self._folder.name, "anchors")
        self.anchors.write_text(bind_anchors(anchors))

    def __exit__(self, *unused):
        self._folder.cleanup()

    def outcomes(self, questions):
        return [self.outcome(name, type) for name, type in questions]

    def outcome(self, name, type):
        zone = next(zone for zone in self.zones if name.lower().endswith(zone))
        text = subprocess.run(["delv", f"@{self.address}", "-p", str(self.port), "-a", self.anchors, f"+root={zone}", "-q", name, "-t", type],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False).stdout
        if "fully validated" not in text or "unsigned answer" in text:
            return text
        if "$NXDOMAIN" in text or "$NXRRSET" in text:
            return NXDOMAIN if "$NXDOMAIN" in text else NODATA
        return DATA if re.search(rf"\sIN\s+{type}\s", text) else text


ALL = (Delv, Unbound, Bind, KnotResolver, Dnsmasq)


def failures(validator, expected):
    """What is wrong with the outcomes of the (name, type, outcome) triples; empty if nothing is."""
    outcomes = validator.outcomes([(name, type) for name, type, _ in expected])
    return "\n".join(f"{validator.__class__.__name__}: {name} {type}: expected {wanted}, got {got}"
                     for (name, type, wanted), got in zip(expected, outcomes) if got != wanted)
