// Uses rate-limiter-flexible, redlock, and node-redis with client-side caching.
const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");
const { RateLimiterRedis } = require("rate-limiter-flexible");
const { BasicClientSideCache, createClient } = require("redis");
const Redlock = require("redlock");

const url = `redis://${process.env.HOST}:${process.env.PORT}`;

async function successes(times, attempt) {
  const results = await Promise.allSettled(Array.from({ length: times }, attempt));
  return results.filter((result) => result.status === "fulfilled").map((result) => result.value);
}

async function main() {
  const client = new Redis(url);
  const limiter = new RateLimiterRedis({ storeClient: client, points: 5, duration: 600 });
  console.log("rate-limiter-flexible:", (await successes(50, () => limiter.consume("user"))).length);

  const redlock = new Redlock([client], { retryCount: 0 });
  const locks = await successes(10, () => redlock.lock("resource", 60000));
  await (await locks[0].extend(60000)).unlock();
  console.log("redlock:", locks.length, await client.exists("resource"));

  const cache = new BasicClientSideCache();
  const reader = await createClient({ url, RESP: 3, clientSideCache: cache }).connect();
  await client.set("cached", "old");
  console.log("node-redis:", await reader.get("cached"), await reader.get("cached"), cache.stats().hitCount);
  await client.set("cached", "new");
  while ((await reader.get("cached")) === "old") await sleep(10);
  console.log("node-redis invalidated:", await reader.get("cached"));
  reader.destroy();
  client.disconnect();
}

main();
