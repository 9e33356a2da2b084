// The page that the Prometheus of `quorate up --observe` serves: every resource's alerts and dashboard.

import { call, loadDashboard, make } from "./dashboard.js";

/**
 * @typedef {import("./dashboard.js").Resource} Resource
 * @typedef {{ state: string, activeAt: string, labels: Record<string, string>, annotations: { summary: string } }} Alert
 */

const API = "/api/v1/";
const SCRAPE_SECONDS = 5;

/** @param {string} id */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
const range = /** @type {HTMLSelectElement} */ (document.querySelector("select"));

/** @param {Alert} alert */
const isFiring = (alert) => alert.state === "firing";
/** @param {{ kind?: string, namespace?: string, name?: string }} resource */
const hashOf = ({ kind, namespace, name }) => `#${kind}/${namespace}/${name}`;
/** @param {Resource} resource @param {Alert[]} alerts */
const alertsOf = (resource, alerts) => alerts.filter(({ labels }) => hashOf(labels) === hashOf(resource));

/** One notice per alert name, for its most urgent instance: one incident fires for several windows or pods. @param {Alert[]} alerts */
function notices(alerts) {
  /** @param {Alert} alert */
  const urgency = (alert) => 2 * Number(isFiring(alert)) + Number(alert.labels.severity === "page");
  const sorted = alerts.toSorted((a, b) => urgency(b) - urgency(a) || a.annotations.summary.localeCompare(b.annotations.summary));
  return [...Map.groupBy(sorted, (alert) => alert.labels.alertname)].map(([name, [alert, ...others]]) =>
    make("div", { class: `notice ${isFiring(alert) ? "bad" : "warn"}` },
      make("a", { href: `runbooks/${name}.html` }, name),
      ` (${alert.labels.severity}, ${alert.state} since ${new Date(alert.activeAt).toLocaleTimeString()}): ${alert.annotations.summary} `,
      others.length ? make("a", { href: "/alerts" }, `and ${others.length} more`) : ""));
}

/** @param {Resource} resource @param {boolean} isChosen @param {Alert[]} alerts */
function tab(resource, isChosen, alerts) {
  const firing = alertsOf(resource, alerts).filter(isFiring).length;
  const title = `${resource.kind} ${resource.namespace === "default" ? "" : `${resource.namespace}/`}${resource.name} `;
  const count = firing ? make("span", { class: "badge bad" }, String(firing)) : "";
  return make("a", { href: hashOf(resource), ...(isChosen && { "aria-current": "page" }) }, title, count);
}

let latestRender = 0;

async function render() {
  const thisRender = ++latestRender;
  /** @type {[Resource[], { alerts: Alert[] }]} */
  const [resources, { alerts }] = await Promise.all([(await fetch("plots.json", { cache: "no-store" })).json(), call(`${API}alerts`)]);
  const chosen = resources.find((resource) => hashOf(resource) === location.hash) ?? resources.at(0);
  const show = chosen && (await loadDashboard(chosen, { api: API, scrapeSeconds: SCRAPE_SECONDS, rangeSeconds: Number(range.value) }));
  // The reader chose another resource or range meanwhile.
  if (thisRender !== latestRender) return;
  byId("resources").replaceChildren(...resources.map((resource) => tab(resource, resource === chosen, alerts)));
  byId("alerts").replaceChildren(...(chosen ? notices(alertsOf(chosen, alerts)) : []));
  if (show) show(byId("dashboard"));
  else byId("dashboard").replaceChildren(make("p", { class: "empty" }, "No resources. Create one with `quorate apply`."));
  const firing = alerts.filter(isFiring).length;
  byId("status").textContent = `${firing || "No"} ${firing === 1 ? "alert" : "alerts"} firing`;
  document.title = `${firing ? `(${firing}) ` : ""}Dashboards · Quorate`;
}

const refresh = () => render().catch(() => {
  byId("status").textContent = "Prometheus is not responding. Is `quorate up --observe` running?";
});
range.addEventListener("change", refresh);
addEventListener("hashchange", refresh);
for (;;) {
  await refresh();
  await new Promise((resolve) => setTimeout(resolve, SCRAPE_SECONDS * 1000));
}
