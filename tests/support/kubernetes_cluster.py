"""A whole Kubernetes cluster: the control plane, three nodes, CoreDNS and a default storage class.

Needs root and namespace.enter(), and changes nothing outside those namespaces. Its files are in memory. The test is a host
on the nodes' network, and reaches pods directly and Services through node-1. `scripts/setup kubelets` installs the programs.
"""
import contextlib
import ipaddress
import os
import pathlib
import subprocess
import unittest

from tests.support import dns_client, images, kubernetes, namespace
from tests.support.kubernetes import SECONDS, ControlPlane
from tests.support.kubernetes_node import ROOT_ID, SANDBOX_IMAGE, SHARED, Node, ip
from tests.support.paths import ROOT
from tests.support.shell import Shell
from tests.support.waiting import until

CONTAINERS = ROOT / "build-packages/containers"
VOLUMES = 30  # None is used twice.
# What the upstream of CoreDNS knows.
EXTERNAL_NAME, EXTERNAL_ADDRESS = "db.example.com", "192.0.2.7"
COREDNS = {"NodeHosts": "192.0.2.9 gateway.internal\n", "Corefile": """\
.:53 {
    errors
    health
    ready
    kubernetes cluster.local in-addr.arpa ip6.arpa {
       pods insecure
       fallthrough in-addr.arpa ip6.arpa
       ttl 30
    }
    hosts /etc/coredns/NodeHosts internal
    forward . /etc/resolv.conf
    cache 30
    loop
    reload
    loadbalance
}
"""}


class Network:
    """The address ranges of one family. That of Services is not the usual one, on which nothing may depend."""

    def __init__(self, family):
        self.nodes, self.pods, self.services = map(ipaddress.ip_network, {
            4: ("172.30.0.0/24", "10.244.0.0/16", "172.21.0.0/20"),
            6: ("fd00:30::/64", "fd00:244::/56", "fd00:21::/112")}[family])

    def pods_of(self, node_number):
        return list(self.pods.subnets(8))[node_number]


class Operator(Shell):
    """Has kubectl, helm, and the project's charts and examples."""

    name = "the operator"

    def __init__(self, cluster):
        self.cluster, self.home = cluster, cluster.folder
        for name in "charts", "examples":
            (self.home / name).symlink_to(ROOT / name)

    def _execute(self, script):
        done = subprocess.run(["setpriv", "--pdeathsig=KILL", "unshare", "--pid", "--fork", "--kill-child", "bash", "-c", script],
                              cwd=self.home, env=self.cluster.environment, text=True,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        return done.returncode, done.stdout

    def _log(self):
        return self.cluster.run("kubectl", "get", "pods", "--all-namespaces")


class KubernetesCluster(ControlPlane):
    """`with KubernetesCluster(6) as cluster` runs one on IPv6. `address` is the test's own, and `shell` an Operator."""

    parent_folder = "/run"
    # A node that has to wait for a processor has not failed.
    controller_flags = ("--node-monitor-grace-period=1h", "--node-monitor-period=2s")
    endpoint_reconciler = "lease"

    def __init__(self, family=4):
        self.network = Network(family)
        super().__init__(["*", "scheduler"], ["--allow-privileged", "--kubelet-preferred-address-types=InternalIP",
                                              "--kubelet-client-certificate=server.crt", "--kubelet-client-key=server.key"],
                         str(self.network.nodes[1]), self.network.services)
        self.dns_address = str(self.services[10])
        self.nodes = [Node(self, number) for number in (1, 2, 3)]

    def __enter__(self):
        if not namespace.is_real_root():
            raise unittest.SkipTest("needs root")
        if not CONTAINERS.exists():
            raise unittest.SkipTest(f"{CONTAINERS} is missing; run scripts/setup kubelets")
        assert os.readlink("/proc/self/ns/mnt") != os.readlink(f"/proc/{os.getppid()}/ns/mnt"), "call namespace.enter() first"
        with contextlib.ExitStack() as cleanups:
            self._mount(cleanups)
            ip("link add nodes address 02:00:00:00:00:01 type bridge mcast_snooping 0", "link set nodes up")
            cleanups.callback(ip, "link delete nodes")
            subprocess.run(["sysctl", "-qw", "net.ipv6.conf.nodes.accept_dad=0"], check=True)
            ip(f"address add {self.address}/{self.network.nodes.prefixlen} dev nodes" + (" nodad" if ":" in self.address else ""),
               f"route add {self.services} via {self.nodes[0].address}")
            super().__enter__()
            cleanups.push(self._cleanups)
            self.shell = Operator(self)
            for node in self.nodes:
                cleanups.enter_context(node)
            self.add_image(images.busybox(CONTAINERS / "bin/busybox", SANDBOX_IMAGE))
            self.add_image(images.static_program(kubernetes.program("coredns"), "coredns:1"))
            self._add_storage()
            self._add_dns()
            until(self._is_ready, lambda: f"the nodes and CoreDNS are ready\n{self.describe()}", 2 * SECONDS, pause=0.5)
            self._cleanups = cleanups.pop_all()
        return self

    @staticmethod
    def _mount(cleanups):
        for line in pathlib.Path("/proc/mounts").read_text().splitlines():
            _, path, kind, *_ = line.split()
            if kind in ("cgroup", "cgroup2"):
                subprocess.run(["mount", "--no-mtab", "-o", "remount,bind,ro", path], check=True)
        namespace.put_empty_over("/run", "mode=755")
        cleanups.callback(namespace.take_off, "/run")
        # The nodes' user may have no access to the project's folder.
        for name, source in ("kubernetes", kubernetes.program("kubelet").parent), ("containers", CONTAINERS):
            (SHARED / name).mkdir(parents=True)
            namespace.put_over(SHARED / name, source)

    def _is_ready(self):
        nodes = self.get("/api/v1/nodes")["items"]
        return (sum(not node["spec"].get("taints") for node in nodes) == len(self.nodes)
                and self.resolve("kubernetes.default.svc.cluster.local", seconds=1))

    def _add_storage(self):
        """Every node can use every volume, as with network storage."""
        self.create("/apis/storage.k8s.io/v1/storageclasses", {
            "metadata": {"name": "standard", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
            "provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer", "allowVolumeExpansion": True})
        anywhere = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]}
        for number in range(VOLUMES):
            path = SHARED / f"volume-{number}"
            path.mkdir()
            os.chown(path, ROOT_ID, ROOT_ID)
            self.create("/api/v1/persistentvolumes", {"metadata": {"name": path.name}, "spec": {
                "storageClassName": "standard", "capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"],
                "local": {"path": str(path)}, "nodeAffinity": {"required": anywhere}}})

    def _add_dns(self):
        (self.folder / "Upstream").write_text(f"""{EXTERNAL_NAME} {{
                hosts /dev/null {{
                    {EXTERNAL_ADDRESS} {EXTERNAL_NAME}
                }}
            }}
            . {{
                template ANY ANY {{
                    rcode NXDOMAIN
                }}
            }}\n""")
        self._start("coredns", "-conf=Upstream")
        system, rbac, labels = "namespaces/kube-system", "/apis/rbac.authorization.k8s.io/v1", {"k8s-app": "kube-dns"}
        metadata = {"name": "coredns", "labels": labels}
        self.create(f"/api/v1/{system}/serviceaccounts", {"metadata": metadata})
        self.create(f"{rbac}/clusterroles", {"metadata": metadata, "rules": [{
            "apiGroups": ["", "discovery.k8s.io"], "verbs": ["list", "watch"],
            "resources": ["endpoints", "endpointslices", "namespaces", "pods", "services"]}]})
        self.create(f"{rbac}/clusterrolebindings", {
            "metadata": metadata, "roleRef": {"kind": "ClusterRole", "name": "coredns"},
            "subjects": [{"kind": "ServiceAccount", "name": "coredns", "namespace": "kube-system"}]})
        self.create(f"/api/v1/{system}/configmaps", {"metadata": metadata, "data": COREDNS})
        self.create(f"/api/v1/{system}/services", {"metadata": {"name": "kube-dns"}, "spec": {
            "clusterIP": self.dns_address, "selector": labels,
            "ports": [{"name": protocol.lower(), "port": 53, "protocol": protocol} for protocol in ("UDP", "TCP")]}})
        self.create(f"/apis/apps/v1/{system}/deployments", {"metadata": metadata, "spec": {
            "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": {
                "serviceAccountName": "coredns", "dnsPolicy": "Default",
                "volumes": [{"name": "config", "configMap": {"name": "coredns"}}],
                "containers": [{"name": "coredns", "image": "coredns:1", "args": ["-conf=/etc/coredns/Corefile"],
                                "volumeMounts": [{"name": "config", "mountPath": "/etc/coredns"}],
                                "readinessProbe": {"httpGet": {"path": "/ready", "port": 8181}, "periodSeconds": 2,
                                                   "timeoutSeconds": SECONDS}}]}}}})

    def add_image(self, archive):
        """Gives each node an archive of images.py. There is no registry to pull from."""
        for node in self.nodes:
            node.add_image(archive)

    def restart_coredns(self):
        """Applies its ConfigMap, which it would reload by itself only within two minutes."""
        self.run("kubectl", "-n", "kube-system", "delete", "pods", "--selector=k8s-app=kube-dns")
        until(lambda: self.resolve("kubernetes.default.svc.cluster.local", seconds=1), "CoreDNS answers", SECONDS, pause=0.5)

    def resolve(self, name, type=None, server=None, seconds=5):
        """The addresses that a pod gets; by default those of the cluster's family."""
        type = type or ("AAAA" if ":" in self.address else "A")
        return dns_client.dig(53, name, type, server=server or self.dns_address, seconds=seconds).rdata(type=type)

    def pod_logs(self, lines=None):
        """Of every container that the nodes still have; all lines, or the last ones."""
        found = []
        for path in sorted(SHARED.glob("node-*/log/pods/*/*/*.log")):
            with contextlib.suppress(FileNotFoundError):
                found += [f"--- {path.parts[-3].rpartition('_')[0]} {path.parts[-2]} {path.stem}",
                          *path.read_text(errors="replace").splitlines()[-lines if lines else 0:]]
        return "\n".join(found)

    def describe(self):
        """What explains a failure."""
        def kubectl(*words):
            return self.shell.run(" ".join(["kubectl get --all-namespaces --request-timeout=30s", *words]), succeeds=None)
        events = kubectl("events --sort-by=.lastTimestamp").splitlines()[-60:]
        return "\n".join([self.logs(3), *(node.logs(5) for node in self.nodes), self.pod_logs(30), *events,
                          kubectl("nodes,services,persistentvolumeclaims,jobs"), kubectl("pods -o wide")])
