"""The procedures of the Kubernetes guide and the example manifest, on real kubelets."""
import base64
import json
import os
import re
import shutil
import ssl

from tests.machines.kubelets.base import REGISTRY_IMAGE, SECONDS, WITH_THE_TEST, ChartTest, main, until
from tests.support import Agent, http_client, secured

PHAROS = "/api/v1/namespaces/pharos"


class Procedures(ChartTest):
    def wait_for_pods(self, other_than=()):
        """Returns the addresses of three servers and three agents."""
        def addresses():
            found = set(self.release.ready("server") + self.release.ready("agent")) - set(other_than)
            return len(found) == 6 and found
        return until(addresses, "three servers and three agents are ready")

    def test_a_release_from_installation_to_removal(self):
        self.step("install")
        self.follow("Install", IMAGE=REGISTRY_IMAGE)
        self.reload_coredns()
        addresses, secrets = self.wait_for_pods(), self.release.secrets()
        self.check_security(secrets)
        self.release.register(self.shell.run("echo $PHAROS_HTTP_TOKEN").strip())
        created = self.release.expect_registrations()
        for step in (self.upgrade, self.drain, self.kill_all_pods, self.reinstall):
            self.check_logs(secrets)
            self.step(step.__name__)
            step()
            addresses = self.wait_for_pods(other_than=() if step == self.drain else addresses)
            self.assertEqual(self.release.expect_registrations(), created, step.__name__)
            self.assertEqual(self.release.secrets(), secrets, step.__name__)
        self.step("sync")
        self.check_sync()
        self.check_logs(secrets)

    def check_logs(self, secrets):
        logs = self.cluster.pod_logs()
        self.assertIn("Pharos agent running!", logs)
        for name in ("management-token", "agent-token", "dns-token", "sync-token", "gossip-key"):
            self.assertNotIn(secrets["pharos-root"][name], logs, name)

    def check_security(self, secrets):
        release, root = self.release, secrets["pharos-root"]
        self.assertEqual(len({pod["spec"]["nodeName"] for pod in release.pods("server")}), 3)
        for address in (release.ready("server")[0], release.service_address("agent")):
            self.assertEqual(release.ask(address, "PUT", "agent/service/register", {"Name": "web"}, token="").status, 403)
        keyring = release.must("server", "GET", "operator/keyring").json
        self.assertEqual({key for pool in keyring for key in pool["Keys"]}, {root["gossip-key"]})
        trust = ssl.create_default_context(cadata=root["ca.pem"])
        trust.check_hostname = False
        api, = until(lambda: self.cluster.resolve("pharos-api.pharos.svc.cluster.local"), "the API's name resolves")
        until(lambda: http_client.Client(8501, tls=trust, host=api).must("status/leader"), "HTTPS answers")
        for secret in ("management-token", "ca-key.pem", "server-key.pem"):
            self.assertNotIn(root[secret].strip(), "".join(secrets["pharos-agent"].values()))

    def upgrade(self):
        refusal = self.shell.run("helm upgrade pharos charts/pharos -n pharos --reuse-values --set datacenter=east", succeeds=False)
        self.assertIn("expected dc1.consul", refusal + self.cluster.pod_logs())
        self.follow("Upgrade", VERSION="next")

    def drain(self):
        self.shell.run(f"kubectl drain node-1 --ignore-daemonsets --delete-emptydir-data --timeout={SECONDS}s")
        second, = (pod["metadata"]["name"] for pod in self.release.pods("server") if pod["spec"].get("nodeName") == "node-2")
        eviction = self.cluster.ask("POST", f"{PHAROS}/pods/{second}/eviction",
                                    {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": second}})
        self.assertEqual(eviction.status, 429, eviction.text)
        self.release.expect_registrations()
        self.shell.run("kubectl uncordon node-1")

    def kill_all_pods(self):
        self.release.kubectl("delete pods --all --force")

    def reinstall(self):
        secrets = self.release.secrets()
        self.follow("Uninstall")
        until(lambda: not self.cluster.get(f"{PHAROS}/pods")["items"], "all pods are gone")
        self.assertEqual(self.release.secrets(), secrets)
        self.assertEqual(self.cluster.get(f"{PHAROS}/services")["items"], [])
        self.deploy()
        self.add_stub_domain()

    def check_sync(self):
        self.deploy(sync={"enabled": True, "replicas": 1, "ingress": True})
        self.cluster.create("/api/v1/namespaces/default/services", {
            "metadata": {"name": "orders"}, "spec": {"externalIPs": ["192.0.2.80"], "ports": [{"port": 80}]}})
        until(lambda: self.cluster.resolve("orders-default.service.consul", "A") == ["192.0.2.80"], "the Service resolves")
        until(lambda: self.release.ready("sync"), "the sync is ready")

    def test_volumes_are_replaced_and_grown(self):
        def claims():
            return {each["metadata"]["name"]: each["spec"] for each in self.cluster.get(f"{PHAROS}/persistentvolumeclaims")["items"]}
        self.follow("Install", IMAGE=REGISTRY_IMAGE)
        self.reload_coredns()
        self.release.wait_for_rollout()
        self.release.register()
        created, lost = self.release.expect_registrations(), claims()["data-pharos-server-1"]["volumeName"]
        self.follow("Replace a volume")
        self.release.wait_for_rollout()
        self.release.expect_voters(3)
        self.assertNotEqual(claims()["data-pharos-server-1"]["volumeName"], lost)
        containers = self.release.containers()
        self.follow("Grow the volumes")
        self.release.wait_for_rollout()
        self.assertEqual([each["resources"]["requests"]["storage"] for each in claims().values()], ["2Gi"] * 3)
        self.assertEqual(self.release.containers(), containers)
        self.assertEqual(self.release.expect_registrations(), created)

    def test_the_example_starts_and_only_its_agents_need_more_than_restricted(self):
        self.assertNotIn("Warning", self.shell.run("kubectl apply --validate=strict -f examples/kubernetes/pharos.yaml"))
        self.wait_for_pods()
        self.shell.run("kubectl create namespace strict; kubectl label namespace strict pod-security.kubernetes.io/warn=restricted")
        warnings = re.findall("Warning: would violate PodSecurity.*", self.shell.run(
            "helm template pharos charts/pharos -n strict --set sync.enabled=true"
            " | kubectl create --dry-run=server --validate=strict -f -"))
        self.assertEqual(len(warnings), 1, warnings)
        self.assertIn("hostPath", warnings[0])

    def test_agents_join_a_server_outside_the_cluster(self):
        folder, manager = self.cluster.folder, secured.MANAGER
        authority = secured.Authority(folder)
        shared = {"encrypt": base64.b64encode(os.urandom(32)).decode(), **secured.VERIFY}
        server = self.enterContext(Agent({
            **shared, **authority.issue(secured.SERVER_NAME), "bind_addr": self.cluster.address,
            "ports": {"serf_lan": 8301, "server": 8300},
            "acl": secured.deny(initial_management=manager, agent=manager, dns=manager)}, mode="server", prefix=WITH_THE_TEST))
        token = until(lambda: secured.make_token(server, secured.READS + secured.writes("node_prefix", "node-")), "a token")
        issued = authority.issue("client.dc1.consul")
        shutil.copy(issued["cert_file"], folder / "cert.pem")
        shutil.copy(issued["key_file"], folder / "key.pem")
        (folder / "secure.json").write_text(json.dumps({
            **shared, **{f"{name}_file": f"/tls/{name}.pem" for name in ("ca", "cert", "key")},
            "acl": secured.deny(agent=token, dns=token)}))
        self.release.create_namespace()
        self.follow("Servers outside the cluster", IMAGE="pharos", SERVER=self.cluster.address)
        self.assertEqual(self.release.pods("server"), [])
        until(lambda: len(self.release.ready("agent")) == 3, "three agents are ready")
        self.release.register(manager)
        until(lambda: len(server.addresses("web.service.consul")) == 3, "the server has the pods' services")
        until(lambda: server.addresses("node-2.node.consul") == [self.cluster.nodes[1].address], "an agent has its node's address")


if __name__ == "__main__":
    main()
