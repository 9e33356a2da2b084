// BullMQ on the server at $URL: priorities, delays, retries, flows and events. With the argument `cluster`, on a cluster.
const assert = require("node:assert/strict");
const { FlowProducer, Queue, QueueEvents, Worker } = require("bullmq");
const Redis = require("ioredis");

async function main() {
  const connection =
    process.argv[2] === "cluster" ? new Redis.Cluster([process.env.URL]) : new Redis(process.env.URL, { maxRetriesPerRequest: null });
  const queueName = "{jobs}";
  const queue = new Queue(queueName, { connection });
  const events = new QueueEvents(queueName, { connection, lastEventId: "0" });
  queue.setMaxListeners(0);
  const [started, progress] = [[], []];
  events.on("progress", ({ data }) => progress.push(data));
  const handlers = {
    square: (job) => job.data ** 2,
    ordered: (job) => started.push(job.data),
    sum: async (job) => Object.values(await job.getChildrenValues()).reduce((a, b) => a + b),
    flaky: async (job) => {
      await job.updateProgress(job.attemptsMade);
      if (job.attemptsMade < 2) throw new Error("not yet");
      return "done";
    },
  };
  const finished = async (job) => (await job).waitUntilFinished(events);

  const ordered = await queue.addBulk([3, 1, 2].map((priority) => ({ name: "ordered", data: priority, opts: { priority } })));
  const worker = new Worker(queueName, async (job) => handlers[job.name](job), { connection });
  await Promise.all(ordered.map(finished));
  assert.deepEqual(started, [1, 2, 3]);
  worker.concurrency = 8;
  assert.equal(await finished(queue.add("square", 7, { delay: 200 })), 49);
  assert.equal(await finished(queue.add("flaky", 0, { attempts: 3, backoff: 50 })), "done");
  await assert.rejects(finished(queue.add("flaky", 0)), /not yet/);
  const children = Array.from({ length: 500 }, (_, data) => ({ name: "square", queueName, data }));
  const flow = await new FlowProducer({ connection }).add({ name: "sum", queueName, children });
  assert.equal(await finished(flow.job), 41541750);
  assert.deepEqual(progress, [0, 1, 2, 0]);
  const counts = await queue.getJobCounts("completed", "failed");
  assert.deepEqual(counts, { completed: 506, failed: 1 });
  await worker.close();
  await queue.obliterate();
  assert.equal(await queue.getCompletedCount(), 0);
  console.log("bullmq:", counts);
  process.exit();
}

main();
