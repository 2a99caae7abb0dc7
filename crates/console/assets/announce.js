// @ts-check
// Messages that appear without a change of the page.

import { find } from "./dom.js";

/**
 * Makes screen readers read a message.
 * @param {string} message
 */
export function announce(message) {
  find("#announcement", HTMLElement).textContent = message;
}

/**
 * Shows a failure on top of the page. An empty message removes it.
 * @param {string} message
 */
export function warn(message) {
  const warning = find("#warning", HTMLElement);
  if (warning.textContent !== message) warning.textContent = message;
}
