// Adds numbers to a set through the Sentinels on the given hosts, and prints the acknowledged ones.
const Redis = require("ioredis");
const { setTimeout: sleep } = require("node:timers/promises");

const sentinels = process.argv.slice(2).map((host) => ({ host, port: 26379 }));
const client = new Redis({ sentinels, name: "mymaster", db: 2, failoverDetector: true, sentinelCommandTimeout: 1000 });
client.on("error", (error) => console.error(`ioredis: ${error}`));

(async () => {
  for (let number = 0; ; number++) {
    try {
      await client.sadd("ioredis", number);
      console.log(String(number));
    } catch (error) {
      console.error(`ioredis: ${error}`);
    }
    await sleep(20);
  }
})();
