// @ts-check
// A key activates the element that names it in `data-shortcut`. People who use speech input can turn this off.

import { find, on, openDialog } from "./dom.js";
import { hasPreference, setPreference } from "./preferences.js";

const TAKES_KEYS = "input:not([type=checkbox], [type=radio]), select, textarea, dialog[open]";

on("keydown", "*", (focused, event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || focused.closest(TAKES_KEYS)) return;
  const element = document.querySelector(`[data-shortcut="${CSS.escape(event.key)}"]`);
  if (!(element instanceof HTMLElement) || hasPreference("shortcuts", "off")) return;
  event.preventDefault();
  element.focus();
  element.click();
});

on("click", "#show-shortcuts", () => {
  openDialog("#shortcuts", (dialog) => {
    const enabled = find("input", HTMLInputElement, dialog);
    enabled.checked = !hasPreference("shortcuts", "off");
    enabled.addEventListener("change", () => setPreference("shortcuts", enabled.checked ? "" : "off"));
  });
});
