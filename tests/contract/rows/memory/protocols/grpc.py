"""gRPC over HTTP/2. A connection reads the reply of its latest call."""

import struct
import urllib.parse

from protocols import hpack
from protocols.base import Connection, Disconnected, Refused, Rejected, Request, TimedOut
from protocols.protobuf import field

DATA, HEADERS, RST_STREAM, SETTINGS, PING, WINDOW_UPDATE = 0, 1, 3, 4, 6, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
HEADER_TABLE_SIZE, INITIAL_WINDOW_SIZE = 1, 4
DEFAULT_WINDOW = 65535
MAX_FRAME_BYTES = 16384
REFUSED_STREAM = 7
DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, UNAVAILABLE = "4", "8", "14"


class GrpcConnection(Connection):
    def log_in(self) -> None:
        self.stream = -1
        self.initial_window = self.connection_window = self.stream_window = DEFAULT_WINDOW
        super().write(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.send_frame(SETTINGS, 0, 0, struct.pack(">HI", HEADER_TABLE_SIZE, 0))
        self.read_frame()

    def credentials(self) -> dict[str, str]:
        return {"authorization": "Bearer " + self.target.binding["password"]}

    def send_frame(self, kind: int, flags: int, stream: int, payload: bytes | memoryview) -> None:
        super().write(len(payload).to_bytes(3) + struct.pack(">BBI", kind, flags, stream) + payload)

    def begin(self, request: Grpc) -> bytes:
        self.stream += 2
        self.stream_window = self.initial_window
        self.request = request
        self.unsent = len(request.body)
        self.reply = bytearray()
        self.trailers: dict[str, str] | None = None
        headers = {":method": "POST", ":scheme": "https", ":path": request.path, ":authority": self.target.server_name}
        headers |= {"content-type": "application/grpc", "te": "trailers"} | self.credentials()
        self.send_frame(HEADERS, END_HEADERS, self.stream, hpack.encode(headers))
        return request.body

    def write(self, data: bytes | memoryview) -> None:
        rest = memoryview(data)
        while rest and self.trailers is None:
            count = min(len(rest), MAX_FRAME_BYTES, self.connection_window, self.stream_window)
            if count <= 0:
                self.read_frame()
                continue
            self.connection_window -= count
            self.stream_window -= count
            self.unsent -= count
            is_last = self.unsent == 0 and not self.request.is_bidirectional
            self.send_frame(DATA, END_STREAM if is_last else 0, self.stream, rest[:count])
            rest = rest[count:]

    def read_frame(self) -> None:
        header = self.read(9)
        kind, flags, stream = struct.unpack(">BBI", header[3:])
        payload = self.read(int.from_bytes(header[:3]))
        if kind == SETTINGS and not flags & ACK:
            window = dict(struct.iter_unpack(">HI", payload)).get(INITIAL_WINDOW_SIZE, self.initial_window)
            self.stream_window += window - self.initial_window
            self.initial_window = window
            self.send_frame(SETTINGS, ACK, 0, b"")
        elif kind == PING and not flags & ACK:
            self.send_frame(PING, ACK, 0, payload)
        elif kind == WINDOW_UPDATE and stream == 0:
            self.connection_window += int.from_bytes(payload)
        elif kind == DATA and payload:
            for credited in (0, stream):
                self.send_frame(WINDOW_UPDATE, 0, credited, len(payload).to_bytes(4))
        if stream != self.stream:
            return
        if kind == WINDOW_UPDATE:
            self.stream_window += int.from_bytes(payload)
        elif kind == DATA:
            self.reply += payload
        elif kind == HEADERS and flags & END_STREAM:
            self.trailers = hpack.decode(payload)
        elif kind == RST_STREAM:
            raise (Refused if int.from_bytes(payload) == REFUSED_STREAM else Disconnected)(f"RST_STREAM {int.from_bytes(payload)}")

    def receive(self) -> bytes:
        """The messages with their prefixes. Of a watch, only the first bytes."""
        while self.trailers is None:
            if self.request.is_watch and self.reply:
                return bytes(self.reply)
            self.read_frame()
        status = self.trailers.get("grpc-status")
        if status != "0":
            message = urllib.parse.unquote(self.trailers.get("grpc-message", str(self.trailers)))
            if status == DEADLINE_EXCEEDED or "request timed out" in message:
                raise TimedOut(message)
            raise (Refused if status in (RESOURCE_EXHAUSTED, UNAVAILABLE) else Rejected)(f"status {status}: {message}")
        return bytes(self.reply)


class Grpc(Request):
    connection = GrpcConnection

    def __init__(self, path: str, message: bytes) -> None:
        self.path = path
        self.body = struct.pack(">BI", 0, len(message)) + message
        self.is_watch = path.endswith("/Watch")
        self.is_bidirectional = False


class EtcdConnection(GrpcConnection):
    def log_in(self) -> None:
        super().log_in()
        # Connections share the token, because a login is slow by design.
        if not self.target.etcd_token:
            reply = self.call(Etcd("Auth/Authenticate", field(1, "root") + field(2, self.target.binding["password"])))
            # The token follows the message's prefix and the response header.
            self.target.etcd_token = reply[9 + reply[6] :].decode()

    def credentials(self) -> dict[str, str]:
        return {"token": self.target.etcd_token}


class Etcd(Grpc):
    connection = EtcdConnection

    def __init__(self, method: str, message: bytes) -> None:
        super().__init__(f"/etcdserverpb.{method}", message)
        self.is_bidirectional = self.is_watch
