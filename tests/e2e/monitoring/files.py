"""The files in monitoring/, and a Prometheus that runs with them."""
import collections
import contextlib
import json
import pathlib
import re
import urllib.parse

from tests import support
from tests.support import http_client, until
from tests.support.askers import running

FOLDER = support.ROOT / "monitoring"
RULES_FILE = FOLDER / "pharos-alerts.yml"
DASHBOARD = json.loads((FOLDER / "pharos-dashboard.json").read_text())

Rule = collections.namedtuple("Rule", "name severity wait runbook")


def rules():
    def field(key, text):
        found = re.search(rf"\b{key}: ([^\s}}]+)", text)
        return found[1] if found else ""
    return [Rule(text.split()[0], field("severity", text), field("for", text), field("runbook_url", text))
            for text in RULES_FILE.read_text().split("- alert: ")[1:]]


def minutes_to_seconds(text):
    """Rules in which every `for` and range is 60 times shorter."""
    text = re.sub(r"(for: |\[)(\d+)m\b", r"\1\2s", text)
    assert not re.search(r"(for: |\[)\d+[^\ds]", text), "a duration is not in minutes"
    return text


class Prometheus:
    """For use in `with`. It reads prometheus.yml in `folder`."""

    def __init__(self, folder):
        self.folder, (self.port,) = pathlib.Path(folder), support.free_ports(1)
        self._stack = contextlib.ExitStack()

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            stack.enter_context(running("prometheus", f"--config.file={self.folder}/prometheus.yml",
                                        f"--storage.tsdb.path={self.folder}/series", f"--web.listen-address=127.0.0.1:{self.port}"))
            until(self.rules, "Prometheus has loaded the rules", 60, pause=0.2)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *unused):
        self._stack.close()

    def get(self, path, **parameters):
        reply = http_client.Client(self.port).ask("GET", f"/api/v1/{path}?{urllib.parse.urlencode(parameters)}")
        assert reply.status == 200, f"{parameters}: {reply.text}"
        return reply.json["data"]

    def query(self, expression):
        """(labels, value) of each series."""
        return [(each["metric"], float(each["value"][1])) for each in self.get("query", query=expression)["result"]]

    def rules(self):
        return [rule for group in self.get("rules")["groups"] for rule in group["rules"]]
