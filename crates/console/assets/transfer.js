// @ts-check
// Upload of one file: parts, retries, pause and resume.

import { forget, save } from "./checkpoints.js";
import { crc32 } from "./crc32.js";
import { RequestError, post } from "./requests.js";
import { TransferError, put } from "./s3.js";

/**
 * @typedef {"queued" | "sending" | "finishing" | "paused" | "interrupted" | "exists" | "failed" | "uncertain" | "done"} State
 */

const MIN_PART_LEN = 8 * 2 ** 20;
const MAX_PARTS = 10_000;
const PARALLEL_PARTS = 4;
/** With the delays below, a request is repeated for about five minutes. */
const MAX_ATTEMPTS = 64;
const FIRST_DELAY_MS = 250;
const MAX_DELAY_MS = 5000;
const TRANSIENT_STATUSES = [0, 408, 429, 500, 502, 503, 504];

export class Transfer {
  /** @type {State} */
  state;
  /** @type {TransferError | undefined} Reason for the failure, or for the current retry. */
  error;
  mayReplace = false;
  /** Bytes that went over the network, repeated ones included. */
  traffic = 0;
  /** @type {Map<number, number>} Sent bytes of the parts in flight. */
  #inFlight = new Map();
  /** @type {Set<number>} Stored parts that are known to match the chosen file. */
  #verified = new Set();
  /** @type {AbortController | undefined} */
  #controller;
  /** Whether a request that creates the object ended without a definite result. */
  #isUncertain = false;
  /** Settles when no request of this transfer is running. */
  #idle = Promise.resolve();

  /**
   * @param {import("./checkpoints.js").Checkpoint} checkpoint
   * @param {File} [file] Missing after a reload, until the person chooses it again.
   */
  constructor(checkpoint, file) {
    this.checkpoint = checkpoint;
    this.file = file;
    this.state = file ? "queued" : "interrupted";
    this.partLen = Math.max(MIN_PART_LEN, Math.ceil(checkpoint.size / MAX_PARTS));
    this.partCount = Math.max(1, Math.ceil(checkpoint.size / this.partLen));
    this.connections = Math.min(this.partCount, PARALLEL_PARTS);
  }

  get sent() {
    const { parts, size } = this.checkpoint;
    let sent = 0;
    for (let index = 0; index < this.partCount; index++) {
      sent += parts[index] ? Math.min(this.partLen, size - index * this.partLen) : (this.#inFlight.get(index) ?? 0);
    }
    return sent;
  }

  /** Sends all that is missing. The result is in `state`. */
  run() {
    const controller = (this.#controller = new AbortController());
    this.state = "sending";
    this.error = undefined;
    this.checkpoint.isInterrupted = false;
    this.#idle = this.#upload(controller.signal).catch((error) => {
      if (controller.signal.aborted) return;
      controller.abort();
      this.error = error;
      this.state = this.#isUncertain ? "uncertain" : "failed";
      if (error.code === "PreconditionFailed") this.state = "exists";
      if (error.code === "NoSuchUpload" || error.code === "ConditionalRequestConflict") this.#reset();
      if (error.code === "InvalidPart") this.checkpoint.parts = [];
    });
    return this.#idle;
  }

  pause() {
    this.#controller?.abort();
    this.state = "paused";
  }

  /** Stops the transfer and deletes its parts. */
  async cancel() {
    this.pause();
    await this.#idle;
    if (!this.checkpoint.upload) return;
    forget(this.checkpoint);
    await this.#call("cancel-upload", {});
  }

  /** @param {AbortSignal} signal */
  async #upload(signal) {
    const { checkpoint } = this;
    if (checkpoint.upload && this.#verified.size === 0) await this.#reopen(signal);
    if (!checkpoint.upload) {
      const started = await this.#retry(signal, () => this.#call("start-upload", {}));
      checkpoint.upload = started.upload ?? "";
      signal.throwIfAborted();
      if (started.exists) {
        this.state = "exists";
        return;
      }
    }
    let next = 0;
    const sendParts = async () => {
      while (next < this.partCount) await this.#sendPart(next++, signal);
    };
    await Promise.all(Array.from({ length: this.connections }, sendParts));
    if (checkpoint.upload) await this.#complete(signal);
    this.state = "done";
  }

  /**
   * Sends the first part of an earlier upload again. Starts over if that upload has ended since.
   * @param {AbortSignal} signal
   */
  async #reopen(signal) {
    this.checkpoint.parts[0] = null;
    await this.#sendPart(0, signal).catch((error) => {
      if (error.code !== "NoSuchUpload") throw error;
      this.#reset();
    });
  }

  /**
   * Sends a part, unless it is stored with the same checksum: two files can have the same size and time.
   * @param {number} index
   * @param {AbortSignal} signal
   */
  async #sendPart(index, signal) {
    const { parts, upload } = this.checkpoint;
    if (parts[index] && this.#verified.has(index)) return;
    const file = /** @type {File} */ (this.file);
    const body = file.slice(index * this.partLen, (index + 1) * this.partLen);
    await this.#retry(signal, async () => {
      // Each attempt reads the file, because a request reports a changed file as a network error.
      const checksum = await crc32(body).catch(() => {
        throw new TransferError(file.name, { text: "unreadable" });
      });
      signal.throwIfAborted();
      if (parts[index]?.checksum === checksum) return;
      parts[index] = null;
      const signed = await this.#call("sign-upload", { part: String(index + 1), checksum });
      const sending = put(signed, body, signal, (sent) => this.#progress(index, sent));
      const etag = await sending
        .catch((error) => this.#recover(error, checksum))
        .finally(() => this.#inFlight.delete(index));
      parts[index] = { etag, checksum };
      if (upload) save(this.checkpoint);
    });
    this.#verified.add(index);
  }

  /**
   * Throws the error of a PUT, unless it is only about an earlier attempt whose response was lost.
   * @param {TransferError} error
   * @param {string} checksum
   * @returns {Promise<string>} An empty ETag. Only parts need one, and they have no precondition.
   */
  async #recover(error, checksum) {
    if (error.code !== "PreconditionFailed") throw error;
    const fields = { checksum, size: String(this.checkpoint.size) };
    const { isEqual } = await this.#call("compare-upload", fields).catch((failure) => {
      if (TRANSIENT_STATUSES.includes(failure.status)) throw failure;
      // The person may be allowed to write, but not to read.
      return {};
    });
    if (isEqual) return "";
    if (isEqual === undefined && this.#isUncertain) error.text = "perhapsOwn";
    throw error;
  }

  /**
   * @param {number} index
   * @param {number} sent
   */
  #progress(index, sent) {
    this.traffic += Math.max(0, sent - (this.#inFlight.get(index) ?? 0));
    this.#inFlight.set(index, sent);
    // A small file that has been sent whole can no longer be canceled.
    if (sent === this.checkpoint.size) this.state = "finishing";
  }

  /** @param {AbortSignal} signal */
  async #complete(signal) {
    const { parts, size } = this.checkpoint;
    const fields = { etags: parts.map((part) => part?.etag).join(), size: String(size) };
    await this.#retry(signal, () => {
      this.state = "finishing";
      return this.#call("complete-upload", fields);
    });
    forget(this.checkpoint);
    this.checkpoint.upload = "";
  }

  #reset() {
    forget(this.checkpoint);
    this.checkpoint.upload = "";
    this.checkpoint.parts = [];
    this.#verified.clear();
  }

  /**
   * @template Result
   * @param {AbortSignal} signal
   * @param {() => Promise<Result>} action
   */
  async #retry(signal, action) {
    for (let attempt = 1; ; attempt++) {
      signal.throwIfAborted();
      try {
        const result = await action();
        if (!signal.aborted) this.error = undefined;
        return result;
      } catch (thrown) {
        const error = /** @type {TransferError} */ (thrown);
        const isTransient = TRANSIENT_STATUSES.includes(error.status ?? -1) || error.code === "RequestTimeout";
        if (signal.aborted || !isTransient) throw error;
        this.#isUncertain ||= this.state === "finishing";
        if (attempt === MAX_ATTEMPTS) throw error;
        this.error = error;
        await delay(Math.min(FIRST_DELAY_MS * 2 ** (attempt - 1), MAX_DELAY_MS), signal);
      }
    }
  }

  /**
   * @param {string} route
   * @param {object} fields
   */
  async #call(route, fields) {
    const { bucket, key, upload } = this.checkpoint;
    const form = {
      type: this.file?.type ?? "",
      ...(this.partCount > 1 && { multipart: "on" }),
      ...(this.mayReplace && { replace: "on" }),
      ...fields,
    };
    try {
      return await (await post(`${route}?${new URLSearchParams({ bucket, key, upload })}`, form)).json();
    } catch (error) {
      if (error instanceof RequestError && error.status !== 0) throw error;
      throw new TransferError(route, { text: "disconnected", status: 0 });
    }
  }
}

/**
 * Waits until the time has passed or the signal is aborted.
 * @param {number} milliseconds
 * @param {AbortSignal} signal
 */
function delay(milliseconds, signal) {
  return new Promise((resolve) => {
    signal.addEventListener("abort", resolve);
    setTimeout(() => resolve(signal.removeEventListener("abort", resolve)), milliseconds);
  });
}
