"""Writes Avro records with two schema versions, and compares the job's copies with them."""

import json
import random
import sys
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

BROKERS = {"bootstrap.servers": f"{sys.argv[1]}:9092"}
EPOCH = datetime.fromtimestamp(0, UTC)
registry = SchemaRegistryClient({"url": f"http://{sys.argv[1]}:7070"})
rng = random.Random(1)


def logical(base, name, **more):
    return {"type": base, "logicalType": name, **more}


def record(name, fields):
    return json.dumps({"type": "record", "name": name, "fields": fields})


def number(bits):
    return rng.getrandbits(rng.randint(1, bits)) * rng.choice([1, -1])


def text():
    return "".join(rng.choices("aé\0😀", k=rng.randrange(80)))


FIELDS = {
    "id": ("long", lambda: rng.getrandbits(64) - 2**63),
    "unused": ({"type": "map", "values": ["double", "string"]}, lambda: {"a": 0.5, "b": text()}),
    "paid": ("boolean", lambda: rng.random() < 0.5),
    "ratio": ("float", lambda: number(20) / 8),
    "score": (["double", "null"], lambda: rng.choice([None, rng.random()])),
    "price": (logical("bytes", "decimal", precision=36, scale=2), lambda: Decimal(f"{number(115)}e-2")),
    "color": ({"type": "enum", "name": "Color", "symbols": ["R", "G"]}, lambda: rng.choice("RG")),
    "digest": ({"type": "fixed", "name": "Digest", "size": 3}, lambda: rng.randbytes(3)),
    "due": (logical("int", "date"), lambda: date(1970, 1, 1) + timedelta(days=number(16))),
    "opens": (logical("int", "time-millis"), lambda: time(rng.randrange(24), 1, 2, 3000)),
    "created": (logical("long", "timestamp-millis"), lambda: EPOCH + timedelta(milliseconds=number(41))),
    "updated": (logical("long", "timestamp-micros"), lambda: EPOCH + timedelta(microseconds=number(51))),
    "tags": ({"type": "array", "items": "string"}, lambda: [text() for _ in range(rng.randrange(3))]),
    "counts": ({"type": "map", "values": "int"}, lambda: {text(): number(31) for _ in range(rng.randrange(3))}),
    "address": ("Address", lambda: {"zip": number(31), "city": text()}),
}


def produce():
    address = record("Address", [{"name": "zip", "type": "int"}, {"name": "city", "type": "string"}])
    registry.register_schema("address", Schema(address, "AVRO"))
    old = [{"name": name, "type": field[0]} for name, field in FIELDS.items()]
    new = [{"name": "note", "type": ["null", "string"], "default": None}, *reversed(old)]
    producer, expected = Producer(BROKERS), []
    for fields in (old, new):
        schema = Schema(record("Order", fields), "AVRO", [SchemaReference("Address", "address", 1)])
        serialize = AvroSerializer(registry, schema)
        for _ in range(100):
            row = {name: field[1]() for name, field in FIELDS.items()}
            row["note"] = text() if fields is new else None
            producer.produce("originals", serialize(row, SerializationContext("originals", MessageField.VALUE)))
            del row["unused"]
            expected.append(row)
    producer.produce("originals", b"\0\0\0\3\xe7")
    producer.flush()
    return expected


def consume(topic, count):
    consumer = Consumer({**BROKERS, "group.id": "test", "auto.offset.reset": "earliest"})
    while not (partitions := consumer.list_topics(topic).topics[topic].partitions):
        consumer.poll(0.1)
    consumer.assign([TopicPartition(topic, partition, 0) for partition in partitions])
    messages = consumer.consume(count, timeout=60)
    consumer.close()
    assert len(messages) == count, f"{topic} has {len(messages)} records"
    return [message.value() for message in messages]


originals = {row["id"]: row for row in produce()}
deserialize = AvroDeserializer(registry)
for value in consume("copies", len(originals)):
    copy = deserialize(value, SerializationContext("copies", MessageField.VALUE))
    original = originals.pop(copy["id"])
    assert copy == original, (copy, original)
[letter] = consume("rejected", 1)
assert b"schema 999 is not in the registry" in letter, letter
