// @ts-check
// Keeps the state of the cluster in the header current while an operator stays on one page.

import { send } from "./requests.js";

const POLL_INTERVAL_MS = 10_000;

/** @returns {Promise<{tone: string, sentence: string} | undefined>} Nothing without the server or a session. */
async function load() {
  try {
    const response = await send("headline", { headers: { accept: "application/json", "x-cairn-refresh": "1" } });
    return response.ok ? await response.json() : undefined;
  } catch {
    return undefined;
  }
}

async function update() {
  const link = document.querySelector("a.headline");
  if (link && !document.hidden) {
    const headline = await load();
    link.className = `headline ${headline?.tone ?? ""}`;
    link.textContent = headline?.sentence ?? link.getAttribute("data-unknown");
  }
  setTimeout(update, POLL_INTERVAL_MS);
}

setTimeout(update, POLL_INTERVAL_MS);
