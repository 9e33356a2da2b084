"""Mutations of DynamoDB requests."""

import json

from http_api import send
from values import mutate_json

KEY = {"p": {"S": "a"}, "s": {"N": "1"}}
ITEM = KEY | {"g": {"B": "YQ=="}, "n": {"N": "1"}, "l": {"L": [{"M": {"x": {"NS": ["1", "2"]}}}]}, "t": {"N": "7000000000"}}
TABLE = {"TableName": "items"}
ONE = {"ExpressionAttributeValues": {":v": {"N": "1"}}}
UPDATE = TABLE | ONE | {"Key": KEY, "UpdateExpression": "SET n = n + :v, l[ 1 ] = if_not_exists(l[ 0 ].x, :v) REMOVE l[ 2 ] ADD m :v"}
CONDITION = {"ConditionExpression": "size(l) >= :v AND (n BETWEEN :v AND :v OR NOT contains(l[ 0 ].x, :v))"}
SELECT = {"Statement": "SELECT n, l[ 0 ] FROM items WHERE p = ? AND s BETWEEN 0 AND 5 ORDER BY s DESC", "Parameters": [{"S": "a"}]}
CHANGE = {"Statement": "UPDATE items SET n = n + 1 SET l[ 0 ] = << 1 , 2 >> WHERE p = 'a' AND s = 1 RETURNING ALL NEW *"}
THROUGHPUT = {"ProvisionedThroughput": {"ReadCapacityUnits": 1, "WriteCapacityUnits": 1}}
INDEX = THROUGHPUT | {"IndexName": "by-g", "KeySchema": [{"AttributeName": "g", "KeyType": "HASH"}], "Projection": {"ProjectionType": "ALL"}}
DEFINITION = TABLE | THROUGHPUT | {
    "AttributeDefinitions": [{"AttributeName": name, "AttributeType": kind} for name, kind in ["pS", "sN", "gB"]],
    "KeySchema": [{"AttributeName": "p", "KeyType": "HASH"}, {"AttributeName": "s", "KeyType": "RANGE"}],
    "GlobalSecondaryIndexes": [INDEX],
    "StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"},
}
VALID = [
    ("CreateTable", DEFINITION),
    ("UpdateTable", TABLE | THROUGHPUT),
    ("UpdateTimeToLive", TABLE | {"TimeToLiveSpecification": {"Enabled": True, "AttributeName": "t"}}),
    ("ListTables", {"Limit": 1, "ExclusiveStartTableName": "abc"}),
    ("PutItem", TABLE | {"Item": ITEM, "ReturnValues": "ALL_OLD", "ReturnConsumedCapacity": "INDEXES"}),
    ("GetItem", TABLE | {"Key": KEY, "ProjectionExpression": "#a, l[ 0 ].x", "ExpressionAttributeNames": {"#a": "n"}}),
    ("UpdateItem", UPDATE | CONDITION | {"ReturnValues": "UPDATED_NEW"}),
    ("UpdateItem", TABLE | {"Key": KEY, "AttributeUpdates": {"n": {"Action": "ADD", "Value": {"N": "1"}}}}),
    ("DeleteItem", TABLE | {"Key": KEY, "Expected": {"n": {"ComparisonOperator": "GT", "AttributeValueList": [{"N": "5"}]}}}),
    ("BatchWriteItem", {"RequestItems": {"items": [{"PutRequest": {"Item": ITEM}}]}}),
    ("BatchGetItem", {"RequestItems": {"items": {"Keys": [KEY]}}}),
    ("TransactWriteItems", {"TransactItems": [{"Update": UPDATE}], "ClientRequestToken": "a"}),
    ("TransactGetItems", {"TransactItems": [{"Get": TABLE | {"Key": KEY}}]}),
    ("Query", TABLE | {"KeyConditionExpression": "p = :p AND s > :v", "ExpressionAttributeValues": {":p": KEY["p"], ":v": {"N": "0"}}}),
    ("Scan", TABLE | {"Segment": 0, "TotalSegments": 1, "Limit": 1, "ExclusiveStartKey": KEY}),
    ("Scan", TABLE | ONE | {"IndexName": "by-g", "FilterExpression": "n IN (:v)"}),
    ("ExecuteStatement", SELECT | {"Limit": 1}),
    ("ExecuteStatement", SELECT | {"NextToken": "YQ=="}),
    ("BatchExecuteStatement", {"Statements": [CHANGE]}),
    ("ExecuteTransaction", {"TransactStatements": [{"Statement": "INSERT INTO items VALUE { 'p' : 'b', 's' : 2 , 'l' : [ 1 ] }"}]}),
]


def call(target, operation, body, service="DynamoDB"):
    headers = {"content-type": "application/x-amz-json-1.0", "x-amz-target": f"{service}_20120810.{operation}"}
    return send(target, "POST", "/", json.dumps(body), headers)


def stream_requests(target):
    """Valid requests for the table's stream, once the table exists."""
    for _ in range(100):
        call(target, "CreateTable", DEFINITION)
        try:
            arn = {"StreamArn": json.loads(call(target, "DescribeTable", TABLE)[1])["Table"]["LatestStreamArn"]}
            shard = json.loads(call(target, "DescribeStream", arn, "DynamoDBStreams")[1])["StreamDescription"]["Shards"][0]
            number = shard["SequenceNumberRange"]["StartingSequenceNumber"]
            start = arn | {"ShardId": shard["ShardId"], "ShardIteratorType": "AFTER_SEQUENCE_NUMBER", "SequenceNumber": number}
            iterator = json.loads(call(target, "GetShardIterator", start, "DynamoDBStreams")[1])["ShardIterator"]
        except (KeyError, IndexError, ValueError):
            continue
        return [
            ("DescribeStream", arn | {"Limit": 1, "ExclusiveStartShardId": shard["ShardId"]}, "DynamoDBStreams"),
            ("ListStreams", TABLE | {"Limit": 1, "ExclusiveStartStreamArn": arn["StreamArn"]}, "DynamoDBStreams"),
            ("GetShardIterator", start, "DynamoDBStreams"),
            ("GetRecords", {"ShardIterator": iterator, "Limit": 1}, "DynamoDBStreams"),
        ]
    raise AssertionError("the table has no stream")


def requests(target, rng):
    valid = VALID + stream_requests(target)
    while True:
        operation, body, *service = rng.choice(valid)
        for _ in range(rng.choice([0, 1, 1, 1, 2])):
            body = mutate_json(body, rng)
        yield (operation, body), call(target, operation, body, *service)[0] == 200
