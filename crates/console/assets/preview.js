// @ts-check
// <cairn-preview>: shows an object as an image, a player, text or a table. Its bytes never become markup.

import { parseCsv } from "./csv.js";
import { get } from "./requests.js";

/**
 * @typedef {{name: string, detail?: string, cells: string[]}} Column
 * @typedef {{content?: HTMLElement, note?: string, isError?: boolean}} Display
 */

const MAX_TEXT_LEN = 256 * 1024;
const MAX_ROWS = 100;
const MAX_COLUMNS = 50;
const READ_TIMEOUT_MS = 60_000;

class ObjectPreview extends HTMLElement {
  #source = this.dataset.source ?? "";
  #box = /** @type {HTMLElement} */ (this.querySelector(".preview"));
  #note = /** @type {HTMLElement} */ (this.querySelector("[aria-live]"));

  connectedCallback() {
    for (const button of this.querySelectorAll("button")) button.onclick = () => this.#open(button.value);
    if (this.dataset.view) this.#open(this.dataset.view);
  }

  /** @param {string} view */
  async #open(view) {
    this.dataset.view = view;
    for (const button of this.querySelectorAll("button")) button.ariaPressed = String(button.value === view);
    this.#show({ note: this.dataset.loading });
    const display = await this.#load(view).catch((error) => ({ note: error.message, isError: true }));
    if (this.dataset.view === view) this.#show(display);
  }

  /** @param {Display} display */
  #show({ content, note = "", isError }) {
    this.#box.replaceChildren(content ?? "");
    this.#box.hidden = !content;
    this.#note.textContent = note;
    this.#note.className = isError ? "callout warn" : "muted small";
  }

  /**
   * @param {string} view
   * @returns {Promise<Display>}
   */
  async #load(view) {
    if (view === "img" || view === "audio" || view === "video") return { content: this.#media(view) };
    if (view === "parquet") {
      const { columns, note } = await (await get(this.dataset.parquet ?? "")).json();
      return { content: table(columns), note };
    }
    const { text, isCut } = await this.#readText();
    if (text.includes("\0")) throw new Error(this.dataset.binary);
    if (view === "text") return { content: element("pre", text), note: isCut ? this.dataset.truncated : "" };
    const rows = parseCsv(text, MAX_ROWS + 2);
    const hasMoreRows = isCut || rows.length > MAX_ROWS + 1;
    // The last row is either incomplete or one too many.
    const body = rows.slice(1, hasMoreRows ? -1 : undefined);
    const width = Math.max(0, ...rows.map((row) => row.length));
    const columns = Array.from({ length: Math.min(width, MAX_COLUMNS) }, (_, index) => ({
      name: rows[0][index] ?? "",
      cells: body.map((row) => row[index]),
    }));
    return { content: table(columns), note: hasMoreRows || width > MAX_COLUMNS ? this.dataset.truncated : "" };
  }

  /** @param {"img" | "audio" | "video"} tag */
  #media(tag) {
    const media = document.createElement(tag);
    const label = this.#box.ariaLabel;
    Object.assign(media, tag === "img" ? { alt: label } : { ariaLabel: label, controls: true, preload: "metadata" });
    let reloadedAt = 0;
    media.onerror = async () => {
      if (media instanceof HTMLMediaElement && media.currentTime !== reloadedAt) {
        // The presigned URL may have expired during playback. Loading again gets a new one.
        reloadedAt = media.currentTime;
        media.autoplay = !media.paused;
        media.load();
        media.currentTime = reloadedAt;
        return;
      }
      // The element does not report the reason, but a request for the same bytes does.
      const note = await this.#readText().then(
        () => this.dataset.undecodable,
        (error) => error.message,
      );
      this.#show({ note, isError: true });
    };
    media.src = this.#source;
    return media;
  }

  async #readText() {
    const isLarge = Number(this.dataset.size) > MAX_TEXT_LEN;
    const headers = { accept: "application/json", ...(isLarge && { range: `bytes=0-${MAX_TEXT_LEN - 1}` }) };
    const unreachable = () => Promise.reject(new Error(this.dataset.unreachable));
    const signal = AbortSignal.timeout(READ_TIMEOUT_MS);
    const response = await fetch(this.#source, { headers, signal }).catch(unreachable);
    if (!response.ok) throw new Error(await errorMessage(response).catch(unreachable));
    const { text, isCut } = await readBeginning(response).catch(unreachable);
    return { text, isCut: isCut || isLarge };
  }
}

/**
 * Decodes the beginning of a body. With a Content-Encoding, the body can be far longer than the object.
 * @param {Response} response
 */
async function readBeginning({ headers, body }) {
  const reader = body?.getReader();
  let decoder;
  let text = "";
  while (reader && text.length <= MAX_TEXT_LEN) {
    const { done, value } = await reader.read();
    if (done) return { text: text + (decoder?.decode() ?? ""), isCut: false };
    decoder ??= new TextDecoder(encodingOf(value, headers.get("content-type") ?? ""));
    text += decoder.decode(value, { stream: true });
  }
  await reader?.cancel();
  return { text: text.slice(0, MAX_TEXT_LEN), isCut: true };
}

/**
 * Returns the encoding by byte-order mark, declared charset or content. Spreadsheets often save UTF-16 or Windows-1252.
 * @param {Uint8Array} start
 * @param {string} contentType
 */
function encodingOf(start, contentType) {
  if (start[0] === 0xff && start[1] === 0xfe) return "utf-16le";
  if (start[0] === 0xfe && start[1] === 0xff) return "utf-16be";
  const declared = /charset="?(iso-8859-15?|windows-125[0-8]|utf-8|utf-16(?:le|be)?)\b/i.exec(contentType);
  if (declared) return declared[1];
  try {
    new TextDecoder("utf-8", { fatal: true }).decode(start, { stream: true });
    return "utf-8";
  } catch {
    return "windows-1252";
  }
}

/** @param {Response} response Error of the console or, after the redirect, of S3. */
async function errorMessage(response) {
  if (!response.redirected) return (await response.json()).message;
  return /<Message>([^<]+)/.exec(await response.text())?.[1] ?? `HTTP ${response.status}`;
}

/** @param {Column[]} columns */
function table(columns) {
  const headings = columns.map(({ name, detail }) => element("th", name, detail ? element("small", detail) : ""));
  for (const heading of headings) heading.setAttribute("scope", "col");
  const length = Math.max(0, ...columns.map(({ cells }) => cells.length));
  const rows = Array.from({ length }, (_, row) =>
    element("tr", ...columns.map(({ cells }) => element("td", cells[row] ?? ""))),
  );
  return element("table", element("thead", element("tr", ...headings)), element("tbody", ...rows));
}

/**
 * @param {string} tag
 * @param {(Node | string)[]} children Strings become text nodes.
 */
function element(tag, ...children) {
  const created = document.createElement(tag);
  created.append(...children);
  return created;
}

customElements.define("cairn-preview", ObjectPreview);
