"""Odd requests for every route that the agent lists in /v1/agent/routes."""
import http.client
import json
import re
import urllib.parse

from . import values

CHECK = {"Name": "alive", "TTL": "1h", "Notes": "n", "Status": "passing", "DeregisterCriticalServiceAfter": "1h"}
SERVICE = {"ID": "web-1", "Name": "web", "Port": 80, "Address": "192.0.2.1", "Tags": ["a"], "Meta": {"k": "v"},
           "Weights": {"Passing": 2, "Warning": 1}, "TaggedAddresses": {"wan": {"Address": "::1", "Port": 1}}}
# Valid bodies by the beginning of a path. A route without one gets any of them, or what it returns itself.
BODIES = {
    "/v1/agent/service/register": [
        {**SERVICE, "Check": CHECK}, {**SERVICE, "Checks": [{"TCP": "127.0.0.1:1", "Interval": "1s"}]},
        {**SERVICE, "Connect": {"SidecarService": {"Port": 81, "Proxy": {"Upstreams": [{"DestinationName": "db"}]}}}}],
    "/v1/agent/check/register": [
        CHECK, {"Name": "h", "HTTP": "http://127.0.0.1:1/", "Interval": "1s", "Method": "GET", "Header": {"a": ["b"]}},
        {"Name": "g", "GRPC": "127.0.0.1:1", "Interval": "1s"}, {"Name": "a", "AliasService": "web-1"}],
    "/v1/agent/check/update": [{"Status": "passing", "Output": "o"}],
    "/v1/agent/token": [{"Token": "t"}],
    "/v1/catalog/register": [
        {"Node": "web", "Address": "192.0.2.2", "NodeMeta": {"k": "v"}, "TaggedAddresses": {"wan": "::1"},
         "Service": {"ID": "web-1", "Service": "web", "Port": 80, "Tags": ["a"], "Meta": {"k": "v"}},
         "Check": {"Node": "web", "CheckID": "c", "Name": "c", "Status": "passing", "Output": "o"}}],
    "/v1/catalog/deregister": [{"Node": "web", "ServiceID": "web-1"}, {"Node": "web", "CheckID": "c"}],
    "/v1/query": [
        {"Name": "web", "Service": {"Service": "web", "Tags": ["a"], "Near": "_agent", "NodeMeta": {"k": "v"},
                                    "Failover": {"NearestN": 1, "Datacenters": ["dc2"]}}, "DNS": {"TTL": "1s"}},
        {"Name": "", "Template": {"Type": "name_prefix_match", "Regexp": "(.*)"}, "Service": {"Service": "${match(1)}"}}],
    "/v1/config": [
        {"Kind": "ingress-gateway", "Name": "web", "Listeners": [{"Port": 1, "Services": [{"Name": "web"}]}]},
        {"Kind": "service-resolver", "Name": "web", "DefaultSubset": "a", "ConnectTimeout": "1s", "Meta": {"k": "v"},
         "Subsets": {"a": {"Filter": "a in Service.Tags", "OnlyPassing": True}, "b": {}},
         "Failover": {"a": {"Targets": [{"ServiceSubset": "b"}, {"Datacenter": "dc2"}]}, "*": {"Service": "db", "Datacenters": ["dc1"]}}},
        {"Kind": "service-resolver", "Name": "db", "Redirect": {"Service": "web", "Namespace": "default"}, "LoadBalancer": {}},
        {"Kind": "service-splitter", "Name": "web", "Splits": [{"Weight": 99.5}, {"Weight": 0.5, "Service": "db"}]}],
    "/v1/acl/policy": [{"Name": "web", "Description": "d", "Rules": 'node "a" { policy = "read" }', "Datacenters": ["dc1"]}],
    "/v1/acl/role": [{"Name": "web", "Policies": [{"Name": "web"}], "ServiceIdentities": [{"ServiceName": "web"}]}],
    "/v1/acl/auth-method": [{"Name": "web", "Type": "kubernetes", "MaxTokenTTL": "1m", "Description": "d",
                             "Config": {"Host": "https://127.0.0.1:1", "CACert": "-----BEGIN CERTIFICATE-----",
                                        "ServiceAccountJWT": "a.b.c"}}],
    "/v1/acl/binding-rule": [{"AuthMethod": "web", "Selector": "serviceaccount.name == a", "BindType": "role", "BindName": "a"}],
    "/v1/acl/token": [{"Description": "d", "ExpirationTTL": "1h", "Local": True,
                       "NodeIdentities": [{"NodeName": "web", "Datacenter": "dc1"}]}],
    "/v1/coordinate": [{"Node": "agent-1", "Coord": {"Vec": [0.1] * 8, "Error": 1, "Adjustment": 0, "Height": 0.1}}],
    "/v1/operator/keyring": [{"Key": "MDEyMzQ1Njc4OWFiY2RlZg=="}],
    "/v1/operator/autopilot": [{"CleanupDeadServers": True, "LastContactThreshold": "1s", "MaxTrailingLogs": 9}],
}
# Likewise what may follow the path, where an identifier that was returned is not enough.
ENDINGS = {
    "/v1/agent/token/": ["default", "agent_master"], "/v1/agent/check/": ["alive", "service:web-1"],
    "/v1/agent/service/": ["web-1", "web-1?enable=true", "web-1?enable=false"],
    "/v1/agent/maintenance": ["?enable=true", "?enable=false"],
    "/v1/config/": ["ingress-gateway", "ingress-gateway/web", "service-resolver", "service-resolver/web", "service-splitter/web?cas=1"],
    "/v1/config": ["", "?cas=0"], "/v1/ui/targets": ["?service=web", "?service=db"],
    "/v1/query/": ["{id}", "{id}/execute", "{id}/explain"], "/v1/acl/token/": ["{id}", "{id}/clone"],
    "/v1/dns/explain": ["?name=web.service.consul", "?name=web.query.consul"], "/v1/ui/instances": ["?service=web"],
    "/v1/ui/lost": ["?node=web", "?node=web&id=web-1"], "/v1/ui/changes": ['?filter=tag:%22a+%5C%22b%22+-node:n*'],
}
HEADERS = ["Accept", "Accept-Encoding", "Cache-Control", "Content-Type", "Origin", "Authorization", "X-Consul-Namespace"]
# Without an answer after this long, a request counts as waiting, which some do by design.
WAIT_SECONDS = 2


def _group(path):
    """The same for the routes of one kind of object."""
    return "/v1/query" if path.startswith("/v1/query") else path[:11]


def _refuse(constant):
    raise ValueError(f"{constant} is not JSON")


def parse_json(body):
    return json.loads(body.decode("utf-8"), parse_constant=_refuse)


class HttpRequests:
    def __init__(self, port, token, odd):
        self.port, self.token, self.odd, self.random = port, token, odd, odd.random
        self.spared = set()  # Accessors that are left alone, or the fuzzer would lock itself out.
        self.returned, self.identifiers = {}, {}  # By _group: an object that was read there, and an ID.

    def ask(self, method, target, body=b"", headers=None, seconds=WAIT_SECONDS):
        """The status and the JSON that was returned, if any. AssertionError if that is invalid."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=seconds)
        try:
            connection.request(method, target, body, {"X-Consul-Token": self.token, **(headers or {})})
            reply = connection.getresponse()
            is_json = "json" in reply.getheader("Content-Type", "") and not reply.getheader("Content-Encoding")
            # A stream has no length, and no end.
            text = b"" if reply.length is None else reply.read()
        except http.client.HTTPException as error:
            raise OSError(repr(error)) from error
        finally:
            connection.close()
        try:
            return reply.status, parse_json(text) if is_json and text else None
        except ValueError as error:
            raise AssertionError(f"invalid JSON from {method} {target[:200]}: {error}: {text[:300]!r}") from None

    def routes(self):
        return [(route["Method"], route["Path"]) for route in self.ask("GET", "/v1/agent/routes", seconds=30)[1]]

    def _body(self, path):
        kind = self.random.random()
        if kind < 0.08:
            return self.odd.text()
        if kind < 0.15:
            return values.encode(self.odd.any())
        seeds = next((seeds for start, seeds in BODIES.items() if path.startswith(start)), None)
        body = self.random.choice(seeds or self.random.choice(list(BODIES.values())))
        if kind < 0.3:
            body = self.returned.get(_group(path), body)
        for _ in range(self.random.choice((0, 1, 1, 1, 2, 4))):
            body = self.odd.mutate(body)
        text = values.encode(body)
        return text[:self.random.randrange(len(text))] if kind > 0.97 else text

    def make(self, method, path):
        """The arguments of ask()."""
        quote = urllib.parse.quote_from_bytes
        target = path + (quote(self.odd.text()) if path.endswith("/") else "")
        if self.random.random() < 0.5:
            if path.endswith("/"):
                endings = next((each for start, each in ENDINGS.items() if path.startswith(start)), ["{id}", "web"])
            else:
                endings = ENDINGS.get(path, [""])
            ending = self.random.choice(endings)
            target = path + ending.format(id=quote(self.identifiers.get(_group(path), b"web")))
        pairs = [(self.random.choice(values.PARAMETERS), self.odd.text())
                 for _ in range(self.random.choice((0, 0, 1, 1, 2, 4)))]
        pairs += pairs[:1] * self.random.choice((0, 0, 0, 1, 50))
        if any(name in ("index", "hash") for name, _ in pairs):
            pairs.insert(0, ("wait", b"10ms"))
        if pairs:
            target += ("&" if "?" in target else "?") + "&".join(f"{name}={quote(value)}" for name, value in pairs)
        headers = {}
        if self.random.random() < 0.2:
            name = self.random.choice([*HEADERS, *["X-Consul-Token"] * 5])
            headers[name] = re.sub(rb"[\r\n\0]", b"", self.odd.text()).strip()
        has_body = method != "GET" or self.random.random() < 0.05
        return method, target, self._body(path) if has_body else b"", headers

    def learn(self, path, value):
        """Remembers identifiers and objects, so that later requests find something to work on."""
        if isinstance(value, list) and value:
            value = self.random.choice(value)
        if not isinstance(value, dict) or value.get("AccessorID") in self.spared:
            return
        self.returned[_group(path)] = value
        for name in "Name", "Node", "CheckID", "ID", "AccessorID":
            text = value.get(name)
            if isinstance(text, str) and len(text) < 100:
                self.odd.known = [*self.odd.known[-40:], text.encode()]
                self.identifiers[_group(path)] = text.encode()
