"""Registers in Gunicorn's master process, which outlives a reload of the workers."""
import time
from typing import Any

from pharos_client import InstanceSpec, Registration


def when_ready(server: Any) -> None:
    registration = Registration(InstanceSpec("orders", port=8080))
    stop_serving = server.handle_term

    def leave_dns_first() -> None:
        registration.close()
        time.sleep(1)
        stop_serving()

    server.handle_term = leave_dns_first
