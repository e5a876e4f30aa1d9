"""What the Helm chart and its example render, and what the API server admits. tests/machines/kubelets runs its pods."""
import json
import pathlib
import re
import shlex
import shutil
import subprocess
import tempfile
import unittest

import yaml

from tests import support
from tests.support import kubernetes, releases, until
from tests.support.guide import Guide

CHART = support.ROOT / "charts/pharos"
EXAMPLE = support.ROOT / "examples/kubernetes/pharos.yaml"
FIRST_CHART = "f0c3893e"  # The commit of 0.3.0. A release that began with it still has its values and objects.
EVERYTHING = "sync.enabled=true,sync.ingress=true,sync.purgeOnUninstall=true,metrics.enabled=true"


def helm(*words):
    return subprocess.run([kubernetes.program("helm"), *words], cwd=support.ROOT, env={"HOME": "/nonexistent"},
                          capture_output=True, text=True, check=False)


def render(*options, name="pharos", namespace="pharos", chart=CHART):
    done = helm("template", name, chart, "-n", namespace, *options)
    assert done.returncode == 0, done.stderr
    return list(filter(None, yaml.safe_load_all(done.stdout)))


def find(objects, kind, name):
    found, = (each for each in objects if each["kind"] == kind and each["metadata"]["name"].startswith(name))
    return found


def identities(objects):
    return {(each["kind"], each["metadata"].get("namespace"), each["metadata"]["name"]) for each in objects}


def images(objects):
    return set(re.findall(r'"image": "(.*?)"', json.dumps(objects)))


class Rendering(unittest.TestCase):
    maxDiff = None

    def test_the_example_is_the_output_of_the_command_in_its_header(self):
        command = re.search(r"^#   helm (.*)$", EXAMPLE.read_text(), re.MULTILINE)[1]
        self.assertEqual(*(list(yaml.safe_load_all(text)) for text in (EXAMPLE.read_text(), helm(*shlex.split(command)).stdout)))

    def test_the_image_has_this_version(self):
        version = re.search(r"\bversion: '(.*)'", (support.ROOT / "meson.build").read_text())[1]
        self.assertIn(f"image: pharos:{version}\n", EXAMPLE.read_text(), "update Chart.yaml, and render the example")

    def test_it_is_deterministic_and_has_no_secrets(self):
        objects = render("--set", EVERYTHING)
        self.assertEqual(render("--set", EVERYTHING), objects)
        self.assertNotIn("Secret", [each["kind"] for each in objects])

    def test_every_pod_runs_the_given_image_whatever_its_tag(self):
        for tag in "0.1.17", "0.3.0", "v0.0.0-20270101-abcdef12", "stable,image.legacy=true":
            objects = render("--set", f"{EVERYTHING},image.tag={tag}")
            self.assertEqual(images(objects), {"pharos:" + tag.split(",")[0]})
            self.assertIn("stop-server", json.dumps(objects), tag)

    def test_a_tag_may_be_a_number(self):
        for option in "--set", "--set-json":
            for tag in 0, 17, 20270101120000:
                self.assertEqual(images(render(option, f"image.tag={tag}")), {f"pharos:{tag}"})
        for inexact in "1.10", "123456789012345678":
            self.assertIn("tag", helm("template", CHART, "--set-json", f"image.tag={inexact}").stderr)

    def test_other_values_make_other_jobs(self):
        first, second = (find(render("--set", f"server.replicas={count}"), "Job", "pharos-setup") for count in (3, 5))
        self.assertNotEqual(first["metadata"]["name"], second["metadata"]["name"])

    def test_bad_values_are_refused(self):
        for values, message in (("server.replicas=2", "replicas"), ("servers.replicas=3", "servers"),
                                ("server.podLabel.a=b", "podLabel"), ("dns.service.type=Ingress", "LoadBalancer"),
                                ("acl.defaultPolicy=maybe", "defaultPolicy"), ("datacenter=East.1", "datacenter"),
                                ("externalServers={10.0.0.1}", "expected secrets.create=false"),
                                ("rbac.create=false", "expected secrets.create=false")):
            with self.subTest(values):
                done = helm("template", "pharos", CHART, "--set", values)
                self.assertNotEqual(done.returncode, 0)
                self.assertIn(message, done.stderr)

    def test_releases_share_no_object_and_no_address(self):
        values = f"{EVERYTHING},dns.coredns.name=coredns-custom,dns.coredns.namespace=kube-system"
        for more in "", ",sync.namespaces={shop}":
            rendered = [render("--set", values + more, **each) for each in ({}, {"name": "second"}, {"namespace": "other"})]
            self.assertEqual(len(set.union(*map(identities, rendered))), sum(map(len, rendered)))
            self.assertNotIn("clusterIP", find(rendered[0], "Service", "pharos-dns")["spec"])

    def test_a_given_address_is_in_the_stub_domain(self):
        objects = render("--set", "dns.clusterIP=10.43.0.53,domain=example")
        self.assertEqual(find(objects, "Service", "pharos-dns")["spec"]["clusterIP"], "10.43.0.53")
        self.assertRegex(find(objects, "ConfigMap", "pharos-coredns")["data"]["Corefile"], r"^example:53 {[^}]*forward \. 10.43.0.53 ")

    def test_a_sync_of_some_namespaces_needs_nothing_of_the_whole_cluster(self):
        objects = render("--set", "sync.enabled=true,sync.namespaces={shop,pharos}")
        self.assertEqual({each["metadata"].get("namespace") for each in objects}, {"shop", "pharos"})
        container, = find(objects, "Deployment", "pharos-sync")["spec"]["template"]["spec"]["containers"]
        self.assertIn("-allow-k8s-namespace=shop", container["args"])

    def test_every_pod_takes_the_usual_settings(self):
        settings = {
            "annotations": {"owner": "ops"}, "podAnnotations": {"mesh": False}, "podSecurityContext": {"runAsUser": 4321, "fsGroup": None},
            "podLabels": {"team": 7, "app.kubernetes.io/name": "ignored"}, "securityContext": {"readOnlyRootFilesystem": False},
            "affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1}]}},
            "extraEnv": [{"name": "TZ", "value": "UTC"}], "extraContainers": [{"name": "beside", "image": "busybox"}],
            "extraInitContainers": [{"name": "before", "image": "busybox"}], "extraVolumes": [{"name": "more", "emptyDir": {}}],
            "extraVolumeMounts": [{"name": "more", "mountPath": "/more"}]}
        values = {"server": settings, "agent": settings, "sync": {**settings, "enabled": True}, "jobs": settings,
                  "commonLabels": {"cost": "dns"}, "image": {"digest": "sha256:00", "tag": "1", "pullPolicy": "Always"}}
        objects = render("--set-json", json.dumps(values))
        self.assertEqual({each["metadata"]["labels"]["cost"] for each in objects}, {"dns"})
        workloads = [each for each in objects if "template" in each.get("spec", {})]
        self.assertEqual(len(workloads), 5)
        for each in workloads:
            with self.subTest(each["metadata"]["name"]):
                metadata, spec = each["spec"]["template"]["metadata"], each["spec"]["template"]["spec"]
                own, beside = spec["containers"]
                self.assertEqual(each["metadata"]["annotations"]["owner"], "ops")
                self.assertEqual(metadata["annotations"]["mesh"], "false")
                self.assertEqual([metadata["labels"][key] for key in ("team", "cost", "app.kubernetes.io/name")], ["7", "dns", "pharos"])
                self.assertEqual((spec["securityContext"]["runAsUser"], spec["securityContext"]["runAsGroup"]), (4321, 10001))
                self.assertNotIn("fsGroup", spec["securityContext"])
                self.assertEqual(own["securityContext"], {"readOnlyRootFilesystem": False, "allowPrivilegeEscalation": False,
                                                          "capabilities": {"drop": ["ALL"]}})
                self.assertEqual((own["image"], own["imagePullPolicy"]), ("pharos:1@sha256:00", "Always"))
                self.assertEqual([own["env"][-1]["name"], own["volumeMounts"][-1]["name"], spec["volumes"][-1]["name"],
                                  spec["initContainers"][0]["name"], beside["image"]], ["TZ", "more", "more", "before", "busybox"])
        affinity = find(objects, "StatefulSet", "pharos-server")["spec"]["template"]["spec"]["affinity"]
        self.assertEqual(set(affinity), {"nodeAffinity", "podAntiAffinity"})

    def test_services_and_probes_follow_the_configured_ports(self):
        objects = render("--set", "agent.config.ports.http=18500,agent.config.ports.dns=18600,dns.service.type=LoadBalancer,"
                         "dns.service.spec.externalTrafficPolicy=Local")
        dns = find(objects, "Service", "pharos-dns")["spec"]
        self.assertEqual((dns["type"], dns["externalTrafficPolicy"], dns["ports"][0]["targetPort"]), ("LoadBalancer", "Local", 18600))
        self.assertEqual(find(objects, "Service", "pharos-agent")["spec"]["ports"][0]["targetPort"], 18500)
        container, = find(objects, "DaemonSet", "pharos-agent")["spec"]["template"]["spec"]["containers"]
        self.assertEqual(container["readinessProbe"]["httpGet"]["port"], 18500)

    def test_it_can_be_a_subchart_twice(self):
        parent = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(CHART, parent / "charts/pharos")
        (parent / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": [
            {"name": "pharos", "version": "*", "alias": alias, "condition": f"{alias}.enabled"} for alias in ("east", "west")]}))
        objects = render("--set", "global.region=eu,east.enabled=true,east.fullnameOverride=east,west.fullnameOverride=west",
                         name="shop", chart=parent)
        self.assertEqual({each["metadata"]["name"].split("-")[0] for each in objects}, {"east", "west"})
        self.assertEqual(len(identities(objects)), len(objects))
        self.assertNotIn("shop", json.dumps(objects))

    def test_the_values_of_a_former_release_are_enough(self):
        """`helm upgrade --reuse-values` renders the chart with the defaults that the release was installed with."""
        chart = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "pharos"
        shutil.copytree(CHART, chart)
        for commit in FIRST_CHART, releases.COMMITS[releases.VERSION]:
            (chart / "values.yaml").write_bytes(releases.git("show", f"{commit}:charts/pharos/values.yaml"))
            self.assertEqual(*([each["kind"] for each in render("--set", "sync.enabled=true", chart=one)] for one in (chart, CHART)))


class OnAControlPlane(unittest.TestCase):
    controllers = []

    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(kubernetes.ControlPlane(cls.controllers))

    def shell(self, script):
        return subprocess.check_output(["bash", "-ec", script], cwd=self.plane.folder, env=self.plane.environment, text=True,
                                       stderr=subprocess.STDOUT)


class Admission(OnAControlPlane):
    def test_only_the_agents_need_more_than_restricted(self):
        self.shell("kubectl create namespace strict; kubectl label namespace strict pod-security.kubernetes.io/warn=restricted")
        warnings = re.findall("Warning: .*", self.shell(
            f"helm template pharos {CHART} -n strict --set {EVERYTHING} | kubectl create --dry-run=server --validate=strict -f -"))
        self.assertEqual(len(warnings), 1, warnings)
        self.assertIn("hostPath", warnings[0])

    def test_the_commands_for_coredns_can_be_repeated_and_keep_the_rest(self):
        self.shell(f"helm install pharos {CHART} -n pharos --create-namespace")
        address = self.plane.get("/api/v1/namespaces/pharos/services/pharos-dns")["spec"]["clusterIP"]
        first, last = ".:53 {\n    whoami\n}\n", "example.com:53 {\n    whoami\n}\n"
        self.plane.create("/api/v1/namespaces/kube-system/configmaps", {"metadata": {"name": "coredns"}, "data": {
            "Corefile": first + "consul:53 {\n    forward . 10.96.0.53 {\n    }\n}\n" + last, "NodeHosts": "192.0.2.1 node-1"}})
        for _ in range(2):
            self.shell(Guide("kubernetes").block("kube-system"))
            self.assertEqual(self.plane.get("/api/v1/namespaces/kube-system/configmaps/coredns")["data"], {
                "Corefile": first + last + f"consul:53 {{\n    errors\n    forward . {address} {{\n        max_fails 0\n    }}\n}}\n",
                "NodeHosts": "192.0.2.1 node-1"})


class Installation(OnAControlPlane):
    controllers = ["clusterrole-aggregation-controller"]

    def dns_address(self, namespace):
        return self.plane.get(f"/api/v1/namespaces/{namespace}/services/pharos-dns")["spec"]["clusterIP"]

    def deploy(self, namespace, options=""):
        self.shell(f"helm upgrade --install pharos {CHART} -n {namespace} --no-hooks {options}")
        return self.dns_address(namespace)

    def user_with(self, role):
        self.shell(f"kubectl create namespace {role}; kubectl -n {role} create rolebinding team --user={role} --clusterrole={role}")
        until(lambda: self.shell(f"kubectl -n {role} auth can-i create secrets --as={role} || true") == "yes\n", "the role applies", 60)
        return f"--kube-as-user={role}"

    def test_the_dns_address_is_the_same_after_a_reinstallation(self):
        self.assertNotEqual(self.deploy("chosen", "--create-namespace --set dns.service.spec.clusterIP="), "10.96.0.53")
        self.assertEqual(self.deploy("first", "--create-namespace"), "10.96.0.53")
        second = self.deploy("second", "--create-namespace")
        self.shell("helm uninstall pharos -n first")
        self.assertEqual([self.deploy(each) for each in ("second", "first", "first")], [second, "10.96.0.53", "10.96.0.53"])

    def test_the_administrator_of_a_namespace_needs_no_other_permission(self):
        user = self.user_with("admin")
        self.assertEqual(self.deploy("admin", user), self.deploy("admin", user))

    def test_the_role_edit_is_enough_without_roles(self):
        options, secrets = self.user_with("edit") + " --set rbac.create=false,metrics.enabled=true,dns.clusterIP=10.96.0.54", []
        for _ in range(2):
            self.deploy("edit", options)
            secrets.append([each["data"] for each in self.plane.get("/api/v1/namespaces/edit/secrets?fieldSelector=type=Opaque")["items"]])
        self.assertEqual((len(secrets[0]), secrets[0]), (5, secrets[1]))


class Upgrades(OnAControlPlane):
    def deploy(self, namespace, options, chart=CHART):
        """Patches objects as Helm 3 does."""
        return self.shell(f"helm upgrade --install pharos {chart} -n {namespace} --create-namespace --no-hooks --server-side=false {options}")

    def chart_of(self, commit):
        folder = self.enterContext(tempfile.TemporaryDirectory())
        subprocess.run(["tar", "-x"], input=releases.git("archive", commit, "charts/pharos"), cwd=folder, check=True)
        return pathlib.Path(folder) / "charts/pharos"

    def server_pod(self, namespace):
        return self.plane.get(f"/apis/apps/v1/namespaces/{namespace}/statefulsets/pharos-server")["spec"]["template"]["spec"]

    def test_the_previous_release_upgrades_with_its_values_and_rolls_back(self):
        self.deploy("previous", "--set image.legacy=false", self.chart_of(releases.COMMITS[releases.VERSION]))
        before = self.server_pod("previous"), self.dns_targets("previous")
        self.deploy("previous", "--reuse-values")
        self.assertEqual(images(self.server_pod("previous")), images(render()))
        self.shell("helm rollback pharos -n previous --no-hooks")
        self.assertEqual((self.server_pod("previous"), self.dns_targets("previous")), before)

    def test_helm_3_keeps_the_objects_that_it_owns_since_the_first_chart(self):
        chart = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "pharos"
        shutil.copytree(CHART, chart)
        helpers = chart / "templates/_helpers.tpl"
        helpers.write_text(helpers.read_text().replace("$top.Capabilities.HelmVersion.Version", '"v3.19.0"'))

        def contents():
            manifest = filter(None, yaml.safe_load_all(self.shell("helm get manifest pharos -n first")))
            return {each["metadata"]["name"]: each["data"] for each in manifest if each["metadata"]["name"] in ("pharos-root", "stub")}

        self.deploy("first", "--set dns.coredns.name=stub", self.chart_of(FIRST_CHART))
        before = contents()
        self.deploy("first", "--reuse-values", chart)
        after = contents()
        self.assertEqual(after["pharos-root"], before["pharos-root"])
        self.assertEqual(*(re.findall(r"forward \. \S+", each["stub"]["Corefile"]) for each in (before, after)))

    def test_servers_that_lose_their_roles_lose_their_account(self):
        """The chart refuses to remove servers that have none, as they cannot leave the cluster."""
        self.deploy("roles", "")
        self.deploy("roles", "--set rbac.create=false")
        self.assertNotIn("serviceAccountName", self.server_pod("roles"))

    def dns_targets(self, namespace):
        return {each["protocol"]: each["targetPort"] for each in self.plane.get(f"/api/v1/namespaces/{namespace}/services/pharos-dns")["spec"]["ports"]}

    def test_the_notes_correct_the_tcp_target_of_a_changed_dns_port(self):
        for _ in "install", "upgrade":
            self.assertNotIn("patch", self.deploy("numeric", ""))
        self.shell(re.search("kubectl .* patch .*", self.deploy("numeric", "--set agent.config.ports.dns=9600"))[0])
        self.assertEqual(self.dns_targets("numeric"), {"UDP": 9600, "TCP": 9600})


if __name__ == "__main__":
    support.main()
