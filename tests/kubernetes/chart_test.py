"""The Helm chart and its example: what they render, what the API server admits, and how their pods behave."""
import base64
import json
import os
import re
import shlex
import shutil
import ssl
import subprocess
import unittest

from tests import support
from tests.support import Agent, http_client, kubelet, kubernetes, namespace, secured
from tests.support.guide import Guide, run_procedure
from tests.support.pod_network import GATEWAY
from tests.support.shell import Shell

CHART = support.ROOT / "charts/pharos"
EXAMPLE = support.ROOT / "examples/kubernetes/pharos.yaml"
GUIDE = Guide("kubernetes")
PHAROS = "/api/v1/namespaces/pharos"
SECONDS = 200


def helm(*words):
    return subprocess.run([kubernetes.program("helm"), *words], cwd=support.ROOT, env={"HOME": "/nonexistent"},
                          capture_output=True, text=True, check=False)


def example_command(part):
    """The command in the example's header that contains `part`."""
    return re.search(rf"^#   (.*{re.escape(part)}.*)$", EXAMPLE.read_text(), re.MULTILINE)[1]


class Rendering(unittest.TestCase):
    maxDiff = None

    def test_the_example_is_the_output_of_the_command_in_its_header(self):
        command = example_command("secrets.create=false")
        body = "---\n" + EXAMPLE.read_text().partition("\n---\n")[2]
        # Versions of Helm differ in their empty lines.
        self.assertEqual(*(list(filter(None, text.splitlines())) for text in (body, helm(*shlex.split(command)[1:]).stdout)))
        self.assertNotIn("kind: Secret", body)

    def test_the_image_has_this_version(self):
        version = re.search(r"\bversion: '(.*)'", (support.ROOT / "meson.build").read_text())[1]
        self.assertIn(f"image: pharos:{version}\n", EXAMPLE.read_text(), "update Chart.yaml, and render the example")

    def test_bad_values_are_refused(self):
        for values, message in (("server.replicas=2", "replicas"), ("servers.replicas=3", "servers"),
                                ("acl.defaultPolicy=maybe", "defaultPolicy"), ("datacenter=East.1", "datacenter"),
                                ("externalServers={10.0.0.1}", "expected secrets.create=false")):
            with self.subTest(values):
                done = helm("template", "pharos", CHART, "--set", values)
                self.assertNotEqual(done.returncode, 0)
                self.assertIn(message, done.stderr)


class Operator(Shell):
    """Has kubectl, helm and the chart."""

    name = "the operator"

    def __init__(self, kubelets):
        self.kubelets, self.home = kubelets, kubelets.plane.folder
        (self.home / "charts").symlink_to(CHART.parent)

    def _execute(self, script):
        done = subprocess.run(["bash", "-c", script], cwd=self.home, env=self.kubelets.plane.environment, text=True,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        return done.returncode, done.stdout

    def _log(self):
        self.kubelets.check()
        return self.kubelets.logs(10)


@unittest.skipUnless(os.geteuid() == 0, "pods need root")
class OnACluster(unittest.TestCase):
    def setUp(self):
        self.plane = self.enterContext(kubernetes.ControlPlane(kubelet.CONTROLLERS))
        self.kubelets = self.enterContext(kubelet.Kubelets(self.plane))
        self.network, self.shell = self.kubelets.network, Operator(self.kubelets)
        self.network.restart_coredns()

    def until(self, condition, what):
        def checked():
            self.kubelets.check()
            return condition()
        return support.until(checked, lambda: f"{what}\n{self.kubelets.logs(15)}", SECONDS, pause=0.5)

    def follow(self, heading, **values):
        return run_procedure(GUIDE.section(heading), self.shell, values=values)

    def pods(self, component):
        return self.plane.get(f"{PHAROS}/pods?labelSelector=app.kubernetes.io/component={component}")["items"]

    def ready(self, component):
        """The addresses of the ready pods."""
        return [pod["status"]["podIP"] for pod in self.pods(component) if "deletionTimestamp" not in pod["metadata"]
                and any((each["type"], each["status"]) == ("Ready", "True") for each in pod["status"].get("conditions", []))]

    def wait_for_pods(self, other_than=()):
        """Returns the addresses of three servers and three agents."""
        def addresses():
            found = set(self.ready("server") + self.ready("agent")) - set(other_than)
            return len(found) == 6 and found
        return self.until(addresses, "three servers and three agents are ready")

    def secrets(self):
        return {each["metadata"]["name"]: {key: base64.b64decode(text).decode() for key, text in each["data"].items()}
                for each in self.plane.get(f"{PHAROS}/secrets?fieldSelector=type=Opaque")["items"]}

    def ask(self, address, method, path, body=None, token=None):
        return http_client.Client(8500, host=address).ask(method, path, body,
                                                          http_client.token_header(self.token if token is None else token))

    def register(self):
        """Registers an instance of `web` with each agent, and one of `db` in the catalog."""
        agents = self.ready("agent")
        for number, agent in enumerate(agents, 1):
            service = {"Name": "web", "Address": f"192.0.2.{number}"}
            self.until(lambda: self.ask(agent, "PUT", "agent/service/register", service).status == 200, "web registers")
        external = {"Node": "managed", "Address": "db.example.com", "Service": {"Service": "db"}}
        self.until(lambda: self.ask(agents[0], "PUT", "catalog/register", external).status == 200, "db registers")

    def expect_registrations(self):
        """Returns the index at which each instance of `web` was created."""
        self.until(lambda: self.network.resolve("web.service.consul") == ["192.0.2.1", "192.0.2.2", "192.0.2.3"], "web resolves")
        self.until(lambda: self.network.resolve("db.service.consul") == ["192.0.2.7"], "db resolves to its host's address")
        self.until(lambda: self.ask(self.ready("agent")[0], "PUT", "kv/written", "yes").status == 200, "a write succeeds")
        instances = self.until(lambda: self.ask(self.ready("server")[0], "GET", "catalog/service/web?consistent").json, "a read")
        return {each["Node"]: each["CreateIndex"] for each in instances}

    def test_a_release_from_installation_to_removal(self):
        self.kubelets.add_volumes(3)
        self.follow("Install", IMAGE="registry.example/pharos")
        self.network.restart_coredns()
        self.token = self.shell.run("echo $PHAROS_HTTP_TOKEN").strip()
        addresses, secrets = self.wait_for_pods(), self.secrets()
        self.check_security(secrets)
        self.register()
        created = self.expect_registrations()
        for step in (self.upgrade, self.drain, self.kill_all_pods, self.reinstall):
            print(step.__name__, end=" ", flush=True)
            step()
            addresses = self.wait_for_pods(other_than=() if step == self.drain else addresses)
            self.assertEqual(self.expect_registrations(), created, step.__name__)
            self.assertEqual(self.secrets(), secrets, step.__name__)
        self.check_sync()
        for name in ("management-token", "agent-token", "dns-token", "sync-token", "gossip-key"):
            self.assertNotIn(secrets["pharos-root"][name], self.kubelets.logs(), name)

    def check_security(self, secrets):
        servers, agent = self.pods("server"), self.ready("agent")[0]
        self.assertEqual(len({pod["spec"]["nodeName"] for pod in servers}), 3)
        server = servers[0]["status"]["podIP"]
        for address in (server, agent):
            self.assertEqual(self.ask(address, "PUT", "agent/service/register", {"Name": "web"}, token="").status, 403)
        keyring = self.until(lambda: self.ask(server, "GET", "operator/keyring").json, "the keyring is listed")
        self.assertEqual({key for pool in keyring for key in pool["Keys"]}, {secrets["pharos-root"]["gossip-key"]})
        trust = ssl.create_default_context(cadata=secrets["pharos-root"]["ca.pem"])
        trust.check_hostname = False
        api, = self.until(lambda: self.network.resolve("pharos-api.pharos.svc.cluster.local"), "the API's name resolves")
        self.until(lambda: http_client.Client(8501, tls=trust, host=api).must("status/leader"), "HTTPS answers")
        for secret in ("management-token", "ca-key.pem", "server-key.pem"):
            self.assertNotIn(secrets["pharos-root"][secret].strip(), "".join(secrets["pharos-agent"].values()))

    def upgrade(self):
        for values, message in (("server.replicas=1", "expected at least 3"), ("datacenter=east", "expected dc1.consul")):
            self.assertIn(message, self.shell.run(f"helm upgrade pharos charts/pharos -n pharos --set {values}", succeeds=False))
        self.follow("Upgrade", VERSION="next")

    def drain(self):
        self.shell.run(f"kubectl drain node-1 --ignore-daemonsets --timeout={SECONDS}s")
        second, = (pod["metadata"]["name"] for pod in self.pods("server") if pod["spec"].get("nodeName") == "node-2")
        eviction = self.plane.ask("POST", f"{PHAROS}/pods/{second}/eviction",
                                  {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": second}})
        self.assertEqual(eviction.status, 429, eviction.text)
        self.expect_registrations()
        self.shell.run("kubectl uncordon node-1")

    def kill_all_pods(self):
        self.shell.run("kubectl -n pharos delete pods --all --force")

    def reinstall(self):
        self.follow("Uninstall")
        self.until(lambda: not self.plane.get(f"{PHAROS}/pods")["items"], "all pods are gone")
        self.assertEqual(list(self.secrets()), ["pharos-root"])
        self.assertEqual(self.plane.get(f"{PHAROS}/services")["items"], [])
        self.shell.run("helm install pharos charts/pharos -n pharos --wait --wait-for-jobs")

    def check_sync(self):
        self.shell.run("helm upgrade pharos charts/pharos -n pharos --set sync.enabled=true,sync.replicas=1,sync.ingress=true")
        self.plane.create("/api/v1/namespaces/default/services", {
            "metadata": {"name": "orders"}, "spec": {"externalIPs": ["192.0.2.80"], "ports": [{"port": 80}]}})
        self.until(lambda: self.network.resolve("orders-default.service.consul") == ["192.0.2.80"], "the Service resolves")
        self.until(lambda: self.ready("sync"), "the sync is ready")

    def test_the_example_starts_and_only_its_agents_need_more_than_restricted(self):
        self.kubelets.add_volumes(3)
        self.assertNotIn("Warning", self.shell.run(f"kubectl apply --validate=strict -f {EXAMPLE}"))
        self.shell.run(example_command("secrets.yaml"))
        self.wait_for_pods()
        self.shell.run("kubectl create namespace strict; kubectl label namespace strict pod-security.kubernetes.io/warn=restricted")
        warnings = re.findall("Warning: would violate PodSecurity.*", self.shell.run(
            "helm template pharos charts/pharos -n strict --set sync.enabled=true,dns.clusterIP=10.96.0.54"
            " | kubectl create --dry-run=server --validate=strict -f -"))
        self.assertEqual(len(warnings), 1, warnings)
        self.assertIn("hostPath", warnings[0])

    def test_agents_join_a_server_outside_the_cluster(self):
        folder, self.token = self.plane.folder, secured.MANAGER
        authority = secured.Authority(folder)
        shared = {"encrypt": base64.b64encode(os.urandom(32)).decode(), **secured.VERIFY}
        server = self.enterContext(Agent({
            **shared, **authority.issue(secured.SERVER_NAME), "bind_addr": GATEWAY, "ports": {"serf_lan": 8301, "server": 8300},
            "acl": secured.deny(initial_management=self.token, agent=self.token, dns=self.token)}, mode="server"))
        token = self.until(lambda: secured.make_token(server, secured.READS + secured.writes("node_prefix", "node-")), "a token")
        issued = authority.issue("client.dc1.consul")
        shutil.copy(issued["cert_file"], folder / "cert.pem")
        shutil.copy(issued["key_file"], folder / "key.pem")
        (folder / "secure.json").write_text(json.dumps({
            **shared, **{f"{name}_file": f"/tls/{name}.pem" for name in ("ca", "cert", "key")},
            "acl": secured.deny(agent=token, dns=token)}))
        self.shell.run("kubectl create namespace pharos")
        self.follow("Servers outside the cluster", IMAGE="pharos", SERVER=GATEWAY)
        self.assertEqual(self.pods("server"), [])
        self.until(lambda: len(self.ready("agent")) == 3, "three agents are ready")
        self.register()
        self.until(lambda: len(server.addresses("web.service.consul")) == 3, "the server has the pods' services")
        self.until(lambda: server.addresses("node-2.node.consul") == ["10.244.2.1"], "an agent has its node's address")


if __name__ == "__main__":
    if os.geteuid() == 0:
        namespace.enter()
    support.main()
