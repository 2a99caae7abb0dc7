// @ts-check
// Switch between light and dark. After a switch back to the system's theme, the console follows the system again.

import { on } from "./dom.js";
import { setPreference } from "./preferences.js";

const root = document.documentElement;
const prefersDark = matchMedia("(prefers-color-scheme: dark)");

const systemTheme = () => (prefersDark.matches ? "dark" : "light");
const isDark = () => (root.dataset.theme || systemTheme()) === "dark";

function updateButton() {
  document.getElementById("theme")?.setAttribute("aria-pressed", String(isDark()));
}

on("click", "#theme", () => {
  const theme = isDark() ? "light" : "dark";
  root.dataset.theme = theme === systemTheme() ? "" : theme;
  setPreference("theme", root.dataset.theme);
  updateButton();
});

prefersDark.addEventListener("change", updateButton);
document.addEventListener("cairn:page", updateButton);
updateButton();
