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
import time
import unittest
import urllib.parse

from tests import support
from tests.support import Agent, secured, until

KEY, SECRET, SESSION = "AKIAEXAMPLE", "secret/of+the=tests", "session-token"
ROLE = "agents"
SPACE = "http://ec2.amazonaws.com/doc/2016-11-15/"


class Mock:
    """An HTTP server on loopback; `answer(method, path, headers, body)` returns status, text and any headers."""

    def __init__(self, answer, tls=None):
        mock = self
        self.requests = []

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
                headers = {name.lower(): value for name, value in self.headers.items()}
                mock.requests.append((self.command, self.path, headers, body))
                status, text, *more = answer(self.command, self.path, headers, body)
                self.send_response(status)
                for name, value in more:
                    self.send_header(name, value)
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

    def test_credentials_that_cannot_be_used_are_not_replaced_by_others(self):
        aws, config = self.mock(lambda *unused: (200, "")), self.folder() / "config"
        keys = "aws_access_key_id = A\naws_secret_access_key = s\n"
        environment = {"AWS_CONFIG_FILE": str(config), "AWS_REGION": "eu-west-1", "AWS_ENDPOINT_URL": aws.url,
                       "AWS_EC2_METADATA_SERVICE_ENDPOINT": aws.url}
        for text, more, want in (
                ("[default]\n" + keys, {"AWS_PROFILE": "typo"}, 'profile "typo" does not exist'),
                ("[ops]\n" + keys, {"AWS_DEFAULT_PROFILE": "ops", "AWS_REGION": ""}, "[profile ops]"),
                ("[default]\nrole_arn = r\n" + keys, {}, "has role_arn"),
                ("[default]\nrole_arn = r\nsource_profile = b", {}, "has source_profile"),
                ("[default]\nrole_arn = r\ncredential_source = Ec2InstanceMetadata", {}, "has credential_source"),
                ("[default]\ncredential_process = true", {}, "has credential_process"),
                ("[default]\nsso_session = s", {}, "has sso_session"),
                ("[default]\naws_access_key_id = A", {}, "has only an access key ID"),
                ("[default]\n" + keys, {"AWS_SECRET_ACCESS_KEY": "s"}, "environment has only a secret"),
                ("", {"AWS_SHARED_CREDENTIALS_FILE": str(config.parent)}, "cannot read"),
                (keys, {}, "config:1: the setting is in no section")):
            config.write_text(text)
            self.assertIn(want, self.discover(*self.WORDS, **{**environment, **more}).stderr)
        self.assertIn("expression has only", self.discover(*self.WORDS, "access_key_id=A", **environment).stderr)
        self.assertEqual(aws.requests, [])
        self.assertEqual(self.signer(AWS_PROFILE="typo", AWS_ACCESS_KEY="OLD", AWS_SECRET_KEY="s"), ("OLD", None))

    def test_a_ca_bundle_is_trusted(self):
        folder = self.folder()
        authority = secured.Authority(folder)
        ec2 = self.mock(lambda *unused: (200, page([instance("10.0.0.1")])), authority.issue("localhost"))
        keys = {**self.keys(ec2), "AWS_ENDPOINT_URL": ec2.url.replace("127.0.0.1", "localhost")}
        self.assertIn("certificate", self.discover(*self.WORDS, **keys).stderr)
        (folder / "config").write_text(f"[default]\nca_bundle = {authority.pem}")
        for setting in {"AWS_CA_BUNDLE": str(authority.pem)}, {"AWS_CONFIG_FILE": str(folder / "config")}:
            found = self.discover(*self.WORDS, **keys, **setting)
            self.assertEqual(found.stdout.split(), ["10.0.0.1"], found.stderr)
        self.assertIn("has no certificate", self.discover(*self.WORDS, **keys, AWS_CA_BUNDLE="/dev/null").stderr)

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

    def test_says_that_all_pods_were_skipped_as_not_ready(self):
        api = self.api([pod("10.1.0.1", ready="False")], [pod("", phase="Pending")])
        found = self.discover("provider=k8s", KUBECONFIG=self.kubeconfig(api.url))
        self.assertEqual(found.returncode, 1)
        self.assertIn("skipped 2 matching pods that are not ready", found.stderr)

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

    def with_fields(self, url, user="token: abc", cluster="", **environment):
        """Looks up pods with these fields in the kubeconfig. `*base` is a map with the token `merged`."""
        path = self.folder() / "config"
        path.write_text("base: &base {token: merged}\ncurrent-context: c\ncontexts: [{name: c, context: {cluster: k, user: u}}]\n"
                        f"clusters: [{{name: k, cluster: {{server: '{url}', {cluster}}}}}]\nusers: [{{name: u, user: {{{user}}}}}]\n")
        return self.discover("provider=k8s", f"kubeconfig={path}", **environment)

    def test_the_user_is_the_one_that_kubectl_would_be(self):
        api = self.api([pod("10.1.0.1")])
        empty = "client-certificate-data: null, client-key: '', auth-provider: ~, tokenFile: '', exec: null, as: '', as-groups: []"
        for user, want in (
                (f"token: abc, {empty}", {"authorization": "Bearer abc"}), (f"token: null, {empty}", {}),
                ("<<: *base", {"authorization": "Bearer merged"}), ("token: own, <<: [*base]", {"authorization": "Bearer own"}),
                ("token: first, token: last", {"authorization": "Bearer last"}),
                ("username: a, password: b", {"authorization": "Basic YTpi"}),
                ("token: t, as: bob, as-uid: '1', as-groups: [ops], as-user-extra: {a/b: [c]}",
                 {"authorization": "Bearer t", "impersonate-user": "bob", "impersonate-uid": "1", "impersonate-group": "ops",
                  "impersonate-extra-a%2fb": "c"})):
            found = self.with_fields(api.url, user, "certificate-authority: '', tls-server-name: null, proxy-url: ''")
            self.assertEqual(found.stdout.split(), ["10.1.0.1"], found.stderr)
            self.assertEqual({name: value for name, value in api.requests[-1][2].items() if name.startswith(("auth", "imp"))}, want)

    def test_what_cannot_be_honored_is_refused(self):
        api = self.api([])
        for fields, want in (
                ({"user": "auth-provider: {name: oidc}"}, "auth-provider"), ({"user": "tokenFile: /dev/null"}, "is empty"),
                ({"user": "client-certificate-data: YQ=="}, "no client-key"), ({"user": "token: [a]"}, "expected a string in token"),
                ({"user": 'token: "a\\nb"'}, "expected one line"), ({"user": "<<: &loop {<<: *loop}"}, "maps are merged"),
                ({"user": "exec: {command: 'true', interactiveMode: Always}"}, "interactiveMode"),
                ({"cluster": "proxy-url: 'ftp://a:secret@127.0.0.1'"}, "ftp://a:***@"),
                ({"cluster": "insecure-skip-tls-verify: true, certificate-authority-data: YQ=="}, "expected one")):
            self.assertIn(want, self.with_fields(api.url, **fields).stderr)
        self.assertEqual(api.requests, [])

    def test_the_proxy_of_the_cluster_is_used_whatever_the_environment_says(self):
        api, proxy = self.api([]), self.api([pod("10.1.0.1")])
        found = self.with_fields(api.url, cluster=f"proxy-url: '{proxy.url}'", no_proxy="*")
        self.assertEqual((found.stdout.split(), api.requests), (["10.1.0.1"], []), found.stderr)
        self.assertTrue(proxy.requests[0][1].startswith(api.url))

    def test_files_are_merged_and_come_before_the_pod(self):
        api, home = self.api([pod("10.1.0.1")]), self.folder()
        whole = self.kubeconfig(api.url)
        (home / "user").write_text("users: [{name: me, user: {tokenFile: token}}]")
        (home / "token").write_text("first\n")
        found = self.discover("provider=k8s", KUBECONFIG=f":{home}/missing:{home}/user:{whole}")
        self.assertEqual([each[2]["authorization"] for each in api.requests], ["Bearer first"], found.stderr)
        (home / ".kube").mkdir()
        (home / ".kube/config").symlink_to(whole)
        found = self.discover("provider=k8s", HOME=str(home), KUBERNETES_SERVICE_HOST="127.0.0.1", KUBERNETES_SERVICE_PORT="1")
        self.assertEqual(found.stdout.split(), ["10.1.0.1"], found.stderr)

    def test_a_throttled_request_is_repeated_when_the_server_says(self):
        replies = [(200, json.dumps({"items": [pod("10.1.0.1")]})), (429, "", ("Retry-After", "1"))]
        began = time.monotonic()
        self.assertEqual(self.with_fields(self.mock(lambda *unused: replies.pop()).url).stdout.split(), ["10.1.0.1"])
        self.assertGreaterEqual(time.monotonic() - began, 1)
        for seconds, requests in ("0", 11), ("3600", 1):
            api = self.api((429, "", ("Retry-After", seconds)))
            self.assertIn("status 429", self.with_fields(api.url).stderr)
            self.assertEqual(len(api.requests), requests)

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
