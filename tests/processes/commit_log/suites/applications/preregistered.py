"""Serializes with registered files and auto.register.schemas=false, and with auto-registration. Prints the records in hex."""

import json
import os
from pathlib import Path

from cart_pb2 import Cart
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from legacy_pb2 import Legacy
from order_pb2 import Order


def client() -> SchemaRegistryClient:
    """A client with an empty cache."""
    return SchemaRegistryClient({"url": os.environ["REGISTRY"]})


def serialize(message, topic: str, registers: bool) -> None:
    shared, context = client(), SerializationContext(topic, MessageField.VALUE)
    record = ProtobufSerializer(type(message), shared, {"auto.register.schemas": registers})(message, context)
    for reader in (shared, client()):
        assert ProtobufDeserializer(type(message), schema_registry_client=reader)(record, context) == message
    assert client().get_versions(f"{topic}-value") == [1]
    print(record.hex())


order = Order(name="tea", lines={"a": Order.Line(count=2)}, cash=True)
for message, references in (
    (order, []),
    (Legacy(name="tea"), []),
    (Cart(name="tea", order=order), [SchemaReference("order.proto", "order.proto", 1)]),
):
    file = message.DESCRIPTOR.file.name
    schema = Schema(Path(file).read_text(encoding="utf-8"), "PROTOBUF", references)
    for subject in (file, f"{file}-value"):
        client().register_schema(subject, schema)
    serialize(message, file, registers=False)
    serialize(message, file, registers=True)
    serialize(message, f"new-{file}", registers=True)
    assert client().lookup_schema(f"new-{file}-value", schema).version == 1

registered = {"type": "record", "name": "shop.Item", "fields": [{"name": "name", "type": {"type": "string"}}]}
used = {"type": "record", "name": "Item", "namespace": "shop", "fields": [{"name": "name", "type": "string"}]}
client().register_schema("item-value", Schema(json.dumps(registered), "AVRO"))
serializer = AvroSerializer(client(), json.dumps(used), conf={"auto.register.schemas": False})
print(serializer({"name": "tea"}, SerializationContext("item", MessageField.VALUE)).hex())
