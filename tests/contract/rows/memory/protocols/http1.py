"""HTTP/1.1."""

import base64
import json
from typing import Any

from protocols.base import Connection, Refused, Rejected, Request, TimedOut


class HttpConnection(Connection):
    def headers(self, request: Http) -> dict[str, str]:
        binding = self.target.binding
        if "username" in binding and binding["username"] != "default":
            authorization = "Basic " + base64.b64encode(f"{binding['username']}:{binding['password']}".encode()).decode()
        else:
            authorization = "Bearer " + binding["password"]
        return {"host": self.target.server_name, "authorization": authorization, "content-type": "application/json"}

    def is_retryable(self, status: int, body: bytes) -> bool:
        return status in (429, 503)

    def begin(self, request: Http) -> bytes:
        headers = self.headers(request) | request.headers | {"content-length": str(len(request.body))}
        lines = [f"{request.route} HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items()), "", ""]
        self.is_watch = "watch" in request.route
        return "\r\n".join(lines).encode() + request.body

    def receive(self) -> bytes:
        """The body, or the first line of a watch."""
        status = int(self.read_line().split()[1])
        headers = dict(line.lower().split(b": ", 1) for line in iter(self.read_line, b""))
        body = self.read_chunks() if b"transfer-encoding" in headers else self.read(int(headers.get(b"content-length", 0)))
        if status in (408, 504):
            raise TimedOut(body[:300].decode())
        if status >= 300:
            raise (Refused if self.is_retryable(status, body) else Rejected)(f"{status} {body[:300].decode()}")
        return body

    def read_chunks(self) -> bytes:
        chunks = []
        while not chunks or chunks[-1] and not (self.is_watch and b"\n" in chunks[-1]):
            chunks.append(self.read(int(self.read_line(), 16) + 2)[:-2])
        return b"".join(chunks)


class Http(Request):
    connection = HttpConnection

    def __init__(self, route: str, body: bytes | dict[str, Any] = b"", headers: dict[str, str] | None = None) -> None:
        """`route` is such as `GET /kv`. A dictionary is sent as JSON."""
        self.route = route
        self.headers = headers or {}
        self.body = body if isinstance(body, bytes) else json.dumps(body, separators=(",", ":")).encode()
