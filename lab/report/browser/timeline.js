// The report's zoomable timeline. Times are microseconds, and an operation is its index in the
// history. Text from the history is only drawn or assigned as text, never parsed as markup.

/**
 * @typedef {{from: number, to: number}} Period
 *
 * @typedef {object} Data Written by src/html/timeline.rs.
 * @property {number} length
 * @property {string[]} colors By series, in drawing order.
 * @property {(Period & {name: string, color: string})[]} faults
 * @property {number[]} invoked This and the following have one entry per operation.
 * @property {number[]} latency
 * @property {number[]} process
 * @property {string[]} node
 * @property {number[]} series
 * @property {string[]} outcome
 * @property {string[]} error
 * @property {string[]} label
 */

const GUTTER = 130;
const AXIS_HEIGHT = 20;
const MAX_LANE_HEIGHT = 24;
const MAX_LANES_HEIGHT = 600;
const TEXT_HEIGHT = 14;
const MIN_PERIOD = 10;
const MAX_ROWS = 100;
const MUTED = "#5f6b7c";

/**
 * @template {HTMLElement} T
 * @param {string} id
 * @param {new () => T} type
 */
function element(id, type) {
  const found = document.getElementById(id);
  if (!(found instanceof type)) throw new Error(`the page has no #${id}`);
  return found;
}

/** @returns {Promise<Data>} */
function load() {
  const binary = atob(element("data", HTMLScriptElement).text);
  const bytes = new Uint8Array(binary.length);
  for (let i = 0; i < bytes.length; i++) bytes[i] = binary.charCodeAt(i);
  const json = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"));
  return new Response(json).json();
}

const canvas = element("canvas", HTMLCanvasElement);
const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
const filter = element("filter", HTMLInputElement);
const grouping = element("lanes", HTMLSelectElement);
const status = element("status", HTMLOutputElement);
const data = await load().catch((error) => {
  status.value = `The timeline cannot be loaded: ${error}`;
  throw error;
});
const byInvocation = [...data.invoked.keys()].sort((a, b) => data.invoked[a] - data.invoked[b]);

const view = { from: 0, to: data.length, width: 1, laneHeight: MAX_LANE_HEIGHT };
const laneOf = new Uint32Array(byInvocation.length);
let laneNames = /** @type {string[]} */ ([]);
/** The operations that pass the filter, and those of them that overlap the view. */
let [matching, visible] = [byInvocation, byInvocation];
/** The operations of the chosen anomaly. */
let marked = /** @type {Set<number>} */ (new Set());
let frame = 0;

const returned = (/** @type {number} */ i) => data.invoked[i] + data.latency[i];
const seconds = (/** @type {number} */ time, digits = 6) => `${(time / 1e6).toFixed(digits)} s`;
const period = () => view.to - view.from;
const timeAt = (/** @type {number} */ x) => view.from + ((x - GUTTER) / view.width) * period();
const laneTop = (/** @type {number} */ lane) => AXIS_HEIGHT + lane * view.laneHeight;

/** @param {number} time A time outside the view gives the view's edge. */
function xOf(time) {
  return GUTTER + Math.min(Math.max((time - view.from) / period(), 0), 1) * view.width;
}

/** Applies the filter, and assigns the lanes. */
function select() {
  const text = filter.value;
  const index = /^#\d+$/.test(text) ? Number(text.slice(1)) : -1;
  const columns = [data.label, data.node, data.error, data.outcome];
  matching = byInvocation.filter((i) => i === index || columns.some((it) => it[i].includes(text)));

  const keys = grouping.value === "node" ? data.node : data.process;
  const { compare } = new Intl.Collator("en", { numeric: true });
  const used = [...new Set(matching.map((i) => keys[i]))].sort((a, b) => compare(`${a}`, `${b}`));
  const lanes = new Map(used.map((key, lane) => [key, lane]));
  for (const i of matching) laneOf[i] = /** @type {number} */ (lanes.get(keys[i]));
  laneNames = used.map((key) => (typeof key === "number" ? `process ${key}` : key || "no node"));
  view.laneHeight = Math.min(MAX_LANE_HEIGHT, MAX_LANES_HEIGHT / used.length);
  redraw();
}

/**
 * Shows a period, as far as the history allows.
 * @param {number} from
 * @param {number} length
 */
function show(from, length) {
  const shown = Math.min(Math.max(length, MIN_PERIOD), data.length);
  view.from = Math.min(Math.max(from, 0), data.length - shown);
  view.to = view.from + shown;
  redraw();
}

/**
 * @param {number} factor Below 1 to zoom in.
 * @param {number} anchor The time that stays in place.
 */
function zoom(factor, anchor = view.from + period() / 2) {
  const limited = Math.max(factor, MIN_PERIOD / period());
  show(anchor - (anchor - view.from) * limited, period() * limited);
}

/**
 * Clears the filter, shows a period with a margin, and marks operations in it.
 * @param {Period} target
 * @param {number[]} operations
 */
function reveal({ from, to }, operations = []) {
  filter.value = "";
  marked = new Set(operations);
  select();
  show(from - (to - from) / 4, (to - from) * 1.5);
}

function redraw() {
  cancelAnimationFrame(frame);
  frame = requestAnimationFrame(() => {
    visible = matching.filter((i) => data.invoked[i] <= view.to && returned(i) >= view.from);
    const bottom = laneTop(laneNames.length);
    canvas.style.height = `${bottom + AXIS_HEIGHT}px`;
    canvas.width = canvas.clientWidth * devicePixelRatio;
    canvas.height = canvas.clientHeight * devicePixelRatio;
    view.width = Math.max(canvas.clientWidth - GUTTER - 2, 1);
    context.scale(devicePixelRatio, devicePixelRatio);
    context.font = `12px ${getComputedStyle(canvas).fontFamily}`;
    context.textBaseline = "middle";
    const proof = marked.size > 0 ? visible.filter((i) => marked.has(i)) : [];
    drawAxes(bottom);
    drawFaults(bottom);
    context.globalAlpha = proof.length > 0 ? 0.35 : 1;
    drawOperations(visible, 1);
    context.globalAlpha = 1;
    drawOperations(proof, 4);
    listOperations(proof);
  });
}

/**
 * Draws as much of a text as fits.
 * @param {string} text
 * @param {number} x
 * @param {number} y
 * @param {number} width
 */
function drawText(text, x, y, width) {
  if (width < 2 * TEXT_HEIGHT) return;
  const fitting = Math.floor((text.length * width) / context.measureText(text).width);
  context.fillText(fitting < text.length ? `${text.slice(0, fitting - 2)}…` : text, x, y, width);
}

/** @param {number} bottom */
function drawAxes(bottom) {
  const least = Math.max((period() * 90) / view.width, 1);
  const exponent = Math.floor(Math.log10(least));
  const step = 10 ** exponent * ([1, 2, 5].find((n) => n * 10 ** exponent >= least) ?? 10);
  for (let tick = 0; tick <= period() / step; tick++) {
    const time = (Math.ceil(view.from / step) + tick) * step;
    context.fillStyle = "#e2e6ec";
    context.fillRect(xOf(time), AXIS_HEIGHT, 1, bottom);
    context.fillStyle = MUTED;
    const label = seconds(time, Math.max(6 - exponent, 0));
    drawText(label, xOf(time) + 4, bottom + AXIS_HEIGHT / 2, xOf(view.to) - xOf(time) - 4);
  }
  for (let lane = 0; lane < laneNames.length; lane += Math.ceil(TEXT_HEIGHT / view.laneHeight)) {
    // Node names differ at their end.
    const name = laneNames[lane].replace(/^.{2,}(.{18})$/su, "…$1");
    context.fillText(name, 0, laneTop(lane + 0.5), GUTTER - 8);
  }
}

/** @param {number} bottom */
function drawFaults(bottom) {
  let labelledUntil = 0;
  for (const { from, to, name, color } of data.faults) {
    if (to < view.from || from > view.to) continue;
    context.fillStyle = `${color}26`;
    context.fillRect(xOf(from), 0, Math.max(xOf(to) - xOf(from), 2), bottom);
    const x = Math.max(xOf(from), labelledUntil) + 4;
    context.fillStyle = MUTED;
    drawText(name, x, AXIS_HEIGHT / 2, xOf(to) - x);
    labelledUntil = Math.min(x + context.measureText(name).width, xOf(to));
  }
}

/**
 * Skips the bars that add no pixel to their lane, so a million cost little more than a thousand.
 * @param {number[]} operations In order of invocation.
 * @param {number} minWidth
 */
function drawOperations(operations, minWidth) {
  const height = Math.max(view.laneHeight * 0.8, 1);
  data.colors.forEach((color, series) => {
    const paintedUntil = new Float64Array(laneNames.length);
    context.fillStyle = color;
    for (const i of operations) {
      if (data.series[i] !== series) continue;
      const lane = laneOf[i];
      const left = Math.floor(xOf(data.invoked[i]));
      const width = Math.max(Math.floor(xOf(returned(i))) - left - 1, minWidth);
      if (left + width <= paintedUntil[lane]) continue;
      paintedUntil[lane] = left + width;
      context.fillRect(left, laneTop(lane + 0.1), width, height);
      if (height >= TEXT_HEIGHT && width > 2 * TEXT_HEIGHT) {
        context.fillStyle = "white";
        drawText(data.label[i], left + 4, laneTop(lane + 0.5), width - 8);
        context.fillStyle = color;
      }
    }
  });
}

/** @param {number} i */
function cells(i) {
  const outcome = data.error[i] ? `${data.outcome[i]}: ${data.error[i]}` : data.outcome[i];
  const times = [seconds(data.invoked[i]), seconds(returned(i))];
  return [`#${i}`, data.label[i], `${data.process[i]}`, data.node[i], ...times, outcome];
}

/** @param {number[]} proof Listed before the other visible operations. */
function listOperations(proof) {
  const table = element("operations", HTMLTableSectionElement);
  table.replaceChildren();
  for (const i of [...new Set([...proof, ...visible.slice(0, MAX_ROWS)])].slice(0, MAX_ROWS)) {
    const row = table.insertRow();
    row.classList.toggle("marked", marked.has(i));
    for (const text of cells(i)) row.insertCell().textContent = text;
  }
  const [shown, total] = [visible, byInvocation].map((it) => it.length.toLocaleString("en"));
  status.value =
    `${shown} of ${total} operations, from ${seconds(view.from)} to ${seconds(view.to)}.` +
    (visible.length > MAX_ROWS ? ` The table lists the first ${MAX_ROWS}.` : "");
}

/** @param {PointerEvent} event */
function showTooltip({ offsetX, offsetY }) {
  const lane = Math.floor((offsetY - AXIS_HEIGHT) / view.laneHeight);
  const [from, to] = [timeAt(offsetX - 2), timeAt(offsetX + 2)];
  const found = visible.find(
    (i) => laneOf[i] === lane && data.invoked[i] <= to && returned(i) >= from,
  );
  canvas.title = found === undefined ? "" : cells(found).filter(Boolean).join(" · ");
}

/** @param {MouseEvent} event */
function followLink({ target }) {
  if (!(target instanceof HTMLAnchorElement)) return;
  const { fault, operations } = target.dataset;
  if (fault) reveal(data.faults[Number(fault)]);
  if (operations) {
    const indices = operations.split(",").map(Number);
    const from = indices.reduce((first, i) => Math.min(first, data.invoked[i]), Infinity);
    const to = indices.reduce((last, i) => Math.max(last, returned(i)), 0);
    reveal({ from, to }, indices);
  }
}

canvas.addEventListener("wheel", (event) => {
  // With nothing left to zoom out of, the wheel scrolls the page.
  if (event.deltaY > 0 && period() >= data.length) return;
  event.preventDefault();
  zoom(2 ** (event.deltaY / 200), timeAt(Math.max(event.offsetX, GUTTER)));
});
let grabbedTime = 0;
canvas.addEventListener("pointerdown", (event) => {
  canvas.setPointerCapture(event.pointerId);
  grabbedTime = timeAt(event.offsetX);
});
canvas.addEventListener("pointermove", (event) => {
  if (!canvas.hasPointerCapture(event.pointerId)) showTooltip(event);
  else show(view.from + grabbedTime - timeAt(event.offsetX), period());
});
canvas.addEventListener("keydown", ({ key }) => {
  if (key === "ArrowLeft") show(view.from - period() / 4, period());
  if (key === "ArrowRight") show(view.from + period() / 4, period());
});
element("zoom-in", HTMLButtonElement).onclick = () => zoom(0.5);
element("zoom-out", HTMLButtonElement).onclick = () => zoom(2);
element("reset", HTMLButtonElement).onclick = () => reveal({ from: 0, to: data.length });
filter.addEventListener("input", select);
grouping.addEventListener("change", select);
document.addEventListener("click", followLink);
window.addEventListener("resize", redraw);
select();
