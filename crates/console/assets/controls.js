// @ts-check
// Behavior of the components in ui.html.

import { announce, warn } from "./announce.js";
import { on, text } from "./dom.js";

const CHECK_MARK_MS = 1500;

/**
 * Copies the text of an element, and returns whether that succeeded. Otherwise the text stays selected.
 * @param {Element} source
 */
async function copy(source) {
  try {
    await navigator.clipboard.writeText(source.getAttribute("data-exact") ?? source.textContent ?? "");
  } catch {
    // Pages without HTTPS have no clipboard API.
    getSelection()?.selectAllChildren(source);
    if (!document.execCommand("copy")) return false;
    getSelection()?.removeAllRanges();
  }
  return true;
}

on("click", "[data-copy]", async (button) => {
  const source = button.previousElementSibling;
  if (!source || !(await copy(source))) return warn(text("notCopied"));
  announce(text("copied"));
  button.classList.add("copied");
  setTimeout(() => button.classList.remove("copied"), CHECK_MARK_MS);
});

on("change", "[data-submit]", (field) => {
  if (field instanceof HTMLInputElement || field instanceof HTMLSelectElement) field.form?.requestSubmit();
});

on("click", "#warning", () => warn(""));

// A form that drops down covers the page, so a click elsewhere closes it.
on("click", "#page", (_, event) => {
  for (const details of document.querySelectorAll(".actions > .disclosure[open]")) {
    if (!event.composedPath().includes(details)) details.removeAttribute("open");
  }
});

on("click", ".disclosure:not([open]) > summary", (summary, event) => {
  event.preventDefault();
  summary.parentElement?.setAttribute("open", "");
  const field = summary.parentElement?.querySelector("input:not([type=hidden]), select, textarea");
  if (field instanceof HTMLElement) field.focus();
});

on("keydown", ".disclosure[open]", (details, event) => {
  if (event.key !== "Escape") return;
  details.removeAttribute("open");
  details.querySelector("summary")?.focus();
});
