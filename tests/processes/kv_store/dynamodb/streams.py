"""Scenarios with streams on the KvStore `demo`: a consumer, and `quorate kv import` and `export`."""

import gzip
import json
import os
import random
import signal
import subprocess
import sys
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

STREAM = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
KV = ["quorate", "kv", "--of", "demo"]


def resource(name):
    return json.loads(subprocess.check_output(["quorate", "get", "kvstore", name, "-o", "json"]))


def endpoints(name):
    return resource(name)["status"]["endpoints"]


def connect(url):
    return boto3.client("dynamodb", endpoint_url=url, config=Config(retries={"total_max_attempts": 12}))


def numbers(**values):
    return {name: {"N": str(value)} for name, value in values.items()}


def wait(what, holds):
    deadline = time.monotonic() + 180
    while not holds():
        assert time.monotonic() < deadline, f"timed out: {what}"
        time.sleep(0.2)


def create(client, **options):
    options.setdefault("AttributeDefinitions", []).append({"AttributeName": "id", "AttributeType": "N"})
    key = [{"AttributeName": "id", "KeyType": "HASH"}]
    table = client.create_table(TableName="orders", BillingMode="PAY_PER_REQUEST", KeySchema=key, StreamSpecification=STREAM, **options)
    client.update_time_to_live(TableName="orders", TimeToLiveSpecification={"AttributeName": "expires", "Enabled": True})
    return table["TableDescription"]["LatestStreamArn"]


def scan(client, **options):
    pages = client.get_paginator("scan").paginate(TableName="orders", ConsistentRead=not options, **options)
    return {int(item["id"]["N"]): item for page in pages for item in page["Items"]}


@contextmanager
def repeating(write, threads, pause=0.3):
    stop = threading.Event()

    def repeat():
        while not stop.wait(pause):
            write()

    with ThreadPoolExecutor(threads) as pool:
        writers = [pool.submit(repeat) for _ in range(threads)]
        try:
            yield
        finally:
            stop.set()
            for writer in writers:
                writer.result()


@contextmanager
def running(command, **options):
    with subprocess.Popen(command, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def run(*arguments, fails_with=None):
    ended = subprocess.run([*KV, *arguments], capture_output=True, text=True, check=False)
    assert (ended.returncode != 0 and fails_with in ended.stderr) if fails_with else ended.returncode == 0, ended
    return ended.stderr


def consume(libraries, *members):
    """The consumer sees each change once and in order. A member is NAME=PID."""
    demo = endpoints("demo")
    clients = [connect(url) for url in demo["dynamodb"]]
    arn = create(clients[0])
    output = Path("records")

    def records():
        """After it loses a lease, the library repeats the records since its checkpoint. Any other repeat counts."""
        found, replays = [], {}
        for shard, number, *change in map(str.split, output.read_text().split("\n")[:-1]):
            record = (shard, int(number) if number.isdigit() else 0, *change)
            if not change:
                replays[shard] = [it for it in found if it[0] == shard and it[1] > record[1]]
            elif replays[shard]:
                assert replays[shard].pop(0) == record
            else:
                found.append(record)
        return [(shard, key, change) for shard, _, key, change in found]

    def update(key, expression="ADD revision :v", value=None):
        values = {":v": {"N": "1"}} | ({":w": value} if value else {})
        return {"TableName": "orders", "Key": numbers(id=key), "UpdateExpression": expression, "ExpressionAttributeValues": values}

    def write():
        first, *others = random.sample(range(12), 3)
        random.choice(clients).update_item(**update(first))
        random.choice(clients).transact_write_items(TransactItems=[{"Update": update(key)} for key in others])

    def ranges():
        request = urllib.request.Request(demo["client"][0] + "/v1/ranges?limit=100", headers={"Authorization": "Bearer for-http"})
        return json.load(urllib.request.urlopen(request))["ranges"]

    def lineage():
        streams = boto3.client("dynamodbstreams", endpoint_url=demo["dynamodb"][0])
        return streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]

    def merge_all_ranges():
        """The default sizes leave one range for all items and shards."""
        store = resource("demo")
        del store["spec"]["ranges"], store["status"]
        subprocess.run(["quorate", "apply", "-f", "-"], input=json.dumps(store | {"metadata": {"name": "demo"}}), text=True, check=True)
        with repeating(write, 1, pause=1):
            subprocess.run(["quorate", "rollout", "status", "kvstore/demo", "--timeout", "3m"], check=True)
            shards = lineage()
            wait("the ranges merge", lambda: len(ranges()) == 1)
        assert lineage() == shards
        write()

    def kill_leader_of_last_shard():
        leader = [it for it in ranges() if it["start"].startswith(("/min", "/dynamodb/a"))][-1]["leader"]
        if leader:
            os.kill(int(dict(it.split("=") for it in members)[leader]), signal.SIGKILL)
        return leader

    java = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{libraries}/*", Path(__file__).with_name("Consumer.java")]
    with output.open("w") as file, running([*java, demo["dynamodb"][0], arn], stdout=file):
        write()
        wait("the consumer starts", records)
        with repeating(write, 2):
            for key in range(100, 130):
                clients[0].update_item(**update(key, "ADD revision :v SET filler = :w", {"B": bytes(4000)}))
            wait("the consumer reads a child shard", lambda: len({shard for shard, _, _ in records()}) > 1)
            wait("the shard has a leader", kill_leader_of_last_shard)
            for _ in range(10):
                write()
        merge_all_ranges()
        expected = {key: [str(n + 1) for n in range(int(item["revision"]["N"]))] for key, item in scan(clients[0]).items()}
        clients[0].put_item(TableName="orders", Item=numbers(id=-1, revision=1, expires=int(time.time())))
        expected[-1] = ["1", "dynamodb.amazonaws.com"]
        wait("the consumer catches up", lambda: len(records()) >= sum(map(len, expected.values())))
    seen = {}
    for _, key, change in records():
        seen.setdefault(int(key), []).append(change)
    assert seen == expected, (seen, expected)
    print(len(records()), "records in", len({shard for shard, _, _ in records()}), "shards")


def copy(other_url):
    """Imports under writes and a kill, and then takes the table through a folder and back out."""
    other, demo = connect(other_url), connect(endpoints("demo")["dynamodb"][0])

    def item(key):
        nested = {"L": [{"NULL": True}, {"M": {"é\n": {"SS": ["a"]}}}]}
        return numbers(id=key, amount=random.randrange(10**38)) | {"filler": {"B": random.randbytes(300)}, "nested": nested}

    def write():
        other.put_item(TableName="orders", Item=item(random.randrange(700)))
        other.delete_item(TableName="orders", Key=numbers(id=random.randrange(700)))

    def check(client):
        assert scan(client) == scan(client, IndexName="by-amount") == expected
        assert client.describe_table(TableName="orders")["Table"]["StreamSpecification"] == STREAM
        assert client.describe_time_to_live(TableName="orders")["TimeToLiveDescription"]["AttributeName"] == "expires"

    index = {"IndexName": "by-amount", "KeySchema": [{"AttributeName": "amount", "KeyType": "HASH"}], "Projection": {"ProjectionType": "ALL"}}
    create(other, GlobalSecondaryIndexes=[index], AttributeDefinitions=[{"AttributeName": "amount", "AttributeType": "N"}])
    for first in range(0, 600, 25):
        other.batch_write_item(RequestItems={"orders": [{"PutRequest": {"Item": item(first + n)}} for n in range(25)]})

    follow = ["import", "--from", other_url, "--follow", "--parallel", "1"]
    with repeating(write, 1):
        # The first run dies as soon as it has saved some items, and the second while it follows.
        for sign in ("copied ", "following "):
            with running([*KV, *follow, "--idle", "600"], stderr=subprocess.PIPE) as process:
                assert any(line.startswith(sign) and not line.startswith("copied 0") for line in process.stderr)
    write()
    run("import", "--from", other_url, fails_with="belongs to the unfinished copy")
    run(*follow, "--idle", "1")
    expected = scan(other)
    check(demo)

    run("import", "--from", other_url, fails_with="--overwrite")
    run("import", "--from", other_url, "--table", "absent", fails_with="has no table absent")
    run("export", "--to", "tables")
    run("export", "--to", "tables", fails_with="already exists")
    for client, arguments in [(demo, ["import", "--from", "tables"]), (other, ["export", "--to", other_url])]:
        client.delete_table(TableName="orders")
        run(*arguments)
        check(client)
    assert not list(Path().glob("*.checkpoint"))


def violations():
    """An item that violates an index key stays in its table and out of the index, through an export and back."""
    demo = connect(endpoints("demo")["dynamodb"][0])
    items = {key: numbers(id=key) | {"email": {"NULL": True} if key == 7 else {"S": f"{key}@example"}} for key in range(200)}
    oversized = numbers(id=200) | {"filler": {"S": "x" * 500_000}}
    expired = numbers(id=201, expires=int(time.time()) - 1)

    # AWS exports no definition, so the table exists first.
    lines = [json.dumps({"Item": item}) for item in [oversized, expired, *items.values()]]
    Path("aws/data").mkdir(parents=True)
    Path("aws/data/all.json.gz").write_bytes(gzip.compress("\n".join(lines).encode()))
    Path("aws/manifest-files.json").write_text(json.dumps({"dataFileS3Key": "all.json.gz", "itemCount": len(lines)}))
    summary = {"tableArn": "arn:aws:dynamodb:::table/orders", "itemCount": len(lines), "outputFormat": "DYNAMODB_JSON"}
    Path("aws/manifest-summary.json").write_text(json.dumps(summary))
    index = {"IndexName": "by-email", "KeySchema": [{"AttributeName": "email", "KeyType": "HASH"}], "Projection": {"ProjectionType": "ALL"}}
    create(demo, GlobalSecondaryIndexes=[index], AttributeDefinitions=[{"AttributeName": "email", "AttributeType": "S"}])

    printed = run("import", "--from", "aws", fails_with="differs from the source in 1 item,")
    assert 'skipped {"id":{"N":"200"}}: Item size' in printed, printed
    wait("the item expires", lambda: scan(demo) == items)
    assert len(scan(demo, IndexName="by-email")) == 199
    try:
        demo.put_item(TableName="orders", Item=items[7])
        raise AssertionError("an ordinary write was accepted")
    except ClientError as error:
        assert "Type mismatch for Index Key email" in str(error)

    assert "verified 200 items" in run("export", "--to", "tables")
    demo.delete_table(TableName="orders")
    printed = run("import", "--from", "tables")
    assert '{"id":{"N":"7"}} is copied, but left out of an index' in printed and "verified 200 items" in printed, printed
    assert scan(demo) == items
    assert len(scan(demo, IndexName="by-email")) == 199


globals()[sys.argv[1]](*sys.argv[2:])
