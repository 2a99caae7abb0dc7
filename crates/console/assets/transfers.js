// @ts-check
// <cairn-transfers>: the panel of uploads, which stays while the pages change.

import { announce } from "./announce.js";
import { TransferError } from "./s3.js";
import { TransferQueue, isSameFile } from "./transfer-queue.js";

/** @typedef {import("./transfer.js").Transfer} Transfer */

const MAX_ROWS = 50;
const RENDER_INTERVAL_MS = 250;
/** The speed is the average over this many renderings. */
const SPEED_SAMPLES = 20;
const NEEDS_ATTENTION = ["failed", "uncertain", "exists", "interrupted"];
/** If there are too many transfers, those with the first of these states get the rows. */
const ROW_PRIORITY = ["sending", "finishing", ...NEEDS_ATTENTION, "paused", "queued", "done"];

/** @type {Record<string, string[]>} States in which each button applies. */
const ACTIONS = {
  pause: ["queued", "sending"],
  resume: ["paused"],
  retry: ["failed", "uncertain"],
  replace: ["exists"],
  choose: ["interrupted"],
  cancel: ["queued", "sending", "paused", ...NEEDS_ATTENTION],
};

export class TransfersPanel extends HTMLElement {
  #queue = new TransferQueue(
    this.dataset.person ?? "",
    (transfer) => this.#stopped(transfer),
    (problem) => this.report(problem),
  );
  /** @type {Map<Transfer, HTMLElement>} */
  #rows = new Map();
  /** @type {Set<string>} Buckets with new objects that the page may not show yet. */
  #changed = new Set();
  /** @type {{time: number, traffic: number}[]} */
  #samples = [];
  #problem = "";
  #timer = 0;

  connectedCallback() {
    onButton(find(this, "footer"), (action) => this.#act(action, this.#queue.all));
    addEventListener("pagehide", () => this.#queue.markInterrupted());
    addEventListener("beforeunload", (event) => {
      if (this.#queue.isBusy || this.#queue.all.some(({ state }) => state === "paused")) event.preventDefault();
    });
    this.#render();
  }

  /**
   * @param {string} bucket
   * @param {{key: string, file: File}[]} files
   */
  add(bucket, files) {
    this.#problem = "";
    this.#queue.add(bucket, files);
    find(this, "details").open = true;
    this.#render();
    announce(this.#problem || this.#summary());
  }

  /**
   * Shows a problem that belongs to no row. Of several problems, the first one stays.
   * @param {TransferError} problem
   */
  report(problem) {
    if (this.#problem) return;
    this.#problem = this.#explain(problem);
    this.#render();
    announce(this.#problem);
  }

  /**
   * Opens the browser's file dialog. The input is here because the page may be refreshed in the meantime.
   * @param {{multiple?: boolean, webkitdirectory?: boolean}} options
   * @param {(files: File[]) => void} onChoice
   */
  choose(options, onChoice) {
    const input = Object.assign(document.createElement("input"), { type: "file", hidden: true }, options);
    input.onchange = () => onChoice([...(input.files ?? [])]);
    this.querySelector("input")?.remove();
    this.appendChild(input).click();
  }

  /**
   * @param {string} action
   * @param {Transfer[]} transfers
   */
  #act(action, transfers) {
    this.#problem = "";
    if (action === "close") this.#queue.removeDone();
    for (const transfer of transfers.filter(({ state }) => ACTIONS[action]?.includes(state))) {
      transfer.mayReplace ||= action === "replace";
      if (action === "pause") this.#queue.pause(transfer);
      else if (action === "cancel") this.#queue.cancel(transfer);
      else if (action === "choose") this.#chooseAgain(transfer);
      else this.#queue.resume(transfer);
    }
    this.#render();
  }

  /** @param {Transfer} transfer */
  #chooseAgain({ checkpoint }) {
    const { bucket, key } = checkpoint;
    this.choose({}, ([file]) => {
      if (file && key.endsWith(file.name) && isSameFile(checkpoint, file)) this.add(bucket, [{ key, file }]);
      else this.report(new TransferError(key, { text: "otherFile" }));
    });
  }

  /** @param {Transfer} transfer */
  #stopped({ state, checkpoint }) {
    if (state === "done") this.#changed.add(checkpoint.bucket);
    if (this.#queue.isBusy) return;
    this.#render();
    if (!this.hidden) announce(this.#summary());
    document.dispatchEvent(new CustomEvent("cairn:uploaded", { detail: this.#changed }));
    this.#changed = new Set();
  }

  #render() {
    const { all, isBusy } = this.#queue;
    const focused = this.querySelector(":focus");
    const states = new Set(all.map(({ state }) => String(state)));
    const isFinished = all.every(({ state }) => state === "done");
    const sample = { time: performance.now(), traffic: sum(all, ({ traffic }) => traffic) };
    this.#samples = isBusy ? [...this.#samples.slice(-SPEED_SAMPLES), sample] : [];
    this.hidden = all.length === 0 && !this.#problem;
    find(this, "span").textContent = this.#summary();
    Object.assign(find(this, "p"), { textContent: this.#problem, hidden: !this.#problem });
    showProgress(find(this, "progress"), all, all.length > 1 && !isFinished);
    this.#renderRows(all);

    const footer = find(this, "footer");
    const count = all.length - this.#rows.size;
    find(footer, "span").textContent = count > 0 ? this.#text("more", { count }) : "";
    showButtons(footer, (action) =>
      action === "close" ? isFinished : all.length > 1 && ACTIONS[action].some((state) => states.has(state)),
    );
    if (focused && (!focused.isConnected || focused.closest("[hidden]"))) this.#moveFocus(focused);
    clearTimeout(this.#timer);
    if (isBusy) this.#timer = setTimeout(() => this.#render(), RENDER_INTERVAL_MS);
  }

  /** @param {Element} from Control that had the focus and has disappeared. */
  #moveFocus(from) {
    const siblings = from.isConnected ? [...(from.parentElement?.querySelectorAll("button") ?? [])] : [];
    const next = siblings.find((button) => !button.hidden) ?? find(this, "summary");
    (this.hidden ? find(document, "main") : next).focus({ preventScroll: true });
  }

  /** @param {Transfer[]} all */
  #renderRows(all) {
    const ranked = ROW_PRIORITY.flatMap((state) => all.filter((each) => each.state === state).slice(0, MAX_ROWS));
    const shown = ranked.slice(0, MAX_ROWS);
    for (const [transfer, row] of this.#rows) {
      if (shown.includes(transfer)) continue;
      row.remove();
      this.#rows.delete(transfer);
    }
    for (const transfer of shown) {
      const row = this.#rows.get(transfer) ?? this.#addRow(transfer);
      const { state, error, sent } = transfer;
      const { bucket, key, size } = transfer.checkpoint;
      const isRunning = state === "sending" || state === "finishing";
      const values = { sent: formatSize(sent), size: formatSize(size), reason: error ? this.#explain(error) : "" };
      row.dataset.state = isRunning && error ? "retrying" : state;
      find(row, "p").textContent = this.#text((state === "exists" && error?.text) || row.dataset.state, values);
      if (state === "done") find(row, "a").href = `object?${new URLSearchParams({ bucket, key })}`;
      showProgress(find(row, "progress"), [transfer], isRunning || state === "paused");
      showButtons(row, (action) => ACTIONS[action].includes(state));
    }
  }

  /** @param {Transfer} transfer */
  #addRow(transfer) {
    const row = document.importNode(find(find(this, "template").content, "li"), true);
    const name = formatName(transfer.checkpoint.key);
    Object.assign(find(row, "a"), { textContent: name, title: `${transfer.checkpoint.bucket}/${name}` });
    find(row, "progress").ariaLabel = name;
    for (const button of row.querySelectorAll("button")) button.ariaLabel = `${button.textContent} ${name}`;
    onButton(row, (action) => this.#act(action, [transfer]));
    this.#rows.set(transfer, row);
    return find(this, "ul").appendChild(row);
  }

  #summary() {
    const { all } = this.#queue;
    const done = all.filter(({ state }) => state === "done").length;
    const count = all.filter(({ state }) => NEEDS_ATTENTION.includes(state)).length;
    const [first, last] = [this.#samples[0], this.#samples.at(-1)];
    const speed = last && last.time > first.time ? (last.traffic - first.traffic) / (last.time - first.time) : 0;
    const parts = [
      all.length > 0 && this.#text("summary", { done, count: all.length }),
      count > 0 && this.#text("attention", { count }),
      speed > 0 && this.#text("speed", { size: formatSize(speed * 1000) }),
    ];
    return parts.filter(Boolean).join(" · ");
  }

  /** @param {TransferError} error */
  #explain({ text, message }) {
    const detail = formatName(message);
    return text ? this.#text(text, { detail }) : detail;
  }

  /**
   * @param {string} name
   * @param {Record<string, string | number>} values
   */
  #text(name, values) {
    return (this.dataset[name] ?? "").replace(/\{(\w+)\}/g, (_, placeholder) =>
      values[placeholder].toLocaleString("en"),
    );
  }
}

/**
 * Returns the first element with a tag that the template is known to contain.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {ParentNode} parent
 * @param {Tag} tag
 */
function find(parent, tag) {
  return /** @type {HTMLElementTagNameMap[Tag]} */ (parent.querySelector(tag));
}

/**
 * @param {HTMLElement} parent
 * @param {(action: string) => void} listener
 */
function onButton(parent, listener) {
  for (const button of parent.querySelectorAll("button")) button.onclick = () => listener(button.value);
}

/**
 * @param {HTMLElement} parent
 * @param {(action: string) => boolean} applies
 */
function showButtons(parent, applies) {
  for (const button of parent.querySelectorAll("button")) button.hidden = !applies(button.value);
}

/**
 * @param {HTMLProgressElement} bar
 * @param {Transfer[]} transfers
 * @param {boolean} isShown
 */
function showProgress(bar, transfers, isShown) {
  bar.hidden = !isShown;
  bar.max = sum(transfers, ({ checkpoint }) => checkpoint.size) || 1;
  bar.value = sum(transfers, ({ sent }) => sent);
}

/**
 * @param {Transfer[]} transfers
 * @param {(transfer: Transfer) => number} measure
 */
function sum(transfers, measure) {
  return transfers.reduce((total, transfer) => total + measure(transfer), 0);
}

/** @param {number} bytes */
function formatSize(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  return `${(bytes / 1024 ** power).toFixed(power ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/**
 * Replaces control, direction and invisible characters with marks, as the server does.
 * @param {string} name
 */
function formatName(name) {
  return name.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (character) => {
    return `⟨U+${character.codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0")}⟩`;
  });
}

customElements.define("cairn-transfers", TransfersPanel);
