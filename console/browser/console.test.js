// Tests the pages that every kind has, on a RaftCluster under `quorate up`. `.ci/browser` runs it.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, mkdirSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";

import { startBrowser, startConsole, startUp, until } from "./harness.js";

const PASSWORD = "correct-horse-battery";
const MARKUP = "</pre><img src=x><b>&amp;";
const MANIFESTS = [
  `{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {password: ${PASSWORD}}}`,
  `{apiVersion: quorate.dev/v1alpha1, kind: RaftCluster, metadata: {name: demo}, spec: {
    members: 3, auth: {secretName: login}, backup: {volume: {claimName: backups}},
    podOverrides: {metadata: {annotations: {note: ${PASSWORD}}}},
    rollout: {steps: [{members: 1, pause: true}]}}}`,
];
const paused = (name) => `{apiVersion: quorate.dev/v1alpha1, kind: RaftCluster, metadata: {name: ${name}}, spec: {paused: true}}`;

/** Unlike `fetch`, it can set `Host` and `Origin`. */
async function send(url, { body, ...options } = {}) {
  const [response] = await once(request(url, options).end(body), "response");
  return { status: response.statusCode, headers: response.headers, text: (await response.toArray()).join("") };
}

async function freePort() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}

test("the console of `quorate up`", async (t) => {
  const prometheus = spawnSync("prometheus", ["--version"]).error ? null : `127.0.0.1:${await freePort()}`;
  assert.ok(prometheus || !process.env.CI, "prometheus is not on PATH");
  const args = prometheus ? [`--observe=${prometheus}`] : [];
  const [up, page] = await Promise.all([startUp(t, MANIFESTS, { args }), startBrowser(t)]);
  const link = (tab) => up.link("raftclusters", "demo", tab);
  const resource = async () => JSON.parse(await up.quorate(["get", "raftcluster/demo", "-o", "json"]));
  const focused = () => page.evaluate(() => document.activeElement.ariaLabel ?? document.activeElement.textContent);
  const closed = () => page.waitForSelector("dialog:not([open])");
  /** The reason and the message of each event, newest first. */
  async function events() {
    const { items } = JSON.parse(await up.quorate(["get", "events", "-o", "json"]));
    const version = (it) => Number(it.metadata.resourceVersion);
    return items.sort((a, b) => version(b) - version(a)).map((it) => `${it.type} ${it.reason}: ${it.message}`);
  }
  const reported = (pattern) => until(async () => (await events()).some((it) => pattern.test(it)), `the event ${pattern}`);
  async function tabTo(label) {
    for (let presses = 0; (await focused()) !== label; presses++) {
      assert.ok(presses < 60, `Tab never reaches ${label}`);
      await page.keyboard.press("Tab");
    }
  }

  await t.test("shows three members, and the election after a button kills the leader", async () => {
    await page.goto(up.url);
    await page.shows("3 of 3", "#ready");
    await page.shows(/demo-rcl-\d/, "#leader");
    await page.check("overview");
    const [leader, term] = [await page.text("#leader"), Number(await page.text("#term"))];
    const blamed = new Set();
    await page.evaluate(() => (window.wasNotReloaded = true));
    await page.press(`Kill ${leader}`);
    await page.shows("Its role is Leader", "dialog");
    await page.check("kill-plan");
    await page.select("dialog select", "600");
    await page.press(`Kill ${leader}`, "dialog");
    await page.shows(new RegExp(`^(?!${leader})demo-rcl`), "#leader");
    await page.shows("2 of 3", "#ready");
    assert.ok(Number(await page.text("#term")) > term);
    const leaders = (await page.rows("Members")).filter(([, , role]) => role === "Leader");
    assert.ok(leaders.length === 1 && leaders[0][0] !== leader, String(leaders));
    await page.check("election");
    await reported(new RegExp(`^Normal LeaderElected: ${leaders[0][0]} is the leader in term`));
    await page.press("End this fault");
    await until(async () => {
      const health = await page.text("#health");
      blamed.add(health);
      return health.startsWith("Healthy");
    }, "the member's return");
    assert.doesNotMatch([...blamed].join(), /CrashLoopBackOff/);
    assert.doesNotMatch((await events()).join("\n"), /QuorumLost/);
    await page.shows("3 of 3", "#ready");
    assert.ok(await page.evaluate(() => window.wasNotReloaded));
  });

  await t.test("says that the quorum is lost while both followers are paused", async () => {
    const followers = (await page.rows("Members")).filter(([, , role]) => role !== "Leader");
    for (const [member] of followers) {
      await page.press(`Pause ${member}`);
      await page.locator("dialog select").fill("600");
      await page.press(`Pause ${member}`, "dialog");
      await page.shows(`${member} was paused`);
    }
    await page.shows("No quorum: 1 of 3 voters respond");
    await page.shows("QuorumLost", "table[aria-label=Events]");
    for (const left of [1, 0]) {
      await page.press("End this fault");
      await until(async () => (await page.$$(".fault")).length === left, "the end of a fault");
    }
    await page.shows("3 of 3", "#ready");
    await reported(/so the group has a quorum again$/);
    await page.shows("Healthy:", "#health");
  });

  await t.test("backs up by keyboard alone", async () => {
    await page.goto(link("backups"));
    await tabTo("Back up RaftCluster demo");
    await page.keyboard.press("Enter");
    await page.shows("the volume backups", "dialog");
    await page.keyboard.press("Escape");
    await closed();
    assert.equal(await focused(), "Back up RaftCluster demo");
    assert.equal((await resource()).metadata.annotations?.["quorate.dev/backup"], undefined);
    await page.keyboard.press("Enter");
    await page.shows("the volume backups", "dialog");
    await tabTo("Close");
    await tabTo("Back up RaftCluster demo");
    await page.keyboard.press("Enter");
    await until(async () => (await page.rows("Backups"))[0][1] === "Good", "a backup");
    await page.check("backups");
  });

  await t.test("restarts through a canary, which is aborted, retried and promoted", async () => {
    await page.goto(link("overview"));
    const earlier = await events();
    for (const [action, step, result] of [
      ["Restart", "restarts:", "Paused in step"],
      ["Abort", "restarts:", "was rolled back"],
      ["Retry", "the rollout pauses", "Paused in step"],
      ["Promote", "restarts:", "Healthy:"],
    ]) {
      const label = action === "Restart" ? "Restart RaftCluster demo" : `${action} the rollout of demo`;
      await page.press(label, "main");
      await page.shows(step, "dialog");
      if (action === "Restart") await page.check("restart-plan");
      await page.press(label, "dialog");
      await closed();
      await page.shows(result);
      if (action !== "Restart") continue;
      const canaries = (await page.rows("Members")).filter((cells) => cells[5].endsWith("Canary"));
      assert.deepEqual(canaries.map(([name]) => name), ["demo-rcl-2"]);
      await page.check("rollout");
    }
    const added = (await events()).filter((it) => !earlier.includes(it)).join("\n");
    assert.match(added, /waiting for demo-rcl-2 to restart/);
    assert.doesNotMatch(added, /QuorumLost|has not recovered/);
  });

  await t.test("refuses a plan once the resource has changed, and scales by the next one", async () => {
    await page.press("Scale RaftCluster demo");
    await page.locator("dialog input[name=size]").fill("5");
    await page.press("Show the plan");
    await page.shows("demo-rcl-4 starts", "dialog");
    await page.check("scale-plan");
    await page.type("dialog input[name=size]", "0");
    assert.doesNotMatch(await page.text("dialog"), /demo-rcl-4 starts|Scale demo to/);
    await page.locator("dialog input[name=size]").fill("5");
    await page.press("Show the plan");
    await page.shows("demo-rcl-4 starts", "dialog");
    await up.quorate(["apply", "-f", "-"], { input: MANIFESTS[1].replace("backup: {", "backup: {keep: 3, ") });
    await page.press("Scale demo to 5");
    await page.shows("has changed since this plan was made", "dialog");
    assert.equal((await resource()).spec.members, 3);
    await page.press("Show the new plan");
    await page.press("Scale demo to 5");
    await page.shows("of 5", "#ready");
  });

  await t.test("keeps logs as text, masks Secrets, and keeps input and focus during updates", async () => {
    await page.goto(link("logs?pod=demo-rcl-0"));
    await page.type("input[name=q]", "planted");
    const log = (text) => appendFileSync(join(up.env.QUORATE_STATE_DIR, "logs/default/demo-rcl-0.log"), text);
    log(`${"filler\n".repeat(100)}planted ${MARKUP} ${PASSWORD}\n`);
    await page.shows(`planted ${MARKUP} REDACTED`);
    assert.equal(await page.$("main :is(img, b)"), null);
    assert.equal(await page.evaluate(() => document.activeElement.value), "planted");
    await page.check("logs");

    await page.$eval(".log pre", (it) => it.scrollTo(0, 0));
    const read = await page.text(".log pre");
    log(`${"filler\n".repeat(300)}newest\n`);
    await page.refreshed();
    assert.equal(await page.text(".log pre"), read, "a log that is scrolled up stays");
    await page.$eval(".log pre", (it) => it.scrollTo(0, it.scrollHeight));
    await page.shows("newest", ".log pre");
    await page.goto(link("logs?pod=demo-rcl-0&q=PLANTED"));
    assert.equal(await page.text(".log pre"), `planted ${MARKUP} REDACTED\n`);
    await page.goto(link(`logs?pod=demo-rcl-0&q=${PASSWORD.slice(0, 9)}`));
    await page.shows("No match in the last 5,000 lines.");
    for (const tab of ["events", "spec"]) {
      await page.goto(link(tab));
      await page.check(tab);
    }
    await page.shows("note: REDACTED");
    for (const url of [link("spec"), link("overview"), link("action?do=restart"), up.link("secrets", "login", "spec")]) {
      const { text } = await send(url);
      assert.ok(!text.includes(PASSWORD) && !text.includes(btoa(PASSWORD)), url);
    }
  });

  await t.test("refuses a request without the token, for another host or from another origin", async () => {
    const { origin } = new URL(up.url);
    const status = async (url, options) => (await send(url, options)).status;
    const post = (headers, body = "do=restart") => status(link("action"), { method: "POST", headers, body });
    const { generation } = (await resource()).metadata;
    assert.equal(await status(`${origin}/resources`), 401);
    assert.equal(await status(link("spec"), { headers: { host: "console.test" } }), 403);
    assert.equal(await post({ origin: "http://127.0.0.1:1" }), 403);
    assert.equal(await post({}), 403);
    assert.equal(await post({ origin }), 422, "an action without a plan");
    assert.equal((await resource()).metadata.generation, generation);
    const { headers } = await send(link("spec"));
    assert.match(headers["content-security-policy"], /^default-src 'none'; script-src 'self'; style-src 'self';/);
    assert.equal(headers["set-cookie"], undefined);
  });

  await t.test("plots the SLOs, also at the address of --observe", { skip: !prometheus }, async () => {
    for (const [name, url] of [["slos", link("objectives")], ["observe", `http://${prometheus}/user/#RaftCluster/default/demo`]]) {
      await page.goto(url);
      await page.waitForSelector("#dashboard .plot path");
      assert.doesNotMatch(await page.text("#dashboard"), /Error:/);
      await page.check(name);
    }
    await page.goto(`http://${prometheus}/user/runbooks/QuorateNoLeader.html`);
    await page.shows("QuorateNoLeader", "h1");
  });

  await t.test("has the runbooks, and opens a lab report outside its origin", async () => {
    await page.goto(`${up.url}runbooks`);
    await page.check("runbooks");
    await page.follow("QuorateNoLeader");
    await page.check("runbook");
    const write = { process: 0, f: "write", key: "k", value: 1, invoked: 1, returned: 2, outcome: "ok" };
    writeFileSync(join(up.folder, "history.jsonl"), `${JSON.stringify(write)}\n`);
    mkdirSync(join(up.folder, "lab-runs"));
    await up.quorate(["lab", "check", "history.jsonl", "--out", "lab-runs/one"]);
    await page.follow("Lab reports");
    assert.deepEqual((await page.rows("Lab reports"))[0].slice(0, 2), ["one", "valid"]);
    await page.check("reports");
    const report = await page.$eval("td a", (it) => it.href);
    await page.goto(report);
    await page.shows(/\d/, "#status");
    assert.equal(await page.evaluate(() => window.origin), "null");
    assert.ok(!report.startsWith(up.url));
    assert.equal((await send(report.replace(/one$/, "resources"))).status, 404);
    assert.equal((await send(report.replace(/one$/, "..%2Flab-runs%2Fone"))).status, 404);
  });
});

test("the list of resources", async (t) => {
  const manifests = Array.from({ length: 51 }, (_, index) => paused(`idle-${index + 10}`));
  const [up, page] = await Promise.all([startUp(t, manifests, { wait: false }), startBrowser(t)]);

  await t.test("is paged and filtered, and shows a new resource", async () => {
    await page.goto(up.url);
    await page.shows("1–50 of 51");
    await page.follow("Next");
    await up.quorate(["apply", "-f", "-"], { input: paused("new") });
    await page.shows("51–52 of 52");
    await page.type("input[name=q]", "idle-1");
    await page.follow("Filter");
    assert.equal((await page.rows("Resources")).length, 10);
    await page.check("resources");
    await page.goBack();
    await page.shows("51–52 of 52");
    assert.equal(await page.$eval("input[name=q]", (it) => it.value), "");
  });

  await t.test("shows a lost connection, and heals when `up` returns", async () => {
    const separate = await startConsole(t, [], { env: up.env });
    for (const [url, name, cause] of [[up.url, "new-a", "the console does not respond"], [separate.url, "new-b", "no `quorate up` runs"]]) {
      await page.goto(`${url}resources?q=new`);
      await page.shows("new", "table");
      await up.stop();
      await page.shows(cause, "#connection");
      await page.shows("new", "table");
      if (url === up.url) await page.check("lost");
      await up.start();
      await up.quorate(["apply", "-f", "-"], { input: paused(name) });
      await page.shows(name, "table");
      assert.equal(await page.text("#connection"), "");
    }
  });
});
