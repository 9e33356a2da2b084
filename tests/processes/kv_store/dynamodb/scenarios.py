"""Runs the named scenarios with boto3 on all members in $ENDPOINTS. The SDK's retries are off."""

import argparse
import itertools
import os
import random
import signal
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import boto3
from botocore import UNSIGNED, exceptions
from botocore.config import Config

ENDPOINTS = os.environ["ENDPOINTS"].split()
WRITERS = 32
CONFIG = Config(retries={"total_max_attempts": 1}, max_pool_connections=WRITERS)
MEMBERS = [boto3.client("dynamodb", endpoint_url=url, config=CONFIG) for url in ENDPOINTS]
ACCOUNTS = range(12)
BY_AMOUNT = {
    "IndexName": "by-amount",
    "KeySchema": [{"AttributeName": "amount", "KeyType": "HASH"}],
    "Projection": {"ProjectionType": "ALL"},
}


def numbers(**values):
    return {name: {"N": str(value)} for name, value in values.items()}


def definitions(*names):
    return [{"AttributeName": name, "AttributeType": "N"} for name in names]


def call(operation, **request):
    """Sends a request to any member. Only the kill of a member excuses a failure."""
    while True:
        try:
            return getattr(random.choice(MEMBERS), operation)(**request)
        except (exceptions.ConnectionError, exceptions.HTTPClientError):
            if not arguments.kill:
                raise


def create(table, **options):
    options.setdefault("AttributeDefinitions", definitions("id"))
    options.setdefault("KeySchema", [{"AttributeName": "id", "KeyType": "HASH"}])
    call("create_table", TableName=table, BillingMode="PAY_PER_REQUEST", **options)


def add(table, key, amount):
    return {
        "TableName": table,
        "Key": numbers(id=key),
        "UpdateExpression": "ADD amount :n",
        "ExpressionAttributeValues": {":n": {"N": str(amount)}},
    }


def scan(table, **options):
    items = []
    while True:
        page = call("scan", TableName=table, **options)
        items += page["Items"]
        if "LastEvaluatedKey" not in page:
            return sorted(items, key=lambda item: int(item["id"]["N"]))
        options["ExclusiveStartKey"] = page["LastEvaluatedKey"]


def snapshot(table, keys):
    gets = [{"Get": {"TableName": table, "Key": numbers(id=key)}} for key in keys]
    return [response["Item"] for response in call("transact_get_items", TransactItems=gets)["Responses"]]


def authentication():
    for code, options in {
        "MissingAuthenticationTokenException": {"config": Config(signature_version=UNSIGNED)},
        "UnrecognizedClientException": {"aws_access_key_id": "other", "aws_secret_access_key": "wrong"},
        "InvalidSignatureException": {"aws_access_key_id": os.environ["AWS_ACCESS_KEY_ID"], "aws_secret_access_key": "wrong"},
    }.items():
        try:
            boto3.client("dynamodb", endpoint_url=ENDPOINTS[0], **options).list_tables()
        except exceptions.ClientError as error:
            assert error.response["Error"]["Code"] == code, error
        else:
            raise AssertionError(f"expected {code}")


def contention():
    def increment(_):
        return int(call("update_item", **add("counter", 0, 1), ReturnValues="ALL_NEW")["Attributes"]["amount"]["N"])

    create("counter")
    with ThreadPoolExecutor(WRITERS) as pool:
        assert sorted(pool.map(increment, range(160))) == list(range(1, 161))


def open_accounts():
    create("bank", AttributeDefinitions=definitions("id", "amount"), GlobalSecondaryIndexes=[BY_AMOUNT])
    for key in ACCOUNTS:
        call("put_item", TableName="bank", Item=numbers(id=key, amount=0) | {"padding": {"S": "x" * 700}})


def transfers():
    def balances():
        return [int(item["amount"]["N"]) for item in snapshot("bank", ACCOUNTS)]

    def transfer(amount):
        if arguments.kill and amount == 20:
            os.kill(arguments.kill, signal.SIGKILL)
        changes = list(zip(random.sample(ACCOUNTS, 2), (-amount, amount)))
        updates = [{"Update": add("bank", *change)} for change in changes]
        call("transact_write_items", TransactItems=updates, ClientRequestToken=str(uuid.uuid4()))
        assert sum(balances()) == 0
        return changes

    expected = balances()
    with ThreadPoolExecutor(6) as pool:
        for key, amount in itertools.chain.from_iterable(pool.map(transfer, range(1, 61 if arguments.kill else 25))):
            expected[key] += amount
    assert balances() == expected
    assert scan("bank", IndexName="by-amount") == scan("bank", ConsistentRead=True)


def backfill():
    """An index and a TTL are added under writes. The items with odd keys have expired."""

    def statuses():
        index = call("describe_table", TableName="events")["Table"]["GlobalSecondaryIndexes"][0]
        ttl = call("describe_time_to_live", TableName="events")["TimeToLiveDescription"]
        return index["IndexStatus"], ttl["TimeToLiveStatus"]

    create("events")
    for key in range(300):
        expires = int(time.time()) + (-3600 if key % 2 else 3600)
        call("put_item", TableName="events", Item=numbers(id=key, amount=key, expires=expires))
    call("update_table", TableName="events", AttributeDefinitions=definitions("amount"), GlobalSecondaryIndexUpdates=[{"Create": BY_AMOUNT}])
    call("update_time_to_live", TableName="events", TimeToLiveSpecification={"AttributeName": "expires", "Enabled": True})
    while statuses() != ("ACTIVE", "ENABLED"):
        call("update_item", **add("events", random.randrange(0, 300, 4), 1))
    while max(len(scan("events")), len(scan("events", IndexName="by-amount"))) > 150:
        time.sleep(0.1)
    assert scan("events", IndexName="by-amount") == scan("events")
    assert [int(item["id"]["N"]) for item in scan("events")] == list(range(0, 300, 2))


def largest_requests():
    create("blobs")
    for count, size in ((100, 41_000), (10, 409_000)):
        items = [numbers(id=key) | {"data": {"B": random.randbytes(size)}} for key in range(count)]
        call("transact_write_items", TransactItems=[{"Put": {"TableName": "blobs", "Item": item}} for item in items])
        assert snapshot("blobs", range(count)) == items
    items = [numbers(id=key) | {"data": {"B": random.randbytes(409_000)}} for key in range(25)]
    response = call("batch_write_item", RequestItems={"blobs": [{"PutRequest": {"Item": item}} for item in items]})
    assert not response["UnprocessedItems"]
    assert scan("blobs")[:25] == items


def most_indexes():
    """Each 4 MB transaction moves all of its items in 25 indexes that project everything."""
    by_id = {"AttributeName": "id", "KeyType": "HASH"}
    local = BY_AMOUNT | {"KeySchema": [by_id, {"AttributeName": "amount", "KeyType": "RANGE"}]}
    create(
        "indexed",
        KeySchema=[by_id, {"AttributeName": "part", "KeyType": "RANGE"}],
        AttributeDefinitions=definitions("id", "part", "amount"),
        GlobalSecondaryIndexes=[BY_AMOUNT | {"IndexName": f"global-{n}"} for n in range(20)],
        LocalSecondaryIndexes=[local | {"IndexName": f"local-{n}"} for n in range(5)],
    )
    for amount in (1, 2):
        items = [numbers(id=key, part=0, amount=amount) | {"data": {"B": random.randbytes(41_000)}} for key in range(100)]
        call("transact_write_items", TransactItems=[{"Put": {"TableName": "indexed", "Item": item}} for item in items])
        for index in ("global-0", "global-19", "local-4"):
            assert scan("indexed", IndexName=index) == items


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("scenarios", nargs="+")
parser.add_argument("--kill", type=int, help="the process ID of a member to kill during the transfers")
arguments = parser.parse_args()
for scenario in arguments.scenarios:
    globals()[scenario]()
