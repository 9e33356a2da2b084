"""GeoStore's listeners."""

from kinds.pub_sub import subscribers
from loads import Largest, Listener, SlowReaders, Uploads
from protocols.grpc import Grpc
from protocols.http1 import Http
from protocols.protobuf import field
from protocols.resp import Resp
from target import MIB
from values import MB, blob, text

SERVICE = "/quorate.geostore.v1.GeoStore"
GET = field(2, field(2, b""))


def spec(is_full: bool) -> dict[str, object]:
    return {"replicas": 3} if is_full else {}


def set_register(key: str, size: int) -> bytes:
    return field(1, key) + field(2, field(10, field(2, blob(size))))


def listeners(is_full: bool) -> list[Listener]:
    value = blob(MB)
    transaction = Resp(["MULTI"], *(["SET", f"{{tag}}{it}", value] for it in range(8)), ["EXEC"])
    resp = [
        SlowReaders("gets", MB, Resp(["GET", "large"])),
        subscribers(is_full),
        Uploads("sets", MB, Resp(["SET", "upload", value])),
        Largest("a transaction of 8 MiB", 8 * MIB, lambda: [transaction, Resp(["MGET", *(f"{{tag}}{it}" for it in range(8))])], 8 * MB),
    ]
    puts = [{"op": "put", "key": f"batch-{it}", "value": text(MB)} for it in range(4)]
    gets = [{"op": "get", "key": it["key"]} for it in puts] * 2
    http = [
        SlowReaders("gets", MB, Http("GET /v1/keys/large")),
        SlowReaders("watches", MB, Http("GET /v1/keys/large/watch"), 250),
        Uploads("puts", MB, Http("PUT /v1/keys/upload", {"value": text(MB)})),
        Largest("batches", 8 * MIB, lambda: [Http("POST /v1/batch", {"operations": it}) for it in (puts, gets)], 8 * MB),
    ]
    batches = [field(1, set_register("batch", MB)) * 4, field(1, field(1, "batch") + GET) * 8]
    grpc = [
        SlowReaders("gets", MB, Grpc(f"{SERVICE}/Execute", field(1, "large") + GET)),
        SlowReaders("watches", MB, Grpc(f"{SERVICE}/Watch", field(1, "large") + field(3, b"")), 250),
        Uploads("sets", MB, Grpc(f"{SERVICE}/Execute", set_register("upload", MB))),
        Largest("batches", 8 * MIB, lambda: [Grpc(f"{SERVICE}/Batch", it) for it in batches], 8 * MB),
    ]
    return [
        Listener("redis", "RESP", [Resp(["SET", "probe", "value"], ["GET", "probe"])], resp, lambda: [Resp(["SET", "large", value])]),
        Listener("client", "HTTP", [Http("PUT /v1/keys/probe", {"value": "value"}), Http("GET /v1/keys/probe")], http),
        Listener("client", "gRPC", [Grpc(f"{SERVICE}/Execute", set_register("probe", 100) + GET)], grpc),
    ]
