// @ts-check
// Requests to presigned S3 URLs.

/** Time without progress after which a connection counts as lost. */
const STALL_TIMEOUT_MS = 90_000;

/** Failure of a transfer. `text` names a text of the panel, in which the message is the detail. */
export class TransferError extends Error {
  /**
   * @param {string} message
   * @param {{text?: string, status?: number, code?: string}} facts Status 0 means that no response arrived.
   */
  constructor(message, { text, status, code }) {
    super(message);
    this.text = text;
    this.status = status;
    this.code = code;
  }
}

/**
 * Sends a body and returns its ETag. Uses XMLHttpRequest, because fetch reports no progress.
 * @param {{url: string, headers: Record<string, string>}} signed
 * @param {Blob} body
 * @param {AbortSignal} signal
 * @param {(sent: number) => void} onProgress
 */
export async function put({ url, headers }, body, signal, onProgress) {
  signal.throwIfAborted();
  const request = new XMLHttpRequest();
  const abort = () => request.abort();
  let watchdog = setTimeout(abort, STALL_TIMEOUT_MS);
  request.upload.onprogress = ({ loaded }) => {
    clearTimeout(watchdog);
    watchdog = setTimeout(abort, STALL_TIMEOUT_MS);
    onProgress(loaded);
  };
  signal.addEventListener("abort", abort);
  await new Promise((resolve) => {
    request.onloadend = resolve;
    request.open("PUT", url);
    for (const [name, value] of Object.entries(headers)) request.setRequestHeader(name, value);
    request.send(body);
  });
  clearTimeout(watchdog);
  signal.removeEventListener("abort", abort);
  return readEtag(request, new URL(url).origin);
}

/**
 * @param {XMLHttpRequest} request
 * @param {string} origin
 */
function readEtag(request, origin) {
  const { status } = request;
  if (status === 0) throw new TransferError(origin, { text: "unreachable", status });
  if (status !== 200) {
    const [code, message] = ["Code", "Message"].map((name) => request.responseXML?.querySelector(name)?.textContent);
    if (code && message) throw new TransferError(message, { status, code });
    throw new TransferError(String(status), { text: "refused", status });
  }
  const etag = request.getResponseHeader("etag");
  if (!etag) throw new TransferError(origin, { text: "noEtag" });
  return etag;
}
