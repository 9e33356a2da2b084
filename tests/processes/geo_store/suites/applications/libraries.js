// Runs JavaScript libraries against the Redis servers in the arguments, which share their data.
const Redis = require("ioredis");
const { createClient } = require("redis");
const { createKeyv } = require("@keyv/redis");
const { RateLimiterRedis } = require("rate-limiter-flexible");

const urls = process.argv.slice(2).map((address) => `redis://${address}/2`);

async function main() {
  const clients = urls.map((url) => new Redis(url));
  console.log(await clients[0].multi().set("a", 1).incr("a").hset("b", "f", 1).incr("a").exec());
  const nodeRedis = await createClient({ url: urls.at(-1) }).connect();
  console.log(await nodeRedis.multi().get("a").zAdd("c", { score: 1.5, value: "x" }).zScore("c", "x").exec());

  const keyv = createKeyv(urls.at(-1), { namespace: "keyv", throwOnErrors: true });
  await keyv.setMany(["x", "y", "z"].map((key) => ({ key, value: { key }, ttl: 60000 })));
  console.log(await keyv.hasMany(["x", "w"]), await keyv.deleteMany(["x", "y"]), await keyv.getMany(["x", "z"]));
  await keyv.clear();
  console.log(await keyv.has("z"));

  const limiters = clients.map((storeClient) => new RateLimiterRedis({ storeClient, points: 30, duration: 600 }));
  const attempts = Array.from({ length: 100 }, (_, at) => limiters[at % urls.length].consume("user"));
  const allowed = (await Promise.allSettled(attempts)).filter((it) => it.status === "fulfilled");
  console.log(allowed.length, (await limiters[0].get("user")).consumedPoints, await clients[0].flushdb());
}

main().then(() => process.exit());
