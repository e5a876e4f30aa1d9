"""What the first release stored opens whole: data directories that it wrote (format 1), with all that
it answered from them.

`format-1.tar.gz` holds the directory of a server by itself (`one`) and those of a cluster: three
servers (`s1` to `s3`) and two client agents, one with the `full` catalog and one with `part` of it.
`answers.txt` has a paragraph for each question, headed by port and question. Agents find each other by
the ports that are in the data: DNS at the port here, then HTTP, gossip and the servers' own.
"""
import json
import pathlib
import tarfile
import tempfile
import unittest

from tests import support
from tests.support import Agent, http_client, until

ARCHIVE = pathlib.Path(__file__).resolve().parent / "format-1.tar.gz"
PORTS = {"one": 31700, "s1": 31710, "s2": 31720, "s3": 31730, "full": 31740, "part": 31750}
CLUSTER = ["s1", "s2", "s3", "full", "part"]


def lacking(old, new):
    """What `new` has not of `old`; None if it has everything. It may have more."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            if key not in new:
                return key
            found = lacking(value, new[key])
            if found is not None:
                return f"{key}: {found}"
        return None
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return next((found for found in map(lacking, old, new) if found is not None), None)
    return None if old == new else f"{old!r}, not {new!r}"


class Format1(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        folder = tempfile.TemporaryDirectory(prefix="pharos-test-")
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        with tarfile.open(ARCHIVE) as archive:
            archive.extractall(self.folder)
        self.answers = {}
        for line in (self.folder / "answers.txt").read_text().splitlines():
            if line.startswith("== "):
                port, question = line[3:].split(" ", 1)
                lines = self.answers.setdefault(int(port), {}).setdefault(question, [])
            else:
                lines.append(line)
        self.agents = {}

    def start(self, name):
        port = PORTS[name]
        is_client = name in ("full", "part")
        config = {
            "node_name": name, "data_dir": str(self.folder / name), "bind_addr": "127.0.0.1",
            "server": not is_client, "log_level": "DEBUG", "leave_on_terminate": False,
            "performance": {"raft_multiplier": 1},
            "ports": {"dns": port, "http": port + 1, "serf_lan": port + 2, "server": port + 3,
                      "serf_wan": -1, "grpc": -1, "grpc_tls": -1}}
        if name == "one":
            config["bootstrap"] = True
        else:
            config["retry_join"] = [f"127.0.0.1:{PORTS[each] + 2}" for each in ("s1", "s2", "s3")]
            config["retry_interval"] = "1s"
        if name == "part":
            config["catalog_replica"] = "on-demand"
        self.agents[name] = Agent(config, mode="plain").start()
        self.addCleanup(self.agents[name].close)

    def dns_is_as_before(self, name):
        """None, or what differs."""
        for question, old in self.answers[PORTS[name]].items():
            if "/" in question or question == "query":
                continue
            qname, qtype = question.split()
            reply = support.dig(PORTS[name], qname, qtype, "+tcp", seconds=20)
            new = sorted(" ".join((record.owner, str(record.ttl), record.rclass, record.type,
                                   record.rdata)) for record in reply.answer)
            if new != sorted(old):
                return f"{question}: {sorted(old)}, not {reply}"
        return None

    def http_is_as_before(self, name):
        client = http_client.Client(PORTS[name] + 1)
        for path, lines in self.answers[PORTS[name] + 1].items():
            reply = client.get(path)
            if reply.status != 200:
                return f"{path}: {reply}"
            new = list(map(list, reply.json.items())) if isinstance(reply.json, dict) else reply.json
            for line in lines:
                old = json.loads(line)
                if all(lacking(old, each) is not None for each in new):
                    return f"{path}: {line}, not {reply.json}"
            if len(new) != len(lines):
                return f"{path}: {len(lines)}, not {len(new)}: {reply.json}"
        return None

    def check(self, *names):
        for name in names:
            found = ["no answer"]

            def is_as_before(name=name, found=found):
                try:
                    found[0] = self.dns_is_as_before(name)
                    if found[0] is None and PORTS[name] + 1 in self.answers:
                        found[0] = self.http_is_as_before(name)
                except (AssertionError, OSError) as error:
                    found[0] = str(error)
                return found[0] is None
            try:
                until(is_as_before, f"{name} answers as the first release did", seconds=30, strict=True)
            except AssertionError as error:
                raise AssertionError(f"{error}: {found[0]}\n{self.agents[name].log(30)}") from None

    def test_a_server_by_itself(self):
        self.start("one")
        self.check("one")
        # Nor does it lose anything by having been opened.
        self.agents["one"].kill()
        self.start("one")
        self.check("one")

    def test_a_cluster(self):
        for name in CLUSTER:
            self.start(name)
        self.check("s1", "full", "part")


if __name__ == "__main__":
    support.main()
