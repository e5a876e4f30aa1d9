"""The Python and Node libraries in the usual servers and bundlers, and the manual's way to stop a server."""
import contextlib
import os
import pathlib
import re
import signal
import socket
import subprocess
import tempfile
import unittest
import urllib.request

from tests.support import namespace

namespace.enter()
from tests import support
from tests.support import Agent, libraries, until
from tests.support.grpc_client import DEBIAN_PYTHON
from tests.support.guide import Guide

SECONDS = 120
PYTHON = os.environ.get("PHAROS_LIBRARY_PYTHON", DEBIAN_PYTHON)  # Another one can have other versions of gRPC.
EXAMPLES = support.ROOT / "examples"
# Each response has the worker's process ID, and the ports that its watcher knows.
APPLICATION = """
import os
from pharos_client import InstanceSpec, Registration, Watcher
registration = Registration(InstanceSpec("orders", port=8080))
watcher = Watcher("billing")
registration.wait()

def body():
    return " ".join(map(str, [os.getpid(), *(each.port for each in watcher.instances)])).encode()

def wsgi(environ, start_response):
    start_response("200 OK", [("Content-Length", str(len(text := body())))])
    return [text]

async def asgi(scope, receive, send):
    if scope["type"] == "http":
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": body()})
"""
PLAIN = """
import os
def wsgi(environ, start_response):
    start_response("200 OK", [])
    return [str(os.getpid()).encode()]
"""
NODE_CLUSTER = """
const cluster = require('node:cluster');
const { Registration, Watcher } = require('pharos-client');
if (cluster.isPrimary) {
  cluster.on('exit', () => cluster.fork());
  cluster.fork();
  cluster.fork();
} else {
  const watcher = new Watcher('billing');
  new Registration({ service: 'orders', port: 8080, meta: { version: '1' } }).wait().then(() => require('node:http').createServer(
    (_, response) => response.end([process.pid, ...watcher.instances.map((each) => each.port)].join(' '))).listen(8080));
}
"""


def gunicorn(*options):
    return PYTHON, "-m", "gunicorn", "--workers=2", "--bind=127.0.0.1:8080", "--timeout=600", *options


def uwsgi(*options):
    return ("uwsgi", "--plugins=python3,gevent_python3", "--master", "--processes=2", "--http-socket=127.0.0.1:8080",
            "--die-on-term", "--need-app", "--wsgi=shop:wsgi", *options)


def get():
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open("http://127.0.0.1:8080", timeout=SECONDS) as response:
        return [int(word) for word in response.read().split()]


def accepts():
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", 8080)) == 0


class Servers(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        libraries.prepare()

    def setUp(self):
        self.agent = self.enterContext(Agent({"ports": {"grpc": 8502}, "grpc_config": {"keepalive_timeout": "10m"}}))
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="pharos-servers-")))
        (self.folder / "shop.py").write_text(APPLICATION)
        (self.folder / "plain.py").write_text(PLAIN)
        (self.folder / "node_modules").mkdir()
        (self.folder / "node_modules/pharos-client").symlink_to(support.ROOT)

    def start(self, *command, folder=None):
        with (self.folder / "log").open("w") as log:
            process = subprocess.Popen(command, cwd=folder or self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                       start_new_session=True, env=libraries.environment(PYTHONDONTWRITEBYTECODE="1"))

        def end():
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            until(lambda: not accepts(), "the port is free", SECONDS)
        self.addCleanup(end)
        return process

    def log(self):
        return (self.folder / "log").read_text()

    def eventually(self, condition):
        return until(condition, self.log, SECONDS, pause=0.1)

    def leases(self):
        return self.agent.metric('pharos_leases{holder="present"}')

    def instance(self):
        """Its index changes if it leaves the catalog, however briefly."""
        return [(each["ServiceID"], each["CreateIndex"]) for each in self.agent.get("catalog/service/orders")]

    def expect_workers_to_share(self, *command, folder=None):
        server = self.start(*command, folder=folder)
        self.eventually(lambda: self.leases() == 2)
        instance = self.eventually(self.instance)
        self.assertEqual(len(instance), 1)
        self.agent.register("billing", "192.0.2.1", Port=99)
        worker = self.eventually(lambda: (response := get())[1:] == [99] and response[0])
        os.kill(worker, signal.SIGKILL)
        self.eventually(lambda: self.agent.metric("pharos_leases_expired_total") == 1 and self.leases() == 2)
        self.assertEqual(self.instance(), instance)
        self.assertEqual(self.agent.addresses("orders.service.consul"), ["127.0.0.1"])
        server.terminate()
        server.wait(SECONDS)
        self.eventually(lambda: not self.instance())
        self.assertNotIn("Traceback", self.log())

    def expect_error(self, text, *command):
        self.start(*command)
        self.eventually(lambda: text in self.log())

    def test_gunicorn_sync(self):
        self.expect_workers_to_share(*gunicorn("shop:wsgi"))

    def test_gunicorn_gthread(self):
        self.expect_workers_to_share(*gunicorn("--threads=4", "shop:wsgi"))

    def test_gunicorn_gevent(self):
        self.expect_workers_to_share(*gunicorn("-k", "gevent", "shop:wsgi"))

    def test_gunicorn_tornado(self):
        self.expect_workers_to_share(*gunicorn("-k", "tornado", "shop:wsgi"))

    def test_gunicorn_uvicorn(self):
        self.expect_workers_to_share(*gunicorn("-k", "uvicorn.workers.UvicornWorker", "shop:asgi"))

    def test_gunicorn_eventlet_is_refused(self):
        self.expect_error("does not work with eventlet; use gevent", *gunicorn("-k", "eventlet", "shop:wsgi"))

    def test_gunicorn_preload_registers_and_its_workers_are_told_why_they_cannot_watch(self):
        self.start(*gunicorn("--preload", "shop:wsgi"))
        self.eventually(lambda: self.instance() and accepts())
        self.assertRaises(OSError, get)
        self.eventually(lambda: "without --preload" in self.log())

    def test_gunicorns_master_stays_registered_through_a_reload(self):
        server = self.start(*gunicorn("-c", str(EXAMPLES / "grpc-python/gunicorn.conf.py"), "--workers=1", "plain:wsgi"))
        instance, worker = self.eventually(self.instance), self.eventually(get)
        server.send_signal(signal.SIGHUP)
        self.eventually(lambda: get() != worker)
        self.assertEqual(self.instance(), instance)
        self.expect_to_leave_dns_first(server)

    def test_uwsgi_processes(self):
        self.expect_workers_to_share(*uwsgi("--enable-threads", "--lazy-apps"))

    def test_uwsgi_threads(self):
        self.expect_workers_to_share(*uwsgi("--threads=4", "--lazy-apps"))

    def test_uwsgi_gevent(self):
        self.expect_workers_to_share(*uwsgi("--enable-threads", "--lazy-apps", "--gevent=10", "--gevent-monkey-patch"))

    def expect_to_register_with_a_warning(self, text, *command):
        (self.folder / "shop.py").write_text(PLAIN + 'from pharos_client import *\nRegistration(InstanceSpec("orders", port=8080))\n')
        self.expect_error(text, *command)
        self.eventually(lambda: get() and self.instance())

    def test_uwsgi_without_threads(self):
        self.expect_to_register_with_a_warning("start it with --enable-threads", *uwsgi("--lazy-apps"))

    def test_uwsgi_registers_before_its_fork(self):
        self.expect_to_register_with_a_warning("workers cannot use this object", *uwsgi("--enable-threads"))

    def test_a_new_version_with_other_metadata_takes_over_without_a_gap(self):
        def deploy(version):
            program = self.start(PYTHON, "-c", "import time; from pharos_client import *; "
                                 f"Registration(InstanceSpec('orders', port=8080, meta={{'version': '{version}'}})); time.sleep(1000)")
            self.eventually(lambda: [each["ServiceMeta"] for each in self.agent.get("catalog/service/orders")] == [{"version": version}])
            return program
        old, instance = deploy("1"), self.instance()
        deploy("2")
        old.kill()
        self.eventually(lambda: self.leases() == 1)
        self.assertEqual(self.instance(), instance)

    def test_uwsgi_with_one_process_does_not_fork(self):
        self.start(*(word for word in uwsgi("--enable-threads") if word not in ("--master", "--processes=2")))
        self.eventually(lambda: self.instance() and get())

    def python(self, script, first=""):
        (self.folder / "script.py").write_text(first + "\nimport os\nfrom pharos_client import *\n" + script)
        self.assertEqual(self.start(PYTHON, "-u", "script.py").wait(SECONDS), 0, self.log())
        return self.log()

    def test_asyncio(self):
        self.assertIn("ports [8080]", self.python("""
import asyncio
async def main():
    loop, lists = asyncio.get_running_loop(), asyncio.Queue()
    with Watcher("orders", lambda instances: loop.call_soon_threadsafe(lists.put_nowait, instances)):
        with Registration(InstanceSpec("orders", port=8080)) as registration:
            await asyncio.to_thread(registration.wait, 100)
            while not (instances := await lists.get()):
                pass
            print("ports", [each.port for each in instances])
asyncio.run(main(), debug=True)
"""))

    def test_a_forked_child_is_refused_only_while_its_parent_has_an_object_open(self):
        output = self.python("""
def watch_in_child():
    if os.fork() == 0:
        try:
            print("found", Watcher("orders").wait())
        except Error as error:
            print(error)
        os._exit(0)
    assert os.wait()[1] == 0
with Registration(InstanceSpec("orders", port=8080)) as registration:
    registration.wait()
    watch_in_child()
watch_in_child()
""")
        self.assertRegex(output, r"(?s)FAILED_PRECONDITION: this process was forked.*spawn.*found \[\]")

    def test_gevent_without_its_threads(self):
        self.assertIn("held True", self.python("""
registration = Registration(InstanceSpec("orders", port=8080))
registration.wait()
print("held", registration.held)
""", first="from gevent import monkey; monkey.patch_all(thread=False)"))

    def test_a_child_that_is_forked_under_gevent_exits(self):
        self.assertIn("held True", self.python("""
registration = Registration(InstanceSpec("orders", port=8080))
registration.wait()
if (child := os.fork()) == 0:
    raise SystemExit(3)
assert os.waitpid(child, 0)[1] == 3 << 8
registration.set_health("orders", Health.WARNING)
registration.wait()
print("held", registration.held)
""", first="from gevent import monkey; monkey.patch_all()"))

    def test_a_spawned_child_shares_its_parents_instance(self):
        self.assertIn("held True", self.python("""
import multiprocessing
def register():
    registration = Registration(InstanceSpec("orders", port=8080))
    registration.wait()
    return registration.held
if __name__ == "__main__":
    register()
    with multiprocessing.get_context("spawn").Pool(1) as pool:
        print("held", pool.apply(register))
"""))

    def test_node_cluster(self):
        (self.folder / "shop.js").write_text(NODE_CLUSTER)
        self.expect_workers_to_share("node", "shop.js")

    def bundle(self, *options):
        """Returns a folder that has nothing but the bundle."""
        out = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="pharos-bundle-")))
        subprocess.run(["esbuild", "--bundle", "--platform=node", "--log-level=error", f"--outdir={out}", *options],
                       cwd=self.folder, check=True)
        return out

    def test_esbuild(self):
        (self.folder / "shop.js").write_text(NODE_CLUSTER)
        self.expect_workers_to_share("node", "shop.js", folder=self.bundle("--minify", "shop.js"))

    def test_an_es_module_bundle_says_what_to_change(self):
        out = self.bundle("--format=esm", "--out-extension:.js=.mjs", str(EXAMPLES / "grpc-node/register.mjs"))
        self.expect_error("Error: pharos-client needs require()", "node", str(out / "register.mjs"))
        banner = re.search(r'^Error: .*--banner:js="(.*)"', self.log(), re.MULTILINE)[1]
        out = self.bundle("--format=esm", "--out-extension:.js=.mjs", f"--banner:js={banner}", str(EXAMPLES / "grpc-node/register.mjs"))
        self.start("node", str(out / "register.mjs"))
        self.eventually(self.instance)

    def expect_to_leave_dns_first(self, server, terminate=subprocess.Popen.terminate):
        self.eventually(lambda: self.instance() and accepts())
        terminate(server)
        until(lambda: not accepts(), self.log, SECONDS, pause=0.001)
        self.assertEqual(self.agent.addresses("orders.service.consul"), [])
        self.assertEqual(server.wait(SECONDS), 0, self.log())
        self.assertEqual(self.agent.metric("pharos_leases_expired_total"), 0, "the lease was released, not lost")

    def test_python_leaves_dns_first(self):
        self.expect_to_leave_dns_first(self.start(PYTHON, str(EXAMPLES / "grpc-python/serve.py")))

    def test_python_stops_whichever_thread_receives_the_signal(self):
        """Python runs handlers in the main thread, but does not wake it. Linux prefers the thread whose ID is given."""
        def terminate(server):
            os.kill(int(os.listdir(f"/proc/{server.pid}/task")[1]), signal.SIGTERM)
        self.expect_to_leave_dns_first(self.start(PYTHON, str(EXAMPLES / "grpc-python/serve.py")), terminate)

    def test_node_leaves_dns_first(self):
        self.expect_to_leave_dns_first(self.start("node", str(EXAMPLES / "grpc-node/serve.mjs")))

    def test_go_leaves_dns_first(self):
        libraries.go("build", "-o", str(self.folder / "serve"), str(EXAMPLES / "grpc-go/serve/main.go"))
        self.expect_to_leave_dns_first(self.start("./serve"))

    def test_the_manual_quotes_these_examples(self):
        """grpc_service_example_test.py stops the one in C++."""
        manual = Guide("client-libraries", (support.ROOT / "docs/reference/client-libraries.md").read_text())
        files = "grpc-python/serve.py", "grpc-node/serve.mjs", "grpc-go/serve/main.go", "grpc-service/orders.cc"
        for block, name in zip(manual.section("Stopping without failed requests").blocks, files, strict=True):
            self.assertIn(" ".join(block.text.split()), " ".join((EXAMPLES / name).read_text().split()))


if __name__ == "__main__":
    support.main()
