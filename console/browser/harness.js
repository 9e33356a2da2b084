// The fixtures of the console's tests: a `quorate up`, a `quorate console` and a page in Chromium.

import assert from "node:assert/strict";
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import puppeteer from "puppeteer-core";

/** A shorter one makes a failing test end sooner. */
const DEADLINE_MS = Number(process.env.DEADLINE_MS ?? 120_000);
const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

/** Returns the first truthy result of `condition`. An exception counts as not yet. */
export async function until(condition, what) {
  const deadline = Date.now() + DEADLINE_MS;
  for (let failure = ""; ; await sleep(100)) {
    try {
      const result = await condition();
      if (result) return result;
    } catch (error) {
      failure = `: ${error.message}`;
    }
    assert.ok(Date.now() < deadline, `timed out waiting for ${what}${failure}`);
  }
}

/** The manifest that `quorate example KIND` prints. */
export const example = (kind) => execFileSync("quorate", ["example", kind], { encoding: "utf8" });

/** Runs `quorate`, and returns its standard output. */
export function quorate(args, { input = "", ...options } = {}) {
  return new Promise((resolve, reject) => {
    const done = (error, stdout) => (error ? reject(error) : resolve(stdout));
    const child = execFile("quorate", args, { maxBuffer: 1 << 28, ...options }, done);
    // A command that reads no input may have exited already.
    child.stdin.on("error", () => {}).end(input);
  });
}

/** Starts a command that serves a console, and waits for its URL. */
async function serve(args, options) {
  const child = spawn("quorate", args, { ...options, stdio: ["ignore", "pipe", "pipe"] });
  const exited = once(child, "exit");
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += chunk));
  const printedUrl = () => /console: (http\S+)\n/.exec(output)?.[1];
  await until(() => printedUrl() || child.exitCode !== null, "the console's URL");
  const url = printedUrl();
  assert.ok(url, output);
  return {
    url,
    output: () => output,
    link: (plural, name, tab = "overview", namespace = "default") => `${url}resources/${namespace}/${plural}/${name}/${tab}`,
    /** Two signals make `up` kill its members instead of draining them. */
    async stop() {
      child.kill("SIGINT");
      child.kill("SIGTERM");
      await exited;
    },
  };
}

/** Runs `quorate console` until the test ends. */
export async function startConsole(t, args, options) {
  const server = await serve(["console", ...args], options);
  t.after(server.stop);
  return server;
}

/** Runs the manifests in a new state folder until the test ends, and waits until all are Ready. */
export async function startUp(t, manifests, { args = [], wait = true } = {}) {
  const folder = mkdtempSync(join(tmpdir(), "quorate-console-"));
  const options = { cwd: folder, env: { ...process.env, QUORATE_INSECURE: "false", QUORATE_STATE_DIR: join(folder, "state") } };
  writeFileSync(join(folder, "manifests.yaml"), manifests.join("\n---\n"));
  const up = {
    folder,
    env: options.env,
    quorate: (words, extra) => quorate(words, { ...options, ...extra }),
    start: async (more = []) => Object.assign(up, await serve(["up", ...more, ...args], options)),
  };
  t.after(async () => {
    await up.stop?.();
    rmSync(folder, { recursive: true });
  });
  await up.start(["-f", "manifests.yaml"]);
  if (wait) {
    await until(async () => {
      const { items } = JSON.parse(await up.quorate(["get", "quorate", "-A", "-o", "json"]));
      for (const { metadata, status } of items) {
        const ready = status?.conditions?.find((it) => it.type === "Ready");
        assert.equal(ready?.status, "True", `${metadata.name}: ${ready?.message}`);
      }
      return true;
    }, "Ready resources");
  }
  return up;
}

/** A page of a new Chromium, with the helpers of `extend`. */
export async function startBrowser(t) {
  const browser = await puppeteer.launch({
    executablePath: process.env.CHROMIUM,
    // Chromium has no sandbox for root. The tests need no network, so no name resolves.
    args: ["--no-sandbox", "--disable-gpu", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"],
    defaultViewport: { width: 1280, height: 800 },
    pipe: true,
    timeout: DEADLINE_MS,
  });
  t.after(() => browser.close());
  return extend(await browser.newPage());
}

function extend(page) {
  page.setDefaultTimeout(DEADLINE_MS);
  const problems = [];
  page.on("pageerror", (error) => problems.push(String(error)));
  page.on("console", (message) => {
    // Chromium also logs each response with an error status, and the tests cause those.
    if (message.type() === "error" && !message.text().startsWith("Failed to load resource")) problems.push(message.text());
  });
  page.on("request", (request) => {
    if (new URL(request.url()).hostname !== "127.0.0.1") problems.push(`a request to ${request.url()}`);
  });
  const text = (selector = "main") => page.$eval(selector, (it) => it.textContent);

  /** Clicks the first link or button with this text or label. */
  async function press(label, within = "body") {
    const find = (label, within) => [...document.querySelectorAll(`${within} :is(a[href], button)`)]
      .find((it) => it.textContent.trim() === label || it.ariaLabel === label);
    await until(async () => {
      await (await page.evaluateHandle(find, label, within)).click();
      return true;
    }, `a link or button "${label}"`);
  }

  return Object.assign(page, {
    text,
    press,
    shows: (expected, selector) => until(async () => {
      const shown = await text(selector);
      assert.ok(expected instanceof RegExp ? expected.test(shown) : shown.includes(expected), shown);
      return true;
    }, `"${expected}"`),
    rows: (label) => page.$$eval(`table[aria-label="${label}"] tbody tr`, (rows) =>
      rows.map((row) => [...row.cells].map((cell) => cell.textContent.trim()))),
    /** Waits until the page shows a response that was requested after this call. */
    async refreshed() {
      // The second request follows the first one's update.
      for (let requests = 0; requests < 2; requests++) await page.waitForRequest(page.url());
    },
    follow: (label) => Promise.all([page.waitForNavigation(), press(label)]),
    /** Checks the page in both colour schemes, and saves screenshots if SCREENSHOTS names a folder. */
    async check(name, { errors = false } = {}) {
      if (!errors) assert.deepEqual(await page.$$eval(".error", (all) => all.map((it) => it.textContent)), []);
      if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(AXE);
      // The scheme changes only colours, so the other rules run once.
      for (const [value, options] of [["dark", { runOnly: ["color-contrast"] }], ["light", {}]]) {
        await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value }]);
        if (process.env.SCREENSHOTS) {
          mkdirSync(process.env.SCREENSHOTS, { recursive: true });
          await page.screenshot({ path: join(process.env.SCREENSHOTS, `${name}-${value}.png`), fullPage: true });
        }
        const violations = await page.evaluate(async (options) => {
          const { violations } = await window.axe.run({ ...options, preload: false, resultTypes: ["violations"] });
          return violations.flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`));
        }, options);
        assert.deepEqual(violations, [], `${name}, ${value}`);
      }
      assert.deepEqual(problems.splice(0), [], name);
    },
  });
}
