"""Clients of the shop's stores. Every variable that they read comes from the WebApp's `uses`."""

import contextlib
import json
import os
from concurrent.futures import Future
from typing import Any

import boto3
import confluent_kafka
import redis
import requests
from boto3.dynamodb.conditions import Key

SESSION_SECONDS = 3600
TIMEOUT_SECONDS = 10

Order = dict[str, Any]


def connect_to_redis() -> Any:
    options: dict[str, Any] = {"decode_responses": True, "socket_timeout": TIMEOUT_SECONDS}
    if ca_file := os.getenv("REDIS_CA_FILE"):
        options["ssl_ca_certs"] = ca_file
    client: Any = redis.Redis.from_url(os.environ["REDIS_URL"], **options)
    if client.info("cluster").get("cluster_enabled"):
        return redis.RedisCluster.from_url(os.environ["REDIS_URL"], **options)
    return client


def connect_to_kafka() -> confluent_kafka.Producer:
    variables = {
        "bootstrap.servers": "KAFKA_BOOTSTRAP_SERVERS",
        "security.protocol": "KAFKA_SECURITY_PROTOCOL",
        "ssl.ca.location": "KAFKA_CA_FILE",
        "sasl.mechanism": "KAFKA_SASL_MECHANISM",
        "sasl.username": "KAFKA_USERNAME",
        "sasl.password": "KAFKA_PASSWORD",
    }
    config = {key: os.environ[name] for key, name in variables.items() if name in os.environ}
    return confluent_kafka.Producer({**config, "enable.idempotence": True})


sessions = connect_to_redis()
producer = connect_to_kafka()
# boto3 would find these variables itself, but would turn to AWS if one were missing.
dynamodb = boto3.resource(
    "dynamodb",
    endpoint_url=os.environ["AWS_ENDPOINT_URL_DYNAMODB"],
    aws_access_key_id=os.environ["AWS_ACCESS_KEY_ID"],
    aws_secret_access_key=os.environ["AWS_SECRET_ACCESS_KEY"],
).meta.client
http = requests.Session()


def call(kind: str, method: str, path: str, accept: int = 200, **options: Any) -> requests.Response:
    """Calls a store's HTTP API. An error status other than `accept` raises an exception."""
    token = os.getenv(f"{kind}_TOKEN")
    response = http.request(
        method,
        os.environ[f"{kind}_URL"] + path,
        headers={"Authorization": f"Bearer {token}"} if token else {},
        verify=os.getenv(f"{kind}_CA_FILE") or True,
        timeout=TIMEOUT_SECONDS,
        **options,
    )
    if response.status_code != accept:
        response.raise_for_status()
    return response


def prepare() -> None:
    """Creates the table unless it exists."""
    keys = {"customer": "HASH", "id": "RANGE"}
    with contextlib.suppress(dynamodb.exceptions.ResourceInUseException):
        dynamodb.create_table(
            TableName="orders",
            BillingMode="PAY_PER_REQUEST",
            KeySchema=[{"AttributeName": name, "KeyType": role} for name, role in keys.items()],
            AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in keys],
        )


def save_session(session: str, customer: str) -> None:
    sessions.set(f"session:{session}", customer, ex=SESSION_SECONDS)


def load_session(session: str) -> str | None:
    customer: str | None = sessions.get(f"session:{session}")
    return customer


def may_order(customer: str) -> bool:
    body = {"descriptor": {"customer": customer}}
    return bool(call("RATE_LIMITER", "POST", "/api/v1/check", accept=429, json=body).ok)


def save_order(order: Order) -> None:
    dynamodb.put_item(TableName="orders", Item=order)


def orders_of(customer: str) -> list[Order]:
    pages = dynamodb.get_paginator("query").paginate(
        TableName="orders", KeyConditionExpression=Key("customer").eq(customer), ConsistentRead=True
    )
    return [order for page in pages for order in page["Items"]]


def publish_order(order: Order) -> None:
    """Returns once the brokers have acknowledged the record."""
    delivery: Future[Any] = Future()
    producer.produce(
        "orders", json.dumps(order), order["customer"], on_delivery=lambda error, _: delivery.set_result(error)
    )
    producer.flush(TIMEOUT_SECONDS)
    if error := delivery.result(timeout=1):
        raise confluent_kafka.KafkaException(error)


def total_of(customer: str) -> int:
    state = call("STREAM_PROCESSOR", "GET", "/v1/state/totals.aggregate", params={"key": customer})
    return sum(int(row["total"]) for row in state.json()["rows"])


def submit_invoice(order: Order) -> str:
    """Returns the ID of the job that writes the invoice."""
    text = "Invoice for {customer}: {item}, {cents} cents".format(**order)
    job = {"command": ["echo", text], "resources": {"cpu": "50m"}, "retries": 3}
    return str(call("JOB_QUEUE", "POST", "/api/v1/jobs", json=job).json()["id"])


def invoice(job: str) -> str | None:
    """The job's output; None until it has run, and after the queue has deleted it."""
    response = call("JOB_QUEUE", "GET", f"/api/v1/jobs/{job}/logs", accept=404)
    return response.text.strip() if response.ok and response.text else None
