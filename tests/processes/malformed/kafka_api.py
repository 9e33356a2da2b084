"""Kafka requests of every API and version that the broker advertises, from kafka-python's schemas."""

import socket
import struct
import uuid

from kafka.protocol import admin, consumer, metadata, producer, sasl
from kafka.record.default_records import DefaultRecordBatchBuilder
from kafka.record.util import calc_crc32c
from values import integer, mutate_bytes, text

CONFIGS = ["retention.ms", "retention.bytes", "segment.ms", "segment.bytes", "delete.retention.ms", "min.compaction.lag.ms"]
API_VERSIONS = 18


def batch(rng):
    """A record batch. A mutated one still has a valid checksum."""
    producer_id = rng.choice([-1, -1, 0, integer(rng, 64)])
    stamp = (-1, -1, -1) if producer_id < 0 else (producer_id, integer(rng, 16), integer(rng, 32))
    builder = DefaultRecordBatchBuilder(2, rng.randrange(2), False, *stamp, 1 << 20)
    timestamp = integer(rng, 64)
    for offset in range(rng.randrange(1, 4)):
        builder.append(offset, timestamp, b"key", b"value", [("name", b"value")])
    data = bytes(builder.build())
    checked = mutate_bytes(data[21:], rng) if rng.random() < 0.3 else data[21:]
    return data[:8] + struct.pack(">i", len(checked) + 9) + data[12:17] + struct.pack(">I", calc_crc32c(checked)) + checked


def value(field, version, rng):
    if field.nullable_for_version_q(version) and rng.random() < 0.2:
        return None
    if field.is_struct_array():
        return [field(version=version, **values(field, version, rng)) for _ in range(rng.choice([0, 1, 1, 1, 2]))]
    if field.is_array():
        elements = [value(field.array_of, version, rng) for _ in range(rng.randrange(3))]
        return [it for it in elements if it is not None]
    kind = field.type_str
    if kind.startswith("int"):
        # Partition 0 exists, and so does the epoch -1.
        usual = -1 if "epoch" in field.name or field.name == "replica_id" else 0 if field.name in ("index", "partition", "partition_index") else None
        return usual if usual is not None and rng.random() < 0.7 else integer(rng, int(kind[3:]))
    if kind == "float64":
        return float(rng.choice(["nan", "inf", "1e308", "-1", "0", "1e9"]))
    if kind == "uuid":
        return uuid.UUID(int=rng.getrandbits(1))
    if kind == "bool":
        return rng.random() < 0.5
    if kind == "records":
        return batch(rng)
    usual = [""] if field.name == "member_id" else ["orders", "orders", "orders", "a", rng.choice(CONFIGS)]
    string = rng.choice(usual) if rng.random() < 0.8 and field.name != "value" else text(rng)[:300]
    return string if kind == "string" else string.encode()


def values(message, version, rng):
    fields = message.untagged_fields(version)
    return {it.name: value(it, version, rng) for it in fields if it.type_str != "bitfield"}


def call(target, key, version, is_flexible, body, timeout=0.3):
    request = struct.pack(">hhih", key, version, 1, 0) + bytes(is_flexible) + body
    try:
        with socket.create_connection(target.address, timeout=timeout) as connection:
            connection.sendall(struct.pack(">i", len(request)) + request)
            return connection.recv(1 << 20)
    except OSError:
        return b""


def requests(target, rng):
    response = call(target, API_VERSIONS, 0, False, b"", timeout=10)
    versions = {key: (oldest, newest) for key, oldest, newest in struct.iter_unpack(">hhh", response[14:])}
    classes = [getattr(it, name) for it in (admin, consumer, metadata, producer, sasl) for name in dir(it) if name.endswith("Request")]
    classes = [it for it in classes if getattr(it, "API_KEY", None) in versions]
    weights = [8 if it.API_KEY <= 3 else 1 for it in classes]
    while True:
        message = rng.choices(classes, weights)[0]
        oldest, newest = versions[message.API_KEY]
        version = rng.randint(max(oldest, message.min_version), min(newest, message.max_version))
        request = message(version=version, **values(message._struct, version, rng))
        body = bytes(request.encode())
        body = mutate_bytes(body, rng) if rng.random() < 0.1 else body
        yield request, bool(call(target, message.API_KEY, version, message.flexible_version_q(version), body))
