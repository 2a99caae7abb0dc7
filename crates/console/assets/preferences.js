// @ts-check
// Preferences of this browser. They are cookies, so that the server can apply them before any script runs.

const YEAR_SECONDS = 365 * 24 * 3600;

/**
 * @param {string} name
 * @param {string} value Empty for the default.
 */
export function setPreference(name, value) {
  document.cookie = `cairn-${name}=${value}; SameSite=Lax; Max-Age=${value ? YEAR_SECONDS : 0}`;
}

/**
 * @param {string} name
 * @param {string} value
 */
export function hasPreference(name, value) {
  return document.cookie.split("; ").includes(`cairn-${name}=${value}`);
}
