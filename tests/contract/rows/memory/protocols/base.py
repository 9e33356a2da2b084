"""What the protocols' drivers share. They are not libraries, because a library neither sends half a request nor stops reading."""

import contextlib
import socket
import struct
from abc import ABC, abstractmethod
from typing import TYPE_CHECKING, Any, ClassVar, Self

if TYPE_CHECKING:
    from target import Target

TIMEOUT_SECONDS = 120
# With loopback's own segment size, the kernel would buffer megabytes of a reply in the member's place.
SEGMENT_BYTES = 1400
RECEIVE_BUFFER_BYTES = 32 << 10


class Refused(Exception):
    """The protocol's retryable error."""


class TimedOut(Refused):
    """The member has given up waiting for the request or its outcome. The loads' requests are safe to repeat."""


class Rejected(Exception):
    """Any other error reply."""


class Disconnected(Exception):
    """The connection has ended without a reply."""


class Request:
    connection: ClassVar[type[Connection]]
    body: bytes


class Connection(ABC):
    """A TLS connection that has logged in."""

    def __init__(self, target: Target, port: str) -> None:
        self.target = target
        tcp = socket.socket()
        tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, SEGMENT_BYTES)
        tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        tcp.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BUFFER_BYTES)
        # A close resets the connection, so that the member notices it behind unread data.
        tcp.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        tcp.settimeout(TIMEOUT_SECONDS)
        self.socket = target.tls.wrap_socket(tcp, server_hostname=target.server_name)
        self.reader = self.socket.makefile("rb")
        try:
            self.socket.connect((target.ip, target.ports[port]))
            self.log_in()
        except (OSError, Disconnected) as error:
            # A listener at its connection limit closes new connections, and every client retries that.
            self.close()
            raise Refused(f"no connection: {type(error).__name__}") from error

    def log_in(self) -> None:
        """Nothing, if each request carries the credentials."""

    @abstractmethod
    def begin(self, request: Any) -> bytes:
        """Starts a request, and returns the bytes that remain to be written."""

    @abstractmethod
    def receive(self) -> bytes:
        """The payload of the next reply."""

    def write(self, data: bytes | memoryview) -> None:
        # The member may have refused the request before its end. `receive` finds out.
        with contextlib.suppress(OSError):
            self.socket.sendall(data)

    def call(self, request: Request) -> bytes:
        self.write(self.begin(request))
        return self.receive()

    def read(self, count: int) -> bytes:
        try:
            data = self.reader.read(count)
        except OSError as error:
            raise Disconnected(type(error).__name__) from error
        if len(data) < count:
            raise Disconnected("end of stream")
        return data

    def read_line(self) -> bytes:
        try:
            line = self.reader.readline()
        except OSError as error:
            raise Disconnected(type(error).__name__) from error
        if not line.endswith(b"\n"):
            raise Disconnected("end of stream")
        return line.rstrip()

    def interrupt(self) -> None:
        """Ends another thread's blocked read or write."""
        with contextlib.suppress(OSError):
            socket.socket.shutdown(self.socket, socket.SHUT_RDWR)

    def close(self) -> None:
        self.reader.close()
        self.socket.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
