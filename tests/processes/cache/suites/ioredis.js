// Exercises ioredis against one member or a cluster: node ioredis.js HOST PORT standalone|cluster

const assert = require("node:assert/strict");
const Redis = require("ioredis");

const [host, port, mode] = process.argv.slice(2);
const isCluster = mode === "cluster";
const options = { connectTimeout: 5000, maxRetriesPerRequest: 3 };

function connect() {
  const node = { host, port: Number(port) };
  return isCluster ? new Redis.Cluster([node], { redisOptions: options }) : new Redis({ ...node, ...options });
}

const steps = {
  async "strings and their expiry"(redis) {
    assert.equal(await redis.set("a", "1", "EX", 60), "OK");
    assert.equal(await redis.get("a"), "1");
    assert.equal(await redis.set("a", "2", "NX"), null);
    assert.equal(await redis.incrby("a", 41), 42);
    const ttl = await redis.pttl("a");
    assert.ok(ttl > 0 && ttl <= 60000);
    assert.equal(await redis.getdel("a"), "42");
    assert.equal(await redis.get("a"), null);
    const bytes = Buffer.from([0, 13, 10, 255]);
    await redis.set("bytes", bytes);
    assert.deepEqual(await redis.getBuffer("bytes"), bytes);
  },

  async "hashes"(redis) {
    await redis.del("session");
    assert.equal(await redis.hset("session", { user: "ada", visits: 1 }), 2);
    assert.equal(await redis.hincrby("session", "visits", 2), 3);
    assert.deepEqual(await redis.hgetall("session"), { user: "ada", visits: "3" });
    assert.deepEqual(await redis.hmget("session", "user", "none"), ["ada", null]);
  },

  async "many keys, each where it belongs"(redis) {
    const keys = Array.from({ length: 500 }, (_, number) => `key-${number}`);
    await Promise.all(keys.map((key) => redis.set(key, key)));
    const found = await Promise.all(keys.map((key) => redis.get(key)));
    assert.deepEqual(found, keys);
  },

  async "pipelines and transactions"(redis) {
    const replies = await redis.pipeline().set("{t}a", "1").incr("{t}a").get("{t}a").exec();
    assert.deepEqual(replies, [[null, "OK"], [null, 2], [null, "2"]]);
    const results = await redis.multi().set("{t}b", "x").get("{t}b").exec();
    assert.deepEqual(results, [[null, "OK"], [null, "x"]]);
  },

  async "errors in Redis' words"(redis) {
    await redis.set("text", "x");
    await assert.rejects(redis.incr("text"), /^ReplyError: ERR value is not an integer or out of range$/);
    await assert.rejects(redis.hget("text", "f"), /^ReplyError: WRONGTYPE Operation against a key/);
    await assert.rejects(redis.call("NOSUCH", "text"), /unknown command/i);
  },

  async "a walk over all keys"(redis) {
    const nodes = isCluster ? redis.nodes("master") : [redis];
    const seen = new Set();
    for (const node of nodes) {
      for await (const keys of node.scanStream({ match: "key-*", count: 100 })) {
        keys.forEach((key) => seen.add(key));
      }
    }
    assert.equal(seen.size, 500);
  },
};

async function main() {
  const redis = connect();
  for (const [name, step] of Object.entries(steps)) {
    try {
      await step(redis);
      console.log(`passed ${name}`);
    } catch (error) {
      console.error(error);
      console.log(`failed ${name}`);
    }
  }
  await redis.quit();
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
