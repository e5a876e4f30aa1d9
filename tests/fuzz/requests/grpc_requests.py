"""Odd messages for every gRPC method in proto/, on the API's port and on the servers' port."""
import struct
import subprocess
import tempfile

import grpc
from google.protobuf import descriptor_pb2

from tests import support
from . import values

Field = descriptor_pb2.FieldDescriptorProto
# A stream or a held call is cancelled after this long.
CALL_SECONDS = 0.15
# These end by themselves, and the test expects some to succeed.
PATIENT_SECONDS = {"/pharos.discovery.v1.Registration/Hold": 20, "/pharos.discovery.v1.Discovery/Lookup": 20}


def varint(number):
    number &= 2**64 - 1
    written = bytearray()
    while number > 0x7f:
        written.append(number & 0x7f | 0x80)
        number >>= 7
    return bytes(written + bytes([number]))


class GrpcRequests:
    """Messages are encoded here, as Protobuf's own encoder refuses invalid text and repeated fields."""

    def __init__(self, ports, token, odd):
        self.ports, self.token, self.odd, self.random = ports, token, odd, odd.random
        self.messages, self.methods = {}, {}
        with tempfile.NamedTemporaryFile() as described:
            subprocess.run(["protoc", f"--proto_path={support.ROOT}", "--include_imports", "-o", described.name,
                            *sorted((support.ROOT / "proto").rglob("*.proto")), support.ROOT / "tests/grpc/reflection.proto"],
                           check=True)
            files = descriptor_pb2.FileDescriptorSet.FromString(described.read()).file
        for file in files:
            self._add_messages(f".{file.package}", file.message_type)
            for service in file.service:
                for method in service.method:
                    self.methods[f"/{file.package}.{service.name}/{method.name}"] = method
        self.connect()

    def _add_messages(self, scope, messages):
        for message in messages:
            self.messages[f"{scope}.{message.name}"] = message
            self._add_messages(f"{scope}.{message.name}", message.nested_type)

    def connect(self):
        """Anew, so that no channel waits for its backoff after a restart."""
        options = [("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1)]
        self.channels = {name: grpc.insecure_channel(f"127.0.0.1:{self.ports[name]}", options)
                         for name in ("grpc", "server")}

    def _text(self, field):
        # Mostly plausible, or few messages would get past the parser and the first checks.
        if self.random.random() < 0.25:
            return self.odd.text()
        usual = {"datacenter": "dc1", "secrets": self.token, "token": self.token, "address": "192.0.2.3",
                 "method": "GET", "path": "/v1/catalog/nodes", "filter": ""}
        return usual.get(field.name, "web").encode()

    def _field(self, field, depth):
        if field.type in (Field.TYPE_STRING, Field.TYPE_BYTES, Field.TYPE_MESSAGE):
            data = self._message(field.type_name, depth + 1) if field.type == Field.TYPE_MESSAGE else self._text(field)
            return varint(field.number << 3 | 2) + varint(len(data)) + data
        number = self.random.choice(values.NUMBERS) if self.random.random() < 0.4 else self.random.randrange(4)
        if field.type in (Field.TYPE_FIXED64, Field.TYPE_SFIXED64, Field.TYPE_DOUBLE):
            return varint(field.number << 3 | 1) + struct.pack("<Q", number % 2**64)
        if field.type in (Field.TYPE_FIXED32, Field.TYPE_SFIXED32, Field.TYPE_FLOAT):
            return varint(field.number << 3 | 5) + struct.pack("<I", number % 2**32)
        return varint(field.number << 3) + varint(number)

    def _message(self, name, depth=0):
        fields = list(self.messages[name].field)
        self.random.shuffle(fields)  # The last member of a oneof is the one that counts.
        written = b""
        for field in fields:
            if self.random.random() < (0.8, 0.6, 0.5, 0.4, 0.3, 0.2, 0)[depth]:
                data = self._field(field, depth)
                written += data * (self.random.choice((2, 200)) if len(data) < 500 and self.random.random() < 0.05 else 1)
        return written

    def make(self, path):
        """The arguments of ask()."""
        method = self.methods[path]
        messages = [self._message(method.input_type) if self.random.random() < 0.95 else self.odd.text()
                    for _ in range(self.random.randrange(4) if method.client_streaming else 1)]
        return path, messages, self.token if self.random.random() < 0.9 else "unknown"

    def ask(self, path, messages, token):
        """The name of the status that the call ended with."""
        channel = self.channels["server" if ".peer." in path else "grpc"]
        call = channel.stream_stream(path)(iter(messages), timeout=PATIENT_SECONDS.get(path, CALL_SECONDS),
                                           metadata=[("x-consul-token", token)])
        try:
            for _ in call:
                pass
        except grpc.RpcError as error:
            return error.code().name
        return "OK"
