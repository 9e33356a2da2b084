"""RESP2."""

from protocols.base import Connection, Disconnected, Refused, Rejected, Request, TimedOut


class RespConnection(Connection):
    def log_in(self) -> None:
        self.call(Resp(["AUTH", self.target.binding["password"]]))

    def begin(self, request: Resp) -> bytes:
        self.commands = request.commands
        return request.body

    def receive(self) -> bytes:
        return b"".join([self.read_value() for _ in range(self.commands)])

    def read_value(self) -> bytes:
        line = self.read_line()
        if line.startswith(b"-TIMEOUT"):
            raise TimedOut(line[:300].decode())
        # The member closes the connection after this error.
        if line.startswith(b"-ERR large requests fill"):
            raise Disconnected(line[:300].decode())
        if line.startswith(b"-"):
            is_retryable = line.startswith((b"-TRYAGAIN", b"-ERR max number of clients"))
            raise (Refused if is_retryable else Rejected)(line[:300].decode())
        if line.startswith(b"*"):
            return b"".join([self.read_value() for _ in range(int(line[1:]))])
        return self.read(int(line[1:]) + 2) if line.startswith(b"$") and line != b"$-1" else line


class Resp(Request):
    """A pipeline of commands."""

    connection = RespConnection

    def __init__(self, *commands: list[str | bytes]) -> None:
        self.commands = len(commands)
        parts = []
        for command in commands:
            words = [it.encode() if isinstance(it, str) else it for it in command]
            parts += [b"*%d\r\n" % len(words), *(b"$%d\r\n%s\r\n" % (len(it), it) for it in words)]
        self.body = b"".join(parts)
