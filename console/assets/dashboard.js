// Draws the panels of a resource's Grafana dashboard, from the query API of Prometheus.

/**
 * @typedef {object} Panel
 * @property {string} type
 * @property {string} title
 * @property {string} [description]
 * @property {{ y: number }} gridPos
 * @property {{ expr: string, legendFormat: string, instant?: boolean }[]} targets
 * @property {{ textMode?: string }} options
 * @property {{ defaults: Defaults, overrides: { matcher: { options: string } }[] }} fieldConfig
 *
 * @typedef {{ unit: string, noValue?: string, thresholds: { steps: { value: number | null, color: string }[] } }} Defaults
 * @typedef {{ kind: string, namespace: string, name: string, panels: Panel[] }} Resource
 * @typedef {{ api: string, scrapeSeconds: number, rangeSeconds: number }} Source
 * @typedef {{ start: number, end: number, step: number }} Period
 * @typedef {{ name: string, points: number[][] }} Series
 * @typedef {[number, string | number]} Sample
 */

const SERIES_COLOURS = 8;
const HEIGHT = 112;
/** The classes of Grafana's threshold colours. @type {Record<string, string>} */
const TONES = { green: "toned good", orange: "toned warn", red: "toned bad" };

/** @typedef {[number, string][]} Scale Ascending pairs of a size and its suffix. */
/** @type {Scale} */
const RATES = [[1, "/s"], [1e3, "k/s"], [1e6, "M/s"]];
/** By Grafana unit. @type {Record<string, Scale | undefined>} */
const SCALES = {
  bytes: ["B", "KiB", "MiB", "GiB", "TiB"].map((name, power) => [1024 ** power, ` ${name}`]),
  Bps: ["B", "kB", "MB", "GB"].map((name, power) => [1000 ** power, ` ${name}/s`]),
  short: ["", "k", "M", "G", "T"].map((name, power) => [1000 ** power, name]),
  s: [[1e-6, " µs"], [1e-3, " ms"], [1, " s"], [3600, " h"], [86400, " d"]],
  reqps: RATES,
  ops: RATES,
};

/**
 * Creates an element. Strings become text, because clients and resources choose label values.
 * @param {string} name An HTML element, or an SVG element after `svg:`.
 * @param {Record<string, string | number>} attributes
 * @param {(Node | string)[]} children
 */
export function make(name, attributes, ...children) {
  const element = name.startsWith("svg:")
    ? document.createElementNS("http://www.w3.org/2000/svg", name.slice(4))
    : document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, String(value));
  element.append(...children);
  return element;
}

/** The `data` of a response in Prometheus' format. @param {string} url @param {Record<string, string | number>} parameters */
export async function call(url, parameters = {}) {
  const query = new URLSearchParams(Object.entries(parameters).map(([name, value]) => [name, String(value)]));
  const response = await (await fetch(`${url}?${query}`)).json();
  if (response.status !== "success") throw Error(response.error);
  return response.data;
}

/** @param {number} value @param {string} unit @returns {[number, string]} */
const scaleOf = (value, unit) => SCALES[unit]?.findLast(([size]) => Math.abs(value) >= size) ?? SCALES[unit]?.[0] ?? [1, ""];

/** @param {number} value @param {string} unit */
function format(value, unit) {
  // Five digits, so that 99.999% does not read as 100%.
  if (unit === "percentunit") return `${+(value * 100).toPrecision(value > 0.99 ? 5 : 3)}%`;
  if (!value || !SCALES[unit]) return String(value);
  const [size, suffix] = scaleOf(value, unit);
  return `${+(value / size).toPrecision(3)}${suffix}`;
}

/**
 * Runs a panel's queries.
 * @param {Panel} panel @param {Resource} resource @param {Source} source @param {Period} period
 * @returns {Promise<Series[]>}
 */
async function load(panel, { namespace, name }, { api, scrapeSeconds }, period) {
  /** @type {Record<string, string>} */
  const variables = { namespace, name, __rate_interval: `${Math.max(4 * scrapeSeconds, period.step + scrapeSeconds)}s` };
  const results = panel.targets.map(async (target) => {
    const query = target.expr.replace(/\$(\w+)/g, (whole, variable) => variables[variable] ?? whole);
    /** @type {{ result: { metric: Record<string, string>, value: Sample, values?: Sample[] }[] }} */
    const { result } = await (target.instant ? call(`${api}query`, { query }) : call(`${api}query_range`, { query, ...period }));
    return result.map(({ metric, value, values = [value] }) => ({
      name: target.legendFormat.replace(/{{(\w+)}}/g, (_, label) => metric[label] ?? ""),
      points: values.map((sample) => sample.map(Number)).filter(([, number]) => Number.isFinite(number)),
    }));
  });
  return (await Promise.all(results)).flat().filter((series) => series.points.length);
}

/** The smallest round number in this unit that is at least `value`. @param {number} value @param {string} unit */
function roundUp(value, unit) {
  if (!value) return 0;
  const [size] = scaleOf(value, unit);
  const power = size * 10 ** Math.floor(Math.log10(value / size));
  return power * ([1, 2, 3, 4, 6, 8].find((factor) => factor * power >= value * (1 - 1e-9)) ?? 10);
}

/** @param {(Series & { tone: string })[]} all @param {string} unit @param {Period} period @param {number} width */
function plot(all, unit, { start, end, step }, width) {
  const values = all.flatMap((series) => series.points.map(([, value]) => value));
  const min = -roundUp(-values.reduce((a, b) => Math.min(a, b), 0), unit);
  const max = roundUp(values.reduce((a, b) => Math.max(a, b), 0), unit) || (unit === "percentunit" ? 0.01 : 1);
  const left = 52;
  /** @param {number} time */
  const x = (time) => left + ((time - start) / (end - start)) * (width - left - 2);
  /** @param {number} value */
  const y = (value) => 96 - ((value - min) / (max - min)) * 90;
  // Zero gets a grid line unless its label would overlap another.
  const middle = !min ? [max / 2] : Math.min(-min, max) > (max - min) / 7 ? [0] : [];
  const grid = [min, ...middle, max].flatMap((value) => [
    make("svg:line", { x1: left, x2: width, y1: y(value), y2: y(value) }),
    make("svg:text", { x: left - 5, y: y(value) + 3, "text-anchor": "end" }, format(value, unit)),
  ]);
  const paths = all.map(({ points, tone }) => {
    // A missing sample breaks the line.
    const moves = points.map(([time, value], at) => `${time - points[at - 1]?.[0] <= step ? "L" : "M"}${x(time).toFixed(1)} ${y(value).toFixed(1)}h0`);
    return make("svg:path", { class: tone, d: moves.join("") });
  });
  const weekday = end - start > 86400 ? "short" : undefined;
  const times = Object.entries({ start, end }).map(([anchor, time]) => {
    const clock = new Date(time * 1000).toLocaleString([], { weekday, hour: "2-digit", minute: "2-digit", hourCycle: "h23" });
    return make("svg:text", { x: x(time), y: HEIGHT - 3, "text-anchor": anchor }, clock);
  });
  // The first series is drawn last, on top. The legend has the current values as text.
  return make("svg:svg", { width, height: HEIGHT, "aria-hidden": "true" }, ...grid, ...paths.reverse(), ...times);
}

/** @param {Panel} panel @param {Series} series */
function stat(panel, { name, points: [[, value]] }) {
  const { unit, thresholds } = panel.fieldConfig.defaults;
  const step = thresholds.steps.findLast((it) => it.value === null || value >= it.value);
  const text = panel.options.textMode === "name" ? name : format(value, unit);
  return [make("div", { class: `value ${TONES[step?.color ?? ""] ?? ""}` }, text)];
}

/**
 * @param {Panel} panel @param {Series[]} loaded @param {Period} period
 * @param {(() => void)[]} afterLayout Receives the drawing, which needs the panel's width.
 */
function chart(panel, loaded, period, afterLayout) {
  const { unit } = panel.fieldConfig.defaults;
  const limit = panel.fieldConfig.overrides[0]?.matcher.options;
  const all = loaded.map((it, index) => ({ ...it, tone: it.name === limit ? "bad" : `series-${index % SERIES_COLOURS}` }));
  const area = make("div", { class: "plot" });
  afterLayout.push(() => area.append(plot(all, unit, period, area.clientWidth)));
  const named = all.filter((it, index) => index < SERIES_COLOURS || it.name === limit);
  const legend = named.map(({ name, points, tone }) => {
    const [time, value] = points[points.length - 1];
    const current = time >= period.end - period.step ? format(value, unit) : "–";
    return make("li", {}, make("span", { class: `swatch ${tone}` }), name, make("b", {}, current));
  });
  if (all.length > named.length) legend.push(make("li", { class: "muted" }, `and ${all.length - named.length} more`));
  return [area, make("ul", { class: "legend" }, ...legend)];
}

/**
 * Loads all panels, and returns the function that shows them in a container.
 * @param {Resource} resource @param {Source} source
 */
export async function loadDashboard(resource, source) {
  const end = Math.floor(Date.now() / 1000);
  const period = { start: end - source.rangeSeconds, end, step: Math.max(source.scrapeSeconds, Math.ceil(source.rangeSeconds / 150)) };
  /** @type {(() => void)[]} */
  const afterLayout = [];
  /** @param {Panel} panel */
  async function card(panel) {
    /** @param {string} text */
    const note = (text) => [make("div", { class: panel.type === "stat" ? "muted" : "plot muted" }, text)];
    const body = await load(panel, resource, source, period).then((all) => {
      if (!all.length) return note(panel.fieldConfig.defaults.noValue ?? "No data");
      return panel.type === "stat" ? stat(panel, all[0]) : chart(panel, all, period, afterLayout);
    }, (error) => note(String(error)));
    return make("div", { class: `card panel ${panel.type}`, title: panel.description ?? "" }, make("h3", {}, panel.title), ...body);
  }
  // As in Grafana, the panels with the same `y` share a line.
  const lines = [...Map.groupBy(resource.panels, (panel) => panel.gridPos.y).values()].map(async (line) =>
    line[0].type === "row" ? make("h2", {}, line[0].title) : make("div", { class: "panels" }, ...(await Promise.all(line.map(card)))));
  const content = await Promise.all(lines);
  return (/** @type {Element} */ container) => {
    container.replaceChildren(...content);
    for (const draw of afterLayout) draw();
  };
}

/** When each container of the console was last drawn. @type {WeakMap<HTMLElement, number>} */
const drawnAt = new WeakMap();

/** Redraws the console's dashboard in the background, once per scrape. @param {HTMLElement} container */
export function followDashboard(container) {
  const { source: api = "", scrape, range } = container.dataset;
  const source = { api, scrapeSeconds: Number(scrape), rangeSeconds: Number(range) };
  if (Date.now() - (drawnAt.get(container) ?? 0) < 1000 * source.scrapeSeconds) return;
  drawnAt.set(container, Infinity);
  call(`${api}panels`)
    .then((resource) => loadDashboard(resource, source))
    .then((show) => show(container))
    .catch((error) => container.replaceChildren(make("div", { class: "notice bad error" }, String(error))))
    .finally(() => drawnAt.set(container, Date.now()));
}
