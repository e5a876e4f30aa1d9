"""The client's end of a connection that relays HTTP requests to a server (cluster/peer/relay_link.h)."""
import collections
import socket
import ssl
import struct

HELLO, PING, PONG, REQUEST, RESPONSE, MORE, PIECE, END = range(1, 9)
BLOCKING = 2
Frame = collections.namedtuple("Frame", "type flags call number data")
_HEADER = struct.Struct(">IBBQQ")


class Link:
    """For use in `with`. Each failure is an OSError."""

    def __init__(self, address: tuple[str, int], seconds: float, tls: ssl.SSLContext | None = None) -> None:
        self.socket = socket.create_connection(address, seconds)
        try:
            self.socket.sendall(b"S" if tls else b"R")
            if tls:
                self.socket = tls.wrap_socket(self.socket)
            self.send(HELLO)
            self.receive()
        except OSError:
            self.socket.close()
            raise

    def __enter__(self) -> "Link":
        return self

    def __exit__(self, *unused: object) -> None:
        self.socket.close()

    def send(self, kind: int, call: int = 0, number: int = 0, data: bytes = b"", flags: int = 0) -> None:
        self.socket.sendall(_HEADER.pack(len(data), kind, flags, call, number) + data)

    def request(self, call: int, message: bytes, flags: int = 0) -> None:
        self.send(REQUEST, call, len(message), message, flags)

    def receive(self) -> Frame:
        """The next frame that is neither a ping nor its answer."""
        while True:
            size, *fields = _HEADER.unpack(self._read(_HEADER.size))
            frame = Frame(*fields, self._read(size))
            if frame.type == PING:
                self.send(PONG)
            elif frame.type != PONG:
                return frame

    def _read(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            if not (more := self.socket.recv(size - len(data))):
                raise ConnectionResetError("the server has closed the connection")
            data += more
        return data
