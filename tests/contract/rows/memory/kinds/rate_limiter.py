"""RateLimiter's listeners."""

from loads import Largest, Listener, SlowReaders, Uploads
from protocols.base import Request
from protocols.grpc import Grpc
from protocols.http1 import Http
from protocols.protobuf import field
from protocols.resp import Resp
from values import text

MAX_REQUEST_BYTES = 64 << 10
SMALL = "a request has at most 64 KiB"


def spec(is_full: bool) -> dict[str, object]:
    return {}


def envoy_request(value: str, descriptors: int = 1) -> bytes:
    return field(1, "shop") + field(2, field(1, field(1, "key") + field(2, value))) * descriptors


def throttle(key: str) -> list[str | bytes]:
    return ["CL.THROTTLE", key, "1000000", "1000000", "1"]


def listener(port: str, protocol: str, small: Request, upload: Request, batch: Request) -> Listener:
    loads = [
        SlowReaders("batches", MAX_REQUEST_BYTES, batch, stays_small=SMALL),
        Uploads("long keys", MAX_REQUEST_BYTES, upload, stays_small=SMALL),
        Largest("the longest batch", MAX_REQUEST_BYTES, lambda: [batch]),
    ]
    return Listener(port, protocol, [small], loads)


def listeners(is_full: bool) -> list[Listener]:
    key = text(60_000)
    single = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit"
    grpc_batch = Grpc("/quorate.ratelimiter.v1.RateLimitBatchService/ShouldRateLimit", field(1, envoy_request("a", 64)) * 80)
    check, http_batch = "POST /api/v1/check", Http("POST /api/v1/check:batch", {"checks": [{"descriptor": {"key": "b"}}] * 1000})
    return [
        listener("client", "gRPC", Grpc(single, envoy_request("probe")), Grpc(single, envoy_request(key)), grpc_batch),
        listener("client", "HTTP", Http(check, {"descriptor": {"key": "probe"}}), Http(check, {"descriptor": {"key": key}}), http_batch),
        listener("redis", "RESP", Resp(throttle("probe")), Resp(throttle(key)), Resp(*[throttle("c")] * 1000)),
    ]
