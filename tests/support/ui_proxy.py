"""nginx in front of an agent, as docs/reference/web-interface.md sets it up."""
import contextlib
import subprocess

from tests.support.guide import Guide
from tests.support.paths import ROOT

LOCATION = Guide("web-interface", (ROOT / "docs/reference/web-interface.md").read_text()).block("location", "nginx")


@contextlib.contextmanager
def running(folder, address, agent, certificate=None):
    """On port 80, and with a certificate on 443."""
    scratch = "".join(f"{kind}_temp_path {folder}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    tls = f"listen {address}:443 ssl; ssl_certificate {certificate}.pem; ssl_certificate_key {certificate}-key.pem;"
    (folder / "nginx.conf").write_text(f"""
        daemon off; pid {folder}/pid; error_log stderr crit; worker_processes 1;
        events {{ worker_connections 512; }}
        http {{
          {scratch} access_log off;
          server {{
            listen {address}:80;
            {tls if certificate else ""}
            {LOCATION.replace("127.0.0.1:8500", agent + ":8500")}
          }}
        }}""")
    nginx = subprocess.Popen(["nginx", "-c", folder / "nginx.conf", "-p", folder])
    try:
        yield
    finally:
        nginx.terminate()
        nginx.wait()
