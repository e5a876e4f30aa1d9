"""`pharos sync kubernetes` against a real API server. The rules of the mapping are tested in cli/sync."""
import re
import signal
import socket
import subprocess
import time
import unittest

from tests import support
from tests.support import Agent, Cluster, secured, wire
from tests.support.kubernetes import ControlPlane
from tests.support.kubernetes_sync import SECONDS, Sync, endpoint_slice, endpoints, environment, service, services, slices

RBAC = "/apis/rbac.authorization.k8s.io/v1"


def until(condition, what):
    return support.until(condition, what, SECONDS, pause=0.1)


def run(*words):
    done = subprocess.run([support.PHAROS, "sync", "kubernetes", *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, timeout=SECONDS, check=False, env=environment())
    return done.returncode, done.stdout


class Syncing(unittest.TestCase):
    """Each test has a namespace, and a catalog node of the same name."""

    @classmethod
    def setUpClass(cls):
        cls.plane = cls.enterClassContext(ControlPlane(["deployment", "replicaset", "endpointslice"]))
        cls.agent = cls.enterClassContext(Agent({"dns_config": {"udp_answer_limit": 10}}))
        cls.kubeconfig = cls.account("sync", "services", "nodes")
        cls.plane.create("/api/v1/nodes", {"metadata": {"name": "node-1"},
                                           "status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.1"}]}})
        cls.count = 0

    @classmethod
    def account(cls, name, *core_resources):
        metadata, verbs = {"metadata": {"name": name}}, ["list", "watch"]
        cls.plane.create("/api/v1/namespaces/default/serviceaccounts", metadata)
        cls.plane.create(f"{RBAC}/clusterroles", {**metadata, "rules": [
            {"apiGroups": [""], "resources": core_resources, "verbs": verbs},
            {"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": verbs},
            {"apiGroups": ["networking.k8s.io"], "resources": ["ingresses"], "verbs": verbs}]})
        cls.plane.create(f"{RBAC}/clusterrolebindings", {
            **metadata, "roleRef": {"kind": "ClusterRole", "name": name},
            "subjects": [{"kind": "ServiceAccount", "namespace": "default", "name": name}]})
        token = cls.plane.token("default", name)
        until(lambda: cls.plane.ask("GET", "/api/v1/services", token=token).status == 200, "the role applies")
        return cls.plane.write_kubeconfig(token)

    def account_with_role(self, name, *namespaces):
        self.plane.create(f"/api/v1/namespaces/{self.name}/serviceaccounts", {"metadata": {"name": name}})
        for namespace in namespaces:
            self.grant(name, namespace)
        return self.plane.write_kubeconfig(self.plane.token(self.name, name))

    def grant(self, name, namespace):
        metadata = {"metadata": {"name": name}}
        self.plane.create(f"{RBAC}/namespaces/{namespace}/roles", {**metadata, "rules": [
            {"apiGroups": ["", "discovery.k8s.io"], "resources": ["services", "endpointslices"], "verbs": ["list", "watch"]}]})
        self.plane.create(f"{RBAC}/namespaces/{namespace}/rolebindings", {
            **metadata, "roleRef": {"kind": "Role", "name": name},
            "subjects": [{"kind": "ServiceAccount", "namespace": self.name, "name": name}]})

    def second_namespace(self):
        """Has the Service `posts` at 10.0.9.1."""
        name = f"blog{self.count}"
        self.plane.create("/api/v1/namespaces", {"metadata": {"name": name}})
        self.plane.create(slices(name), endpoint_slice("posts", "posts", ["10.0.9.1"]))
        self.plane.create(services(name), service("posts"))
        return name

    def setUp(self):
        type(self).count += 1
        self.name = f"shop{self.count}"
        self.plane.create("/api/v1/namespaces", {"metadata": {"name": self.name}})
        self.address, self.token = f"127.0.0.1:{self.agent.ports['http']}", ""

    def sync(self, *flags, kubeconfig=None, namespace=None, **more):
        return self.enterContext(Sync(kubeconfig or self.kubeconfig, self.address, f"-allow-k8s-namespace={namespace or self.name}",
                                      f"-consul-node-name={self.name}", *flags, **more))

    def refusal(self, sync):
        self.assertEqual(sync.process.wait(SECONDS), 1)
        return sync.log()

    def add(self, name, *addresses, annotations=None, **spec):
        self.plane.create(slices(self.name), endpoint_slice(name, name, addresses))
        return self.plane.create(services(self.name), service(name, annotations, **spec))

    def set_endpoints(self, name, *addresses, unready=()):
        self.plane.patch(f"{slices(self.name)}/{name}", {"endpoints": endpoints(addresses, unready)})

    def expect(self, name, *addresses):
        until(lambda: sorted(wire.addresses(self.agent.dns_port, f"{name}-{self.name}.service.consul")) == sorted(addresses),
              f"{name} resolves to {addresses}")

    def instances(self):
        """With their indexes, so that any write shows."""
        return {each["ID"]: each for each in self.agent.get(f"catalog/node-services/{self.name}", self.token)["Services"] or []}

    def addresses(self):
        return sorted(each["Address"] for each in self.instances().values())

    def register(self, name, **more):
        secured.must(self.agent, "PUT", "catalog/register", {
            "Node": self.name, "Address": "192.0.2.9", "SkipNodeUpdate": True,
            "Service": {"Service": name, "Tags": ["k8s"], **more}}, token="")

    def test_follows_each_event_without_a_timer(self):
        sync = self.sync("-consul-write-interval=1h", "-enable-ingress", "-loadBalancer-ips").wait_ready()
        self.add("orders", "10.0.0.1", "10.0.0.2")
        self.expect("orders", "10.0.0.1", "10.0.0.2")
        self.assertEqual({rdata.split()[2] for rdata in self.agent.dig(f"orders-{self.name}.service.consul", "SRV").rdata()},
                         {"8080"})
        self.set_endpoints("orders", "10.0.0.1", "10.0.0.2", unready=["10.0.0.2"])
        self.expect("orders", "10.0.0.1")
        until(lambda: sync.metric("changes_total") == 3, "one more instance was written")
        secured.must(self.agent, "PUT", "catalog/deregister", {"Node": self.name}, token="")
        until(lambda: len(self.instances()) == 2, "it registers a lost node again")

        node_port = self.add("outside", "10.0.0.3", type="NodePort")["spec"]["ports"][0]["nodePort"]
        self.expect("outside", "192.0.2.1")
        self.assertEqual(self.agent.port_of(f"outside-{self.name}"), node_port)
        self.plane.patch("/api/v1/nodes/node-1/status", {"status": {"addresses": [
            {"type": "InternalIP", "address": "192.0.2.1"}, {"type": "ExternalIP", "address": "192.0.2.2"}]}})
        self.expect("outside", "192.0.2.2")
        self.plane.delete(f"{services(self.name)}/outside")
        self.expect("outside")

        ingresses = f"/apis/networking.k8s.io/v1/namespaces/{self.name}/ingresses"
        self.plane.create(ingresses, {"metadata": {"name": "front"}, "spec": {"rules": [{"host": "shop.test", "http": {"paths": [
            {"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "orders", "port": {"number": 80}}}}]}}]}})
        self.plane.patch(f"{ingresses}/front/status", {"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.3"}]}}})
        self.expect("orders", "192.0.2.3")
        self.plane.patch(f"{services(self.name)}/orders",
                         {"metadata": {"annotations": {"consul.hashicorp.com/service-sync": "false"}}})
        until(lambda: not self.instances(), "nothing is left")

    def test_writes_in_batches_and_a_restart_writes_only_what_it_missed(self):
        self.add("orders", "10.0.0.1", annotations={"service-port": "81", "service-tags": "b,a", "service-meta-a": ""})
        for i in range(110):  # More than one page.
            self.plane.create(slices(self.name), endpoint_slice(f"more-{i}", "orders", [f"10.0.1.{i}"]))
        first = self.sync().wait_ready()
        self.assertEqual((first.metric("instances"), first.metric("transactions_total")), (111, 2))
        before = self.instances()
        first.stop()
        self.plane.delete(f"{slices(self.name)}/orders")
        self.assertEqual(self.sync().wait_ready().metric("changes_total"), 1)
        self.assertEqual(self.instances(), {key: each for key, each in before.items() if each["Address"] != "10.0.0.1"})

    def test_follows_a_rolling_update_across_a_restart_of_the_api_server(self):
        pods, labels, given = f"/api/v1/namespaces/{self.name}/pods", {"app": "orders"}, {}
        deployments = f"/apis/apps/v1/namespaces/{self.name}/deployments"

        def start_pod():
            name = until(lambda: [pod["metadata"]["name"] for pod in self.plane.get(pods)["items"]
                                  if pod["metadata"]["name"] not in given], "a new pod")[0]
            given[name] = f"10.0.2.{len(given) + 1}"
            self.plane.patch(f"{pods}/{name}/status", {"status": {
                "phase": "Running", "podIP": given[name], "conditions": [{"type": "Ready", "status": "True"}]}})

        def template(image):
            return {"metadata": {"labels": labels}, "spec": {
                "nodeName": "node-1", "terminationGracePeriodSeconds": 0, "containers": [{"name": "main", "image": image}]}}

        self.add("steady", "10.0.0.1")
        self.add("gone", "10.0.0.2")
        self.plane.create(services(self.name), service("orders", selector=labels))
        self.plane.create(deployments, {"metadata": {"name": "orders"}, "spec": {
            "replicas": 2, "selector": {"matchLabels": labels}, "template": template("one")}})
        sync = self.sync().wait_ready()
        start_pod()
        start_pod()
        self.expect("orders", "10.0.2.1", "10.0.2.2")
        self.plane.patch(f"{deployments}/orders", {"spec": {"template": template("two")}})
        start_pod()
        until(lambda: sorted(each["Address"] for each in self.instances().values())[2:] in (
            ["10.0.2.1", "10.0.2.3"], ["10.0.2.2", "10.0.2.3"]), "one pod is replaced")

        before = self.instances()
        self.plane.stop_api_server()
        try:
            until(lambda: sync.health().status == 503 and sync.metric("stale_seconds") >= 2, "it reports staleness")
            late = self.sync()
            until(lambda: "failed, retrying" in late.log(), "one that starts now waits")
            late.stop()
            self.assertEqual(self.instances(), before)
            support.send_signal(sync.process, signal.SIGSTOP)
        finally:
            self.plane.start_api_server()
        self.plane.delete(f"{services(self.name)}/gone")
        sync.process.send_signal(signal.SIGCONT)
        start_pod()
        self.expect("orders", "10.0.2.3", "10.0.2.4")
        self.expect("gone")
        after = self.instances()
        kept = [key for key, each in before.items() if each["Address"] in ("10.0.0.1", "10.0.2.3")]
        self.assertEqual([after[key] for key in kept], [before[key] for key in kept])
        sync.wait_ready()

    def test_replicas_elect_one_writer(self):
        self.add("orders", "10.0.0.1")
        first = self.sync().wait_ready()
        second = self.sync().wait_ready(writer=False)
        self.set_endpoints("orders", "10.0.0.2")
        self.expect("orders", "10.0.0.2")
        first.stop()
        self.assertEqual(second.wait_ready().metric("changes_total"), 0)

        # A frozen writer loses its session, as a killed one does, and must not write when it wakes.
        third = self.sync().wait_ready(writer=False)
        support.send_signal(second.process, signal.SIGSTOP)
        self.set_endpoints("orders", "10.0.0.3")
        self.set_endpoints("orders", "10.0.0.4")
        self.expect("orders", "10.0.0.4")
        second.process.send_signal(signal.SIGCONT)
        self.assertEqual(second.wait_ready(writer=False).metric("changes_total"), 0)
        self.assertEqual(third.metric("writer"), 1)

    def test_touches_only_its_own_instances_and_purges_them(self):
        self.add("orders", "10.0.0.1")
        self.register("foreign")
        self.register("of-consul-k8s", Meta={"external-source": "kubernetes"})
        secured.must(self.agent, "PUT", "catalog/register", {"Node": "elsewhere", "Address": "192.0.2.8", "Service": {
            "Service": "elsewhere", "Tags": ["k8s"], "Meta": {"external-source": "kubernetes"}}}, token="")
        sync = self.sync("-consul-write-interval=1s").wait_ready()
        foreign, ours = sorted(self.instances())
        self.assertEqual(foreign, "foreign")
        secured.must(self.agent, "PUT", "catalog/deregister", {"Node": self.name, "ServiceID": ours}, token="")
        until(lambda: ours in self.instances() and sync.metric("repairs_total") > 0, "it repairs another writer's change")

        for flag, said in (("-cluster-id=other", "belongs to another Kubernetes cluster"),
                           (f"-consul-node-name={self.agent.name}", "the node of an agent")):
            self.assertIn(said, self.refusal(self.sync(flag)))
        sync.stop()
        purge = ["-purge", f"-http-addr={self.address}", f"-consul-node-name={self.name}"]
        self.assertEqual(run(*purge), (0, "Deregistered instances: 1\n"))
        self.assertEqual(list(self.instances()), ["foreign"])
        self.sync("-cluster-id=other", "-k8s-default-sync=false").wait_ready().stop()
        secured.must(self.agent, "PUT", "catalog/deregister", {"Node": self.name, "ServiceID": "foreign"}, token="")
        for _ in range(2):
            self.assertEqual(run(*purge), (0, "Deregistered instances: 0\n"))
            self.assertIsNone(self.agent.get(f"catalog/node/{self.name}"))
        self.assertTrue(self.agent.get("catalog/service/elsewhere"))

    def test_a_service_that_is_unknown_or_invalid_does_not_affect_others(self):
        self.add("outside", "10.0.0.1", type="NodePort")
        self.sync().wait_ready().stop()
        before = self.instances()
        self.add("invalid", "10.0.0.2", annotations={"service-name": "x" * 5000})
        self.add("servers", "10.0.0.4", annotations={"service-name": "consul"})
        self.add("orders", "10.0.0.3")
        sync = self.sync(kubeconfig=self.account("no-nodes", "services"))
        self.expect("orders", "10.0.0.3")
        until(lambda: sync.metric("failed_services") == 3, "it counts them")
        self.assertEqual(sync.health().status, 200)
        self.assertIn("invalid is not synced", sync.health().text)
        self.assertNotIn("10.0.0.4", self.addresses())
        self.assertLessEqual(set(before), set(self.instances()))
        for name in ("outside", "invalid", "servers"):
            self.plane.delete(f"{services(self.name)}/{name}")
        until(lambda: (sync.metric("failed_services"), sync.metric("instances")) == (0, 1), "only the valid one is left")

    def test_works_with_roles_and_keeps_what_it_may_not_see(self):
        blog = self.second_namespace()
        self.add("orders", "10.0.0.1")
        kubeconfig = self.account_with_role("sync", self.name)
        flags = [f"-allow-k8s-namespace={blog}", "-allow-k8s-namespace=missing"]
        sync = self.sync(*flags, kubeconfig=kubeconfig).wait_ready()
        self.expect("orders", "10.0.0.1")
        self.assertEqual(sync.metric("forbidden_namespaces"), 2)
        self.assertIn(f"the namespace {blog} is not synced", sync.health().text)
        self.grant("sync", blog)
        until(lambda: self.addresses() == ["10.0.0.1", "10.0.9.1"], "it follows the new Role")
        sync.stop()

        self.plane.delete(f"{RBAC}/namespaces/{blog}/rolebindings/sync")
        token = self.plane.token(self.name, "sync")
        until(lambda: self.plane.ask("GET", services(blog), token=token).status == 403, "the Role is gone")
        self.set_endpoints("orders", "10.0.0.2")
        sync = self.sync(*flags, kubeconfig=kubeconfig).wait_ready()
        self.assertEqual(self.addresses(), ["10.0.0.2", "10.0.9.1"])

        # A rolling update that drops the namespace.
        successor = self.sync(kubeconfig=kubeconfig, in_pod=True).wait_ready(writer=False)
        sync.stop()
        successor.wait_ready()
        self.assertEqual(self.addresses(), ["10.0.0.2"])

    def test_a_second_release_is_refused_until_it_takes_the_node_over(self):
        blog = self.second_namespace()
        self.add("orders", "10.0.0.1")
        ours, theirs = self.account_with_role("first", self.name, blog), self.account_with_role("second", blog)
        first = self.sync(kubeconfig=ours).wait_ready()
        before = self.instances()
        self.assertIn("-consul-node-name", self.refusal(self.sync(kubeconfig=ours, namespace=blog)))
        first.stop()
        second = self.sync(kubeconfig=theirs, namespace=blog, in_pod=True)
        take_over = re.findall(r"-cluster-id=[\w-]+", self.refusal(second))[0]
        status, output = run(*second.command[3:], "-purge")
        self.assertEqual(status, 0)
        self.assertIn("Nothing to remove", output)
        self.assertEqual(self.instances(), before)
        self.sync(take_over, kubeconfig=theirs, namespace=blog).wait_ready()
        self.assertEqual(self.addresses(), ["10.0.9.1"])

    def test_adopts_a_node_that_names_only_its_cluster(self):
        """As 0.3.0 left it. With a Role, only the instances show that the cluster is the same."""
        self.add("orders", "10.0.0.1")
        self.sync().wait_ready().stop()
        before, node = self.instances(), self.agent.get(f"catalog/node/{self.name}")["Node"]
        secured.must(self.agent, "PUT", "catalog/register", {"Node": self.name, "Address": node["Address"], "NodeMeta": {
            key: node["Meta"][key] for key in ("external-source", "external-k8s-cluster")}}, token="")
        kubeconfig = self.account_with_role("sync", self.name)
        self.set_endpoints("orders", "10.0.0.2")
        self.assertIn(f"-cluster-id={node['Meta']['external-k8s-cluster']}", self.refusal(self.sync(kubeconfig=kubeconfig)))
        self.set_endpoints("orders", "10.0.0.1")
        self.sync(kubeconfig=kubeconfig).wait_ready()
        self.assertEqual(self.instances(), before)

    def test_a_purge_works_once_the_cluster_is_gone(self):
        self.add("orders", "10.0.0.1")
        closed = self.plane.write_kubeconfig("any", f"https://127.0.0.1:{support.free_ports(1)[0]}")
        for kubeconfig in closed, self.plane.folder / "deleted":
            self.sync().wait_ready().stop()
            self.assertEqual(run("-purge", f"-http-addr={self.address}", f"-consul-node-name={self.name}", f"-kubeconfig={kubeconfig}"),
                             (0, "Deregistered instances: 1\n"))

    def test_strict_readiness_counts_a_refused_service(self):
        sync = self.sync("-strict-readiness", "-add-k8s-namespace-suffix=false").wait_ready()
        self.add("consul", "10.0.0.1")
        until(lambda: (sync.metric("failed_services"), sync.metric("ready")) == (1, 0), "it is not ready")

    def test_a_purge_waits_for_the_writer_and_its_standby(self):
        self.add("orders", "10.0.0.1")
        first = self.sync().wait_ready()
        second = self.sync().wait_ready(writer=False)
        with subprocess.Popen([*first.command, "-purge"], stdout=subprocess.PIPE, text=True, env=environment()) as purge:
            first.stop()
            self.add("later", "10.0.0.2")
            self.expect("later", "10.0.0.2")
            second.stop()
            self.assertEqual(purge.communicate(timeout=SECONDS)[0], "Deregistered instances: 2\n")
        self.assertEqual(purge.returncode, 0)
        self.assertIsNone(self.agent.get(f"catalog/node/{self.name}"))
        self.assertEqual(self.agent.http.get(f"/v1/kv/pharos/sync/{self.name}/?keys").status, 404)

    def test_a_port_alone_listens_on_both_families(self):
        sync = self.sync(host="").wait_ready()
        socket.create_connection(("::1", sync.port), SECONDS).close()

    def test_works_with_acls_and_tls_through_a_client_agent_that_is_killed(self):
        folder = self.plane.folder
        files, port = secured.Authority(folder).issue("localhost"), support.free_ports(1)[0]
        self.token = secured.MANAGER
        cluster = Cluster.datacenter(1, 1, config={
            "acl": secured.deny(initial_management=self.token, agent=self.token, dns=self.token)},
            client_config={"tls": {"https": files}})
        server, client = cluster.servers[0], cluster.clients[0]
        client.configure(ports={**client.settings["ports"], "https": port})
        self.addCleanup(cluster.__exit__)  # Entering it would wait for the servers without a token.
        server.start()
        client.start()
        self.agent, self.address = server, f"https://localhost:{port}"
        until(lambda: server.get("catalog/nodes?consistent", self.token), "the server leads")
        rules = (secured.writes("node", self.name) + secured.writes("session", self.name) + secured.writes("service_prefix", "")
                 + secured.writes("key_prefix", f"pharos/sync/{self.name}/") + 'service "secret" { policy = "deny" }')
        token_file = folder / "token"
        token_file.write_text(secured.make_token(server, secured.READS))
        flags = [f"-ca-file={files['ca_file']}", f"-token-file={token_file}"]
        self.add("orders", "10.0.0.1")
        self.add("denied", "10.0.0.2", annotations={"service-name": "secret"})
        sync = self.sync(*flags)
        until(lambda: "Permission denied" in sync.health().text, "it reports the missing permission")
        token_file.write_text(secured.make_token(server, rules))
        self.expect("orders", "10.0.0.1")
        until(lambda: "denied is not synced: Permission denied" in sync.health().text, "it names the refused Service")
        self.plane.delete(f"{services(self.name)}/denied")
        sync.wait_ready()

        for agent, address in ((client, "10.0.0.3"), (server, "10.0.0.4")):
            agent.kill()
            until(lambda: sync.health().status == 503, "it reports that it cannot write")
            self.set_endpoints("orders", address)
            agent.start()
            self.expect("orders", address)
        sync.wait_ready().stop()
        purge = ["-purge", f"-http-addr={self.address}", f"-consul-node-name={self.name}", flags[0]]
        self.assertEqual(run(*purge)[0], 1)
        self.assertEqual(run(*purge, flags[1]), (0, "Deregistered instances: 1\n"))

    def test_resumes_idle_watches_without_a_list(self):
        sync = self.sync().wait_ready()
        support.until(lambda: sync.metric("resumed_watches_total") >= 3, "the watches end", SECONDS, pause=1)
        self.assertEqual(sync.metric("lists_total"), 3)
        self.add("orders", "10.0.0.1")
        self.expect("orders", "10.0.0.1")

    def test_backs_off(self):
        began = time.monotonic()
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(SECONDS)
            self.address = f"127.0.0.1:{listener.getsockname()[1]}"
            self.sync()
            for _ in range(5):
                listener.accept()[0].close()
        self.assertGreater(time.monotonic() - began, 2)

    def test_refuses_bad_flags(self):
        for flag, said in (("-to-k8s", "stub domain"), ("-node-port-sync-type=x", "ExternalFirst"), ("-listen=x", "-listen"),
                           ("-deny-k8s-namespace=a,b", "repeat the flag"), ("-consul-node-name=", "-consul-node-name"),
                           ("-consul-write-interval=0s", "positive"), (f"-kubeconfig={self.plane.folder}/absent", "absent")):
            with self.subTest(flag=flag):
                status, output = run(f"-kubeconfig={self.kubeconfig}", f"-http-addr={self.address}", flag)
                self.assertEqual(status, 1)
                self.assertIn(said, output)


if __name__ == "__main__":
    support.main()
