// Measures how long the views take with 10,000 partitions and 100,000 jobs, from the navigation to the loaded page.
// Run it with `.ci/browser console/browser/kinds.bench.js`.

import assert from "node:assert/strict";
import { test } from "node:test";

import { startBrowser, startUp, until } from "./harness.js";

const [PARTITIONS, ARRAYS, JOBS_PER_ARRAY, LOADS] = [10_000, 10, 10_000, 5];
const table = (label) => `table[aria-label="${label}"]`;

/** Prints the median times of each page, and checks that it has an element. */
async function measure(t, page, pages) {
  for (const [name, url, selector] of pages) {
    const samples = [];
    for (let load = 0; load < LOADS; load++) {
      await page.goto("about:blank");
      await page.goto(url);
      samples.push(await page.evaluate(() => performance.getEntriesByType("navigation")[0].toJSON()));
      assert.ok(await page.$(selector), await page.text());
    }
    const median = (time) => Math.round(samples.map(time).sort((a, b) => a - b)[LOADS >> 1]);
    t.diagnostic(`${name}: loaded in ${median((it) => it.loadEventStart)} ms, of which the console took ${median((it) => it.responseEnd - it.requestStart)} ms`);
  }
}

test("CommitLog", async (t) => {
  const spec = "{brokers: 3, limits: {partitionsPerBroker: 4000}, auth: {anonymous: true}, tls: {clients: Plaintext}}";
  const up = await startUp(t, [`{apiVersion: quorate.dev/v1alpha1, kind: CommitLog, metadata: {name: demo}, spec: ${spec}}`]);
  const host = (await up.quorate(["get", "pod", "demo-clg-0", "-o", "jsonpath={.status.podIP}"])).trim();
  async function post(path, body) {
    const request = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
    const response = await fetch(`http://${host}:7070${path}`, request);
    const text = await response.text();
    assert.ok(response.ok || response.status === 409, text);
    return text;
  }
  // With one replica, no broker knows all offsets, which is the console's worst case.
  await until(() => post("/topics", { name: "large", partitions: PARTITIONS, replicas: 1 }), "the topic");
  for (let partition = PARTITIONS - 20; partition < PARTITIONS; partition++) {
    await until(() => post("/topics/large/records", { partition, records: Array(100).fill({ value: "x".repeat(100) }) }), "a write");
  }
  await until(() => post("/groups/readers/poll", { topics: ["large"] }), "a consumer");
  const link = (tab) => up.link("commitlogs", "demo", tab);
  await measure(t, await startBrowser(t), [
    ["topics", link("topics"), table("Topics")],
    ["last page of partitions", link("topics?topic=large&page=200"), table("Partitions")],
    ["records of all partitions", link("records?topic=large"), table("Records")],
    ["groups", link("groups"), table("Consumer groups")],
    ["lag of a group", link("groups?group=readers"), table("Lag")],
  ]);
});

test("JobQueue", async (t) => {
  const spec = "{replicas: 1, workerPools: [{name: worker, minReplicas: 1}]}";
  const up = await startUp(t, [`{apiVersion: quorate.dev/v1alpha1, kind: JobQueue, metadata: {name: demo}, spec: ${spec}}`]);
  let workflow;
  for (let array = 0; array < ARRAYS; array++) {
    workflow = Number(await up.quorate(["jobs", "submit", "--detach", "--array", `1-${JOBS_PER_ARRAY}`, "--", "sleep", "3600"]));
  }
  const link = (tab) => up.link("jobqueues", "demo", tab);
  const page = await startBrowser(t);
  await page.goto(link("tenants"));
  t.diagnostic(`tenants: ${await page.rows("Tenants")}`);
  await measure(t, page, [
    ["the runbooks, for comparison", `${up.url}runbooks`, ".runbooks"],
    ["tenants", link("tenants"), table("Tenants")],
    ["newest jobs", link("jobs"), table("Jobs")],
    ["running jobs, which are the oldest", link("jobs?state=Running"), table("Jobs")],
    ["a job with its explanation", link(`jobs?job=${workflow + JOBS_PER_ARRAY - 1}`), ".facts"],
    ["a workflow", link(`workflows?workflow=${workflow}`), table("Tasks")],
  ]);
});
