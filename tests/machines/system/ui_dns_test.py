"""The figures of the DNS page beside dnsperf's, with unbound as the recursor, and the lookup page: tests/machines/system/ui/dns.mjs.

Four agents each get one kind of load, which goes on while Chromium reads their pages.
"""
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
from tests import support
from tests.support import Cluster, namespace, resolvers, secured, until, upstream, wire

RATES, CACHE, FAILING, SLOW = "127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.1.2"
ANSWERS_ITSELF = 'local-zone: "example.com." redirect\nlocal-data: "example.com. 3600 A 192.0.2.1"'


class Slow(upstream.Upstream):
    def _reply(self, message, truncate):
        time.sleep(0.3)
        return super()._reply(message, truncate)


class Dnsperf:
    """Asks for the names in turn until stop()."""

    def __init__(self, stack, agent, names, rate):
        path = pathlib.Path(agent.folder) / f"{names[0]}.queries"
        path.write_text("".join(f"{name} A\n" for name in names))
        self.process = stack.enter_context(subprocess.Popen(
            ["dnsperf", "-s", agent.address, "-p", str(agent.ports["dns"]), "-d", path, "-Q", str(rate), "-l", "600"],
            stdout=subprocess.PIPE, text=True))
        stack.callback(self.process.kill)

    def stop(self):
        """Its queries per second, and their mean latency in seconds."""
        self.process.send_signal(signal.SIGINT)
        report = self.process.communicate()[0]
        return [float(re.search(rf"{label}: +([\d.]+)", report)[1]) for label in ("Queries per second", r"Average Latency \(s\)")]


def series(agent):
    return agent.get("agent/metrics/history")["Series"]


def wait_for_intervals(agents, count):
    wanted = [len(series(agent)["Queries"]) + count for agent in agents]
    until(lambda: all(len(series(agent)["Queries"]) >= each for agent, each in zip(agents, wanted)), "intervals have ended", 90)


def compare(what, shown, measured, tolerance=0.15):
    print(f"{what}: {shown:.4g}, expected {measured:.4g}")
    assert abs(shown - measured) <= tolerance * measured, what


def main(stack):
    def unbound(outside, settings=""):
        resolver = stack.enter_context(resolvers.Unbound("", outside.port, f"do-not-query-localhost: no\n{settings}"))
        return f"127.0.0.1:{resolver.port}"

    slow, broken = stack.enter_context(Slow()), stack.enter_context(upstream.Upstream())
    broken.rcode = wire.SERVFAIL
    quick = unbound(broken, ANSWERS_ITSELF)
    bad = [unbound(broken), unbound(broken, 'local-zone: "example.com." refuse')]
    cluster = stack.enter_context(Cluster())

    def start(name, address, recursors, **config):
        return cluster.start(name, address, recursors=recursors, ui_config={"enabled": True}, **config)
    rates = start("rates", RATES, [quick], **support.SERVER)
    cache = start("cache", CACHE, [quick], retry_join=[RATES])
    failing = start("failing", FAILING, bad, retry_join=[RATES])
    waiting = start("slow", SLOW, [unbound(slow)], datacenter="dc2", retry_join_wan=[RATES], **support.SERVER)
    for agent, service in ((rates, {"Service": "web", "Tags": ["v1"]}), (rates, {"Service": "ported", "Address": "10.0.0.9:83"}),
                           (waiting, {"Service": "far"})):
        secured.must(agent, "PUT", "catalog/register", {"Node": "n", "Address": "10.0.0.1", "Service": service})
    until(lambda: cache.addresses("far.service.dc2.consul"), "the other datacenter is known", 90)

    unique = [f"n{i}.example.com" for i in range(60_000)]
    # 71 of 100 names are cached. One of the others is in a domain that gives SERVFAIL.
    mixed = ["www.example.com" if i * 29 % 100 >= 29 else f"n{i}.broken.test.org" if i % 100 == 0 else name for i, name in enumerate(unique)]
    loads = [Dnsperf(stack, cache, mixed, 200), Dnsperf(stack, failing, unique, 20), Dnsperf(stack, waiting, unique, 20)]
    first = Dnsperf(stack, rates, ["consul.service.consul"], 1000)
    wait_for_intervals([rates], 1)
    first.stop()
    second = Dnsperf(stack, rates, ["web.service.consul"] * 3 + ["wbe.service.consul"], 1000)
    wait_for_intervals([rates, cache, failing, waiting], 2)

    names = {row["Name"]: row["Rate"] for row in rates.get("dns/names")["Rows"]}
    [failed] = rates.get("dns/names?by=failures")["Rows"]
    of_rates, of_cache, of_failing, of_waiting = ({name: values[-1] for name, values in series(agent).items()}
                                                  for agent in (rates, cache, failing, waiting))
    run = subprocess.run(
        ["node", HERE / "ui" / "dns.mjs", *sys.argv[1:]], check=False, stdout=subprocess.PIPE, text=True,
        env={**os.environ, "PICTURES": str(support.ROOT / "build-logs" / "ui"),
             **{agent.name.upper(): f"http://{agent.address}:8500" for agent in cluster.agents}})
    (rate, _), (cache_rate, _), (failing_rate, _), (_, latency) = (load.stop() for load in (second, *loads))

    assert sorted(names) == ["wbe.service.consul.", "web.service.consul."], names
    compare("queries per second", of_rates["Queries"], rate)
    compare("the top name", names["web.service.consul."], rate * 0.75)
    compare("the failing name", failed["Rate"], rate * 0.25)
    compare("external queries per second", of_cache["Forwarded"], cache_rate)
    compare("cache hits", of_cache["CacheHits"] / (of_cache["CacheHits"] + of_cache["CacheMisses"]), 0.71, 0.03)
    compare("SERVFAIL per second", of_failing["ServFail"], failing_rate)
    compare("median latency in seconds", of_waiting["P50Us"] / 1e6, latency)
    compare("mean latency in Prometheus", waiting.metric("pharos_dns_answer_seconds_sum") / waiting.metric("pharos_dns_answer_seconds_count"), latency)
    assert of_cache["P50Us"] < of_waiting["P50Us"] / 10, of_cache
    print(run.stdout, end="")  # The runner reads the count from the last line.
    return run.returncode


namespace.enter()
with contextlib.ExitStack() as exits:
    code = main(exits)
sys.exit(code)
