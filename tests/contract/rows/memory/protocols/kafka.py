"""Kafka, with the oldest request versions that carry record batches."""

import struct
import time
from collections.abc import Iterable
from compression import zstd

from protocols.base import Connection, Refused, Rejected, Request
from protocols.protobuf import varint

PRODUCE, FETCH, SASL_HANDSHAKE, SASL_AUTHENTICATE, CREATE_PARTITIONS = 0, 1, 17, 36, 37
# LEADER_NOT_AVAILABLE, NOT_LEADER_OR_FOLLOWER, REQUEST_TIMED_OUT and KAFKA_STORAGE_ERROR; UNKNOWN_TOPIC_OR_PARTITION for a new topic.
RETRIABLE = (5, 6, 7, 56, 3)
ZSTD = 4
TIMEOUT_MS = 60_000


def crc32c_entry(crc: int) -> int:
    for _ in range(8):
        crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc


CRC32C_TABLE = [crc32c_entry(it) for it in range(256)]


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc = CRC32C_TABLE[crc & 255 ^ byte] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def sized(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


def array(items: list[bytes]) -> bytes:
    return struct.pack(">i", len(items)) + b"".join(items)


def batch(records: list[tuple[bytes, bytes]], is_compressed: bool = False) -> bytes:
    """A record batch of keys and values."""

    def prefixed(data: bytes) -> bytes:
        return varint(2 * len(data)) + data

    encoded = (b"\0\0" + varint(2 * offset) + prefixed(key) + prefixed(value) + b"\0" for offset, (key, value) in enumerate(records))
    data = b"".join(map(prefixed, encoded))
    now = int(time.time() * 1000)
    checked = struct.pack(">hiqqqhii", ZSTD if is_compressed else 0, len(records) - 1, now, now, -1, -1, -1, len(records))
    checked += zstd.compress(data) if is_compressed else data
    return bytes(8) + sized(struct.pack(">ibI", -1, 2, crc32c(checked)) + checked)


class KafkaConnection(Connection):
    def log_in(self) -> None:
        binding = self.target.binding
        self.call(Kafka(SASL_HANDSHAKE, 1, string("PLAIN"), [0]))
        self.call(Kafka(SASL_AUTHENTICATE, 0, sized(f"\0{binding['username']}\0{binding['password']}".encode()), [0]))

    def begin(self, request: Kafka) -> bytes:
        self.request = request
        return request.body

    def receive(self) -> bytes:
        reply = self.read(int.from_bytes(self.read(4)))[4:]
        for offset in self.request.error_offsets:
            if code := struct.unpack_from(">h", reply, offset)[0]:
                raise (Refused if code in RETRIABLE else Rejected)(f"error code {code}")
        return reply


class Kafka(Request):
    connection = KafkaConnection

    def __init__(self, key: int, version: int, body: bytes, error_offsets: Iterable[int]) -> None:
        """`error_offsets` are the positions of the error codes in the response's body."""
        self.body = sized(struct.pack(">hhi", key, version, 1) + string("load") + body)
        self.error_offsets = list(error_offsets)


def produce(topic: str, batches: list[bytes]) -> Kafka:
    """Sends one batch to each of the topic's first partitions."""
    partitions = array([struct.pack(">i", index) + sized(it) for index, it in enumerate(batches)])
    body = struct.pack(">hhi", -1, -1, TIMEOUT_MS) + array([string(topic) + partitions])
    return Kafka(PRODUCE, 7, body, (14 + len(topic) + 30 * index for index in range(len(batches))))


def fetch(topic: str, partitions: int, max_bytes: int) -> Kafka:
    """Reads the topic's first partitions from their start."""
    starts = array([struct.pack(">iqi", index, 0, max_bytes) for index in range(partitions)])
    return Kafka(FETCH, 4, struct.pack(">iiiib", -1, 500, 1, max_bytes, 0) + array([string(topic) + starts]), [18 + len(topic)])


def create_partitions(topic: str, count: int) -> Kafka:
    body = array([string(topic) + struct.pack(">ii", count, -1)]) + struct.pack(">ib", TIMEOUT_MS, 0)
    return Kafka(CREATE_PARTITIONS, 0, body, [10 + len(topic)])
