// One task in the view of each kind, on the resources of kinds.yaml. `.ci/browser` runs it.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";

import { startBrowser, startUp, until } from "./harness.js";

const MANIFESTS = readFileSync(new URL("kinds.yaml", import.meta.url), "utf8").split("---\n");
const manifestsOf = (kind) => MANIFESTS.filter((manifest) => manifest.includes(`\nkind: ${kind}\n`));
/** The resource that the WebApp uses. */
const USED_CACHE = "{apiVersion: quorate.dev/v1alpha1, kind: Cache, metadata: {name: sessions}, spec: {tls: {clients: Plaintext}}}";
const PASSWORD = "shared-password-1";
/** A page shows this as it is only if it escapes it. */
const MARKUP = "</pre><img src=x><b>&amp;";

test("the view of each kind", async (t) => {
  const [up, page] = await Promise.all([startUp(t, [...manifestsOf("Secret"), USED_CACHE]), startBrowser(t)]);
  const open = (kind, tab) => page.goto(up.link(`${kind}s`, "demo", tab));
  const shell = (script) => promisify(execFile)("sh", ["-ec", script], { cwd: up.folder });

  /** Sends requests in turn with the kind's credentials. Each is a path and a body. */
  function send(kind, method, requests) {
    const quote = (text) => `'${text.replaceAll("'", "'\\''")}'`;
    const curl = ([path, body]) => `-K "$QUORATE_CURL_CONFIG" -H content-type:application/json -X ${method} `
      + `--data-raw ${quote(typeof body === "string" ? body : JSON.stringify(body))} "$QUORATE_URL"${quote(path)}`;
    return up.quorate(["connect", `${kind}/demo`, "--", "sh", "-c", `curl -sS ${requests.map(curl).join(" --next ")}`]);
  }

  /** Waits for a row of the table that meets the condition. */
  const row = (table, condition) => until(async () => {
    const rows = await page.rows(table);
    assert.ok(rows.some(condition), JSON.stringify(rows));
    return rows.find(condition);
  }, `a row of ${table}`);

  /** Presses a button, and then the one that confirms its plan. */
  async function act(button, confirmation = button) {
    await page.press(button, "main");
    await page.press(confirmation, "dialog");
    await page.shows(`Requested: ${confirmation}.`, "#toast");
  }

  /** Runs `during` while a member's process is stopped. */
  async function whilePaused(pod, during) {
    const pid = Number(await up.quorate(["get", "pod", pod, "-o", "jsonpath={.metadata.annotations['quorate.dev/pid']}"]));
    assert.ok(pid > 1, `${pod} has no process`);
    process.kill(pid, "SIGSTOP");
    try {
      await during();
    } finally {
      process.kill(pid, "SIGCONT");
    }
  }

  /** Each resource runs only during its own task, because all together would starve a small machine. */
  const task = (kind, title, steps) => t.test(`${kind}: ${title}`, async () => {
    const input = manifestsOf(kind).join("---\n");
    await up.quorate(["apply", "-f", "-"], { input });
    try {
      await up.quorate(["wait", `${kind}/demo`, "--for=condition=Ready", "--timeout=3m"]);
      await steps();
    } finally {
      await page.goto("about:blank");
      await up.quorate(["delete", `${kind}/demo`, "--no-wait"]);
    }
  });

  await task("RaftCluster", "finds the leader, and a key on the second page, and charts requests", async () => {
    const keys = Array.from({ length: 50 }, (_, index) => [`/kv/user/${index}`, "v"]);
    await send("raftcluster", "PUT", [...keys, ["/kv/user/z%FF", MARKUP], ["/kv/%2Fregistry/secrets/a", "private"]]);
    await open("raftcluster", "replication");
    await row("Log positions", ([name, role]) => name === "demo-rcl-0" && role === "Leader");
    await page.check("raft-cluster-replication");
    await page.follow("Keys");
    await row("Keys", ([key, value]) => key === "/registry/secrets/a" && value.startsWith("hidden"));
    await page.type("input[name=prefix]", "user/");
    await page.follow("Search");
    assert.equal((await page.rows("Keys")).length, 50);
    await page.follow("Next");
    assert.deepEqual(await page.rows("Keys"), [["user/z\\xff", MARKUP, "25 B", "1"]]);
    await page.follow("user/z\\xff");
    await page.shows(MARKUP, "pre[aria-label=Value]");
    await page.check("raft-cluster-key");

    await page.follow("Overview");
    await page.shows("All 0Failed 0", "#traffic");
    await until(async () => {
      await send("raftcluster", "PUT", keys.slice(0, 10));
      return /All [1-9].*Failed 0.*p99 [\d.]+ [µm]?s/.test(await page.text("#traffic"));
    }, "requests in the charts");
    await page.check("raft-cluster-traffic");
  });

  await task("KvStore", "shows the ranges of each member, and which member is down", async () => {
    await send("kvstore", "PUT", [["/kv/colour", MARKUP]]);
    await open("kvstore", "keys");
    await row("Keys", ([key, value]) => key === "colour" && value === MARKUP);
    await page.check("kv-store-keys");
    await page.follow("Ranges");
    await row("Ranges", ([, , , , leader, replicas]) => /^demo-kvs-\d$/.test(leader) && replicas === "demo-kvs-0demo-kvs-1demo-kvs-2");
    await whilePaused("demo-kvs-2", async () => {
      await page.shows("No response from demo-kvs-2");
      await row("Ranges", (cells) => cells[5].endsWith("demo-kvs-2 is down"));
      await page.check("kv-store-ranges");
    });
  });

  await task("Cache", "shows the slots and the memory, finds a hot key, and lists the keys of all shards", async () => {
    await open("cache", "slots");
    await row("Shards", ([shard, slots, , , replicas]) => shard === "1" && slots === "8,192" && replicas.endsWith("is in sync"));
    await row("Memory", ([, , memory]) => memory.endsWith("of 64.0 MiB"));
    await page.check("cache-slots");
    await page.follow("Hot keys");
    const get = { get: { key: Buffer.from(MARKUP).toString("base64") } };
    writeFileSync(join(up.folder, "batch.json"), JSON.stringify({ operations: Array(1000).fill(get) }));
    const batch = (host) => `curl -sSk -u default:${PASSWORD} -d @batch.json https://${host}:7070/cache:batch`;
    // Only the key's primary executes the reads, so each member gets them.
    const hosts = (await up.quorate(["get", "pods", "-l", "app.kubernetes.io/name=cache,app.kubernetes.io/instance=demo", "-o", "jsonpath={.items[*].status.podIP}"])).split(" ");
    const load = shell(`until [ -e done ]; do ${hosts.map((host) => batch(host.trim())).join("; ")}; sleep 0.1; done >/dev/null`);
    try {
      await row("Hot keys", ([key]) => key === MARKUP);
      await page.check("cache-hot-keys");
    } finally {
      writeFileSync(join(up.folder, "done"), "");
      await load;
    }

    const names = Array.from({ length: 200 }, (_, index) => `user:${index}`);
    const operations = names.map((name) => ({ put: { key: btoa(name), value: btoa(MARKUP) } }));
    writeFileSync(join(up.folder, "batch.json"), JSON.stringify({ operations }));
    await shell(hosts.map((host) => batch(host.trim())).join("; "));
    await page.follow("Keys");
    const listed = await page.rows("Keys");
    while (await page.$(".pager a[href]:last-child")) {
      await page.follow("Next");
      listed.push(...(await page.rows("Keys")));
    }
    assert.deepEqual(listed.map(([key]) => key).sort(), names.sort());
    assert.equal(new Set(listed.map((cells) => cells[4])).size, 2);
    await page.type("input[name=match]", "user:19?");
    await page.follow("Search");
    assert.equal((await page.rows("Keys")).length, 10);
    await page.check("cache-keys");
    await page.follow("user:191");
    await page.shows(MARKUP, "pre[aria-label=Value]");
  });

  await t.test("Cache: shows a value of each type, in another database", async () => {
    const values = [
      ["hash", 'HSET hash name "\\xff"', ["name", "\\xff"]],
      ["list", "RPUSH list a", ["a"]],
      ["set", "SADD set a", ["a"]],
      ["zset", "ZADD zset 1.5 a", ["a", "1.5"]],
      ["stream", "XADD stream 1-1 item book", ["1-1", "itembook"]],
    ];
    // Each is also a pattern, which does not match it.
    const names = ["cart[42]", String.raw`App\Models\User:1`];
    const socket = connect(6379, (await up.quorate(["get", "pod", "sessions-che-0", "-o", "jsonpath={.status.podIP}"])).trim());
    const { data } = JSON.parse(await up.quorate(["get", "secret", "sessions-che-auth", "-o", "json"]));
    const login = `AUTH ${atob(data.password)}`;
    socket.write([login, "SELECT 2", ...values.map(([, command]) => command), "EXPIRE set 9000", ...names.map((name) => `SET '${name}' "a\\r\\nb"`), "QUIT", ""].join("\r\n"));
    await socket.toArray();
    for (const [type, , element] of values) {
      await page.goto(up.link("caches", "sessions", `keys?db=2&match=${type}`));
      assert.deepEqual((await page.rows("Keys"))[0].slice(0, 3), [type, type, type === "set" ? "2 h" : "No expiry"]);
      await page.follow(type);
      assert.deepEqual(await page.rows("Elements"), [element]);
    }
    await page.check("cache-value");
    for (const name of names) {
      await page.goto(up.link("caches", "sessions", `keys?db=2&match=${encodeURIComponent(name)}`));
      assert.deepEqual((await page.rows("Keys")).map(([key]) => key), [name]);
    }
    await page.follow(names[1]);
    assert.equal(await page.text("pre[aria-label=Value]"), "a\\r\nb");
  });

  await t.test("Cache: promises no recovery, and kills nothing, while its Secret is missing", async () => {
    const input = "{apiVersion: quorate.dev/v1alpha1, kind: Cache, metadata: {name: stuck}, spec: {auth: {secretName: absent}}}";
    await up.quorate(["apply", "-f", "-"], { input });
    await page.goto(up.link("caches", "stuck"));
    await page.shows(/^(Degraded|Unavailable):.*absent/, "#health");
    await page.press("Restart Cache stuck");
    await page.shows("This problem may remain after the change", "dialog");
    assert.equal(await page.$("dialog .good"), null);
    await page.press("Close", "dialog");
    await page.press("Kill stuck-che-0");
    await page.shows("stuck-che-0 has no process that runs", "dialog");
    await up.quorate(["delete", "cache/stuck", "--no-wait"]);
  });

  await task("CommitLog", "follows a group's lag to a record that its schema decodes", async () => {
    const schema = JSON.stringify({ type: "record", name: "Order", fields: [{ name: "note", type: "string" }] });
    const avro = Buffer.concat([Buffer.of(0, 0, 0, 0, 1, MARKUP.length * 2), Buffer.from(MARKUP)]);
    const produce = (key, value) => ["/topics/orders/records", { partition: 1, records: [{ key, value }] }];
    await send("commitlog", "POST", [
      ["/subjects/orders-value/versions", { schema }],
      ["/topics", { name: "orders", partitions: 60 }],
      produce("first", "plain"),
    ]);
    let cursor;
    await until(async () => {
      const polled = JSON.parse(await send("commitlog", "POST", [["/groups/billing/poll", { topics: ["orders"], waitMs: 1000, cursor }]]));
      cursor = polled.cursor;
      return polled.records.length > 0;
    }, "the first record");
    await send("commitlog", "POST", [["/groups/billing/leave", { cursor }], produce("second", { base64: avro.toString("base64") })]);

    await open("commitlog", "topics");
    await page.check("commit-log-topics");
    await page.follow("orders");
    assert.deepEqual((await page.rows("Partitions"))[1], ["1", "Broker 0", "Broker 0", "Broker 0", "0", "2", "Browse"]);
    await page.follow("Next");
    assert.equal((await page.rows("Partitions")).length, 10);
    await page.check("commit-log-partitions");
    await page.follow("Consumer groups");
    await row("Consumer groups", (cells) => cells[0] === "billing" && cells[4] === "1");
    await page.follow("billing");
    await page.check("commit-log-lag");
    await Promise.all([page.waitForNavigation(), page.click("a[href*='partition=1&']")]);
    const [[, offset, , key, value], ...others] = await page.rows("Records");
    assert.deepEqual([offset, key, value, others], ["1", "second", `{"note": "${MARKUP}"}Avro schema 1`, []]);
    await page.check("commit-log-records");

    // Together these exceed what a broker returns at once.
    const large = { partition: 2, records: Array(3).fill({ value: "x".repeat(300_000) }) };
    const file = join(up.folder, "large.json");
    writeFileSync(file, JSON.stringify(large));
    const post = `curl -fsS -K "$QUORATE_CURL_CONFIG" -H content-type:application/json -d @${file} "$QUORATE_URL/topics/orders/records"`;
    await up.quorate(["connect", "commitlog/demo", "--", "sh", "-ec", Array(4).fill(post).join("; ")]);
    await open("commitlog", "records?topic=orders&partition=2");
    assert.equal((await page.rows("Records")).at(-1)[1], "11");

    // Only the decoded value has the field's name.
    await open("commitlog", "records?topic=orders&contains=NOTE");
    assert.deepEqual((await page.rows("Records")).map((cells) => cells[3]), ["second"]);
    await page.check("commit-log-search");
    const [[, , time]] = await page.rows("Records");
    await open("commitlog", `records?topic=orders&since=${time}`);
    assert.deepEqual((await page.rows("Records")).map((cells) => cells[0]), ["1", ...Array(12).fill("2")]);

    await open("commitlog", "groups?group=billing");
    await page.type("input[name=topic]", "orders:1");
    await page.press("Reset offsets of billing");
    await row("New offsets", (cells) => cells.join() === "orders,1,1,0,2,rewinds 1");
    await page.check("commit-log-reset");
    await page.press("Reset offsets of billing", "dialog");
    await row("Lag", ([, partition, committed]) => partition === "1" && committed === "0");

    await open("commitlog", "records?topic=absent");
    await page.shows("there is no topic absent", ".error");
    const path = String.raw`{"path":"C:\\tmp"}`;
    await send("commitlog", "POST", [produce(path, "long ".repeat(50))]);
    await page.select("select[name=topic]", "orders");
    await page.follow("Show");
    await page.click("tbody tr summary");
    await send("commitlog", "POST", [produce("later", "other ".repeat(50))]);
    await row("Records", (cells) => cells[3] === "later");
    assert.deepEqual(await page.$$eval("tr:has(details[open])", (rows) => rows.map((it) => it.cells[3].textContent)), [path]);

    const group = "g".repeat(240);
    await send("commitlog", "POST", [[`/groups/${group}/poll`, { topics: ["orders"], waitMs: 0 }]]);
    await open("commitlog", `groups?group=${group}`);
    await page.shows(`Reset offsets of ${group}`);
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= window.innerWidth), "a long name widens the page");
    await page.check("commit-log-long-name");
  });

  await task("GeoStore", "shows a conflict, and a region that falls behind", async () => {
    const put = (url, value) => `curl -sS -k -u default:${PASSWORD} -X PUT -d '{"value": "${value}"}' '${url}/v1/keys/title[1-20]'`;
    await open("geostore", "conflicts");
    await page.shows("No member has resolved a conflict");
    const { status } = JSON.parse(await up.quorate(["get", "geostore/demo", "-o", "json"]));
    const writes = status.regions.map(({ name, endpoints }) => put(endpoints[0], `${name} ${MARKUP}`));
    // Writes conflict only if neither region has heard of the other's.
    await until(async () => {
      await shell(`${writes.join(" & ")} & wait`);
      await page.reload();
      return (await page.rows("Conflicts")).some(([, key, , , discarded]) => key.startsWith("title") && discarded.includes(MARKUP));
    }, "a conflict");
    await page.check("geo-store-conflicts");
    await page.follow("Regions");
    await row("Divergence", (cells) => cells.join() === "eu,1 of 1,–,In sync");
    await whilePaused("demo-geo-us-0", async () => {
      await send("geostore", "PUT", [["/v1/keys/title", { value: "later" }]]);
      await row("Divergence", ([from, , , toUs]) => from === "eu" && toUs.endsWith("behind"));
      await page.check("geo-store-regions");
    });
  });

  await task("JobQueue", "explains a waiting job, reads a log without its Secret, cancels, reruns and triggers", async () => {
    const workflow = {
      name: "nightly",
      parameters: { region: "eu-west" },
      tasks: [
        { name: "extract", secrets: ["database"], command: ["sh", "-c", `echo '${MARKUP}' $(cat $QUORATE_SECRETS_DIR/database/login); printf '\\033[31mred'`] },
        { name: "orders", dependsOn: ["extract"], command: ["true"] },
        { name: "train", dependsOn: ["extract"], resources: { cpu: 2 }, command: ["sleep", "600"] },
        { name: "publish", dependsOn: ["extract", "orders", "train"], command: ["true"] },
      ],
    };
    writeFileSync(join(up.folder, "workflow.json"), JSON.stringify(workflow));
    const id = (await up.quorate(["jobs", "submit", "--detach", "-f", "workflow.json"])).trim();
    await open("jobqueue", "workflows");
    await page.follow(`${id} nightly`);
    await row("Tasks", ([task, state]) => task === "train" && state === "Running");
    await Promise.all([page.waitForNavigation(), page.click("svg a")]);
    await page.shows(`${MARKUP} REDACTED`, "pre[aria-label=Log]");
    await page.shows(/^red$/, "pre .ansi-1");
    await page.shows("regioneu-west");
    await page.check("job-queue-workflow");

    const waiting = (await up.quorate(["jobs", "submit", "--detach", "--name", "report", "--", "true"])).trim();
    await page.follow("Tenants");
    await row("Tenants", ([tenant, , share, running]) => tenant === "shop" && share === "100%" && running === "1");
    await page.check("job-queue-tenants");
    await page.follow("Jobs");
    await row("Jobs", ([job, , , reason]) => job.endsWith("publish") && reason.includes("train (Running)"));
    await page.check("job-queue-jobs");
    await page.follow(`${waiting} report`);
    await page.shows(/Blocked by(capacity|queue)/);
    await act(`Cancel job ${waiting}`);
    await act(`Rerun job ${waiting}`);

    await open("jobqueue", `workflows?workflow=${id}`);
    await act(`Cancel workflow ${id}`);
    await page.press("Rerun from orders");
    await page.shows("all tasks downstream", "dialog");
    await page.check("job-queue-rerun");
    await page.press(`Rerun workflow ${id} from orders`, "dialog");
    await row("Tasks", ([task, state]) => task === "train" && state === "Running");
    await page.press(`Cancel workflow ${id}`);
    await page.shows("running jobs are stopped", "dialog");
    await up.quorate(["jobs", "cancel", id]);
    await page.shows(`Rerun workflow ${id}`);
    await page.press(`Cancel workflow ${id}`, "dialog");
    await page.shows("has changed since this plan was made", "dialog");

    await open("jobqueue", "jobs");
    await page.type("input[name=name]", "EPOR");
    await page.follow("Filter");
    await row("Jobs", (cells) => cells[2] === "Succeeded" && /^[\d.]+ m?s$/.test(cells[6]));
    assert.deepEqual((await page.rows("Jobs")).map(([job]) => job), [`${waiting} report`]);

    await up.quorate(["jobs", "submit", "--cron", "@every 12h", "--name", "cleanup", "--", "true"]);
    await page.follow("Schedules");
    await act("Pause cleanup", "Pause schedule cleanup");
    await act("Trigger cleanup", "Trigger schedule cleanup");
    await row("Schedules", ([, , , next, last]) => next === "Paused" && last.startsWith("Succeeded job"));
    await act("Resume cleanup", "Resume schedule cleanup");
    await row("Schedules", ([, , , next]) => next.includes("UTC in "));
    await page.check("job-queue-schedules");

    const retried = (await up.quorate(["jobs", "submit", "--detach", "--retries", "1", "--", "sh", "-c", "printf failed; false"])).trim();
    await open("jobqueue", `jobs?job=${retried}`);
    await page.shows("── Attempt 1 ──\nfailed\n── Attempt 2 ──\nfailed", "pre[aria-label=Log]");
    await page.check("job-queue-attempts");
  });

  await task("RateLimiter", "finds the most limited key, and a service's limit", async () => {
    const check = (user) => ["/api/v1/check", { descriptor: { user } }];
    await send("ratelimiter", "POST", [...Array(3).fill(check("ann")), ...Array(7).fill(check(MARKUP)), ["/api/v1/permits", {}]]);
    await open("ratelimiter", "rules");
    await row("Rules", ([rule, , , , within, over]) => rule === "per-user" && within === "4" && over === "6");
    await page.check("rate-limiter-rules");
    await page.follow("Limited keys");
    assert.deepEqual(await page.rows("Limited keys"), [[`user ${MARKUP}`, "per-user", "5"], ["user ann", "per-user", "1"]]);
    await page.check("rate-limiter-keys");
    await page.follow("Adaptive limits");
    await row("Members of shop", ([, inFlight]) => /^1 of \d+$/.test(inFlight));
    await page.check("rate-limiter-adaptive");
  });

  await task("StreamProcessor", "shows rates, watermarks and checkpoints", async () => {
    await open("streamprocessor", "plan");
    await row("Nodes", ([node, , rate, , watermark]) => node === "clicks.source" && Number(rate) > 0 && /^\d{4}-/.test(watermark));
    await row("Nodes", ([node, , , rows]) => node === "counts.sink" && rows !== "0");
    await row("Nodes", ([node, , , , , busy, state]) => node.endsWith("Stateful") && /^\d+%$/.test(busy) && /^[1-9].*B$/.test(state));
    await page.check("stream-processor-plan");
    await page.follow("Checkpoints");
    await until(async () => (await page.rows("Checkpoints")).length > 1, "two checkpoints");
    await page.check("stream-processor-checkpoints");
  });

  await task("WebApp", "shows a new revision, and leads to a resource that it uses", async () => {
    const changed = manifestsOf("WebApp")[0].replace("first-greeting", "second-greeting");
    await up.quorate(["apply", "-f", "-"], { input: changed });
    await open("webapp", "revisions");
    await row("Revisions", ([, , , , changes]) => changes === "env");
    assert.doesNotMatch(await page.content(), /-greeting/);
    await page.check("web-app-revisions");
    await page.press("Restart WebApp demo");
    await page.shows("A rollout replaces every pod.", "dialog");
    await page.press("Close", "dialog");
    await page.press("Scale WebApp demo");
    await page.locator("dialog input[name=size]").fill("0");
    await page.press("Show the plan");
    await page.shows(/the application stops serving.*The application gets 0 pods/s, "dialog");
    assert.equal(await page.$("dialog .good"), null);
    await page.check("web-app-scale-plan");
    await page.press("Close", "dialog");
    await page.follow("Uses");
    await row("Used resources", ([kind, name, health]) => kind === "Cache" && name === "sessions" && health === "Healthy");
    await page.check("web-app-uses");
    await Promise.all([page.waitForNavigation(), page.click("svg a")]);
    assert.equal(page.url(), up.link("caches", "sessions"));
  });
});
