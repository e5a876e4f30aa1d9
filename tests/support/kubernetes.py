"""A real Kubernetes control plane: etcd, an API server with RBAC, and the controllers that a test names.

It has no kubelet, so a test creates Nodes and sets the status of Pods itself, or uses kubernetes_cluster.py.
`scripts/setup kubernetes` installs the programs; PHAROS_KUBERNETES names another folder that has them.
"""
import contextlib
import ipaddress
import json
import os
import pathlib
import secrets
import ssl
import subprocess
import tempfile
import unittest

from tests.support import http_client
from tests.support.paths import ROOT
from tests.support.ports import free_ports
from tests.support.waiting import until

PROGRAMS = pathlib.Path(os.environ.get("PHAROS_KUBERNETES", ROOT / "build-packages/kubernetes/bin")).absolute()
SECONDS = 120


def program(name):
    if not (PROGRAMS / name).exists():
        raise unittest.SkipTest(f"{PROGRAMS / name} is missing; run scripts/setup kubernetes")
    return PROGRAMS / name


class ControlPlane:
    """`with ControlPlane() as plane` runs one on free ports of `address` until the end of the block.

    `controllers` are names for kube-controller-manager's --controllers, and "scheduler". `flags` go to the API server.
    `services` is the range of Service addresses. Requests are the administrator's, and their paths begin with /api or /apis.
    """

    parent_folder = None
    controller_flags = ()
    endpoint_reconciler = "none"  # The others refuse a loopback address.

    def __init__(self, controllers=(), flags=(), address="127.0.0.1", services="10.96.0.0/16"):
        self.controllers, self.flags, self.address = list(controllers), list(flags), address
        self.services = ipaddress.ip_network(services)
        self.port, self._etcd_port, self._peer_port = free_ports(3)
        self.url = f"https://[{address}]:{self.port}" if ":" in address else f"https://{address}:{self.port}"
        self.admin_token = secrets.token_hex(16)
        self._processes = {}

    def __enter__(self):
        with contextlib.ExitStack() as cleanups:
            folder = tempfile.TemporaryDirectory(prefix="pharos-kubernetes-", dir=self.parent_folder)
            self.folder = pathlib.Path(cleanups.enter_context(folder))
            cleanups.callback(lambda: [self._kill(name) for name in reversed(list(self._processes))])
            self._write_credentials()
            self._start("etcd", "--data-dir=etcd", "--unsafe-no-fsync", f"--listen-peer-urls=http://127.0.0.1:{self._peer_port}",
                        *(f"--{kind}-client-urls=http://127.0.0.1:{self._etcd_port}" for kind in ("listen", "advertise")))
            self.start_api_server()
            self._start_controllers()
            self._cleanups = cleanups.pop_all()
        return self

    def __exit__(self, *unused):
        self._cleanups.close()

    def _write_credentials(self):
        self.ca_file = self.folder / "server.crt"
        names = f"IP:{self.address},IP:127.0.0.1,IP:{self.services[1]},DNS:kubernetes.default.svc"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
                        "-subj", "/CN=kubernetes", "-addext", f"subjectAltName={names}",
                        "-keyout", "server.key", "-out", self.ca_file], cwd=self.folder, check=True, capture_output=True)
        (self.folder / "tokens.csv").write_text(f"{self.admin_token},admin,admin,system:masters\n")
        self.kubeconfig = self.write_kubeconfig(self.admin_token)
        self.http = http_client.Client(self.port, tls=ssl.create_default_context(cafile=self.ca_file), timeout=SECONDS,
                                       host=self.address)

    def write_kubeconfig(self, token, url=None):
        """The path of a new kubeconfig. `url` is that of a proxy in front of the API server."""
        path = self.folder / f"kubeconfig-{secrets.token_hex(4)}"
        path.touch(0o600)
        path.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "clusters": [{"name": "test", "cluster": {"server": url or self.url, "certificate-authority": str(self.ca_file)}}],
            "users": [{"name": "test", "user": {"token": token}}]}))
        return path

    # Processes.

    def _start(self, name, *flags):
        with (self.folder / f"{name}.log").open("ab") as log:
            # Collecting garbage less often saves processor time. setpriv ends the program if the test is killed.
            self._processes[name] = subprocess.Popen(["setpriv", "--pdeathsig=KILL", program(name), *flags], cwd=self.folder,
                                                     stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                                     env={"PATH": os.environ["PATH"], "GOGC": "300"})

    def _kill(self, name):
        process = self._processes.pop(name)
        process.kill()
        process.wait()

    def logs(self, lines=10):
        return "\n".join(f"{path.stem}: {line[:400]}" for path in self.folder.glob("*.log")
                         for line in path.read_text(errors="replace").splitlines()[-lines:])

    def start_api_server(self):
        """Returns when it is ready. It has the objects that it had before stop_api_server()."""
        self._start("kube-apiserver", f"--etcd-servers=http://127.0.0.1:{self._etcd_port}", f"--secure-port={self.port}",
                    f"--bind-address={self.address}", f"--advertise-address={self.address}",
                    f"--endpoint-reconciler-type={self.endpoint_reconciler}", f"--service-cluster-ip-range={self.services}",
                    "--authorization-mode=RBAC", "--token-auth-file=tokens.csv",
                    "--tls-cert-file=server.crt", "--tls-private-key-file=server.key",
                    "--service-account-key-file=server.crt", "--service-account-signing-key-file=server.key",
                    "--service-account-issuer=https://kubernetes.default.svc.cluster.local", *self.flags)
        until(lambda: self.ask("GET", "/readyz").status == 200 and self.get("/api/v1/namespaces/default"),
              lambda: f"the API server is ready\n{self.logs()}", SECONDS, pause=0.2)

    def stop_api_server(self):
        self._kill("kube-apiserver")

    def _start_controllers(self):
        common = [f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0"]
        if "scheduler" in self.controllers:
            self._start("kube-scheduler", *common)
        if names := [name for name in self.controllers if name != "scheduler"]:
            self._start("kube-controller-manager", *common, "--root-ca-file=server.crt", *self.controller_flags,
                        f"--flex-volume-plugin-dir={self.folder}/volume-plugins",
                        "--controllers=" + ",".join(["serviceaccount", *names]))
            until(lambda: self.get("/api/v1/namespaces/default/serviceaccounts/default"),
                  lambda: f"the controllers run\n{self.logs()}", SECONDS, pause=0.2)

    # Requests.

    def ask(self, method, path, body=None, token=None):
        """The Reply, whatever its status. The body of a PATCH is a JSON merge patch."""
        content = "application/merge-patch+json" if method == "PATCH" else "application/json"
        return self.http.ask(method, path, body, {"Authorization": f"Bearer {token or self.admin_token}", "Content-Type": content})

    def _must(self, method, path, body=None):
        reply = self.ask(method, path, body)
        assert reply.status < 300, f"{method} {path}: {reply.status} {reply.text[:1000]}"
        return reply.json

    def get(self, path):
        return self._must("GET", path)

    def create(self, path, body):
        return self._must("POST", path, body)

    def patch(self, path, body):
        return self._must("PATCH", path, body)

    def delete(self, path):
        return self._must("DELETE", path)

    def token(self, namespace, account):
        """A token of a service account, valid for an hour."""
        return self.create(f"/api/v1/namespaces/{namespace}/serviceaccounts/{account}/token", {"spec": {}})["status"]["token"]

    @property
    def environment(self):
        """For a process that runs kubectl or helm."""
        return {"PATH": f"{PROGRAMS}:{os.environ['PATH']}", "HOME": str(self.folder), "KUBECONFIG": str(self.kubeconfig)}

    def run(self, name, *words, stdin=""):
        """The output of kubectl or helm, which must succeed."""
        done = subprocess.run([program(name), *words], input=stdin, env=self.environment, capture_output=True, text=True,
                              timeout=2 * SECONDS, check=False)
        assert done.returncode == 0, f"{name} {words} ended with {done.returncode}:\n{done.stdout}{done.stderr}"
        return done.stdout
