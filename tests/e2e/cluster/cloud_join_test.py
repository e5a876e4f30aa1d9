"""Agents that `retry_join` finds at a cloud provider: EC2 and Kubernetes as their documentation has them,
played by servers of this file on loopback. Every address that a provider would be asked at is set to them,
and the build that is tested refuses any other."""
import contextlib
import hashlib
import hmac
import http.server
import json
import os
import pathlib
import ssl
import subprocess
import tempfile
import threading
import unittest
import urllib.parse

from tests import support
from tests.support import Agent, secured, until

KEY, SECRET, SESSION = "AKIAEXAMPLE", "secret/of+the=tests", "session-token"
ROLE = "agents"
SPACE = "http://ec2.amazonaws.com/doc/2016-11-15/"


class Mock:
    """An HTTP server on loopback; `answer(method, path, headers, body)` returns status and text."""

    def __init__(self, answer, tls=None):
        mock = self
        self.requests = []

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
                headers = {name.lower(): value for name, value in self.headers.items()}
                mock.requests.append((self.command, self.path, headers, body))
                status, text = answer(self.command, self.path, headers, body)
                self.send_response(status)
                self.send_header("Content-Length", str(len(text.encode())))
                self.end_headers()
                self.wfile.write(text.encode())

            do_GET = do_POST = do_PUT = do

            def log_message(self, *unused):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(tls["cert_file"], tls["key_file"])
            self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def close(self):
        self.server.shutdown()
        self.server.server_close()


def instance(private, public="", v6=""):
    """An instance as DescribeInstances lists it, with what it has."""
    items = f"<instanceId>i-{abs(hash(private)):x}</instanceId>"
    items += f"<privateIpAddress>{private}</privateIpAddress>" if private else ""
    items += f"<ipAddress>{public}</ipAddress>" if public else ""
    if v6:
        items += ("<networkInterfaceSet><item><ipv6AddressesSet><item><ipv6Address>" + v6 +
                  "</ipv6Address></item></ipv6AddressesSet></item></networkInterfaceSet>")
    return f"<item><instancesSet><item>{items}</item></instancesSet></item>"


def page(reservations, next_token=""):
    token = f"<nextToken>{next_token}</nextToken>" if next_token else ""
    return (f'<?xml version="1.0" encoding="UTF-8"?>\n<DescribeInstancesResponse xmlns="{SPACE}">'
            f"<requestId>8f7724cf</requestId><reservationSet>{''.join(reservations)}</reservationSet>"
            f"{token}</DescribeInstancesResponse>")


def error(code, message):
    return (f'<?xml version="1.0" encoding="UTF-8"?>\n<Response><Errors><Error><Code>{code}</Code>'
            f"<Message>{message}</Message></Error></Errors><RequestID>ea966190</RequestID></Response>")


def signature(headers, body, region):
    """What signature version 4 of AWS makes of a POST to `/`, for the headers that it says it signed."""
    authorization = headers["authorization"]
    signed = authorization.split("SignedHeaders=")[1].split(",")[0]
    lines = "".join(f"{name}:{headers[name].strip()}\n" for name in signed.split(";"))
    request = "\n".join(["POST", "/", "", lines, signed, hashlib.sha256(body.encode()).hexdigest()])
    date = headers["x-amz-date"]
    scope = f"{date[:8]}/{region}/ec2/aws4_request"
    text = "\n".join(["AWS4-HMAC-SHA256", date, scope, hashlib.sha256(request.encode()).hexdigest()])
    key = ("AWS4" + SECRET).encode()
    for part in scope.split("/"):
        key = hmac.new(key, part.encode(), hashlib.sha256).digest()
    return (f"AWS4-HMAC-SHA256 Credential={KEY}/{scope}, SignedHeaders={signed}, "
            f"Signature={hmac.new(key, text.encode(), hashlib.sha256).hexdigest()}")


class CloudTest(unittest.TestCase):
    maxDiff = None

    def mock(self, answer, tls=None):
        made = Mock(answer, tls)
        self.addCleanup(made.close)
        return made

    def folder(self):
        return pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def discover(self, *words, **environment):
        """Runs `pharos discover` with nothing but loopback to ask."""
        nobody = "http://127.0.0.1:1"
        surroundings = {"PATH": os.environ["PATH"], "HOME": "/nonexistent",
                        "AWS_ENDPOINT_URL": nobody, "AWS_EC2_METADATA_SERVICE_ENDPOINT": nobody,
                        **environment}
        return subprocess.run([support.PHAROS, "discover", " ".join(words)], env=surroundings, text=True,
                              capture_output=True, check=False, timeout=60)


class Aws(CloudTest):
    WORDS = ("provider=aws", "tag_key=role", 'tag_value="name server"')

    def ec2(self, *pages):
        """EC2 that answers with these pages, each a status and a text, the next one by its number."""
        def answer(method, path, headers, body):
            asked = urllib.parse.parse_qs(body)
            return pages[int(asked.get("NextToken", ["0"])[0])]
        return self.mock(answer)

    def keys(self, endpoint):
        return {"AWS_ENDPOINT_URL": endpoint.url, "AWS_REGION": "eu-central-1",
                "AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET}

    def test_finds_the_instances_of_all_pages(self):
        ec2 = self.ec2((200, page([instance("10.0.0.1"), instance("10.0.0.2")], "1")),
                       (200, page([instance("")], "2")),
                       (200, page([instance("10.0.0.3")])))
        found = self.discover(*self.WORDS, **self.keys(ec2))
        self.assertEqual(found.stdout.split(), ["10.0.0.1", "10.0.0.2", "10.0.0.3"], found.stderr)
        method, path, headers, body = ec2.requests[0]
        self.assertEqual((method, path), ("POST", "/"))
        self.assertEqual(dict(urllib.parse.parse_qsl(body)), {
            "Action": "DescribeInstances", "Version": "2016-11-15", "Filter.1.Name": "tag:role",
            "Filter.1.Value.1": "name server", "Filter.2.Name": "instance-state-name",
            "Filter.2.Value.1": "running"})
        for _, _, headers, body in ec2.requests:
            self.assertEqual(headers["authorization"].replace(",Sig", ", Sig"),
                             signature(headers, body, "eu-central-1"))

    def test_an_endpoint_without_a_scheme_gets_https(self):
        ec2 = self.ec2((200, page([instance("10.0.0.1")])))
        found = self.discover(*self.WORDS, f"endpoint={ec2.url.removeprefix('http://')}", **self.keys(ec2))
        self.assertIn("SSL", found.stderr)
        self.assertEqual(ec2.requests, [])

    def test_takes_the_address_that_was_asked_for(self):
        ec2 = self.ec2((200, page([instance("10.0.0.1", "198.51.100.1", "2001:db8::1"),
                                   instance("10.0.0.2")])))
        for kind, want in (("private_v4", ["10.0.0.1", "10.0.0.2"]), ("public_v4", ["198.51.100.1"]),
                           ("public_v6", ["2001:db8::1"])):
            found = self.discover(*self.WORDS, f"addr_type={kind}", **self.keys(ec2))
            self.assertEqual(found.stdout.split(), want, found.stderr)

    def test_has_keys_and_region_from_the_instance(self):
        """The metadata service of version 2, which wants a token."""
        def answer(method, path, headers, body):
            if (method, path) == ("PUT", "/latest/api/token"):
                self.assertIn("x-aws-ec2-metadata-token-ttl-seconds", headers)
                return 200, "token-1"
            if headers.get("x-aws-ec2-metadata-token") != "token-1":
                return 401, ""
            roles = "/latest/meta-data/iam/security-credentials/"
            replies = {"/latest/meta-data/placement/region": "us-west-2", roles: ROLE,
                       roles + ROLE: json.dumps({"Code": "Success", "AccessKeyId": KEY,
                                                 "SecretAccessKey": SECRET, "Token": SESSION,
                                                 "Expiration": "2030-01-01T00:00:00Z"})}
            return (200, replies[path]) if path in replies else (404, "")
        metadata = self.mock(answer)
        ec2 = self.ec2((200, page([instance("10.0.0.1")])))
        found = self.discover(*self.WORDS, AWS_ENDPOINT_URL=ec2.url,
                              AWS_EC2_METADATA_SERVICE_ENDPOINT=metadata.url)
        self.assertEqual(found.stdout.split(), ["10.0.0.1"], found.stderr)
        _, _, headers, body = ec2.requests[0]
        self.assertEqual(headers["x-amz-security-token"], SESSION)
        self.assertEqual(headers["authorization"].replace(",Sig", ", Sig"),
                         signature(headers, body, "us-west-2"))

    def signer(self, **environment):
        """The key and the session token with which EC2 is asked."""
        ec2 = self.ec2((200, page([instance("10.0.0.1")])))
        found = self.discover(*self.WORDS, AWS_ENDPOINT_URL_EC2=ec2.url, **{"AWS_REGION": "eu-west-1", **environment})
        self.assertEqual(found.stdout.split(), ["10.0.0.1"], found.stderr)
        headers = ec2.requests[0][2]
        return headers["authorization"].split("=")[1].split("/")[0], headers.get("x-amz-security-token")

    def test_credentials_come_from_the_first_source_that_is_configured(self):
        def answer(method, path, headers, body):
            if method == "PUT":
                return 403, ""
            if method == "POST":
                asked = dict(urllib.parse.parse_qsl(body))
                if (asked["RoleArn"], asked["WebIdentityToken"]) != ("arn:role/a", "e.y+J"):
                    return 400, "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>"
                return 200, ("<R><Credentials><AccessKeyId>WEB</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"
                             "<SessionToken>w</SessionToken></Credentials></R>")
            if path.endswith("/security-credentials/"):
                return 200, ROLE
            if path == "/task" and headers.get("authorization") != "e.y+J":
                return 401, ""
            return 200, json.dumps({"AccessKeyId": path.split("/")[-1], "SecretAccessKey": "s", "Token": "t"})
        aws, home = self.mock(answer), self.folder()
        (home / "token").write_text("e.y+J\n")
        (home / ".aws").mkdir()
        (home / ".aws/credentials").write_text("\ufeff[ops]\r\naws_access_key_id = FILE ; ours\r\naws_secret_access_key=s\r\n")
        (home / ".aws/config").write_text("[default]\n[profile ops]\nregion = eu-north-1\n")
        sources = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": aws.url, "AWS_ENDPOINT_URL_STS": aws.url, "HOME": str(home)}
        self.assertEqual(self.signer(**sources), (ROLE, "t"), "IMDSv1")
        refused = self.discover(*self.WORDS, **sources, AWS_REGION="eu-west-1", AWS_EC2_METADATA_V1_DISABLED="true")
        self.assertIn("api/token returned status 403", refused.stderr)
        sources |= {"AWS_CONTAINER_CREDENTIALS_FULL_URI": aws.url + "/task",
                    "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": str(home / "token")}
        self.assertEqual(self.signer(**sources), ("task", "t"))
        sources |= {"AWS_PROFILE": "ops", "AWS_REGION": ""}
        self.assertEqual(self.signer(**sources), ("FILE", None))
        sources |= {"AWS_WEB_IDENTITY_TOKEN_FILE": str(home / "token")}
        self.assertEqual(self.signer(**sources, AWS_ROLE_ARN="arn:role/a"), ("WEB", "w"))
        self.assertIn("web identity: status 400: AccessDenied", self.discover(*self.WORDS, **sources, AWS_ROLE_ARN="b").stderr)

    def test_says_what_went_wrong(self):
        for pages, want in (
                ([(503, error("RequestLimitExceeded", "Request limit exceeded."))],
                 "RequestLimitExceeded: Request limit exceeded."),
                ([(403, error("UnauthorizedOperation", "You are not authorized."))],
                 "UnauthorizedOperation: You are not authorized."),
                ([(200, page([instance("10.0.0.1")], "1")), (500, "oops")], "status 500"),
                ([(200, "<html>Log in to this network</html>")], "status 200"),
                ([(200, "<DescribeInstancesResponse")], "status 200")):
            found = self.discover(*self.WORDS, **self.keys(self.ec2(*pages)))
            self.assertEqual((found.returncode, found.stdout), (1, ""))
            self.assertIn(f"discover-aws: DescribeInstances: {want}", found.stderr)
        found = self.discover(*self.WORDS, AWS_REGION="eu-central-1")
        self.assertIn("discover-aws: no credentials: ", found.stderr)

    def test_none_found_is_no_error(self):
        found = self.discover(*self.WORDS, **self.keys(self.ec2((200, page([])))))
        self.assertEqual((found.returncode, found.stdout), (0, ""), found.stderr)


def pod(ip, phase="Running", ready="True", annotations=None, host="192.0.2.1"):
    return {"metadata": {"name": "agent", "annotations": annotations or {}},
            "spec": {"containers": [{"name": "agent", "ports": [
                {"name": "serf", "containerPort": 8301, "hostPort": 9301}]}]},
            "status": {"phase": phase, "podIP": ip, "hostIP": host,
                       "conditions": [{"type": "Ready", "status": ready}] if ready else []}}


class Kubernetes(CloudTest):
    def api(self, *pages):
        """An API server that answers with these lists of pods, or with what is no list as it is."""
        def answer(method, path, headers, body):
            asked = urllib.parse.parse_qs(urllib.parse.urlparse(path).query)
            number = int(asked.get("continue", ["0"])[0])
            if not isinstance(pages[number], list):
                return pages[number]
            more = str(number + 1) if number + 1 < len(pages) else ""
            return 200, json.dumps({"kind": "PodList", "metadata": {"continue": more},
                                    "items": pages[number]})
        return self.mock(answer)

    def kubeconfig(self, url):
        file = tempfile.NamedTemporaryFile("w", suffix=".yaml")
        self.addCleanup(file.close)
        file.write(f"""apiVersion: v1
kind: Config
current-context: here
contexts: [{{name: here, context: {{cluster: one, user: me}}}}]
clusters:
- name: one
  cluster: {{server: "{url}/"}}
users:
- name: me
  user: {{token: abc}}
""")
        file.flush()
        return file.name

    def test_finds_the_pods_that_are_ready(self):
        port = "consul.hashicorp.com/auto-join-port"
        api = self.api(
            [pod("10.1.0.1"), pod("10.1.0.2", phase="Pending"), pod("10.1.0.3", ready="False"), pod("")],
            [pod("10.1.0.4", ready=None), pod("10.1.0.5", annotations={port: "serf"}),
             pod("fd00::6", annotations={port: "8400"}), pod("10.1.0.7", annotations={port: "none"})])
        found = self.discover("provider=k8s", 'label_selector="app=consul,component=server"',
                              "namespace=mesh", KUBECONFIG=self.kubeconfig(api.url))
        self.assertEqual(found.stdout.split(),
                         ["10.1.0.1", "10.1.0.4", "10.1.0.5:8301", "[fd00::6]:8400"], found.stderr)
        method, path, headers, _ = api.requests[0]
        self.assertEqual(headers["authorization"], "Bearer abc")
        parsed = urllib.parse.urlparse(path)
        self.assertEqual(parsed.path, "/api/v1/namespaces/mesh/pods")
        self.assertEqual(urllib.parse.parse_qs(parsed.query)["labelSelector"],
                         ["app=consul,component=server"])

    def test_follows_plugins_server_names_and_contexts_without_a_user(self):
        folder = self.folder()
        tls = secured.Authority(folder).issue("kubernetes.test")
        api = self.mock(lambda *unused: (200, json.dumps({"items": [pod("10.1.0.1")]})), tls)

        def discover(user, name="kubernetes.test"):
            (folder / "config").write_text(json.dumps({
                "current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "one", "user": user and "me"}}],
                "clusters": [{"name": "one", "cluster": {
                    "server": api.url, "tls-server-name": name, "certificate-authority": "ca.pem"}}],
                "users": [{"name": "me", "user": user}]}))
            return self.discover("provider=k8s", KUBECONFIG=str(folder / "config"), WHO="inherited")
        self.assertEqual(discover("").stdout.split(), ["10.1.0.1"])
        self.assertNotIn("authorization", api.requests[-1][2])
        self.assertIn("other.test", discover("", "other.test").stderr)
        (folder / "plugin").write_text("""#!/bin/sh
case $KUBERNETES_EXEC_INFO in *ExecCredential*) printf '{"status": {"token": "%s"}}' "$1$WHO" ;; esac""")
        (folder / "plugin").chmod(0o755)
        found = discover({"exec": {"command": "./plugin", "args": ["a; "], "env": [{"name": "WHO", "value": "b"}]}})
        self.assertEqual(api.requests[-1][2].get("authorization"), "Bearer a; b", found.stderr)
        self.assertIn("true printed no credentials", discover({"exec": {"command": "true", "env": None}}).stderr)

    def test_takes_the_hosts_addresses_if_asked(self):
        api = self.api([pod("10.1.0.1", annotations={"consul.hashicorp.com/auto-join-port": "serf"})])
        found = self.discover("provider=k8s", "host_network=True",
                              "kubeconfig=" + self.kubeconfig(api.url))
        self.assertEqual(found.stdout.split(), ["192.0.2.1:9301"], found.stderr)

    def test_says_what_went_wrong(self):
        refusal = json.dumps({"kind": "Status", "status": "Failure", "message": "pods is forbidden",
                              "code": 403})
        for reply, want in (((403, refusal), "pods is forbidden"), ((502, "oops"), "status 502"),
                            ((200, "[]"), "status 200")):
            found = self.discover("provider=k8s", KUBECONFIG=self.kubeconfig(self.api(reply).url))
            self.assertEqual((found.returncode, found.stdout), (1, ""))
            self.assertIn(f"discover-k8s: listing pods: {want}", found.stderr)
        found = self.discover("provider=k8s", KUBECONFIG="/nonexistent")
        self.assertIn("discover-k8s: configuring the API client: ", found.stderr)


class Joining(CloudTest):
    def members(self, agent):
        url = f"http://127.0.0.1:{agent.ports['http']}"
        run = subprocess.run([support.PHAROS, "members", "-http-addr", url], text=True,
                             capture_output=True, check=False)
        return run.stdout

    def test_an_agent_joins_those_that_a_command_finds(self):
        with contextlib.ExitStack() as stack:
            first = stack.enter_context(Agent({"node_name": "first"}))
            file = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory())) / "agents"
            second = stack.enter_context(Agent({
                "node_name": "second", "server": False, "retry_join": [f"exec=cat {file}"],
                "retry_interval": "1s"}))
            self.assertNotIn("first", self.members(second))
            file.write_text(f"127.0.0.1:{second.ports['serf_lan']}\n")
            until(lambda: "only this node answered" in second.log(500), "it finds itself alone", pause=0.05, strict=True)
            # Found later: it is looked up again at each try.
            file.write_text(f"127.0.0.1:{first.ports['serf_lan']}\n")
            until(lambda: "first" in self.members(second), "the first agent", pause=0.05, strict=True)

    def test_nobody_runs_commands_by_asking_to_join(self):
        """Only the configuration may have agents looked up."""
        with tempfile.TemporaryDirectory() as folder, Agent() as agent:
            mark = pathlib.Path(folder) / "mark"
            run = subprocess.run([support.PHAROS, "join", "-http-addr",
                                  f"http://127.0.0.1:{agent.ports['http']}", f"exec=touch {mark}"],
                                 text=True, capture_output=True, check=False)
            self.assertNotEqual(run.returncode, 0)
            self.assertFalse(mark.exists())


if __name__ == "__main__":
    support.main()
