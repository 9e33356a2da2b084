"""Moves an application to the KvStore `demo`, in a folder that has its OpenTofu files.

The argument is JSON: the resource's endpoints, each member's process, and the commands.
"""

import collections
import json
import logging
import os
import random
import shutil
import signal
import subprocess
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import boto3
from botocore import exceptions
from botocore.config import Config
from moto.server import ThreadedMotoServer

STORE = json.loads(sys.argv[1])
CONFIG = Config(retries={"total_max_attempts": 1}, connect_timeout=3)
TABLES, STREAMS = (
    [boto3.client(service, endpoint_url=url, config=CONFIG) for url in STORE["dynamodb"]]
    for service in ("dynamodb", "dynamodbstreams")
)
RETRIED = {"InternalServerError", "ServiceUnavailable", "ThrottlingException"}
KEYS = [f"order-{number}" for number in range(60)]


def attempts(what):
    deadline = time.monotonic() + 180
    while time.monotonic() < deadline:
        yield
        time.sleep(0.1)
    raise TimeoutError(what)


def call(clients, operation, **request):
    for _ in attempts(operation):
        try:
            return getattr(random.choice(clients), operation)(**request)
        except (exceptions.ConnectionError, exceptions.HTTPClientError):
            pass
        except exceptions.ClientError as error:
            if error.response["Error"]["Code"] not in RETRIED:
                raise


def tofu(*arguments):
    options = ["-input=false", "-no-color", f"-var=endpoint={STORE['dynamodb'][0]}"]
    subprocess.run([STORE["tofu"], *arguments, *options], check=True, timeout=600)


def apply_and_plan():
    tofu("apply", "-auto-approve")
    tofu("plan", "-detailed-exitcode")
    return call(TABLES, "describe_table", TableName="orders")["Table"]


def order(key, version):
    """Updated orders are large, so that their range splits."""
    return {
        "id": {"S": key},
        "customer": {"S": key[-1]},
        "version": {"N": str(version)},
        "note": {"S": "x" * (3000 if version else 0)},
    }


def import_from_moto(table):
    logging.getLogger("werkzeug").setLevel(logging.ERROR)
    server = ThreadedMotoServer("127.0.0.1", 0)
    server.start()
    url = f"http://127.0.0.1:{server.get_host_and_port()[1]}"
    source = boto3.client("dynamodb", endpoint_url=url)
    source.create_table(
        TableName="orders",
        BillingMode="PAY_PER_REQUEST",
        KeySchema=table["KeySchema"],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
    )
    for key in KEYS:
        source.put_item(TableName="orders", Item=order(key, 0))
    command = ["kv", "import", "--of", "kvstore/demo", "--from", url, "--table", "orders"]
    subprocess.run([*STORE["quorate"], *command], check=True, timeout=300)
    server.stop()


def write(key, version):
    try:
        call(
            TABLES,
            "put_item",
            TableName="orders",
            Item=order(key, version),
            ConditionExpression="version = :previous",
            ExpressionAttributeValues={":previous": {"N": str(version - 1)}},
            ReturnValuesOnConditionCheckFailure="ALL_OLD",
        )
    except exceptions.ClientError as error:
        # An attempt whose response was lost may have taken effect.
        if error.response.get("Item") != order(key, version):
            raise


class Consumer:
    """Reads each shard after the end of its parent."""

    def __init__(self, arn):
        self.arn = arn
        self.iterators = {}
        self.images = {key: [] for key in KEYS}

    def has_ended(self, shard):
        return shard in self.iterators and self.iterators[shard] is None

    def poll(self):
        stream = call(STREAMS, "describe_stream", StreamArn=self.arn)["StreamDescription"]
        for shard in stream["Shards"]:
            parent = shard.get("ParentShardId")
            if parent is None or self.has_ended(parent):
                self.read(shard["ShardId"])

    def read(self, shard):
        if shard not in self.iterators:
            start = {"StreamArn": self.arn, "ShardId": shard, "ShardIteratorType": "TRIM_HORIZON"}
            self.iterators[shard] = call(STREAMS, "get_shard_iterator", **start)["ShardIterator"]
        while self.iterators[shard]:
            page = call(STREAMS, "get_records", ShardIterator=self.iterators[shard])
            self.iterators[shard] = page.get("NextShardIterator")
            if not page["Records"]:
                return
            for change in (record["dynamodb"] for record in page["Records"]):
                self.images[change["Keys"]["id"]["S"]].append(change["NewImage"])


def kill_leader():
    """Kills the member that leads the most ranges."""
    with urllib.request.urlopen(f"{STORE['http']}/v1/ranges") as response:
        leaders = [entry["leader"] for entry in json.load(response)["ranges"] if entry["leader"]]
    [(name, count)] = collections.Counter(leaders).most_common(1)
    os.kill(STORE["processes"][name], signal.SIGKILL)
    print(f"killed {name}, the leader of {count} of {len(leaders)} ranges", flush=True)


def consume_through_faults(arn):
    consumer = Consumer(arn)
    versions = [0]

    def write_round(fault=None):
        versions.append(len(versions))
        with ThreadPoolExecutor(4) as pool:
            writes = [pool.submit(write, key, versions[-1]) for key in KEYS]
            writes[0].result()
            if fault:
                fault()
            consumer.poll()
            for each in writes:
                each.result()

    consumer.poll()
    shards = len(consumer.iterators)
    for _ in attempts("a shard splits"):
        write_round()
        if len(consumer.iterators) > shards:
            break
    write_round(kill_leader)
    write_round()
    for _ in attempts("the consumer catches up"):
        consumer.poll()
        if all(order(key, versions[-1]) in images for key, images in consumer.images.items()):
            break
    for key, images in consumer.images.items():
        seen = [image["version"]["N"] for image in images]
        assert images == [order(key, version) for version in versions], (key, seen)
    print(f"{len(KEYS) * len(versions)} changes in {len(consumer.iterators)} shards", flush=True)


def main():
    table = apply_and_plan()
    import_from_moto(table)
    consume_through_faults(table["LatestStreamArn"])
    shutil.copy(Path(__file__).with_name("change_override.tf"), ".")
    [index] = apply_and_plan()["GlobalSecondaryIndexes"]
    assert index["IndexName"] == "by-customer-and-id"
    entries = call(TABLES, "scan", TableName="orders", IndexName=index["IndexName"])
    assert entries["Count"] == len(KEYS)
    tofu("destroy", "-auto-approve")
    assert call(TABLES, "list_tables")["TableNames"] == []


main()
