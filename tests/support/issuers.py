"""Identity providers for tests of logins: keys that sign JWTs, and an HTTP server on loopback."""
import base64
import http.server
import json
import pathlib
import ssl
import subprocess
import threading
import time

KEY_OPTIONS = {"RS": ["-algorithm", "RSA"], "PS": ["-algorithm", "RSA"], "Ed": ["-algorithm", "ED25519"],
               "ES": ["-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256"]}


def b64(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def openssl(*words, given=None):
    return subprocess.run(["openssl", *map(str, words)], input=given, check=True, capture_output=True).stdout


class Key:
    """For RS256, PS256, ES256 or EdDSA."""

    def __init__(self, folder, name, algorithm="RS256"):
        self.name, self.algorithm, self.path = name, algorithm, pathlib.Path(folder) / f"{name}.signing-key"
        openssl("genpkey", *KEY_OPTIONS[algorithm[:2]], "-out", self.path)
        self.pem = openssl("pkey", "-in", self.path, "-pubout").decode()

    def jwk(self):
        modulus = openssl("rsa", "-in", self.path, "-noout", "-modulus").decode().split("=")[1]
        return {"kty": "RSA", "kid": self.name, "e": "AQAB", "n": b64(bytes.fromhex(modulus))}

    def sign(self, header=None, **claims):
        parts = {"alg": self.algorithm, "kid": self.name, **(header or {})}, {"iat": int(time.time()), **claims}
        text = ".".join(b64(json.dumps(part).encode()) for part in parts)
        if self.algorithm == "EdDSA":
            message = self.path.with_suffix(".message")
            message.write_text(text)
            return text + "." + b64(openssl("pkeyutl", "-sign", "-rawin", "-inkey", self.path, "-in", message))
        padding = ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest"] if self.algorithm == "PS256" else []
        signature = openssl("dgst", "-sha256", "-sign", self.path, *padding, given=text.encode())
        if self.algorithm == "ES256":  # From DER to two numbers of 32 bytes.
            first_end = 4 + signature[3]
            signature = b"".join(n.lstrip(b"\0").rjust(32, b"\0") for n in (signature[4:first_end], signature[first_end + 2:]))
        return text + "." + b64(signature)


class Provider:
    """Answers each path with what `pages` has for it: JSON, a URL to redirect to, a tuple of status, JSON and headers, or a
    function of the request's body and headers that returns one of these."""

    def __init__(self, certificate=None, port=0, verifies_clients=False):
        self.pages, self.asked, self._refused = {}, [], []
        provider = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                provider.asked.append(self.path)
                page = provider.pages.get(self.path)
                page = page(body, self.headers) if callable(page) else page
                usual = (301, page, {"Location": page}) if isinstance(page, str) else (404 if page is None else 200, page, {})
                status, page, headers = page if isinstance(page, tuple) else usual
                self.send_response(status)
                for name, value in headers.items():
                    self.send_header(name, value)
                self.send_header("Content-Length", str(len(json.dumps(page))))
                self.end_headers()
                self.wfile.write(json.dumps(page).encode())

            do_POST = do_GET

            def log_message(self, *unused):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate["cert_file"], certificate["key_file"])
            context.verify_mode = ssl.CERT_REQUIRED if verifies_clients else ssl.CERT_NONE

            def accept():
                connection, address = self.server.socket.accept()
                if verifies_clients:  # Closing would reset the connection, perhaps before the client has read the alert.
                    self._refused.append(connection.dup())
                return context.wrap_socket(connection, server_side=True), address
            self.server.get_request = accept
            self.url = f"https://localhost:{self.server.server_port}"

    def __enter__(self):
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *unused):
        self.server.shutdown()
        self.server.server_close()
        for connection in self._refused:
            connection.close()
