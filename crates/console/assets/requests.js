// @ts-check
// Requests of scripts to the console.

import { text } from "./dom.js";

// Longer than the server's limit for a page, whose own error is more precise.
const TIMEOUT_MS = 75_000;

/** Failed request, with a message for people. */
export class RequestError extends Error {
  /**
   * @param {number} status 0 if there was no response.
   * @param {string} message
   * @param {string} code Error code of S3 or IAM, if there is one.
   */
  constructor(status, message, code = "") {
    super(message);
    this.status = status;
    this.code = code;
  }
}

/**
 * Returns the response, whatever its status. Throws a `RequestError` if none arrives.
 * @param {string | URL} url
 * @param {RequestInit} options
 */
export async function send(url, options) {
  try {
    return await fetch(url, { ...options, mode: "same-origin", signal: AbortSignal.timeout(TIMEOUT_MS) });
  } catch {
    throw new RequestError(0, text(options.method === "POST" ? "unknownOutcome" : "unreachable"));
  }
}

/**
 * Throws a `RequestError` unless the request succeeds.
 * @param {string | URL} url
 */
export async function get(url) {
  return successful(await send(url, { headers: { accept: "application/json" } }));
}

/**
 * Sends a form with the CSRF token. Throws a `RequestError` unless the request succeeds.
 * @param {string | URL} url
 * @param {Record<string, string> | string[][] | URLSearchParams} fields
 */
export async function post(url, fields = {}) {
  const headers = { accept: "application/json", "x-csrf-token": document.body.dataset.csrf ?? "" };
  return successful(await send(url, { method: "POST", headers, body: new URLSearchParams(fields) }));
}

/** @param {Response} response */
export async function readPage(response) {
  return new DOMParser().parseFromString(await response.text(), "text/html");
}

/** @param {Response} response */
async function successful(response) {
  if (response.ok) return response;
  // The errors of a proxy are not JSON.
  const { message, code } = await response.json().catch(() => ({}));
  throw new RequestError(response.status, message ?? `${text("badResponse")} ${response.status}.`, code);
}
