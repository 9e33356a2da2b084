"""KvStore's listeners."""

from typing import Any

from loads import Largest, Listener, SlowReaders, Uploads
from protocols.dynamodb import DynamoDb
from protocols.http1 import Http
from target import MIB
from values import MB, b64, blob, text

ITEM_BYTES = 400_000


def spec(is_full: bool) -> dict[str, object]:
    return {"replicas": 3, "replicationFactor": 3} if is_full else {}


def key(name: str) -> dict[str, Any]:
    return {"id": {"S": name}}


def item(name: str, size: int = ITEM_BYTES) -> dict[str, Any]:
    return key(name) | {"group": {"S": "all"}, "data": {"S": text(size)}}


def create_table(name: str, indexes: int = 0) -> DynamoDb:
    def schema(attribute: str) -> list[dict[str, str]]:
        return [{"AttributeName": attribute, "KeyType": "HASH"}]

    attributes = [{"AttributeName": it, "AttributeType": "S"} for it in (["id", "group"] if indexes else ["id"])]
    index = {"KeySchema": schema("group"), "Projection": {"ProjectionType": "ALL"}}
    more = {"GlobalSecondaryIndexes": [index | {"IndexName": f"index-{it}"} for it in range(indexes)]} if indexes else {}
    return DynamoDb(
        "CreateTable", TableName=name, KeySchema=schema("id"), AttributeDefinitions=attributes, BillingMode="PAY_PER_REQUEST", **more
    )


def write_items(name: str, count: int) -> DynamoDb:
    return DynamoDb("BatchWriteItem", RequestItems={"items": [{"PutRequest": {"Item": item(f"{name}-{it}")}} for it in range(count)]})


def read_items(name: str, count: int) -> DynamoDb:
    return DynamoDb("BatchGetItem", RequestItems={"items": {"Keys": [key(f"{name}-{it}") for it in range(count)]}})


def listeners(is_full: bool) -> list[Listener]:
    value = blob(MB)
    keys = [b64(f"batch-{it}") for it in range(8)]
    batch = {"operations": [{"put": {"key": it, "value": b64(text(MB))}} for it in keys]}
    http = [
        SlowReaders("gets", MB, Http("GET /kv/large-0")),
        SlowReaders("scans", 7 * MIB, Http("GET /kv?prefix=large-")),
        Uploads("puts", MB, lambda client: Http(f"PUT /kv/upload-{client % 16}", value)),
        Largest("a batch of 8 MiB", 11 * MIB, lambda: [Http("POST /kv:batch", batch), Http("POST /kv:read", {"keys": keys})], 8 * MB),
    ]
    uploads = [write_items(f"upload-{it}", 3) for it in range(16)]
    puts = [{"Put": {"TableName": "indexed", "Item": item(f"item-{it}")}} for it in range(10)]
    dynamodb = [
        SlowReaders("batch reads", 5 * ITEM_BYTES, read_items("large", 5), setup=lambda: [write_items("large", 5)]),
        Uploads("batch writes", 3 * ITEM_BYTES, lambda client: uploads[client % 16]),
        Largest("a batch of 25 items", 25 * ITEM_BYTES, lambda: [write_items("batch", 25), read_items("batch", 25)], 10 * MB),
        Largest(
            "a transaction of 4 MB with indexes",
            4 * MB,
            lambda: [DynamoDb("TransactWriteItems", TransactItems=puts)],
            setup=lambda: [create_table("indexed", 20 if is_full else 1)],
        ),
    ]
    probe = [DynamoDb("PutItem", TableName="items", Item=item("probe", 100)), DynamoDb("GetItem", TableName="items", Key=key("probe"))]
    return [
        Listener(
            "client",
            "HTTP",
            [Http("PUT /kv/probe", b"value"), Http("GET /kv/probe")],
            http,
            lambda: [Http(f"PUT /kv/large-{it}", value) for it in range(5)],
        ),
        Listener("dynamodb", "DynamoDB", probe, dynamodb, lambda: [create_table("items")]),
    ]
