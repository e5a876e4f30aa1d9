"""The network of a simulated Kubernetes cluster: a bridge for pods, Service addresses and the real CoreDNS.

Needs root, and namespace.enter().
"""
import contextlib
import itertools
import subprocess

from tests.support import dns_client, kubernetes, namespace
from tests.support.waiting import until

GATEWAY = "10.244.0.1"  # The test's own address.
CLUSTER_DNS = "10.244.0.10"


def _ip(commands, *options):
    subprocess.run(["ip", *options, "-batch", "-"], input="\n".join(commands), text=True, check=True)


class PodNetwork:
    def __init__(self, plane):
        self._plane, self._links, self._rules, self._coredns = plane, itertools.count(), None, None
        namespace.put_empty_over("/run")
        _ip(["link add pods address 02:00:00:00:00:01 type bridge", f"address add {GATEWAY}/16 dev pods",
             f"address add {CLUSTER_DNS}/32 dev pods", "link set pods up", "route add 10.96.0.0/16 dev pods"])
        subprocess.run(["sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv4.conf.all.send_redirects=0",
                        "net.ipv4.conf.pods.send_redirects=0"], check=True)
        plane.create("/api/v1/namespaces/kube-system/configmaps", {"metadata": {"name": "coredns"}, "data": {"Corefile": f"""\
.:53 {{
    hosts {{
        192.0.2.7 db.example.com
        fallthrough
    }}
    kubernetes cluster.local {{
        kubeconfig {plane.kubeconfig} test
    }}
}}
"""}})

    def close(self):
        self._stop_coredns()
        _ip(["link delete pods"])

    def _stop_coredns(self):
        if self._coredns:
            self._coredns.kill()
            self._coredns.wait()

    def restart_coredns(self):
        """With the Corefile of its ConfigMap. It also knows the external name db.example.com."""
        self._stop_coredns()
        corefile = self._plane.get("/api/v1/namespaces/kube-system/configmaps/coredns")["data"]["Corefile"]
        (self._plane.folder / "Corefile").write_text(corefile.replace(":53 {", f":53 {{\nbind {CLUSTER_DNS}"))
        with (self._plane.folder / "coredns.log").open("ab") as log:
            self._coredns = subprocess.Popen([kubernetes.program("coredns")], cwd=self._plane.folder, stdout=log, stderr=log)
        until(lambda: self.resolve("kubernetes.default.svc.cluster.local"), lambda: f"CoreDNS answers\n{self._plane.logs()}",
              kubernetes.SECONDS, pause=0.2)

    @staticmethod
    def resolve(name):
        """The addresses that a pod gets."""
        return sorted(dns_client.dig(53, name, server=CLUSTER_DNS).rdata(type="A"))

    @contextlib.contextmanager
    def attach(self, address):
        """Yields the command prefix that enters a new network namespace with this address."""
        name = f"pod{next(self._links)}"
        mac = "02:00:" + ":".join(f"{int(part):02x}" for part in address.split("."))
        _ip([f"netns add {name}", f"link add {name} type veth peer name eth0 address {mac} netns {name}",
             f"link set {name} master pods up"])
        try:
            _ip(["link set lo up", f"address add {address}/16 dev eth0", "link set eth0 up", f"route add default via {GATEWAY}"],
                "-n", name)
            yield ["nsenter", f"--net=/run/netns/{name}"]
        finally:
            _ip([f"link delete {name}", f"netns delete {name}"])

    def route_services(self):
        """Leads each Service's address to its first ready endpoint, whatever its traffic policy."""
        ready = {}
        for each in self._plane.get("/apis/discovery.k8s.io/v1/endpointslices")["items"]:
            for endpoint in each.get("endpoints") or []:
                if endpoint["conditions"].get("ready"):
                    service = each["metadata"]["namespace"], each["metadata"]["labels"]["kubernetes.io/service-name"]
                    ready.setdefault(service, []).extend(endpoint["addresses"])
        rules = ""
        for service in self._plane.get("/api/v1/services")["items"]:
            spec, addresses = service["spec"], ready.get((service["metadata"]["namespace"], service["metadata"]["name"]))
            for port in spec["ports"] if addresses and spec["clusterIP"] != "None" else []:
                rules += (f"ip daddr {spec['clusterIP']} {port['protocol'].lower()} dport {port['port']} "
                          f"dnat to {min(addresses)}:{port['targetPort']}\n")
        if rules != self._rules:
            self._rules = rules
            subprocess.run(["nft", "-f", "-"], text=True, check=True, input=f"""table ip services
                flush table ip services
                table ip services {{
                    chain from_pods {{ type nat hook prerouting priority -100;\n{rules} }}
                    chain from_test {{ type nat hook output priority -100;\n{rules} }}
                    chain replies {{ type nat hook postrouting priority 100; ct status dnat masquerade; }}
                    chain no_endpoints {{ type filter hook forward priority 0; ip daddr 10.96.0.0/16 reject; }}
                }}\n""")
