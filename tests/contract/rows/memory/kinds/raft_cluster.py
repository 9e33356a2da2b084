"""RaftCluster's listeners."""

import itertools
from collections.abc import Iterator

from loads import Largest, Listener, SlowReaders, Uploads
from protocols.grpc import Etcd
from protocols.http1 import Http
from protocols.protobuf import field
from target import MIB
from values import MB, b64, blob, text


def spec(is_full: bool) -> dict[str, object]:
    # Followers apply the same entries, without the leader's admission.
    return {"members": 3} if is_full else {}


def prefix(name: str) -> bytes:
    """The key and the range end of a request."""
    return field(1, f"{name}/") + field(2, f"{name}0")


def put(key: str, size: int) -> Etcd:
    return Etcd("KV/Put", field(1, key) + field(2, blob(size)))


def fill(name: str, keys: int, size: int) -> Iterator[Etcd]:
    value = field(2, blob(size))
    for batch in itertools.batched(range(keys), min(128, 4 * MB // size)):
        yield Etcd("KV/Txn", b"".join(field(2, field(2, field(1, f"{name}/{it}") + value)) for it in batch))


def watch(name: str, options: bytes) -> Etcd:
    return Etcd("Watch/Watch", field(1, prefix(name) + options))


def delete(name: str) -> Etcd:
    return Etcd("KV/DeleteRange", prefix(name))


def listeners(is_full: bool) -> list[Listener]:
    large, small, old = (40, 10_000, 10_000) if is_full else (6, 1000, 2000)
    from_start, with_previous = field(3, 1), field(6, 1)
    batch = {"operations": [{"put": {"key": b64(f"batch/{it}"), "value": b64(text(780_000))}} for it in range(4)]}
    etcd = [
        SlowReaders("ranges", MB, Etcd("KV/Range", prefix("large"))),
        SlowReaders("watches of large values", 2 * MIB, watch("large", from_start)),
        SlowReaders("watches of small values", MIB, watch("small", from_start), setup=lambda: fill("small", small, 2000)),
        SlowReaders(
            "watches of a delete",
            16 * MIB if is_full else 6 * MIB,
            watch("gone", with_previous),
            30,
            setup=lambda: fill("gone", 20 if is_full else 6, MB),
            publish=lambda _: [delete("gone")],
        ),
        Uploads("puts", 1_400_000, put("upload", 1_400_000), 200),
        Largest("a put of 4 MiB", 4 * MIB, lambda: [put("largest", 4 * MIB - 1024)]),
        Largest("a delete of large values", 0, lambda: [delete("old")], setup=lambda: fill("old", old, 10_000)),
    ]
    if is_full:
        etcd.append(Largest("a delete of a million keys", 0, lambda: [delete("many")], setup=lambda: fill("many", 1_000_000, 10)))
    http = [
        SlowReaders("listings", 6 * MIB, Http("GET /kv?prefix=large/")),
        SlowReaders("watches", 2 * MIB, Http("GET /kv?watch&prefix=large/&from=1")),
        Uploads("puts", MB, Http("PUT /kv/upload", blob(MB))),
        Largest("a batch of 4 MiB", 4 * MIB, lambda: [Http("POST /kv:batch", batch)]),
    ]
    return [
        Listener("etcd", "etcd", [put("probe", 100), Etcd("KV/Range", field(1, "probe"))], etcd, lambda: fill("large", large, MB)),
        Listener("client", "HTTP", [Http("PUT /kv/probe", b"value"), Http("GET /kv/probe")], http),
    ]
