// Uses a table through the document client of the AWS SDK for JavaScript.
const assert = require("node:assert/strict");
const { DynamoDB, TransactionCanceledException, waitUntilTableExists } = require("@aws-sdk/client-dynamodb");
const { DynamoDBDocument, paginateScan } = require("@aws-sdk/lib-dynamodb");

async function main() {
  const client = new DynamoDB({ endpoint: process.env.AWS_ENDPOINT_URL });
  const [documents, TableName] = [DynamoDBDocument.from(client), "carts"];
  await client.createTable({
    TableName,
    BillingMode: "PAY_PER_REQUEST",
    KeySchema: [{ AttributeName: "id", KeyType: "HASH" }],
    AttributeDefinitions: [{ AttributeName: "id", AttributeType: "N" }],
  });
  await waitUntilTableExists({ client, maxWaitTime: 60 }, { TableName });

  const Item = { id: 0, big: 10n ** 37n + 1n, bytes: Uint8Array.of(0, 255), tags: new Set(["é"]), lines: [{ gift: true }, null, -1.5] };
  await documents.put({ TableName, Item });
  assert.deepEqual((await documents.get({ TableName, Key: { id: 0 }, ConsistentRead: true })).Item, Item);

  const insert = (...ids) =>
    documents.transactWrite({
      TransactItems: ids.map((id) => ({ Put: { TableName, Item: { id }, ConditionExpression: "attribute_not_exists(id)" } })),
    });
  await insert(1, 2, 3, 4);
  const error = await insert(5, 4).catch((error) => error);
  assert(error instanceof TransactionCanceledException);
  assert.deepEqual(error.CancellationReasons.map((reason) => reason.Code), ["None", "ConditionalCheckFailed"]);

  const ids = [];
  for await (const page of paginateScan({ client: documents, pageSize: 2 }, { TableName })) {
    ids.push(...page.Items.map((item) => item.id));
  }
  assert.deepEqual(ids.sort(), [0, 1, 2, 3, 4]);
  await client.deleteTable({ TableName });
  await assert.rejects(client.describeTable({ TableName }), { name: "ResourceNotFoundException" });
}

main();
