// @ts-check
// Progress of multipart uploads in the browser's storage, to resume them after a reload. It has no secrets.

/**
 * @typedef {object} Checkpoint
 * @property {string} person
 * @property {string} bucket
 * @property {string} key
 * @property {number} size
 * @property {number} modified Modification time of the file.
 * @property {string} upload ID of the multipart upload, or "".
 * @property {({etag: string, checksum: string} | null)[]} parts Stored parts, by their index in the file.
 * @property {boolean} [isInterrupted] Whether the page that ran the upload was closed.
 */

/** Several consoles can share an origin behind a proxy. */
const PREFIX = `cairn-upload:${new URL(".", location.href).pathname}:`;
const LIFETIME_MS = 7 * 24 * 3600 * 1000;

/** @param {Checkpoint} checkpoint */
export function save(checkpoint) {
  const value = JSON.stringify({ ...checkpoint, expires: Date.now() + LIFETIME_MS });
  withStorage((storage) => storage.setItem(PREFIX + checkpoint.upload, value));
}

/** @param {Checkpoint} checkpoint */
export function forget(checkpoint) {
  withStorage((storage) => storage.removeItem(PREFIX + checkpoint.upload));
}

/**
 * Returns the checkpoints of a person, and removes the expired ones of everybody.
 * @param {string} person
 */
export function load(person) {
  /** @type {Checkpoint[]} */
  const checkpoints = [];
  withStorage((storage) => {
    for (const name of Object.keys(storage).filter((name) => name.startsWith(PREFIX))) {
      const stored = JSON.parse(storage[name]);
      if (stored.expires < Date.now()) storage.removeItem(name);
      else if (stored.person === person) checkpoints.push(stored);
    }
  });
  return checkpoints;
}

/** @param {(storage: Storage) => void} action */
function withStorage(action) {
  try {
    action(localStorage);
  } catch {
    // The storage is full or disabled. Uploads still work, but start over after a reload.
  }
}
