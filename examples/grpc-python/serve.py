import http.server
import signal
import threading
import time

from pharos_client import InstanceSpec, Registration

stop = threading.Event()
for each in signal.SIGINT, signal.SIGTERM:
    signal.signal(each, lambda number, frame: stop.set())
server = http.server.ThreadingHTTPServer(("", 8080), http.server.BaseHTTPRequestHandler)
threading.Thread(target=server.serve_forever).start()

with Registration(InstanceSpec("orders", port=8080)):
    while not stop.is_set():  # wait() would miss a signal that another thread receives.
        time.sleep(0.1)
time.sleep(1)
server.shutdown()
