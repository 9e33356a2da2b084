// Tests the report of `quorate lab check` in headless Chromium. `.ci/browser` runs it.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";

import puppeteer from "puppeteer-core";

const OPERATIONS = Number(process.env.OPERATIONS ?? 2000);
const KEY = "</script><img src=x>";
const VALUE = "<b>&amp;<!--";

/** Writes, one per millisecond, and in their middle a stale read of markup. */
function history() {
  const lines = Array.from({ length: OPERATIONS }, (_, i) => ({
    process: i % 10,
    node: `n${i % 3}`,
    f: "write",
    key: `k${i % 1000}`,
    value: i,
    invoked: i * 1000,
    returned: i * 1000 + 900,
    outcome: "ok",
  }));
  const [first, second, read] = lines.slice(OPERATIONS / 2);
  Object.assign(first, { key: KEY, value: VALUE });
  Object.assign(second, { key: KEY });
  Object.assign(read, { key: KEY, node: VALUE, f: "read", value: null, result: VALUE });
  lines.push({ fault: KEY, nodes: [VALUE], started: 400_000, ended: 800_000, effect: VALUE });
  return lines.map((line) => `${JSON.stringify(line)}\n`).join("");
}

function writeReport(folder) {
  writeFileSync(join(folder, "history.jsonl"), history());
  const command = ["lab", "check", "history.jsonl", "--out", "."];
  const check = spawnSync("quorate", command, { cwd: folder, encoding: "utf8" });
  assert.equal(check.status, 1, check.error ?? check.stdout + check.stderr);
  return pathToFileURL(join(folder, "report.html")).href;
}

test("the report", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "quorate-report-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const url = writeReport(folder);
  const browser = await puppeteer.launch({
    executablePath: process.env.CHROMIUM,
    // Chromium has no sandbox for root. The test needs no network, so no name resolves.
    args: ["--no-sandbox", "--disable-gpu", "--host-resolver-rules=MAP * ~NOTFOUND"],
    defaultViewport: { width: 1200, height: 800 },
    pipe: true,
    timeout: 120_000,
  });
  t.after(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(120_000);
  const [errors, requests] = [[], []];
  page.on("pageerror", (error) => errors.push(error));
  page.on("console", (message) => message.type() === "error" && errors.push(message.text()));
  page.on("request", (request) => requests.push(request.url()));

  const text = (selector) => page.$eval(selector, (it) => it.textContent);
  const pixels = () => page.$eval("canvas", (it) => it.toDataURL());
  /** Waits until the timeline's visible count and period, in seconds, satisfy the condition. */
  async function view(holds) {
    const deadline = Date.now() + 120_000;
    for (;;) {
      await page.evaluate(() => new Promise(requestAnimationFrame));
      const status = (await text("#status")).replaceAll(",", "");
      const [count, , from, to] = (status.match(/\d[\d.]*/g) ?? []).map(Number);
      if (holds({ count, from, to })) return { count, from, to };
      assert.ok(errors.length === 0 && Date.now() < deadline, `${status} ${errors}`);
    }
  }
  const showsAll = ({ count }) => count === OPERATIONS;
  await page.goto(url);
  await view(showsAll);

  await t.test("shows the verdict, the charts and the command", async () => {
    assert.match(await text("h1"), /^invalid/);
    assert.match(await text("#command"), /lab check .*history\.jsonl/);
    assert.equal((await page.$$("#charts svg")).length, 2);
  });

  await t.test("zooms and pans", async () => {
    const whole = await pixels();
    await page.hover("canvas");
    await page.mouse.wheel({ deltaY: -400 });
    const zoomed = await view(({ count }) => count < OPERATIONS / 2);
    assert.notEqual(await pixels(), whole);
    await page.mouse.down();
    await page.mouse.move(300, 400);
    await page.mouse.up();
    await view(({ from, to }) => from > zoomed.from && to > zoomed.to);
    await page.click("#zoom-in");
    await view(({ count }) => count < zoomed.count * 0.6);
    await page.click("#faults a");
    await view(({ from, to }) => from === 0.3 && to === 0.9);
    await page.click("#reset");
    await view(showsAll);
  });

  await t.test("filters, and jumps to the anomaly", async () => {
    await page.type("#filter", "<b");
    await view(({ count }) => count === 2);
    await page.click("#anomaly a");
    await view(({ from, to }) => to - from < 0.01);
    assert.ok((await page.$$("#operations .marked")).length >= 2);
  });

  await t.test("keeps keys and values as text, and loads nothing", async () => {
    for (const selector of [".witness .label", "#anomaly p", "#faults", "#operations"]) {
      const shown = await text(selector);
      assert.ok(shown.includes(KEY) && shown.includes(VALUE), `${selector}: ${shown}`);
    }
    assert.equal(await page.$("img, b"), null);
    assert.deepEqual(errors, []);
    assert.deepEqual(requests.filter((it) => !it.startsWith("data:")), [url]);
  });
});
