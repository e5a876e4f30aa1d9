"""Who may see and do what: every token is asked every question, and what it should get is worked out
from its rules by a second reading of them, in Python."""
import itertools
import json
import unittest

from tests import support
from tests.support import Agent, Cluster, http_client, until

LEVELS = ["deny", "read", "write"]
UNKNOWN = "deadbeef-0000-4000-8000-000000000000"
# Names of services and nodes that are beginnings of each other, so that rules meet.
INSTANCES = [("app-1", "web"), ("app-1", "web-admin"), ("app-2", "web"), ("store-1", "db"),
             ("store-1", "cache")]
NODES = sorted({node for node, _ in INSTANCES} | {"agent-1"})
SERVICES = sorted({service for _, service in INSTANCES} | {"consul"})

# (resource, name, level); a name that ends in `*` is a prefix.
TOKENS = {
    "nothing": [],
    "one service": [("service", "web", "read"), ("node", "*", "read")],
    "a service without nodes": [("service", "web", "read")],
    "all but one": [("service", "*", "read"), ("service", "db", "deny"), ("node", "*", "read")],
    "one of a prefix": [("service", "web*", "deny"), ("service", "web-admin", "read"),
                        ("node", "*", "read")],
    "some nodes": [("service", "*", "read"), ("node", "app*", "read"), ("node", "app-2", "deny")],
    "writer": [("service", "web", "write"), ("node", "*", "read")],
    "node writer": [("node", "app-1", "write"), ("service", "*", "read")],
    "agent": [("agent", "agent-1", "read")],
    "operator": [("operator", "", "write")],
    "reader of tokens": [("acl", "", "read")],
}


class Holder:
    """What rules allow: the closest one decides, and without any the default policy."""

    def __init__(self, rules, default):
        self.rules, self.default = rules, default

    def may(self, resource, name, level):
        return LEVELS.index(self.level(resource, name)) >= LEVELS.index(level)

    def level(self, resource, name):
        fitting = [(len(pattern) + (not pattern.endswith("*")) * 1000, level)
                   for kind, pattern, level in self.rules
                   if kind == resource and (pattern == name or
                                            (pattern.endswith("*") and name.startswith(pattern[:-1])))]
        if fitting:
            return max(fitting)[1]
        return "write" if self.default == "allow" and resource != "acl" else "deny"

    def sees(self, node, service):
        return self.may("node", node, "read") and self.may("service", service, "read")


def text_of(rules):
    lines = []
    for resource, name, level in rules:
        if not name:
            lines.append(f'{resource} = "{level}"')
            continue
        prefix = "_prefix" if name.endswith("*") else ""
        lines.append(f'{resource}{prefix} "{name.rstrip("*")}" {{ policy = "{level}" }}')
    return "\n".join(lines)


class Secured:
    """An agent with access control, and the first token."""

    def __init__(self, default, **acl):
        self.agent = Agent({"acl": {"enabled": True, "default_policy": default, **acl}})

    def __enter__(self):
        self.agent.__enter__()
        status, made = self.ask("PUT", "/v1/acl/bootstrap")
        assert status == 200, made
        self.manager = made["SecretID"]
        return self

    def __exit__(self, *error):
        self.agent.__exit__(*error)

    def ask(self, method, path, token="", body=None, headers=None):
        reply = self.agent.http.ask(method, path, body, http_client.token_header(token) | (headers or {}))
        self.headers, text, status = reply.headers, reply.text, reply.status
        try:
            return status, json.loads(text)
        except ValueError:
            return status, text

    def manage(self, method, path, body=None):
        status, answer = self.ask(method, path, self.manager, body)
        assert status == 200, f"{method} {path}: {status} {answer}"
        return answer

    def token(self, name, rules):
        self.manage("PUT", "/v1/acl/policy", {"Name": name.replace(" ", "-"), "Rules": text_of(rules)})
        return self.manage("PUT", "/v1/acl/token", {
            "Description": name, "Policies": [{"Name": name.replace(" ", "-")}]})["SecretID"]

    def register(self, node, service):
        self.manage("PUT", "/v1/catalog/register", {
            "Node": node, "Address": f"10.0.0.{NODES.index(node) + 1}", "Service": {"Service": service}})


def instances(answer):
    return sorted((each["Node"], each["ServiceName"]) for each in answer)


class Acl(unittest.TestCase):
    def test_each_token_gets_what_its_rules_allow(self):
        for default in ("deny", "allow"):
            with Secured(default) as secured:
                for node, service in INSTANCES:
                    secured.register(node, service)
                for name, rules in TOKENS.items():
                    with self.subTest(default=default, token=name):
                        self.check(secured, secured.token(name, rules), Holder(rules, default))

    def check(self, secured, token, holder):
        def read(path):
            return secured.ask("GET", path, token)

        self.assertEqual(sorted(read("/v1/catalog/services")[1]),
                         [s for s in SERVICES if holder.may("service", s, "read")])
        self.assertEqual(sorted(each["Node"] for each in read("/v1/catalog/nodes")[1]),
                         [n for n in NODES if holder.may("node", n, "read")])
        for service in SERVICES[:]:
            seen = sorted((n, s) for n, s in INSTANCES if s == service and holder.sees(n, s))
            if service == "consul":
                continue
            self.assertEqual(instances(read(f"/v1/catalog/service/{service}")[1]), seen)
            self.assertEqual(secured.headers.get("X-Consul-Results-Filtered-By-ACLs"),
                             "true" if len(seen) < sum(s == service for _, s in INSTANCES) else None)
            healthy = read(f"/v1/health/service/{service}")[1]
            self.assertEqual(sorted((each["Node"]["Node"], service) for each in healthy), seen)
        for path, needed in {
                "/v1/agent/self": ("agent", "agent-1", "read"),
                "/v1/agent/metrics": ("agent", "agent-1", "read"),
                "/v1/agent/host": ("operator", "", "read"),
                "/v1/operator/raft/configuration": ("operator", "", "read"),
                "/v1/acl/tokens": ("acl", "", "read"),
                "/v1/acl/policies": ("acl", "", "read"),
                "/v1/snapshot": ("acl", "", "write")}.items():
            status, answer = read(path)
            self.assertEqual(status, 200 if holder.may(*needed) else 403, f"{path}: {answer}")
        # Changes: of an instance, under the same id of another, and of the node itself.
        for node, service, address in itertools.product(["app-1"], ["web", "db"], ["as it is", "new"]):
            body = {"Node": node, "Address": "10.0.0.2" if address == "as it is" else "10.0.0.99",
                    "Service": {"Service": service, "ID": "tried"}}
            may = holder.may("service", service, "write") and \
                (address == "as it is" or holder.may("node", node, "write"))
            self.assertEqual(NODES.index(node), 1)
            status, answer = secured.ask("PUT", "/v1/catalog/register", token, body)
            self.assertEqual(status, 200 if may else 403, f"{body}: {answer}")
            secured.manage("PUT", "/v1/catalog/deregister", {"Node": node, "ServiceID": "tried"})
            secured.manage("PUT", "/v1/catalog/register", {"Node": node, "Address": "10.0.0.2"})

    def test_an_unknown_token_is_told_and_none_is_anybodys(self):
        with Secured("deny") as secured:
            for path in ("/v1/catalog/services", "/v1/agent/services", "/v1/health/state/any"):
                self.assertEqual(secured.ask("GET", path), (200, {} if "state" not in path else []))
                self.assertEqual(secured.ask("GET", path, UNKNOWN), (403, "ACL not found"))
            self.assertEqual(secured.ask("GET", "/v1/status/leader", UNKNOWN)[0], 200)

    def test_names_that_questions_may_not_see_do_not_exist(self):
        with Secured("deny") as secured:
            for node, service in INSTANCES:
                secured.register(node, service)
            port = secured.agent.dns_port

            def status(name):
                return support.dig(port, name).status

            self.assertEqual(status("web.service.consul"), "NXDOMAIN")
            token = secured.token("questions", [("service", "web", "read"), ("node", "*", "read")])
            secured.manage("PUT", "/v1/agent/token/default", {"Token": token})
            until(lambda: status("web.service.consul") == "NOERROR", "web is seen", strict=True)
            self.assertEqual(status("db.service.consul"), "NXDOMAIN")
            self.assertEqual(status("store-1.node.consul"), "NOERROR")
            secured.manage("PUT", "/v1/agent/token/default", {"Token": UNKNOWN})
            until(lambda: status("web.service.consul") == "SERVFAIL", "nothing can be told", strict=True)

    def test_a_service_goes_by_the_token_that_it_was_registered_with(self):
        with Secured("deny") as secured:
            token = secured.token("web", [("service", "web", "write")])

            def names():
                node = secured.manage("GET", "/v1/catalog/node/agent-1")
                return sorted(node["Services"])

            register = ("PUT", "/v1/agent/service/register")
            self.assertEqual(secured.ask(*register, "", {"Name": "web"})[0], 403)
            self.assertEqual(secured.ask(*register, token, {"Name": "db"})[0], 403)
            self.assertEqual(secured.ask(*register, token, {"Name": "web"})[0], 200)
            until(lambda: names() == ["consul", "web"], "web is in the catalog", strict=True)
            # Without its token it can still go.
            accessor = secured.ask("GET", "/v1/acl/token/self", token)[1]["AccessorID"]
            secured.manage("DELETE", f"/v1/acl/token/{accessor}")
            secured.manage("PUT", "/v1/agent/service/deregister/web")
            until(lambda: names() == ["consul"], "and gone from it", strict=True)

    def test_questions_see_what_their_token_does_and_explain_says_what_is_hidden(self):
        with Secured("deny") as secured:
            secured.register("app-1", "web")
            secured.register("app-2", "web")
            reader = secured.token("reader", [("service", "*", "read"), ("node", "app-1", "read")])
            for name, own in (("open", ""), ("own", reader)):
                secured.manage("POST", "/v1/query", {"Name": name, "Token": own, "Service": {"Service": "web"}})
            ask = lambda name: secured.agent.dig(f"{name}.consul").rdata()
            until(lambda: ask("own.query") == ["10.0.0.2"], "the query's own token counts", strict=True)
            self.assertEqual((ask("web.service"), ask("open.query")), ([], []))
            explain = lambda: [step["Text"] for step in secured.manage(
                "GET", "/v1/dns/explain?name=web.service.consul")["Steps"] if step["Topic"] == "access"]
            self.assertIn("2 of 2 instances are hidden", explain()[0])
            secured.manage("PUT", "/v1/agent/token/dns", {"Token": reader})
            until(lambda: ask("web.service") == ["10.0.0.2"], "the agent's new token counts", strict=True)
            self.assertIn("1 of 2 instances are hidden", explain()[0])
            secured.manage("PUT", "/v1/agent/token/dns", {"Token": UNKNOWN})
            until(lambda: secured.agent.dig("web.service.consul").status == "SERVFAIL",
                         "who has a wrong token says nothing", strict=True)
            self.assertEqual(ask("own.query"), ["10.0.0.2"])

    def test_secrets_are_in_no_log_and_no_answer_to_others(self):
        with Secured("deny", tokens={"agent_recovery": "5ec5ec5e-0000-4000-8000-000000000001"}) as secured:
            reader = secured.token("reader", [("acl", "", "read"), ("agent", "*", "read")])
            listed = secured.ask("GET", "/v1/acl/tokens", reader)[1]
            self.assertEqual({each["SecretID"] for each in listed}, {"<hidden>"})
            secured.manage("PUT", "/v1/agent/token/default", {"Token": reader})
            secured.ask("GET", f"/v1/catalog/services?token={reader}")
            self.assertEqual(secured.ask("GET", "/v1/acl/token/self")[1]["SecretID"], "<hidden>")
            shown = json.dumps(secured.ask("GET", "/v1/agent/self", reader)[1]) + secured.agent.log(10 ** 6)
            for secret in (secured.manager, reader, "5ec5ec5e"):
                self.assertNotIn(secret, shown)

    def test_the_first_token_can_be_configured_and_made_again_by_who_has_the_disk(self):
        first = "5ec5ec5e-0000-4000-8000-000000000002"
        agent = Agent({"acl": {"enabled": True, "default_policy": "deny",
                                   "tokens": {"initial_management": first}}})
        secured = Secured("deny")
        secured.agent = agent
        with agent:
            until(lambda: secured.ask("GET", "/v1/acl/token/self", first)[0] == 200,
                         "the token is made", strict=True)
            status, text = secured.ask("PUT", "/v1/acl/bootstrap")
            self.assertEqual(status, 403)
            self.assertIn("ACL bootstrap no longer allowed (reset index: ", text)

    def test_without_access_control_all_is_as_ever(self):
        with Agent() as agent:
            secured = Secured("allow")
            secured.agent = agent
            self.assertEqual(secured.ask("GET", "/v1/catalog/services", UNKNOWN)[0], 200)
            self.assertEqual(secured.ask("PUT", "/v1/acl/bootstrap"), (401, "ACL support disabled"))
            self.assertEqual(secured.headers["X-Consul-Default-ACL-Policy"], "allow")


FIRST = "5ec5ec5e-0000-4000-8000-00000000000a"


class InACluster(unittest.TestCase):
    """A server and an agent that is none, which knows tokens from the catalog that it follows."""

    def setUp(self):
        self.cluster = Cluster.datacenter(1, 1, config={
            "acl": {"enabled": True, "tokens": {"initial_management": FIRST, "agent": FIRST}}})
        self.cluster.__enter__()
        self.addCleanup(lambda: self.cluster.__exit__(None))
        self.client = self.cluster.clients[0]

    def ask(self, method, path, token="", body=None):
        return tuple(self.client.ask(method, path, body, token))

    def test_an_agent_knows_tokens_without_having_their_secrets(self):
        until(lambda: self.ask("GET", "/v1/catalog/nodes", FIRST)[0] == 200,
                          "the first token is known at the agent")
        self.assertEqual(self.ask("GET", "/v1/catalog/services", UNKNOWN), (403, "ACL not found"))
        # What a server is to answer, it answers by the token that came here.
        made = json.loads(self.ask("PUT", "/v1/acl/token", FIRST,
                                   {"ServiceIdentities": [{"ServiceName": "web"}]})[1])
        web = made["SecretID"]
        self.assertEqual(self.ask("GET", "/v1/acl/tokens", web)[0], 403)
        until(lambda: self.ask("GET", "/v1/catalog/nodes", web)[0] == 200,
                          "the new one is known, too")
        self.assertEqual(self.ask("PUT", "/v1/agent/service/register", web, {"Name": "db"})[0], 403)
        self.assertEqual(self.ask("PUT", "/v1/agent/service/register", web, {"Name": "web"})[0], 200)
        until(lambda: "web" in self.ask("GET", "/v1/catalog/services", FIRST)[1],
                          "web is in the catalog")
        # Nothing else passes the server, whoever hands it on.
        self.assertEqual(self.ask("PUT", "/v1/catalog/register", web, {
            "Node": "new", "Address": "10.0.0.1", "Service": {"Service": "web"}})[0], 403)
        self.client.stop()
        kept = b"".join(path.read_bytes() for path in self.client.folder.rglob("*")
                        if path.is_file() and "replica" in str(path))
        self.assertIn(made["AccessorID"].encode(), kept)
        self.assertNotIn(web.encode(), kept)


if __name__ == "__main__":
    support.main()
