// The console on Kubernetes, for a user who lacks some rights. tests/kubernetes/console.rs runs it.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

import { quorate, startBrowser, startConsole, until } from "./harness.js";

const { NAMESPACE, KUBECONFIG } = process.env;
assert.ok(NAMESPACE && KUBECONFIG, "run it with `make soak PART=kubernetes/console`");

const PASSWORD = "correct-horse-battery";
const MANIFESTS = `
{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {password: ${PASSWORD}}}
---
{apiVersion: quorate.dev/v1alpha1, kind: RaftCluster, metadata: {name: demo}, spec: {
  members: 3, auth: {secretName: login},
  resources: {requests: {cpu: 10m, memory: 128Mi}}, rollout: {steps: [{members: 1, pause: true}]}}}`;

/** These two run as the administrator. */
const kubectl = (words, input = "") => execFileSync("kubectl", ["-n", NAMESPACE, ...words.split(" ")], { input, encoding: "utf8" });
const cli = (words) => quorate(["-k", "-n", NAMESPACE, ...words.split(" ")]);

let roles = 0;
/** Returns the name of the role and its binding. */
function grant(verbs, resources) {
  const role = `user-${++roles}`;
  kubectl(`create role ${role} --verb ${verbs} --resource ${resources}`);
  kubectl(`create rolebinding ${role} --role ${role} --serviceaccount ${NAMESPACE}:user`);
  return role;
}

/** Returns the path of a kubeconfig for a service account without rights. */
function createUser(t) {
  const folder = mkdtempSync(join(tmpdir(), "quorate-console-"));
  t.after(() => rmSync(folder, { recursive: true }));
  kubectl("create serviceaccount user");
  const config = JSON.parse(kubectl("config view --raw --flatten --minify -o json"));
  config.users[0].user = { token: kubectl("create token user").trim() };
  config.contexts[0].context.namespace = NAMESPACE;
  writeFileSync(join(folder, "kubeconfig"), JSON.stringify(config));
  return join(folder, "kubeconfig");
}

test("the console on Kubernetes", async (t) => {
  kubectl("apply -f -", MANIFESTS);
  const kubeconfig = createUser(t);
  grant("get,list,watch", "raftclusters,pods");
  await cli("wait raftcluster/demo --for=condition=Ready --timeout=3m");
  await cli("kv put greeting hello");
  const [server, page] = await Promise.all([startConsole(t, ["-k", "--kubeconfig", kubeconfig]), startBrowser(t)]);
  const open = (tab) => page.goto(server.link("raftclusters", "demo", tab, NAMESPACE));
  const resource = () => JSON.parse(kubectl("get raftcluster demo -o json"));
  /** Waits until a change of rights has reached the API server. */
  const planShows = (expected) => until(async () => {
    const plan = await (await fetch(server.link("raftclusters", "demo", "action?do=restart", NAMESPACE))).text();
    assert.ok(plan.includes(expected), plan);
    return true;
  }, "a plan");
  const refuses = (permission, selector) => page.shows(`missing permission: ${permission}`, selector);

  await t.test("lists the kind that the user may list, and names the others", async () => {
    await page.goto(`${server.url}resources`);
    await page.shows("RaftCluster: you may not list all namespaces");
    await page.shows(new RegExp(`Cache, .*: missing permission: list in namespace ${NAMESPACE}`));
    assert.deepEqual((await page.rows("Resources")).map((cells) => cells.slice(0, 5)), [["demo", "RaftCluster", NAMESPACE, "Healthy", "3 / 3"]]);
    await page.check("kubernetes-resources");
  });

  await t.test("shows healthy members as healthy to a user who may not ask them", async () => {
    await page.follow("demo");
    await refuses("get and create pods/portforward");
    await refuses("list events");
    await page.shows("3 of 3", "#ready");
    const members = await page.rows("Members");
    assert.deepEqual(members.map(([, state]) => state), ["Ready", "Ready", "Ready"]);
    assert.deepEqual(members.map(([, , role]) => role).sort(), ["Follower", "Follower", "Leader"]);
    assert.equal(await page.$("button[value=kill]"), null);
    await page.check("kubernetes-overview", { errors: true });
  });

  await t.test("names the right that each tab lacks, and keeps the other tabs", async () => {
    for (const [tab, permission] of [
      ["Replication", "get and create pods/portforward"],
      ["Keys", "get secrets"],
      ["Events", "list events"],
      ["Logs", "get pods/log"],
    ]) {
      await page.follow(tab);
      await refuses(permission);
      assert.equal(await page.text("#connection"), "");
      await page.check(`kubernetes-refused-${tab.toLowerCase()}`, { errors: true });
    }
    for (const [tab, expected] of [["Backups", "spec.backup"], ["Spec", "secretName"]]) {
      await page.follow(tab);
      await page.shows(expected);
      await page.check(`kubernetes-${tab.toLowerCase()}`);
    }
  });

  await t.test("names the right that an action lacks, and keeps the page", async () => {
    await open("overview");
    await page.press("Restart RaftCluster demo");
    await refuses("patch raftclusters", "dialog");
    await page.check("kubernetes-refused-restart", { errors: true });
    await page.press("Close", "dialog");
    await page.press("Scale RaftCluster demo");
    await page.locator("dialog input[name=size]").fill("5");
    await page.press("Show the plan");
    await refuses("patch raftclusters", "dialog");
    await page.press("Close", "dialog");
    await page.refreshed();
    await page.shows("Healthy:", "#health");
  });

  await t.test("shows more as rights are granted, without a restart", async () => {
    grant("get,list", "events,pods/log");
    await open("logs");
    await page.waitForSelector("pre[aria-label='Log of demo-rcl-0']");
    await refuses("get secrets");
    await open("events?pod=demo-rcl-1");
    await page.shows("Scheduled");

    await open("keys");
    grant("get", "secrets,configmaps");
    await refuses("get and create pods/portforward");
    grant("get,create", "pods/portforward");
    await page.shows("greeting", "table");
    await page.check("kubernetes-keys");
  });

  await t.test("changes nothing if the right is revoked between a plan and its confirmation", async () => {
    await open("overview");
    const { generation } = resource().metadata;
    const role = grant("patch", "raftclusters");
    grant("list", "statefulsets,controllerrevisions,persistentvolumeclaims,configmaps,services,serviceaccounts,networkpolicies,poddisruptionbudgets");
    await planShows("demo-rcl-2 restarts");
    await page.press("Restart RaftCluster demo", "main");
    await page.shows("demo-rcl-2 restarts", "dialog");
    kubectl(`delete rolebinding ${role}`);
    await planShows("missing permission: patch");
    await page.press("Restart RaftCluster demo", "dialog");
    await refuses("patch raftclusters", "dialog");
    await page.press("Close", "dialog");
    assert.equal(resource().metadata.generation, generation);
  });

  await t.test("restarts once the user may, marks the canary, and lists an election", async () => {
    grant("patch", "raftclusters");
    await planShows("demo-rcl-2 restarts");
    await page.press("Restart RaftCluster demo", "main");
    await page.press("Restart RaftCluster demo", "dialog");
    await page.shows("Paused in step");
    await page.shows("3 of 3", "#ready");
    const canaries = (await page.rows("Members")).filter((cells) => cells[5].endsWith("Canary"));
    assert.deepEqual(canaries.map(([name]) => name), ["demo-rcl-2"]);
    await page.check("kubernetes-canary");

    const { leader, term } = await until(() => resource().status.leader && resource().status, "a leader");
    kubectl(`delete pod ${leader} --wait=false`);
    await open("events");
    const electedTerm = ([, , message]) => Number(/is the leader in term (\d+)/.exec(message)?.[1]);
    await until(async () => (await page.rows("Events")).some((row) => electedTerm(row) > term), "an election");
    assert.doesNotMatch(await page.text(), /QuorumLost/);
    await page.check("kubernetes-events");
  });
});
