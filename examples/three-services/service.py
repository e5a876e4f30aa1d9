"""A tiny service: python3 service.py NAME PORT [NEXT]

GET / says who answered, and what the service NEXT said, which is found by its name alone.
GET /health is what its health check asks.
"""
import http.server
import json
import sys
import urllib.request
from typing import Any

import srv

NAME, PORT = sys.argv[1], int(sys.argv[2])
NEXT = sys.argv[3] if len(sys.argv) > 3 else None
# A proxy in the environment does not lead to the other services.
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def ask_next() -> dict[str, Any] | None:
    for address, port in srv.instances(f"{NEXT}.service.consul"):
        try:
            with DIRECT.open(f"http://{address}:{port}/", timeout=1) as reply:
                return json.load(reply)
        except OSError:
            continue  # It died since its last check: the next one.
    return None


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        status = 200
        answer: dict[str, Any] = {"service": NAME, "instance": f"{NAME}-{PORT}"}
        if self.path == "/" and NEXT:
            answer["then"] = ask_next()
            if answer["then"] is None:
                status, answer["then"] = 503, f"no instance of {NEXT} answers"
        body = json.dumps(answer).encode() + b"\n"
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


http.server.ThreadingHTTPServer(("127.0.0.1", PORT), Handler).serve_forever()
