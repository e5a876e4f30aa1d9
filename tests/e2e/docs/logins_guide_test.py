"""The procedures of docs/reference/logins.md. Stand-ins play Nomad, the CI system and Kubernetes."""
import json
import shlex
import unittest

from tests import support
from tests.support import SERVER, Cluster, namespace, secured, until
from tests.support.guide import Guide, replaced, run_procedure
from tests.support.issuers import Key, Provider
from tests.support.secured import MANAGER, SERVER_IP, call, must
from tests.support.shell import AgentShell

GUIDE = Guide("logins", (support.ROOT / "docs/reference/logins.md").read_text())

# The essence of what `nomad setup consul` of Nomad 1.11 writes. JWKS_URL stands for its option.
NOMAD_SETUP = [
    ("auth-method", {"Name": "nomad-workloads", "Type": "jwt", "DisplayName": "nomad-workloads", "TokenLocality": "local", "Config": {
        "JWKSURL": "JWKS_URL", "JWTSupportedAlgs": ["RS256"], "BoundAudiences": ["consul.io"],
        "ClaimMappings": {name: name for name in ("nomad_namespace", "nomad_job_id", "nomad_task", "nomad_service")}}}),
    ("binding-rule", {"AuthMethod": "nomad-workloads", "BindType": "service", "BindName": "${value.nomad_service}",
                      "Selector": '"nomad_service" in value'}),
    ("binding-rule", {"AuthMethod": "nomad-workloads", "BindType": "role", "BindName": "nomad-${value.nomad_namespace}-tasks",
                      "Selector": '"nomad_service" not in value'}),
    ("policy", {"Name": "policy-nomad-tasks", "Rules": 'key_prefix "" { policy = "read" } service_prefix "" { policy = "read" }'}),
    ("role", {"Name": "nomad-default-tasks", "Policies": [{"Name": "policy-nomad-tasks"}]})]


class LoginsGuide(unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(Cluster())
        self.authority, self.key = secured.Authority(cluster.folder), Key(cluster.folder, "issuer")
        self.server = cluster.start("server", SERVER_IP, **SERVER, acl=secured.deny(initial_management=MANAGER, agent=MANAGER))
        until(lambda: must(self.server, "GET", "health/node/server"), "the server is registered")
        self.shell = AgentShell(self.server, MANAGER)

    def assert_registers_only(self, service, secret):
        for name, status in (service, 200), ("other", 403):
            self.assertEqual(call(self.server, "PUT", "agent/service/register", {"Name": name}, secret)[0], status, name)

    def login(self, method, **claims):
        return call(self.server, "POST", "acl/login", {"AuthMethod": method, "BearerToken": self.key.sign(**claims)})

    def test_every_section_with_commands_has_a_test(self):
        tested = [block for heading in ("Nomad", "Any JWT issuer", "Kubernetes") for block in GUIDE.section(heading).blocks]
        self.assertEqual(tested, GUIDE.blocks)

    def test_nomad(self):
        self.enterContext(Provider(port=4646)).pages["/.well-known/jwks.json"] = {"keys": [self.key.jwk()]}
        self.shell.add_command("nomad", '[ "$1 $2 $3 $4" = "setup consul -y -jwks-url" ]\n' + "".join(
            f'echo {shlex.quote(json.dumps(body))} | sed "s,JWKS_URL,$5," | '
            f'curl -fsS -T - -H "X-Consul-Token: $CONSUL_HTTP_TOKEN" "$CONSUL_HTTP_ADDR/v1/acl/{path}"\n' for path, body in NOMAD_SETUP))
        self.shell.run("export CONSUL_HTTP_ADDR=$PHAROS_HTTP_ADDR CONSUL_HTTP_TOKEN=$PHAROS_HTTP_TOKEN")
        run_procedure(GUIDE.section("Nomad"), self.shell)
        job = {"aud": "consul.io", "nomad_namespace": "default", "nomad_job_id": "shop"}
        self.assert_registers_only("web", self.login("nomad-workloads", **job, nomad_service="web")[1]["SecretID"])
        task = self.login("nomad-workloads", **job, nomad_task="render")[1]
        self.assertEqual([role["Name"] for role in task["Roles"]], ["nomad-default-tasks"])

    def test_any_jwt_issuer(self):
        provider, section = self.enterContext(Provider()), GUIDE.section("Any JWT issuer")
        provider.pages["/jwks"] = {"keys": [self.key.jwk()]}
        job = {"iss": "https://ci.example.com", "aud": "pharos", "project": "shop"}
        (self.shell.home / "ci.json").write_text(replaced(section.block("JWKSURL", "json"), {"https://ci.example.com/": provider.url + "/"}))
        (self.shell.home / "job.jwt").write_text(self.key.sign(**job, ref="main") + "\n")
        said = run_procedure(section, self.shell, steps={"pharos login": lambda: self.shell.run("export PHAROS_HTTP_TOKEN=")})
        self.assertRegex(said, r"Service Identities:\s+shop")
        self.assertEqual(must(self.server, "GET", "acl/tokens?authmethod=ci"), [])
        self.assertIn("ExpirationTime", self.login("ci", **job, ref="main")[1])
        self.assertEqual(self.login("ci", **job, ref="feature")[0], 403)

    def test_kubernetes(self):
        provider, home = self.enterContext(Provider(self.authority.issue("kubernetes"))), self.shell.home
        reviewer, pod = self.key.sign(sub="reviewer"), self.key.sign(sub="pod")

        def for_reviewer(role, page):
            """Answers once the role has been bound to the reviewer."""
            binding = f"--clusterrole={role} --serviceaccount=kube-system:pharos-reviewer"
            return lambda body, headers: (page(body) if headers["Authorization"] == f"Bearer {reviewer}"
                                          and binding in (home / "kubectl.log").read_text() else (403, {}, {}))

        provider.pages = {
            "/apis/authentication.k8s.io/v1/tokenreviews": for_reviewer("system:auth-delegator", lambda body: {"status": {
                "authenticated": json.loads(body)["spec"]["token"] == pod, "user": {"username": "system:serviceaccount:shop:cart"}}}),
            "/api/v1/namespaces/shop/serviceaccounts/cart": for_reviewer("pharos-reviewer", lambda body: {"metadata": {}})}
        self.shell.add_command("kubectl", f'echo "$*" >>~/kubectl.log; [ "$2" != token ] || echo {reviewer}')
        (home / "ca.crt").write_text(self.authority.pem.read_text())
        (home / "token").write_text(pod)
        section = Guide("logins, Kubernetes", replaced(GUIDE.section("Kubernetes").text, {
            "https://k8s.example.com:6443": provider.url, "/var/run/secrets/kubernetes.io/serviceaccount": str(home)}))
        run_procedure(section, self.shell, steps={"pharos login": lambda: self.shell.run("export PHAROS_HTTP_TOKEN=")})
        self.assert_registers_only("cart", (home / "pharos.token").read_text().strip())


if __name__ == "__main__":
    namespace.enter()
    support.main()
