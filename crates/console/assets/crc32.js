// @ts-check
// CRC-32 of files. The browser's own hash functions are not available to pages without HTTPS.

/** Four tables of 256 entries, to process four bytes in one step ("slicing by 4"). */
const TABLES = new Int32Array(1024);
for (let index = 0; index < TABLES.length; index++) {
  let crc = index < 256 ? index : TABLES[index - 256];
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  TABLES[index] = crc;
}

/** Bytes that are in memory at a time. */
const READ_LEN = 2 ** 21;

/**
 * Returns the checksum in the form of the header `x-amz-checksum-crc32`.
 * @param {Blob} blob
 */
export async function crc32(blob) {
  let crc = -1;
  for (let start = 0; start < blob.size; start += READ_LEN) {
    crc = update(crc, new DataView(await blob.slice(start, start + READ_LEN).arrayBuffer()));
  }
  return btoa(String.fromCharCode(...[24, 16, 8, 0].map((shift) => (~crc >>> shift) & 255)));
}

/**
 * @param {number} crc
 * @param {DataView} bytes
 */
function update(crc, bytes) {
  const len = bytes.byteLength;
  let offset = 0;
  for (; offset + 4 <= len; offset += 4) {
    crc ^= bytes.getInt32(offset, true);
    crc =
      TABLES[768 + (crc & 255)] ^
      TABLES[512 + ((crc >>> 8) & 255)] ^
      TABLES[256 + ((crc >>> 16) & 255)] ^
      TABLES[crc >>> 24];
  }
  for (; offset < len; offset++) crc = (crc >>> 8) ^ TABLES[(crc ^ bytes.getUint8(offset)) & 255];
  return crc;
}
