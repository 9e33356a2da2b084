// Creates and browses a table with dynamodb-admin, and runs a single-table design in it with ElectroDB.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const { DynamoDBClient } = require("@aws-sdk/client-dynamodb");
const { createServer } = require("dynamodb-admin");
const { Entity, Service } = require("electrodb");

const endpoint = process.env.AWS_ENDPOINT_URL;

async function useElectroDb() {
  const config = { table: "tracker", client: new DynamoDBClient({ endpoint }) };
  const key = (field, ...composite) => ({ field, composite });
  const text = { type: "string" };
  const entity = (name) => new Entity({
    model: { service: "tracker", entity: name, version: "1" },
    attributes: { project: text, id: text, owner: text, count: { type: "number" }, tags: { type: "set", items: "string" } },
    indexes: {
      byProject: { collection: "work", pk: key("pk", "project"), sk: key("sk", "id") },
      byOwner: { index: "by-owner", pk: key("gpk", "owner"), sk: key("gsk", "id") },
    },
  }, config);
  const [task, bug] = [entity("task"), entity("bug")];
  const service = new Service({ task, bug }, config);
  const row = (id) => ({ project: "p", id: `t${id}`, owner: "ann", count: id });

  assert.deepEqual((await task.put([...Array(30).keys()].map(row)).go()).unprocessed, []);
  await assert.rejects(task.create(row(1)).go(), /conditional request failed/);
  const patched = await task.patch({ project: "p", id: "t1" }).set({ owner: "bob" }).add({ count: 2, tags: ["a"] })
    .where(({ count }, { eq }) => eq(count, 1)).go({ response: "all_new" });
  assert.deepEqual(patched.data, { ...row(1), owner: "bob", count: 3, tags: ["a"] });
  assert.deepEqual((await task.query.byOwner({ owner: "bob" }).go()).data, [patched.data]);
  const large = task.query.byProject({ project: "p" }).where(({ count }, { gte }) => gte(count, 20));
  assert.equal((await large.go({ limit: 7, pages: "all" })).data.length, 10);
  const move = (id) => service.transaction.write(({ task, bug }) => [
    task.delete({ project: "p", id }).commit(), bug.create(row(2)).commit(),
  ]).go();
  assert.equal((await move("t2")).canceled, false);
  assert.deepEqual((await move("t3")).data.map(({ code }) => code), ["None", "ConditionalCheckFailed"]);
  const { data } = await service.collections.work({ project: "p" }).go();
  assert.deepEqual([data.task.length, data.bug.length], [29, 1]);
}

async function main() {
  const server = createServer({ dynamoDbClient: new DynamoDBClient({ endpoint }) }).listen(0, "127.0.0.1");
  await once(server, "listening");
  async function admin(method, path, body) {
    const request = { method, body: JSON.stringify(body), headers: { "content-type": "application/json" } };
    const response = await fetch(`http://127.0.0.1:${server.address().port}${path}`, request);
    const text = await response.text();
    assert.ok(response.ok, `${method} ${path}: ${text}`);
    return text;
  }
  const keys = (HashAttributeName, RangeAttributeName) => ({
    HashAttributeName, RangeAttributeName, HashAttributeType: "S", RangeAttributeType: "S", ReadCapacityUnits: 3, WriteCapacityUnits: 3,
  });
  await admin("POST", "/create-table", {
    TableDefinition: { TableName: "tracker", ...keys("pk", "sk") },
    SecondaryIndexes: [{ IndexName: "by-owner", IndexType: "global", ...keys("gpk", "gsk") }],
  });
  await useElectroDb();

  assert.match(await admin("GET", "/"), /tracker/);
  assert.match(await admin("GET", "/tables/tracker/meta"), /by-owner/);
  assert.match(await admin("GET", "/tables/tracker/items"), /"bob"/);
  await admin("PUT", "/tables/tracker/add-item", { pk: "a", sk: "b", note: "typed in" });
  assert.match(await admin("GET", "/tables/tracker/items/a,b"), /typed in/);
  await admin("DELETE", "/tables/tracker/all");
  assert.deepEqual(JSON.parse(await admin("GET", "/tables/tracker/items")).Items, []);
  await admin("DELETE", "/tables/tracker");
  assert.doesNotMatch(await admin("GET", "/api/tables"), /tracker/);
  server.close();
}

main();
