"""Serializes with one broker's registry and deserializes with another's, in each format and with references."""

import json
import os

from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import (
    ProtobufDeserializer,
    ProtobufSerializer,
)
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import (
    descriptor_pb2,
    descriptor_pool,
    message_factory,
    text_format,
)
from google.type import date_pb2

URLS = [f"http://{broker.split(':')[0]}:7070" for broker in os.environ["BROKERS"].split(",")]
writer, reader = (SchemaRegistryClient({"url": url}) for url in URLS[:2])
ORDER = {"item": {"name": "tea"}}


def value_of(topic: str) -> SerializationContext:
    return SerializationContext(topic, MessageField.VALUE)


def record(name: str, field: str, kind: str) -> str:
    return json.dumps({"type": "record", "name": name, "fields": [{"name": field, "type": kind}]})


writer.register_schema("avro-item", Schema(record("Item", "name", "string"), "AVRO"))
schema = Schema(record("Order", "item", "Item"), "AVRO", [SchemaReference("Item", "avro-item", 1)])
assert AvroDeserializer(reader)(AvroSerializer(writer, schema)(ORDER, value_of("a")), value_of("a")) == ORDER
other = Schema(record("Order", "price", "int"), "AVRO")
assert not reader.test_compatibility("a-value", other)
writer.set_compatibility("a-value", "NONE")
assert reader.test_compatibility("a-value", other)

writer.register_schema("json-item", Schema('{"type": "object", "required": ["name"]}', "JSON"))
text = '{"title": "Order", "properties": {"item": {"$ref": "item.json"}}}'
schema = Schema(text, "JSON", [SchemaReference("item.json", "json-item", 1)])
serialized = JSONSerializer(schema, writer)(ORDER, value_of("j"))
assert JSONDeserializer(None, schema_registry_client=reader)(serialized, value_of("j")) == ORDER

for source in (
    'name: "shop/item.proto" message_type { name: "Item" field { name: "name" number: 1 type: TYPE_STRING } }',
    ('name: "order.proto" dependency: ["shop/item.proto", "google/type/date.proto"] message_type { name: "Order" '
    'field { name: "due" number: 2 type: TYPE_MESSAGE type_name: ".google.type.Date" } '
    'field { name: "item" number: 1 type: TYPE_MESSAGE type_name: ".Item" } }'),
):
    file = text_format.Parse(source, descriptor_pb2.FileDescriptorProto(syntax="proto3"))
    descriptor_pool.Default().AddSerializedFile(file.SerializeToString())
order = message_factory.GetMessageClass(descriptor_pool.Default().FindMessageTypeByName("Order"))
message = order(**ORDER, due=date_pb2.Date(year=2030))
serialized = ProtobufSerializer(order, writer)(message, value_of("p"))
assert ProtobufDeserializer(order, schema_registry_client=reader)(serialized, value_of("p")) == message
assert "shop/item.proto" in reader.get_subjects()
