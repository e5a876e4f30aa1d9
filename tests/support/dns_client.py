"""DNS queries by dig, which is independent of our code. wire.py builds those that dig cannot send."""
import collections
import re
import subprocess

from tests.support import over_kernel_cache, over_xdp, wire
from tests.support.ports import source_port

DNS_HOST = over_xdp.HOST

Record = collections.namedtuple("Record", "owner ttl rclass type rdata")


class Reply:
    """What dig printed, taken apart. Sections are lists of Record; without OPT `edns` is None."""

    SECTIONS = {"QUESTION": "question", "ANSWER": "answer", "AUTHORITY": "authority",
                "ADDITIONAL": "additional"}

    def __init__(self, text):
        self.text = text
        self.status = _first(r"status: (\w+)", text)
        self.opcode = _first(r"opcode: (\w+)", text)
        self.flags = (_first(r";; flags:([a-z ]*);", text) or "").split()
        self.edns = None
        for name in self.SECTIONS.values():
            setattr(self, name, [])
        edns = re.search(r"EDNS: version: (\d+), flags:([a-z ]*); udp: (\d+)", text)
        if edns:
            self.edns = {"version": int(edns[1]), "flags": edns[2].split(), "udp": int(edns[3])}
        section = None
        for line in text.splitlines():
            heading = re.match(r";; (\w+) SECTION:", line)
            if heading:
                section = getattr(self, self.SECTIONS.get(heading[1], ""), None)
            elif not line.strip():
                section = None
            elif section is not None:
                section.append(_record(line))

    def types(self, section):
        return [record.type for record in getattr(self, section)]

    def rdata(self, section="answer", type=None):
        """RDATA in presentation form, sorted: answers come in random order."""
        return sorted(record.rdata for record in getattr(self, section)
                      if type in (None, record.type))

    def __str__(self):
        return self.text


def _first(pattern, text):
    match = re.search(pattern, text)
    return match[1] if match else None


def _record(line):
    if line.startswith(";"):  # The question: no TTL, no RDATA.
        owner, rclass, rtype = line[1:].split()
        return Record(owner, None, rclass, rtype, "")
    owner, ttl, rclass, rtype, *rdata = line.split(None, 4)
    return Record(owner, int(ttl), rclass, rtype, rdata[0] if rdata else "")


class NoReply(AssertionError):
    """Nobody answered in time."""


def dig(port, name, type="A", *options, server=DNS_HOST, seconds=wire.SECONDS, prefix=()):
    """Asks once. Raises NoReply when no reply comes."""
    return Reply(_run_dig(port, [(name, type)], options, server, seconds, prefix))


def dig_all(port, questions, *options, server=DNS_HOST):
    """The reply to each (name, type), from one process: starting dig costs far more than a query."""
    text = _run_dig(port, questions, (*options, "+ignore"), server, wire.SECONDS, ())
    replies = [Reply(part) for part in text.split(";; Got answer:")[1:]]
    if len(replies) != len(questions):
        raise NoReply(f"{len(replies)} replies to {len(questions)} queries:\n{text}")
    # One process has one source port, which is not free in time for a second TCP connection.
    return [dig(port, *question, *options, server=server) if "tc" in reply.flags else reply
            for reply, question in zip(replies, questions)]


def _run_dig(port, questions, options, server, seconds, prefix):
    # dig sets SO_REUSEPORT, so the kernel may give two of them the same UDP port, and then both replies to one.
    source = [] if {"-b", "+tcp"} & set(options) else ["-b", f"{'::' if ':' in server else '0.0.0.0'}#{source_port()}"]
    command = [*prefix, "dig", "-r", f"@{server}", "-p", str(port), *source, f"+time={seconds}", "+tries=1",
               "+noall", "+comments", "+question", "+answer", "+authority", "+additional",
               *(["+nocookie"] if over_kernel_cache.ON else []), *options,
               *(word for name, type in questions for word in ("-q", name, "-t", type))]
    run = over_kernel_cache.repeated(port, lambda: subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                                                  text=True, check=False))
    if source and "UDP setup with" in run.stdout and "address in use" in run.stdout:
        # Another program took the port after it was found free, so nothing was sent.
        return _run_dig(port, questions, options, server, seconds, prefix)
    if "status:" not in run.stdout:
        raise NoReply(f"no reply to {' '.join(command)}:\n{run.stdout}")
    return run.stdout


def answers(port):
    """Whether anything answers DNS there, however it answers."""
    query = wire.query("consul", "SOA", flags=0)
    try:
        with wire.udp(port, "127.0.0.1") as asker:
            asker.settimeout(1)
            asker.send(query)
            reply = asker.recv(65535)
    except OSError:
        return False
    # While nobody has the port, the kernel may give it to the asker, which then hears itself.
    return reply[:2] == query[:2] and reply[2] >= 0x80
