"""What the tests of the chart on real kubelets share. Each test has a cluster of its own."""
import base64
import dataclasses
import json
import os
import re
import time
import unittest

from tests import support
from tests.support import http_client, images, namespace, releases
from tests.support.guide import Guide, run_procedure
from tests.support.kubernetes_cluster import COREDNS, EXTERNAL_ADDRESS, EXTERNAL_NAME, KubernetesCluster

GUIDE = Guide("kubernetes")
SECONDS = 400
REGISTRY_IMAGE = "registry.example/pharos"
# The prefix for a program that must not outlive a test that is killed.
WITH_THE_TEST = ["setpriv", "--pdeathsig=KILL"]
# What register() puts into DNS.
ADDRESSES = {"web.service.consul": ["192.0.2.1", "192.0.2.2", "192.0.2.3"], "db.service.consul": [EXTERNAL_ADDRESS]}


def add_images(cluster):
    """The program under test, as `pharos` and REGISTRY_IMAGE, tagged with the chart's version and `next`."""
    version = re.search(r"^appVersion: \"?([^\"\s]+)", (support.ROOT / "charts/pharos/Chart.yaml").read_text(), re.MULTILINE)[1]
    cluster.add_image(images.pharos(support.PHAROS, *(f"{name}:{tag}" for name in ("pharos", REGISTRY_IMAGE)
                                                      for tag in (version, "next"))))


def add_old_release(cluster):
    """The chart of the last release as old/charts/pharos in the operator's folder, and the program PHAROS_OLD as the image pharos:old."""
    releases.extract(releases.VERSION, cluster.folder / "old", "charts/pharos")
    if "PHAROS_OLD" not in os.environ:
        print("PHAROS_OLD is not set, so the old chart runs the program under test", flush=True)
    cluster.add_image(images.pharos(os.environ.get("PHAROS_OLD", support.PHAROS), "pharos:old"))


def is_ready(pod):
    return "deletionTimestamp" not in pod["metadata"] and _has_condition(pod, "Ready")


def _has_condition(thing, kind):
    return any((each["type"], each["status"]) == (kind, "True") for each in thing["status"].get("conditions", []))


@dataclasses.dataclass
class Release:
    """One installation of the chart. `method` is "helm", or "template" for `helm template | kubectl apply`."""

    cluster: KubernetesCluster
    method: str
    name: str = "pharos"
    namespace: str = "pharos"

    def kubectl(self, words):
        return self.cluster.shell.run(f"kubectl -n {self.namespace} {words}")

    def _list(self, group, kind, query=""):
        return self.cluster.get(f"{group}/namespaces/{self.namespace}/{kind}?{query}")["items"]

    def _own(self, group, kind, query=""):
        return [each for each in self._list(group, kind, query) if each["metadata"]["name"].startswith(f"{self.name}-")]

    def create_namespace(self):
        self.cluster.create("/api/v1/namespaces", {
            "metadata": {"name": self.namespace, "labels": {"pod-security.kubernetes.io/enforce": "privileged"}}})

    def deploy(self, chart="charts/pharos", **values):
        """Installs or upgrades with only these values, as in deploy(server={"replicas": 5}), and waits for the rollout."""
        (self.cluster.folder / "values.json").write_text(json.dumps(values))
        arguments = f"{self.name} {chart} -n {self.namespace} -f values.json"
        self.cluster.shell.run({"helm": f"helm upgrade --install {arguments} --reset-values --wait --timeout={SECONDS}s",
                                "template": f"helm template {arguments} | kubectl apply -f -"}[self.method])
        self.wait_for_rollout()

    def wait_for_rollout(self):
        until(self._is_rolled_out, f"{self.name} is rolled out")

    def _is_rolled_out(self):
        for job in self._own("/apis/batch/v1", "jobs"):
            assert _has_condition(job, "Complete"), f"{job['metadata']['name']}: {job['status']}"
            # Until then, applying it again would not run it again.
            assert job["spec"].get("ttlSecondsAfterFinished", SECONDS) >= SECONDS, f"{job['metadata']['name']} is not yet removed"
        for kind in "statefulsets", "daemonsets", "deployments":
            for each in self._own("/apis/apps/v1", kind):
                name, status = each["metadata"]["name"], each["status"]
                wanted = status["desiredNumberScheduled"] if kind == "daemonsets" else each["spec"]["replicas"]
                updated = status.get("updatedNumberScheduled" if kind == "daemonsets" else "updatedReplicas", 0)
                assert (status["observedGeneration"], updated) == (each["metadata"]["generation"], wanted), f"{name}: {status}"
                pods = self.pods(name.removeprefix(f"{self.name}-"))
                assert len(pods) == wanted and all(map(is_ready, pods)), f"{name} does not have exactly {wanted} pods, all ready"
        return True

    def pods(self, component):
        return self._list("/api/v1", "pods",
                          f"labelSelector=app.kubernetes.io/instance={self.name},app.kubernetes.io/component={component}")

    def ready(self, component):
        """The addresses of the ready pods."""
        return [pod["status"]["podIP"] for pod in self.pods(component) if is_ready(pod)]

    def containers(self):
        """Changes when a server or an agent restarts."""
        return {each["containerID"] for pod in self.pods("server") + self.pods("agent") for each in pod["status"]["containerStatuses"]}

    def secrets(self):
        return {each["metadata"]["name"]: {key: base64.b64decode(text).decode() for key, text in each.get("data", {}).items()}
                for each in self._own("/api/v1", "secrets", "fieldSelector=type=Opaque")}

    def service_address(self, component):
        return self.cluster.get(f"/api/v1/namespaces/{self.namespace}/services/{self.name}-{component}")["spec"]["clusterIP"]

    def ask(self, address, method, path, body=None, token=None):
        """With the management token, unless another is given."""
        if token is None:
            token = self.secrets()[f"{self.name}-root"]["management-token"]
        return http_client.Client(8500, host=address).ask(method, path, body, http_client.token_header(token))

    def must(self, component, method, path, body=None, token=None):
        """Repeats a request to a ready pod until it succeeds."""
        def attempt():
            reply = self.ask(self.ready(component)[0], method, path, body, token)
            assert reply.status == 200, reply
            return reply
        return until(attempt, f"{method} {path} succeeds")

    def register(self, token=None):
        """Registers an instance of `web` with each agent, and one of `db` in the catalog."""
        for agent, address in zip(self.ready("agent"), ADDRESSES["web.service.consul"], strict=True):
            service = {"Name": "web", "Address": address}
            until(lambda: self.ask(agent, "PUT", "agent/service/register", service, token).status == 200, "web registers")
        self.register_external(token)

    def register_external(self, token=None):
        self.must("agent", "PUT", "catalog/register", {"Node": "managed", "Address": EXTERNAL_NAME, "Service": {"Service": "db"}}, token)

    def expect_registrations(self, server=None):
        """They resolve, by default through CoreDNS, and a write succeeds. Returns the index at which each `web` was created."""
        for name, addresses in ADDRESSES.items():
            until(lambda: self.cluster.resolve(name, "A", server) == addresses, f"{name} resolves to {addresses}")
        self.must("agent", "PUT", "kv/written", "yes")
        return {each["Node"]: each["CreateIndex"] for each in self.must("server", "GET", "catalog/service/web?consistent").json}

    def expect_voters(self, count):
        def are_the_pods():
            peers = self.ask(self.ready("server")[0], "GET", "operator/raft/configuration").json["Servers"]
            found = sorted((each["Node"], each["Address"].rpartition(":")[0].strip("[]"), each["Voter"]) for each in peers)
            pods = sorted((pod["metadata"]["name"], pod["status"]["podIP"], True) for pod in self.pods("server"))
            assert found == pods and len(found) == count, found
            return True
        until(are_the_pods, f"the Raft peers are the {count} server pods")

    def lose_volumes(self, *servers):
        """The servers with these numbers are killed, and come back with empty volumes."""
        def volume(pod):
            return self.cluster.get(f"/api/v1/namespaces/{self.namespace}/persistentvolumeclaims/data-{pod}")["spec"]["volumeName"]
        pods = [f"{self.name}-server-{number}" for number in servers]
        lost = set(map(volume, pods))
        self.kubectl("delete persistentvolumeclaims --wait=false " + " ".join(f"data-{pod}" for pod in pods))
        self.kubectl("delete pods --grace-period=1 " + " ".join(pods))
        until(lambda: lost.isdisjoint(map(volume, pods)), "the servers have new volumes")


def until(condition, what):
    return support.until(condition, what, SECONDS, pause=0.5)


class ChartTest(unittest.TestCase):
    """`release` is pharos in the namespace pharos, and is not yet installed."""

    maxDiff = None
    family = 4
    method = "helm"

    def setUp(self):
        self.cluster = self.enterContext(KubernetesCluster(self.family))
        self.shell, self.release = self.cluster.shell, Release(self.cluster, self.method)
        self.deploy = self.release.deploy
        add_images(self.cluster)

    def run(self, result=None):
        self._result, self._problems = result, len(result.failures + result.errors)
        return super().run(result)

    def tearDown(self):
        if len(self._result.failures + self._result.errors) > self._problems:
            print(self.cluster.describe(), flush=True)

    @staticmethod
    def step(name):
        print(f"\n  {time.strftime('%H:%M:%S', time.gmtime())} {name}", end=" ", flush=True)

    def follow(self, heading, **values):
        return run_procedure(GUIDE.section(heading), self.shell, values=values)

    def add_stub_domain(self):
        """Runs the guide's commands for CoreDNS, which must keep the rest of its ConfigMap."""
        self.shell.run(GUIDE.section("Install").block("kube-system"))
        self.reload_coredns()

    def reload_coredns(self):
        self.assertEqual(self.cluster.get("/api/v1/namespaces/kube-system/configmaps/coredns")["data"].get("NodeHosts"),
                         COREDNS["NodeHosts"])
        self.cluster.restart_coredns()


def main():
    if os.geteuid() == 0:
        namespace.enter()
    support.main()
