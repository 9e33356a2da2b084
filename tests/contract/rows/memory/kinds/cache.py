"""Cache's listeners."""

from kinds.pub_sub import subscribers
from loads import Largest, Listener, SlowReaders, Uploads
from protocols.http1 import Http
from protocols.resp import Resp
from target import MIB
from values import MB, blob


def spec(is_full: bool) -> dict[str, object]:
    return {"memory": None}


def listeners(is_full: bool) -> list[Listener]:
    largest = blob(8 * MIB)
    resp = [
        SlowReaders("gets", 4 * MB, Resp(["GET", "large"])),
        subscribers(is_full),
        Uploads("sets", MB, Resp(["SET", "upload", blob(MB)])),
        Largest("a value of 8 MiB", 8 * MIB, lambda: [Resp(["SET", "largest", largest]), Resp(["GET", "largest"])]),
    ]
    http = [
        SlowReaders("gets", 4 * MB, Http("GET /cache/large"), listener_limit=16 * MIB),
        Uploads("puts", MB, Http("PUT /cache/upload", blob(MB)), listener_limit=16 * MIB),
        Largest("a value of 8 MiB", 8 * MIB, lambda: [Http("PUT /cache/largest", largest), Http("GET /cache/largest")]),
    ]
    return [
        Listener(
            "client", "RESP", [Resp(["SET", "probe", "value"], ["GET", "probe"])], resp, lambda: [Resp(["SET", "large", blob(4 * MB)])]
        ),
        Listener("http", "HTTP", [Http("PUT /cache/probe", b"value"), Http("GET /cache/probe")], http),
    ]
