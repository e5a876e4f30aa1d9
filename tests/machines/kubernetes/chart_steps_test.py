"""The steps that the chart runs in its pods, with the arguments and the permissions that it gives them."""
import base64
import json
import os
import subprocess
import unittest

from tests import support
from tests.support import Cluster, http_client, kubernetes, namespace, until

CHART = support.ROOT / "charts/pharos"
SECONDS = 200


class Steps(unittest.TestCase):
    """Each test has the release pharos in a namespace of its own. There is no kubelet."""

    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(kubernetes.ControlPlane())

    def setUp(self):
        self.namespace = self._testMethodName.replace("_", "-")[:60].strip("-")
        self.plane.create("/api/v1/namespaces", {"metadata": {"name": self.namespace}})
        self.cluster = self.enterContext(Cluster())

    def path(self, resource, group="api/v1"):
        return f"/{group}/namespaces/{self.namespace}/{resource}"

    def apply(self, values):
        self.plane.run("kubectl", "-n", self.namespace, "delete", "jobs", "--all")
        self.plane.run("kubectl", "apply", "-f", "-",
                       stdin=self.plane.run("helm", "template", "pharos", CHART, "-n", self.namespace, "--set", values))

    def start(self, spec, words, **variables):
        """Runs a command of a pod as its service account."""
        kubeconfig = self.plane.write_kubeconfig(self.plane.token(self.namespace, spec["serviceAccountName"]))
        process = self.enterContext(subprocess.Popen([support.PHAROS, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                                     env={**os.environ, "KUBECONFIG": str(kubeconfig), **variables}))
        self.addCleanup(process.kill)
        return process

    def start_job(self, component, *more):
        job, = self.plane.get(self.path(f"jobs?labelSelector=app.kubernetes.io/component={component}", "apis/batch/v1"))["items"]
        spec = job["spec"]["template"]["spec"]
        first = (spec.get("initContainers", []) + spec["containers"])[0]
        return self.start(spec, [*first["args"], "-http-addr=https://127.0.0.2:8501", *more])

    def finish(self, process, status=0):
        output = process.communicate(timeout=SECONDS)[0]
        self.assertEqual(process.returncode, status, output)
        return output

    def secrets(self):
        return {each["metadata"]["name"]: {key: base64.b64decode(text).decode() for key, text in each["data"].items()}
                for each in self.plane.get(self.path("secrets"))["items"]}

    def start_server(self, number=0, expect=1, **more):
        files = until(lambda: self.secrets().get("pharos-server"), "the servers' Secret exists", SECONDS)
        folder = self.plane.folder / self.namespace
        folder.mkdir(exist_ok=True)
        for name, text in files.items():
            if not (folder / name).exists() or (folder / name).read_text() != text:
                (folder / name).write_text(text)
        config = json.loads(files["secure.json"].replace("/tls/", f"{folder}/"))
        config["ports"].update(grpc=-1, grpc_tls=-1)
        config.update({"retry_join": ["127.0.0.2"], **more})
        self.token = config["acl"]["tokens"]["initial_management"]
        config["acl"]["tokens"]["replication"] = self.token
        return self.cluster.start(f"pharos-server-{number}", f"127.0.0.{2 + number}", server=True, bootstrap_expect=expect,
                                  performance={"raft_multiplier": 5}, **config)

    def expect_names(self, server):
        until(lambda: server.addresses("consul.service.consul") == [server.address], "the DNS token works")

    def test_setup_can_be_repeated_and_repairs_the_tokens(self):
        self.apply("server.replicas=1,metrics.enabled=true")
        jobs = [self.start_job("setup"), self.start_job("upgrade", "-wait=1h")]
        server = self.start_server()
        logs = "".join(map(self.finish, jobs))
        self.expect_names(server)
        secrets = self.secrets()
        root, metrics = secrets["pharos-root"], secrets["pharos-metrics"]["token"]
        self.assertEqual([server.http.ask("GET", path, None, http_client.token_header(metrics)).status
                          for path in ("agent/metrics", "kv/key")], [200, 403])
        address = self.plane.get(self.path("services/pharos-dns"))["spec"]["clusterIP"]
        self.assertIn(f"forward . {address} ", self.plane.get(self.path("configmaps/pharos-coredns"))["data"]["Corefile"])
        self.assertNotRegex(self.finish(self.start_job("setup")), "Stored|Created|Updated")

        headers = http_client.token_header(self.token)
        policy = server.get("acl/policy/name/pharos-agent", self.token)["ID"]
        for path in f"acl/token/{root['dns-accessor']}", f"acl/policy/{policy}":
            self.assertEqual(server.http.ask("DELETE", path, None, headers).status, 200)
        logs += self.finish(self.start_job("setup"))
        self.expect_names(server)
        self.assertEqual([each["Name"] for each in server.get("acl/token/self", root["agent-token"])["Policies"]], ["pharos-agent"])
        self.assertEqual(self.secrets(), secrets)
        for name in "management-token", "agent-token", "dns-token", "gossip-key":
            self.assertNotIn(root[name], logs)

    def test_a_secondary_datacenter_upgrades_and_leaves_the_first_sync_alone(self):
        self.apply("server.replicas=1,sync.enabled=true")
        job, primary = self.start_job("setup"), self.start_server()
        self.finish(job)
        first = self.secrets()["pharos-root"]
        self.namespace = "east"
        self.plane.create("/api/v1/namespaces", {"metadata": {"name": self.namespace}})
        self.apply("server.replicas=1,datacenter=dc2,sync.enabled=true,sync.nodeName=k8s-east")
        job = self.start_job("setup", "-http-addr=https://127.0.0.3:8501")
        # The shared values arrive late, as from a secret operator.
        until(lambda: "pharos-server" in self.secrets(), "the Job has generated its own", SECONDS)
        self.plane.patch(self.path("secrets/pharos-root"), {
            "stringData": {key: first[key] for key in ("ca.pem", "ca-key.pem", "gossip-key", "management-token")}})
        until(lambda: self.secrets()["pharos-server"]["ca.pem"] == first["ca.pem"], "the servers get the new CA", SECONDS)
        secondary = self.start_server(1, datacenter="dc2", primary_datacenter="dc1", retry_join=[], retry_join_wan=["127.0.0.2"])
        self.finish(job)
        second = self.secrets()["pharos-root"]
        until(lambda: secondary.get(f"acl/token/{second['sync-accessor']}", self.token), "the tokens are replicated", SECONDS)
        self.assertNotIn("Stored", self.finish(self.start_job("setup", "-http-addr=https://127.0.0.3:8501")))
        self.assertEqual([primary.http.ask("PUT", "catalog/register", {"Node": node, "Address": root["zone"]},
                                           http_client.token_header(root["sync-token"])).status
                          for root in (first, second) for node in ("k8s-sync", "k8s-east")], [200, 403, 403, 200])

    def test_the_secrets_can_be_created_once_by_hand(self):
        self.apply("secrets.create=false")
        self.plane.run("kubectl", "create", "-f", "-",
                       stdin=self.plane.run("helm", "template", "pharos", CHART, "-n", self.namespace, "-s", "templates/secrets.yaml"))
        self.finish(self.start_job("upgrade", "-wait=0"))
        self.assertEqual(set(self.secrets()), {"pharos-root", "pharos-server", "pharos-agent", "pharos-sync"})

    def test_old_volumes_get_the_new_tokens_and_gossip_key(self):
        for _ in range(2):
            self.plane.delete(self.path("secrets"))
            self.apply("server.replicas=1")
            job = self.start_job("setup")
            server = self.start_server()
            self.finish(job)
            self.expect_names(server)
            ring, = server.get("operator/keyring?local-only=true", self.token)
            self.assertEqual(list(ring["PrimaryKeys"]), [self.secrets()["pharos-root"]["gossip-key"]])
            server.stop()

    def test_setup_refuses_what_would_break_the_release(self):
        self.apply("server.replicas=1")
        self.assertIn("Not finished", self.finish(self.start_job("upgrade", "-wait=0")))
        secrets = self.secrets()
        self.apply("datacenter=east")
        self.assertIn("expected dc1.consul", self.finish(self.start_job("upgrade"), 1))
        self.assertEqual(self.secrets(), secrets)
        self.plane.patch(self.path("statefulsets/pharos-server/status", "apis/apps/v1"), {"status": {"replicas": 1, "readyReplicas": 1}})
        self.plane.delete(self.path("secrets/pharos-root"))
        del secrets["pharos-root"]
        self.assertIn("restore it from a backup", self.finish(self.start_job("setup"), 1))
        self.assertEqual(self.secrets(), secrets)

    def test_a_shared_configmap_keeps_its_other_keys(self):
        path = "/api/v1/namespaces/kube-system/configmaps"
        self.plane.create(path, {"metadata": {"name": "coredns-custom"}, "data": {"other.server": "kept"}})
        self.apply("externalServers={192.0.2.1},secrets.create=false,"
                   "dns.coredns.name=coredns-custom,dns.coredns.namespace=kube-system,dns.coredns.key=pharos.server")
        self.finish(self.start_job("setup"))
        self.assertEqual(set(self.plane.get(f"{path}/coredns-custom")["data"]), {"other.server", "pharos.server"})
        self.assertEqual(self.secrets(), {})

    def test_the_purge_hook_does_nothing_under_kubectl_apply(self):
        self.apply("sync.enabled=true,sync.purgeOnUninstall=true")
        path = self.path("deployments/pharos-sync", "apis/apps/v1")
        self.assertIn("Helm has not installed", self.finish(self.start_job("purge"), 1))
        self.assertEqual(self.plane.get(path)["spec"]["replicas"], 2)
        self.plane.patch(path, {"metadata": {"annotations": {"meta.helm.sh/release-name": "pharos"}}})
        self.finish(self.start_job("purge"))
        self.assertEqual(self.plane.get(path)["spec"]["replicas"], 0)

    def start_stop_hook(self, server):
        spec = self.plane.get(self.path("statefulsets/pharos-server", "apis/apps/v1"))["spec"]["template"]["spec"]
        words = [word for word in spec["containers"][0]["lifecycle"]["preStop"]["exec"]["command"][1:] if "-token-file" not in word]
        return self.start(spec, [*words, f"-http-addr={server.address}:8500"], NODE=server.name, PHAROS_HTTP_TOKEN=self.token)

    def test_a_server_that_may_not_read_its_statefulset_says_so(self):
        self.apply("server.replicas=1")
        job, server = self.start_job("setup"), self.start_server(0, expect=1)
        self.finish(job)
        self.plane.delete(self.path("rolebindings/pharos-server", "apis/rbac.authorization.k8s.io/v1"))
        self.assertIn("the number of servers is unknown", self.finish(self.start_stop_hook(server), 1))

    def test_servers_leave_only_when_they_are_scaled_away(self):
        self.apply("server.replicas=3")
        job = self.start_job("setup")
        servers = [self.start_server(number, expect=3) for number in range(3)]
        self.finish(job)
        until(lambda: len(self.cluster.voters(servers[0], self.token)) == 3, "three voters", SECONDS)
        self.finish(self.start_stop_hook(servers[2]))
        self.assertEqual(len(self.cluster.voters(servers[0], self.token)), 3)
        self.apply("server.replicas=1")
        hooks = list(map(self.start_stop_hook, servers))
        self.finish(hooks[0])
        until(lambda: self.cluster.voters(servers[0], self.token) == ["pharos-server-0"], "one voter is left")
        for server in servers[1:]:
            self.assertEqual(server.wait_exit(), 0)
        until(lambda: servers[0].http.ask("PUT", "kv/key", "value", http_client.token_header(self.token)).status == 200, "a write succeeds")


if __name__ == "__main__":
    namespace.enter()
    support.main()
