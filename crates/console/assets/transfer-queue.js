// @ts-check
// Uploads of one tab, and the order in which they run.

import { load, save } from "./checkpoints.js";
import { TransferError } from "./s3.js";
import { Transfer } from "./transfer.js";

/** @typedef {import("./checkpoints.js").Checkpoint} Checkpoint */

export const MAX_FILES = 50_000;
/** Browsers open six connections to a host. One stays free for previews and downloads. */
const MAX_CONNECTIONS = 5;

/** @param {{bucket: string, key: string}} target */
const pathOf = ({ bucket, key }) => `${bucket}/${key}`;

/**
 * @param {Checkpoint} checkpoint
 * @param {File} file
 */
export const isSameFile = ({ size, modified }, file) => size === file.size && modified === file.lastModified;

export class TransferQueue {
  /** @type {Map<string, Transfer>} At most one transfer for each object. */
  #transfers = new Map();
  /** @type {Set<Transfer>} */
  #waiting = new Set();
  /** @type {Set<Transfer>} */
  #running = new Set();
  #connections = 0;

  /**
   * @param {string} person
   * @param {(transfer: Transfer) => void} onStop
   * @param {(problem: TransferError) => void} onProblem
   */
  constructor(person, onStop, onProblem) {
    this.person = person;
    this.onStop = onStop;
    this.onProblem = onProblem;
    for (const checkpoint of load(person)) {
      if (checkpoint.isInterrupted) this.#transfers.set(pathOf(checkpoint), new Transfer(checkpoint));
    }
  }

  get all() {
    return [...this.#transfers.values()];
  }

  get isBusy() {
    return this.#running.size > 0;
  }

  /**
   * Queues files. A file with a checkpoint continues from there.
   * @param {string} bucket
   * @param {{key: string, file: File}[]} files
   */
  add(bucket, files) {
    if (!this.isBusy) this.removeDone();
    if (this.#transfers.size + files.length > MAX_FILES) {
      this.onProblem(new TransferError(MAX_FILES.toLocaleString("en"), { text: "tooMany" }));
      return;
    }
    const { person } = this;
    const stored = new Map(load(person).map((checkpoint) => [pathOf(checkpoint), checkpoint]));
    for (const { key, file } of files) {
      const path = pathOf({ bucket, key });
      const earlier = this.#transfers.get(path);
      if (earlier && (this.#running.has(earlier) || this.#waiting.has(earlier))) {
        this.onProblem(new TransferError(key, { text: "duplicate" }));
        continue;
      }
      let checkpoint = earlier?.checkpoint ?? stored.get(path);
      if (!checkpoint?.upload || !isSameFile(checkpoint, file)) {
        if (earlier) this.cancel(earlier);
        checkpoint = { person, bucket, key, size: file.size, modified: file.lastModified, upload: "", parts: [] };
      }
      const transfer = new Transfer(checkpoint, file);
      this.#transfers.set(path, transfer);
      this.resume(transfer);
    }
  }

  /** @param {Transfer} transfer */
  resume(transfer) {
    transfer.state = "queued";
    this.#waiting.add(transfer);
    this.#startWaiting();
  }

  /** @param {Transfer} transfer */
  pause(transfer) {
    this.#waiting.delete(transfer);
    transfer.pause();
  }

  /** @param {Transfer} transfer */
  cancel(transfer) {
    this.#waiting.delete(transfer);
    this.#transfers.delete(pathOf(transfer.checkpoint));
    transfer.cancel().catch(() => this.onProblem(new TransferError(transfer.checkpoint.key, { text: "notAborted" })));
  }

  removeDone() {
    for (const [path, { state }] of this.#transfers) {
      if (state === "done") this.#transfers.delete(path);
    }
  }

  /** Marks the open multipart uploads of this tab, so that the next page offers to resume them. */
  markInterrupted() {
    for (const { checkpoint, file } of this.all) {
      if (file && checkpoint.upload) save({ ...checkpoint, isInterrupted: true });
    }
  }

  #startWaiting() {
    for (const transfer of this.#waiting) {
      if (this.#running.has(transfer) || this.#connections + transfer.connections > MAX_CONNECTIONS) return;
      this.#waiting.delete(transfer);
      this.#running.add(transfer);
      this.#connections += transfer.connections;
      transfer.run().then(() => {
        this.#running.delete(transfer);
        this.#connections -= transfer.connections;
        this.#startWaiting();
        this.onStop(transfer);
      });
    }
  }
}
