#!/usr/bin/python3
"""Registers a service for as long as this program runs. usage: register.py SERVICE PORT [AGENT]

Requires Debian's python3-grpcio. Generate the stubs once, in this directory:
  protoc --proto_path=../.. --python_out=. --grpc_python_out=. \\
    --plugin=protoc-gen-grpc_python=$(which grpc_python_plugin) ../../proto/discovery.proto
"""
import queue
import sys
import time
from typing import NoReturn

import grpc
from proto import discovery_pb2, discovery_pb2_grpc

# With gRPC's defaults, reconnecting to a restarted agent can take minutes.
CHANNEL = [
    ("grpc.initial_reconnect_backoff_ms", 100), ("grpc.max_reconnect_backoff_ms", 1000),
    ("grpc.min_reconnect_backoff_ms", 2000),  # Timeout of one connection attempt.
    ("grpc.keepalive_time_ms", 10000), ("grpc.keepalive_timeout_ms", 20000),
    ("grpc.http2.max_pings_without_data", 0),
    ("grpc.enable_http_proxy", 0)]  # Ignore proxy environment variables.


def hold(channel: grpc.Channel, instance: discovery_pb2.InstanceSpec) -> NoReturn:
    """Holds the registration, and reconnects when the agent restarts."""
    registration = discovery_pb2_grpc.RegistrationStub(channel)
    lease_id = ""
    while True:
        # The stream stays open until None is queued.
        requests: queue.Queue[discovery_pb2.HoldRequest | None] = queue.Queue()
        requests.put(discovery_pb2.HoldRequest(
            open=discovery_pb2.HoldOpen(lease_id=lease_id, instances=[instance])))
        try:
            # Without wait_for_ready the call fails at once, and gRPC connects only while a call waits.
            for response in registration.Hold(iter(requests.get, None), wait_for_ready=True):
                lease_id = response.opened.lease_id or lease_id
                print(f"{instance.service} registered at index {response.opened.index}",
                      flush=True)
        except grpc.RpcError as error:
            print(f"not registered: {error.code().name}: {error.details()}", flush=True)
            if error.code() in (grpc.StatusCode.INVALID_ARGUMENT, grpc.StatusCode.ABORTED):
                sys.exit(1)  # Retrying would not help.
        requests.put(None)
        time.sleep(0.2)


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    hold(grpc.insecure_channel(sys.argv[3] if len(sys.argv) > 3 else "127.0.0.1:8502", CHANNEL),
         discovery_pb2.InstanceSpec(service=sys.argv[1], port=int(sys.argv[2])))
