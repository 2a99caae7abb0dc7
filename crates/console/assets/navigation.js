// @ts-check
// Follows links and submits forms without unloading the document, so that uploads go on.
//
// A link or form that may redirect to another origin needs the attribute `data-native`.

import { warn } from "./announce.js";
import { ask, find, on, text } from "./dom.js";
import { isInUse, patch } from "./patch.js";
import { readPage, send } from "./requests.js";

/** Time without scrolling after which the position is stored. Browsers limit the rate of changes to the history. */
const SCROLL_PAUSE_MS = 300;

const root = document.documentElement;
const directory = new URL("./", location.href).href;
/** Number of the latest navigation. The responses to earlier ones are dropped. */
let latest = 0;
/** Whether the page is the response to a POST, such as a new secret, which a refresh would lose. */
let isResultOfForm = false;
/** @type {HTMLFormElement | undefined} */
let submittedForm;
let scrollTimer = 0;

/**
 * Shows another page of the console.
 * @param {string | URL} url
 */
export function visit(url) {
  return navigate(new URL(url, location.href), {});
}

/**
 * Sends fields as a form does, and shows the response.
 * @param {string} url
 * @param {URLSearchParams} body
 */
export function submitTo(url, body) {
  return navigate(new URL(url, location.href), { body });
}

/** Updates the page in place, unless that would disturb the person. Does not renew the session. */
export async function refresh() {
  const number = latest;
  const mayUpdate = () => number === latest && !root.hasAttribute("data-loading") && !isResultOfForm && !isInUse();
  if (!mayUpdate()) return;
  try {
    const response = await send(location.href, { headers: { accept: "text/html", "x-cairn-refresh": "1" } });
    const next = await readPage(response);
    const page = find("#page", HTMLElement, next);
    if (isSameBuild(next)) await importModules(next);
    if (!mayUpdate()) return;
    if (response.status >= 500) return warn(text("stale"));
    if (!isSameSession(next)) return location.assign(response.url);
    patch(find("#page", HTMLElement), page);
    warn("");
    document.dispatchEvent(new Event("cairn:page"));
  } catch {
    if (number === latest) warn(text("stale"));
  }
}

/**
 * @param {URL} url
 * @param {{body?: URLSearchParams, scroll?: number}} options The body of a POST, or the position to return to.
 */
async function navigate(url, { body, scroll }) {
  const number = ++latest;
  root.toggleAttribute("data-loading", true);
  warn("");
  try {
    const response = await send(url, { method: body ? "POST" : "GET", body, headers: { accept: "text/html" } });
    const next = await readPage(response);
    const page = find("#page", HTMLElement, next);
    if (isSameBuild(next)) await importModules(next);
    if (number !== latest) {
      // The person has moved on, but must learn that the change failed.
      if (body && !response.ok) warn(page.querySelector("[role=alert]")?.textContent ?? text("unknownOutcome"));
      return;
    }
    // Back leads from the result of a form to the page that had the form.
    if (body && response.ok && !response.redirected && !isResultOfForm) history.pushState({}, "");
    isResultOfForm = body !== undefined && !response.redirected;
    // After an upgrade of the server, the outcome of a form is still shown: a second request would not have it.
    const needsLoad = isSameSession(next) ? !body && !isSameBuild(next) : !isResultOfForm;
    if (needsLoad) return location.assign(response.url);
    if (!isResultOfForm) record(response.url + url.hash, scroll !== undefined);
    document.title = next.title;
    show(page, scroll ?? 0, url.hash);
  } catch {
    if (body || number === latest) warn(text(body ? "unknownOutcome" : "unreachable"));
  } finally {
    if (number === latest) root.removeAttribute("data-loading");
  }
}

/** @param {Document} next */
function isSameSession(next) {
  return next.body.dataset.csrf === document.body.dataset.csrf;
}

/** @param {Document} next */
function isSameBuild(next) {
  return next.scripts[0]?.src === document.scripts[0]?.src;
}

/**
 * Defines the custom elements of a page. Without them, its links and forms still work.
 * @param {Document} next
 */
function importModules(next) {
  return Promise.allSettled([...next.head.querySelectorAll("script")].map((script) => import(script.src)));
}

/**
 * @param {string} url
 * @param {boolean} isReturn Whether the history has an entry for the page already.
 */
function record(url, isReturn) {
  if (isReturn || url === location.href) return history.replaceState(history.state, "", url);
  storeScroll();
  history.pushState({}, "", url);
}

function storeScroll() {
  history.replaceState({ ...history.state, scroll: scrollY }, "");
}

/**
 * Replaces the page, and moves the focus to the part that a screen reader should read first.
 * @param {HTMLElement} page
 * @param {number} scroll
 * @param {string} hash
 */
function show(page, scroll, hash) {
  const control = document.activeElement?.closest("[data-submit]")?.getAttribute("name") ?? "";
  find("#page", HTMLElement).replaceWith(document.importNode(page, true));
  scrollTo(0, scroll);
  const selectors = [
    "main [role=alert]:not(:empty, [hidden])",
    "#notice:not(:empty)",
    `[id="${CSS.escape(hash.slice(1))}"]`,
    `[data-submit][name="${CSS.escape(control)}"]`,
    "main [autofocus]",
    "main h1",
  ];
  focus(selectors.map((selector) => document.querySelector(selector)).find(Boolean), scroll > 0);
  document.dispatchEvent(new Event("cairn:page"));
}

/**
 * @param {Element | null | undefined} element
 * @param {boolean} preventScroll
 */
function focus(element, preventScroll) {
  if (!(element instanceof HTMLElement)) return;
  if (element.tabIndex < 0) element.setAttribute("tabindex", "-1");
  element.focus({ preventScroll });
  if (element instanceof HTMLInputElement && element.type === "text") element.selectionStart = element.value.length;
}

/**
 * @param {HTMLFormElement} form
 * @param {HTMLElement | null} button
 */
async function submit(form, button) {
  // Attributes, because a field named `action` hides the form's property.
  const attribute = (/** @type {string} */ name) => button?.getAttribute(`form${name}`) ?? form.getAttribute(name);
  const url = new URL(attribute("action") ?? "", location.href);
  const fields = new URLSearchParams([...new FormData(form, button)].map(([name, value]) => [name, String(value)]));
  if (attribute("method")?.toLowerCase() !== "post") {
    url.search = String(fields);
    return visit(url);
  }
  if (submittedForm === form) return;
  submittedForm = form;
  await navigate(url, { body: fields });
  if (submittedForm === form) submittedForm = undefined;
}

on("click", "a[href]:not([download], [target], [data-native])", (link, event) => {
  const href = link.getAttribute("href") ?? "";
  const hasModifier = event.ctrlKey || event.metaKey || event.shiftKey || event.altKey;
  if (hasModifier || !new URL(href, location.href).href.startsWith(directory)) return;
  event.preventDefault();
  if (href.startsWith("#")) focus(document.getElementById(href.slice(1)), false);
  else visit(href);
});

on("submit", "form:not([method=dialog], [target], [data-native])", async (form, event) => {
  const button = event.submitter;
  if (!(form instanceof HTMLFormElement) || button?.hasAttribute("data-native")) return;
  event.preventDefault();
  const question = button?.dataset.confirm ?? form.dataset.confirm;
  if (!question || (await ask(question))) submit(form, button);
});

// After Back or Forward, it is too late to store the position of the page that was left.
addEventListener("scroll", () => {
  clearTimeout(scrollTimer);
  scrollTimer = setTimeout(() => root.hasAttribute("data-loading") || storeScroll(), SCROLL_PAUSE_MS);
});

addEventListener("popstate", (event) => {
  document.querySelector("dialog")?.close();
  navigate(new URL(location.href), { scroll: event.state?.scroll ?? 0 });
});

// A page from the browser's back-forward cache may show a secret, or belong to a session that has ended.
addEventListener("pageshow", (event) => {
  if (!event.persisted) return;
  find("#page", HTMLElement).replaceChildren();
  location.reload();
});
