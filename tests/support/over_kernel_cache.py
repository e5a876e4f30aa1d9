"""With PHAROS_TEST_KERNEL_CACHE=1, agents have the kernel cache on loopback, and a query that it stores is asked again,
so that the test sees the kernel's response. Needs root.
"""
import os

from tests.support import http_client

ON = bool(os.environ.get("PHAROS_TEST_KERNEL_CACHE"))
_ATTEMPTS = 5
_http_by_dns_port = {}
_counts = {"asked": 0, "answered": 0}


def state(http, token=""):
    """What an agent reports of its kernel cache, once it has stored what was asked before."""
    return http.must("agent/self", headers=http_client.token_header(token)).json["Stats"]["kernel_cache"]


def turn_on(config):
    """Changes an agent's configuration, which must have an HTTP port."""
    config["dns_config"] = {**config.get("dns_config", {}), "kernel_cache": ["lo"]}
    _http_by_dns_port[config["ports"]["dns"]] = http_client.Client(config["ports"]["http"])


def repeated(port, ask):
    """The result of `ask`, which sends one query to this port: from the kernel, if it stores the response."""
    if port not in _http_by_dns_port:
        return ask()
    http = _http_by_dns_port[port]
    _counts["asked"] += 1
    before = state(http)
    for _ in range(_ATTEMPTS):
        result, after = ask(), state(http)
        if after["hits"] != before["hits"]:
            _counts["answered"] += 1
            return result
        if after["stored"] == before["stored"]:
            return result
        before = after
    raise AssertionError(f"the kernel cache stores the response, but does not give it: {after}")


def summary():
    return f"the kernel cache answered {_counts['answered']} of {_counts['asked']} queries of these tests"
