// @ts-check
// Parser for the beginning of a CSV file (RFC 4180), with commas, semicolons, tabs or bars as separators.

/** The first one wins a tie. The comma is last, because it is also in numbers and text. */
const SEPARATORS = ["\t", ";", "|", ","];
const SAMPLE_ROWS = 30;

/**
 * Returns the first rows. Malformed quoting is kept as text.
 * @param {string} text
 * @param {number} maxRows
 */
export function parseCsv(text, maxRows) {
  // Files for Excel may name their separator in a first line.
  const [declaration = "", declared] = /^"?sep=([\t;|,])"?[\r\n]/i.exec(text) ?? [];
  return split(text.slice(declaration.length), declared ?? detectSeparator(text), maxRows);
}

/**
 * @param {string} text
 * @param {string} separator
 * @param {number} maxRows
 */
function split(text, separator, maxRows) {
  const field = new RegExp(`(?: *"([^"]*(?:""[^"]*)*)" *|([^${separator}\r\n]*))([${separator}]|\r\n?|\n|$)`, "gy");
  const rows = [];
  let row = [];
  for (const [, quoted, plain, end] of text.matchAll(field)) {
    row.push(plain ?? quoted.replaceAll('""', '"'));
    if (end === separator) continue;
    if (row.length > 1 || plain !== "") rows.push(row);
    if (rows.length === maxRows) break;
    row = [];
  }
  return rows;
}

/**
 * Returns the separator that is in most rows, and then the most frequent one. The first row may be a title.
 * @param {string} text
 */
function detectSeparator(text) {
  const lines = text.replace(/"[^"]*"/g, "").split(/[\r\n]+/, SAMPLE_ROWS);
  const withoutDecimals = lines.join("\n").replace(/\d,(?=\d)/g, "");
  const rows = (/** @type {string} */ separator) => lines.filter((line) => line.includes(separator)).length;
  const uses = (/** @type {string} */ separator) => withoutDecimals.split(separator).length;
  return SEPARATORS.toSorted((one, other) => rows(other) - rows(one) || uses(other) - uses(one))[0];
}
