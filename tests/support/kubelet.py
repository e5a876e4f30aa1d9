"""Stands in for the kubelets of a ControlPlane: runs each scheduled pod as processes, and reports its status.

Every container runs the entry point of the project's image, in a read-only copy of the image's files, as the pod's user
and with its volumes. Each pod has a network namespace and an address that no pod had before. Resource limits and seccomp
profiles are not applied, and volumes are not updated while a pod runs. Needs root, and namespace.enter().
"""
import base64
import concurrent.futures
import contextlib
import itertools
import json
import os
import pathlib
import re
import shlex
import subprocess
import threading
import time

from tests.support import http_client
from tests.support.agent import sanitizer_report
from tests.support.paths import PHAROS, ROOT
from tests.support.pod_network import CLUSTER_DNS, GATEWAY, PodNetwork

CONTROLLERS = ["scheduler", "statefulset", "daemonset", "deployment", "replicaset", "job", "endpointslice", "disruption",
               "persistentvolume-binder", "pvc-protection", "root-ca-cert-publisher", "garbagecollector"]
_ENTRY_POINT = json.loads((ROOT / "Containerfile").read_text().split("ENTRYPOINT ")[1])
_PAUSE_SECONDS = 0.5


class _Deleted(Exception):
    pass


class _Pod:
    """One pod's life, which run() goes through on a thread of its own."""

    def __init__(self, kubelets, pod, address):
        self.kubelets, self.plane, self.address = kubelets, kubelets.plane, address
        self.metadata, self.spec, self.name = pod["metadata"], pod["spec"], pod["metadata"]["name"]
        self.namespace = f"/api/v1/namespaces/{self.metadata['namespace']}"
        self.folder = self.plane.folder / "pods" / self.metadata["uid"]
        self.folder.mkdir(parents=True)
        self.deleted, self.killed = threading.Event(), threading.Event()
        self._status = None

    def log(self):
        path = self.folder / "log"
        return path.read_text(errors="replace") if path.exists() else ""

    def run(self):
        # The API server listens on loopback, so a pod that uses it shares the test's network.
        uses_api = self.spec.get("automountServiceAccountToken", True)
        self.address = GATEWAY if uses_api else self.address
        with contextlib.nullcontext([]) if uses_api else self.kubelets.network.attach(self.address) as enter:
            try:
                self._report("Pending")
                volumes = {volume["name"]: self._prepare(volume) for volume in self.spec["volumes"]}
                # One after the other, which is right for a Job and for a pod with one container.
                for container in self.spec.get("initContainers", []) + self.spec["containers"]:
                    while not self._run_container(container, enter, volumes):
                        self._pause()
                self._report("Succeeded")
            except _Deleted:
                self._report("Failed")
        self.deleted.wait()
        self.plane.ask("DELETE", f"{self.namespace}/pods/{self.name}",
                       {"gracePeriodSeconds": 0, "preconditions": {"uid": self.metadata["uid"]}})

    def _pause(self):
        if self.deleted.wait(_PAUSE_SECONDS):
            raise _Deleted

    def _report(self, phase, ready=False):
        if self._status != (phase, ready):
            self._status = phase, ready
            condition = {"type": "Ready", "status": str(ready), "lastTransitionTime": time.strftime("%FT%TZ", time.gmtime())}
            self.plane.ask("PATCH", f"{self.namespace}/pods/{self.name}/status", {
                "metadata": {"uid": self.metadata["uid"]},
                "status": {"phase": phase, "podIP": self.address, "podIPs": [{"ip": self.address}], "conditions": [condition]}})

    def _data(self, kind, name):
        while (reply := self.plane.ask("GET", f"{self.namespace}/{kind}/{name}")).status != 200:
            self._pause()
        return {key: base64.b64decode(text).decode() if kind == "secrets" else text for key, text in reply.json["data"].items()}

    def _prepare(self, volume):
        """The folder of a volume, with the owner and modes that a kubelet gives it."""
        group = self.spec["securityContext"]["fsGroup"]
        if "hostPath" in volume:
            folder = self.plane.folder / self.spec["nodeName"] / volume["hostPath"]["path"].lstrip("/")
            folder.mkdir(0o755, parents=True, exist_ok=True)
            return folder
        if "persistentVolumeClaim" in volume:
            claim = self.plane.get(f"{self.namespace}/persistentvolumeclaims/{volume['persistentVolumeClaim']['claimName']}")
            folder = self.plane.folder / claim["spec"]["volumeName"]
            (folder / "lost+found").mkdir(0o700, parents=True, exist_ok=True)
            os.chown(folder, 0, group)
            folder.chmod(0o2775)
            return folder
        if source := volume.get("secret"):
            files = self._data("secrets", source["secretName"])
        elif source := volume.get("configMap"):
            files = self._data("configmaps", source["name"])
        else:
            source = volume["projected"]
            files = {"token": self.plane.token(self.metadata["namespace"], self.spec["serviceAccountName"]),
                     "ca.crt": self.plane.ca_file.read_text(), "namespace": self.metadata["namespace"]}
        folder = self.folder / volume["name"]
        (folder / "..data").mkdir(parents=True)
        for item in source.get("items") or [{"key": key, "path": key} for key in files]:
            path = folder / "..data" / item["path"]
            path.write_text(files[item["key"]])
            os.chown(path, 0, group)
            path.chmod(source["defaultMode"])
            (folder / item["path"]).symlink_to(path.relative_to(folder))
        return folder

    def _variables(self, container):
        fields = {"metadata.name": self.name, "spec.nodeName": self.spec["nodeName"], "status.podIP": self.address}
        variables = {"KUBERNETES_SERVICE_HOST": self.plane.address, "KUBERNETES_SERVICE_PORT": str(self.plane.port)}
        for each in container.get("env", []):
            secret = each["valueFrom"].get("secretKeyRef")
            variables[each["name"]] = (self._data("secrets", secret["name"])[secret["key"]] if secret
                                       else fields[each["valueFrom"]["fieldRef"]["fieldPath"]])
        return variables

    def _command(self, container, volumes, variables):
        image, user = self.kubelets.image, self.spec["securityContext"]
        resolver = self.folder / "resolv.conf"
        resolver.write_text(f"nameserver {CLUSTER_DNS}\noptions ndots:5\n"
                            f"search {self.metadata['namespace']}.svc.cluster.local svc.cluster.local cluster.local\n")
        steps = [["hostname", self.name], ["mount", "--bind", "-o", "ro", image, image],
                 ["mount", "--bind", resolver, image / "etc/resolv.conf"],
                 *(["mount", "--rbind", f"/{name}", image / name] for name in ("proc", "dev"))]
        for mount in container["volumeMounts"]:
            target = pathlib.Path(f"{image}{mount['mountPath']}")
            target.mkdir(parents=True, exist_ok=True)
            source = volumes[mount["name"]]
            steps.append(["mount", "--bind", "-o", "ro" if source.is_relative_to(self.folder) else "rw", source, target])
        arguments = [re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], word) for word in container["args"]]
        # User 0 keeps only the capabilities that chroot needs.
        steps.append(["exec", "setpriv", "--bounding-set=-all,+sys_chroot,+setuid,+setgid", "chroot",
                      f"--userspec={user['runAsUser']}:{user['runAsGroup']}", f"--groups={user['fsGroup']}", image,
                      *_ENTRY_POINT, *arguments])
        return ["unshare", "--mount", "--uts", "sh", "-ec", "\n".join(shlex.join(map(str, step)) for step in steps)]

    def _is_ready(self, container):
        if "readinessProbe" not in container:
            return True
        probe = container["readinessProbe"]
        client = http_client.Client(probe["httpGet"]["port"], timeout=probe["timeoutSeconds"], host=self.address)
        with contextlib.suppress(OSError):
            return client.get(probe["httpGet"]["path"]).status == 200
        return False

    def _run_container(self, container, enter, volumes):
        """Whether it succeeded. Only the containers of a Job may end by themselves."""
        variables = self._variables(container)
        with (self.folder / "log").open("ab") as log:
            process = subprocess.Popen([*enter, *self._command(container, volumes, variables)], stdin=subprocess.DEVNULL,
                                       stdout=log, stderr=log, env={"PATH": os.environ["PATH"], **variables})
        try:
            while process.poll() is None:
                self._report("Running", self._is_ready(container))
                self._pause()
            assert self.spec["restartPolicy"] != "Always", f"{self.name} ended with {process.returncode}:\n{self.log()[-3000:]}"
            return process.returncode == 0
        except _Deleted:
            if not self.killed.wait(container.get("lifecycle", {}).get("preStop", {}).get("sleep", {}).get("seconds", 0)):
                process.terminate()
                status = process.wait(self.spec["terminationGracePeriodSeconds"])
                assert status in (0, 1, -15), f"{self.name} ended with {status}:\n{self.log()[-3000:]}"
            raise
        finally:
            process.kill()
            process.wait()
            assert not sanitizer_report(self.log()), sanitizer_report(self.log())


class Kubelets:
    """`with Kubelets(plane)` adds the nodes node-1 to node-3. The plane needs CONTROLLERS."""

    def __init__(self, plane):
        self.plane, self.image = plane, plane.folder / "image"
        self._pods, self._hosts, self._volumes = {}, itertools.count(2), itertools.count()
        self._stop, self._threads, self._runs = threading.Event(), concurrent.futures.ThreadPoolExecutor(100), {}

    def __enter__(self):
        subprocess.run([ROOT / "scripts/image-root", PHAROS, self.image], check=True)
        for folder in ("proc", "dev"):
            (self.image / folder).mkdir()
        (self.image / "etc/resolv.conf").touch()
        for name in ("node-1", "node-2", "node-3"):
            self.plane.create("/api/v1/nodes", {
                "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}},
                "status": {"capacity": {"cpu": "4", "memory": "8Gi", "pods": "100"},
                           "conditions": [{"type": "Ready", "status": "True"}]}})
            self.plane.patch(f"/api/v1/nodes/{name}", {"spec": {"taints": None}})
        self.network = PodNetwork(self.plane)
        self._loop = self._threads.submit(self._follow)
        return self

    def __exit__(self, *unused):
        self._stop.set()
        concurrent.futures.wait([self._loop])
        for pod in self._pods.values():
            pod.killed.set()
            pod.deleted.set()
        self._threads.shutdown()
        self.network.close()
        self.check()

    def add_volumes(self, count):
        for name in (f"volume-{next(self._volumes)}" for _ in range(count)):
            self.plane.create("/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": {
                "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": f"/{name}"}}})

    def _follow(self):
        while not self._stop.wait(_PAUSE_SECONDS):
            listed = {pod["metadata"]["uid"]: pod for pod in self.plane.get("/api/v1/pods?fieldSelector=spec.nodeName!=")["items"]}
            for uid, pod in self._pods.items():
                if uid not in listed:
                    pod.killed.set()
                if uid not in listed or "deletionTimestamp" in listed[uid]["metadata"]:
                    pod.deleted.set()
            # A pod that was deleted by force releases its volumes before its successor starts.
            concurrent.futures.wait([run for uid, run in self._runs.items() if uid not in listed])
            for uid, pod in listed.items():
                if uid not in self._pods:
                    node = pod["spec"]["nodeName"].removeprefix("node-")
                    host = 1 if pod["spec"].get("hostNetwork") else next(self._hosts)
                    self._pods[uid] = _Pod(self, pod, f"10.244.{node}.{host}")
                    self._runs[uid] = self._threads.submit(self._pods[uid].run)
            self.network.route_services()

    def check(self):
        """Raises what went wrong on other threads, such as a container that crashed."""
        for run in [self._loop, *list(self._runs.values())]:
            if run.done() and run.exception():
                raise RuntimeError("a kubelet failed") from run.exception()

    def logs(self, lines=None):
        """Those of all pods so far; with `lines`, the end of those that still exist."""
        return "\n".join(f"{pod.name}: {line}" for pod in list(self._pods.values()) if not (lines and pod.deleted.is_set())
                         for line in pod.log().splitlines()[-(lines or 0):])
