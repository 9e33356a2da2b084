"""Creates a table at the endpoint in the first argument, puts items and queries them."""

import sys

import boto3
from boto3.dynamodb.conditions import Key

table = boto3.resource("dynamodb", endpoint_url=sys.argv[1]).create_table(
    TableName="orders",
    BillingMode="PAY_PER_REQUEST",
    KeySchema=[
        {"AttributeName": "customer", "KeyType": "HASH"},
        {"AttributeName": "serial", "KeyType": "RANGE"},
    ],
    AttributeDefinitions=[
        {"AttributeName": "customer", "AttributeType": "S"},
        {"AttributeName": "serial", "AttributeType": "N"},
    ],
)
table.wait_until_exists()
for customer in ("ada", "bob"):
    for serial in (10, 1, 2):
        table.put_item(Item={"customer": customer, "serial": serial, "tags": {"gift"}})
condition = Key("customer").eq("ada") & Key("serial").gt(1)
items = table.query(KeyConditionExpression=condition, ConsistentRead=True)["Items"]
assert items == [{"customer": "ada", "serial": serial, "tags": {"gift"}} for serial in (2, 10)], items
table.delete()
