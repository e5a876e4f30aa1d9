"""HTTP requests to an agent, as tests make them."""
import contextlib
import http.client
import json
import socket
import ssl


class _Headers(dict):
    """Names are in lower case, and are looked up in any case."""

    def __getitem__(self, name):
        return super().__getitem__(name.lower())

    def __contains__(self, name):
        return super().__contains__(name.lower())

    def get(self, name, default=None):
        return super().get(name.lower(), default)


class Reply:
    """Unpacks as `status, text`."""

    def __init__(self, response):
        self.status = response.status
        self.headers = _Headers((name.lower(), value) for name, value in response.getheaders())
        self.body = response.read()

    @property
    def text(self):
        return self.body.decode()

    @property
    def json(self):
        return json.loads(self.body)

    @property
    def value(self):
        """The JSON if the reply says that it has some, else the text."""
        return self.json if self.body and "json" in self.headers.get("content-type", "") else self.text

    def __iter__(self):
        return iter((self.status, self.text))

    @property
    def index(self):
        return int(self.headers["x-consul-index"])

    def __repr__(self):
        return f"{self.status} {self.headers} {self.body[:500]!r}"


class _UnixConnection(http.client.HTTPConnection):
    def __init__(self, path, timeout):
        super().__init__("localhost", timeout=timeout)
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self.path)


class Client:
    """A connection for each request. `port`, or `unix` a socket's path; `tls` an ssl.SSLContext."""

    def __init__(self, port=None, unix=None, tls=None, timeout=30, host="127.0.0.1"):
        self.host, self.port, self.unix, self.tls, self.timeout = host, port, unix, tls, timeout

    def connect(self, seconds=None):
        timeout = seconds or self.timeout
        if self.unix:
            return _UnixConnection(self.unix, timeout)
        if self.tls:
            return http.client.HTTPSConnection(self.host, self.port, timeout=timeout, context=self.tls)
        return http.client.HTTPConnection(self.host, self.port, timeout=timeout)

    def begin(self, method, path, body=None, headers=None, seconds=None):
        """The connection on which a request has been sent. `path` is below /v1/ unless it starts with a slash;
        `body` is text, or something to be sent as JSON."""
        if body is not None and not isinstance(body, (str, bytes)):
            body = json.dumps(body)
        connection = self.connect(seconds)
        try:
            connection.request(method, path if path.startswith("/") else f"/v1/{path}", body=body, headers=headers or {})
        except BaseException:
            connection.close()
            raise
        return connection

    def ask(self, method, path, body=None, headers=None, seconds=None):
        """The Reply; OSError if there is none."""
        try:
            with contextlib.closing(self.begin(method, path, body, headers, seconds)) as connection:
                return Reply(connection.getresponse())
        except http.client.HTTPException as error:
            raise error if isinstance(error, OSError) else OSError(repr(error)) from None

    def get(self, path, **headers):
        return self.ask("GET", path, headers=headers)

    def must(self, path, **options):
        """The Reply to a GET; OSError unless its status is 200."""
        reply = self.ask("GET", path, **options)
        if reply.status != 200:
            raise OSError(f"{path} at {self.host}:{self.port}: {reply.status} {reply.body[:200]}")
        return reply

    def put(self, path, body=None):
        return self.ask("PUT", path, body)


def token_header(token):
    return {"X-Consul-Token": token} if token else {}


def insecure_tls(certificate=None, key=None):
    context = ssl.create_default_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if certificate:
        context.load_cert_chain(certificate, key)
    return context
