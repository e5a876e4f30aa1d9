"""A Kubernetes node: the kubelet, kube-proxy, containerd and runc, in namespaces of their own.

Its root is an unprivileged user of the machine, and it has no cgroups, so resource limits do not apply.
"""
import json
import os
import pathlib
import shutil
import subprocess

from tests.support.kubernetes import SECONDS
from tests.support.waiting import until

# What all nodes share: programs and volumes.
SHARED = pathlib.Path("/run/cluster")
# The machine's user and group that is 0 on a node.
ROOT_ID = 200000
SANDBOX_IMAGE = "busybox:1"
_PATH = f"{SHARED}/kubernetes:{SHARED}/containers/usr/bin:{SHARED}/containers/usr/sbin:/usr/sbin:/usr/bin:/sbin:/bin"

# The first process ends when the test closes its input or dies. The kernel then removes all other processes and mounts.
_INIT = "echo; read -r _ && exec bash -e start.sh >start.log 2>&1"
_START = f"""
hostname "${{PWD##*/}}"
mount --bind lib /var/lib
mount --bind log /var/log
cd {SHARED}
mount -t tmpfs none /run
mkdir {SHARED}
mount --no-canonicalize --rbind . {SHARED}
cd "$OLDPWD"
mount --make-rshared /
sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.{{all,default,eth0}}.accept_dad=0
sysctl -qw net.bridge.bridge-nf-call-ip{{,6}}tables=1
ip -batch network
containerd --config containerd.toml >containerd.log 2>&1 &
kube-proxy --config kube-proxy.json >kube-proxy.log 2>&1 &
(
  until [ -S /run/containerd/containerd.sock ]; do sleep 0.1; done
  exec kubelet --config kubelet.json --kubeconfig kubeconfig --node-ip "$ADDRESS" --housekeeping-interval 5m
) >kubelet.log 2>&1 &
read -r _
"""


def ip(*commands):
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands), text=True, check=True)


class Node:
    """Runs while in `with`. `folder` has its logs, and its /var/lib and /var/log as lib and log."""

    def __init__(self, cluster, number):
        self.cluster, self.name = cluster, f"node-{number}"
        self.folder = SHARED / self.name
        self.address = str(cluster.network.nodes[10 + number])
        self.pods = cluster.network.pods_of(number)

    def __enter__(self):
        self._write_files()
        self._process = subprocess.Popen(
            ["unshare", "--user", "--net", "--mount", "--uts", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc",
             "sh", "-c", _INIT], user=ROOT_ID, group=ROOT_ID, extra_groups=[], cwd=self.folder, bufsize=0,
            env={"PATH": _PATH, "ADDRESS": self.address, "GOGC": "300"}, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self._process.stdout.readline(), "cannot make a user namespace"
        for name in "uid_map", "gid_map":
            pathlib.Path(f"/proc/{self._process.pid}/{name}").write_text(f"0 {ROOT_ID} 65536\n")
        ip(f"link add {self.name} type veth peer name eth0 netns {self._process.pid}", f"link set {self.name} master nodes up",
           f"route add {self.pods} via {self.address}")
        self._process.stdin.write(b"\n")
        return self

    def __exit__(self, *unused):
        # The kernel would remove the link only later, when the next cluster may want its name.
        subprocess.run(["ip", "link", "delete", self.name], check=False)
        self._process.communicate()

    def _write_files(self):
        cluster, network = self.cluster, self.cluster.network
        for name in "lib", "log", "cni":
            (self.folder / name).mkdir(parents=True)
        shutil.copy(cluster.ca_file, self.folder / "ca.crt")
        files = {
            "start.sh": _START,
            "kubeconfig": cluster.kubeconfig.read_text().replace(str(cluster.ca_file), f"{self.folder}/ca.crt"),
            "resolv.conf": f"nameserver {cluster.address}\n",
            "network": "".join(f"{line}\n" for line in (
                "link set lo up", f"address add {self.address}/{network.nodes.prefixlen} dev eth0", "link set eth0 up",
                f"route add default via {cluster.address}",
                *(f"route add {other.pods} via {other.address}" for other in cluster.nodes if other is not self))),
            "cni/pods.conflist": {"cniVersion": "1.0.0", "name": "pods", "plugins": [{
                "type": "bridge", "isDefaultGateway": True, "hairpinMode": True,
                "ipam": {"type": "host-local", "ranges": [[{"subnet": str(self.pods)}]]}}]},
            "containerd.toml": f"""version = 2
                disabled_plugins = ["io.containerd.internal.v1.opt"]
                [plugins."io.containerd.grpc.v1.cri"]
                sandbox_image = "{SANDBOX_IMAGE}"
                disable_apparmor = true
                disable_cgroup = true
                disable_hugetlb_controller = true
                restrict_oom_score_adj = true
                stats_collect_period = 300
                cni = {{bin_dir = "{SHARED}/containers/usr/lib/cni", conf_dir = "{self.folder}/cni"}}\n""",
            "kubelet.json": {
                "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
                "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
                "authentication": {"x509": {"clientCAFile": f"{self.folder}/ca.crt"}}, "authorization": {"mode": "AlwaysAllow"},
                "clusterDNS": [cluster.dns_address], "clusterDomain": "cluster.local", "resolvConf": f"{self.folder}/resolv.conf",
                "volumePluginDir": f"{self.folder}/volume-plugins", "featureGates": {"KubeletInUserNamespace": True},
                "cgroupsPerQOS": False, "enforceNodeAllocatable": [], "failCgroupV1": False, "failSwapOn": False, "oomScoreAdj": 0,
                # Nothing is evicted or collected, whatever the state of the machine.
                "evictionHard": {"memory.available": "0%"}, "imageGCHighThresholdPercent": 100,
                "localStorageCapacityIsolation": False, "volumeStatsAggPeriod": "-1s"},
            "kube-proxy.json": {
                "apiVersion": "kubeproxy.config.k8s.io/v1alpha1", "kind": "KubeProxyConfiguration", "mode": "iptables",
                "clientConnection": {"kubeconfig": f"{self.folder}/kubeconfig"}, "clusterCIDR": str(network.pods),
                "bindAddress": self.address, "oomScoreAdj": 0,
                # These settings are the machine's; zero leaves them alone.
                "conntrack": {"maxPerCore": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"}}}
        for name, content in files.items():
            (self.folder / name).write_text(content if isinstance(content, str) else json.dumps(content))
        for path in self.folder, *self.folder.rglob("*"):
            os.chown(path, ROOT_ID, ROOT_ID)

    def run(self, *command, stdin=b""):
        """The output of a command on the node, which must succeed."""
        pid = self._process.pid
        done = subprocess.run(["nsenter", f"--target={pid}", "--user", "--mount", "--net", f"--pid=/proc/{pid}/ns/pid_for_children",
                               *command], input=stdin, env={"PATH": _PATH}, capture_output=True, check=False)
        assert done.returncode == 0, f"{self.name}: {command} ended with {done.returncode}: {done.stderr.decode()}"
        return done.stdout.decode()

    def add_image(self, archive):
        until(lambda: self.run("ctr", "version"), lambda: f"containerd runs\n{self.logs()}", SECONDS, pause=0.2)
        self.run("ctr", "--namespace=k8s.io", "images", "import", "-", stdin=archive)

    def logs(self, lines=10):
        return "\n".join(f"{self.name} {path.stem}: {line[:400]}" for path in self.folder.glob("*.log")
                         for line in path.read_text(errors="replace").splitlines()[-lines:])
