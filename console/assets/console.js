// Keeps the current page up to date, and shows plans in a dialog. The server renders everything.

/** A slower response counts as a lost connection, although it may still arrive. */
const SILENCE_MS = 7000;
const TIMEOUT_MS = 30_000;
const RETRY_MS = 1000;
const TOAST_MS = 5000;

/** @param {string} selector @param {ParentNode} [root] */
function element(selector, root = document) {
  const found = root.querySelector(selector);
  if (!(found instanceof HTMLElement)) throw Error(`the page has no ${selector}`);
  return found;
}

const main = element("main");
const dialog = /** @type {HTMLDialogElement} */ (element("dialog"));

/**
 * Fetches a page of the console. Parsing runs no script, and the server has escaped all text.
 * @param {string} url @param {RequestInit} [options]
 */
async function load(url, options) {
  const response = await fetch(url, options).catch(() => {
    throw Error("the console does not respond; is `quorate up` or `quorate console` running?");
  });
  const text = await response.text();
  if (!response.headers.get("content-type")?.startsWith("text/html")) throw Error(text);
  return { status: response.status, page: new DOMParser().parseFromString(text, "text/html") };
}

/** Nodes with equal keys stand for the same thing in two renderings. @param {Node} node */
function key(node) {
  if (!(node instanceof Element)) return node.nodeName;
  const heading = node.querySelector(":scope:is(section) h2, :scope > summary")?.textContent;
  const row = node.querySelector(":scope > [data-row]")?.getAttribute("data-row");
  const option = node instanceof HTMLOptionElement ? node.value : "";
  const names = ["id", "name", "aria-label"].map((name) => node.getAttribute(name));
  return [node.nodeName, node.classList[0], heading, row, option, ...names].join("|");
}

/**
 * Makes `shown` equal to `fresh`. No node is moved, so focus, scroll positions and input stay.
 * @param {Node} shown @param {Node} fresh
 */
function patch(shown, fresh) {
  if (shown.isEqualNode(fresh)) return;
  if (!(shown instanceof Element && fresh instanceof Element)) {
    const selection = getSelection();
    const isSelected = selection && !selection.isCollapsed && selection.containsNode(shown, true);
    if (!isSelected) shown.nodeValue = fresh.nodeValue;
    return;
  }
  // dashboard.js owns its content.
  if (shown.id === "dashboard") return;
  // Its lines would move under the reader.
  if (shown.matches(".log pre") && !isAtEnd(shown)) return;
  for (const { name } of [...shown.attributes]) {
    if (!fresh.hasAttribute(name) && name !== "open" && name !== "aria-busy") shown.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (shown.getAttribute(name) !== value && name !== "open") shown.setAttribute(name, value);
  }
  const old = [...shown.childNodes].map((node) => ({ node, key: key(node) }));
  for (const child of [...fresh.childNodes]) {
    const wanted = key(child);
    const index = old.findIndex((it) => it.key === wanted);
    if (index < 0) {
      shown.insertBefore(child, old[0]?.node ?? null);
      continue;
    }
    for (const { node } of old.splice(0, index)) node.remove();
    patch(old.splice(0, 1)[0].node, child);
  }
  for (const { node } of old) node.remove();
}

/** @param {Element} box */
function isAtEnd(box) {
  return box.scrollHeight - box.scrollTop - box.clientHeight < 8;
}

/** Runs `change`, and keeps a log at its end unless the reader has scrolled up. @param {() => void} change */
function followingLog(change) {
  const before = main.querySelector(".log pre");
  const wasAtEnd = !before || isAtEnd(before);
  change();
  const log = main.querySelector(".log pre");
  if (log && wasAtEnd) log.scrollTop = log.scrollHeight;
}

let isPaused = false;
let updatedAt = new Date();
/** Ends the pause between two refreshes. */
let wake = () => {};

/** @param {string} [cause] Why the connection is lost, if it is. */
function showConnection(cause) {
  const text = cause ? `No connection since ${updatedAt.toLocaleTimeString()}, retrying: ${cause}` : "";
  const [banner, live] = [element("#connection"), element("#live")];
  // A screen reader announces every write.
  if (banner.textContent !== text) banner.textContent = text;
  [live.className, live.textContent] = isPaused ? ["neutral", "Paused"] : cause ? ["bad", "Offline"] : ["good", "Live"];
}

async function showDashboard() {
  const container = document.getElementById("dashboard");
  if (container) (await import("./dashboard.js")).followDashboard(container);
}

/** Returns whether the page is now current. */
async function refresh() {
  const silence = setTimeout(showConnection, SILENCE_MS, "the console is slow to respond");
  try {
    const { status, page } = await load(location.href, { signal: AbortSignal.timeout(TIMEOUT_MS) });
    if (status === 503) throw Error(element("#cause", page).textContent ?? "");
    if (isPaused) return true;
    followingLog(() => patch(main, element("main", page)));
    document.title = page.title;
    updatedAt = new Date();
    showConnection();
    await showDashboard();
    return true;
  } catch (error) {
    showConnection(error instanceof Error ? error.message : String(error));
    return false;
  } finally {
    clearTimeout(silence);
  }
}

async function keepRefreshing() {
  element("#live").addEventListener("click", () => {
    isPaused = !isPaused;
    showConnection();
    wake();
  });
  document.addEventListener("visibilitychange", () => wake());
  showConnection();
  main.querySelector(".log pre")?.scrollTo(0, 1e9);
  await showDashboard();
  for (let isCurrent = true; main.dataset.refresh; ) {
    await new Promise((resolve) => {
      wake = () => resolve(undefined);
      setTimeout(wake, isCurrent ? Number(main.dataset.refresh) : RETRY_MS);
    });
    if (!isPaused && !document.hidden) isCurrent = await refresh();
  }
}

let toastTimer = 0;

/** @param {string} text */
function toast(text) {
  element("#toast").textContent = text;
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => element("#toast").replaceChildren(), TOAST_MS);
}

/**
 * Shows the plan or the error that a form leads to, or closes the dialog once the action is done.
 * @param {HTMLFormElement} form @param {HTMLElement | null} submitter
 */
async function submit(form, submitter) {
  const fields = new URLSearchParams([...new FormData(form, submitter)].map(([name, value]) => [name, String(value)]));
  const isPost = form.method === "post";
  const { page } = await (isPost ? load(form.action, { method: "POST", body: fields }) : load(`${form.action}?${fields}`));
  const done = page.getElementById("done");
  if (done) {
    dialog.close();
    toast(done.textContent ?? "");
    wake();
    return;
  }
  const plan = page.getElementById("plan");
  if (!plan) throw Error(element("#cause", page).textContent ?? "");
  // The user may have cancelled while the plan was computed.
  if (!form.isConnected && !isPost) return;
  dialog.replaceChildren(plan);
  if (!dialog.open) dialog.showModal();
  // Not the confirming button: a repeated Enter must not carry out an unread plan.
  element(plan.querySelector("[autofocus]") ? "[autofocus]" : "h1", plan).focus();
}

document.addEventListener("submit", async (event) => {
  const form = event.target;
  if (!(form instanceof HTMLFormElement) || !form.hasAttribute("data-dialog")) return;
  event.preventDefault();
  if (form.ariaBusy) return;
  form.ariaBusy = "true";
  try {
    await submit(form, event.submitter);
  } catch (error) {
    dialog.close();
    const cause = error instanceof Error ? error.message : String(error);
    toast(form.method === "post" ? `The action may or may not have been carried out: ${cause}` : `No plan: ${cause}`);
  } finally {
    form.ariaBusy = null;
  }
});

dialog.addEventListener("click", ({ target }) => {
  if (target instanceof Element && target.closest("[data-close]")) dialog.close();
});
dialog.addEventListener("input", ({ target }) => {
  const plan = dialog.querySelector("[data-outdated-by-input]");
  if (!(target instanceof Node) || !plan || plan.contains(target)) return;
  const cancel = plan.querySelector("[data-close]");
  plan.replaceChildren(...(cancel ? [cancel] : []));
});
dialog.addEventListener("close", () => dialog.open || dialog.replaceChildren());

if (main.dataset.refresh) await keepRefreshing();

export {};
