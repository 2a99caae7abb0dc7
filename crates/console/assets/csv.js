// @ts-check
// Parser for the beginning of a CSV file (RFC 4180), with commas, semicolons or tabs as separators.

/**
 * Returns the first rows. Malformed quoting is kept as text.
 * @param {string} text
 * @param {number} maxRows
 */
export function parseCsv(text, maxRows) {
  const separator = detectSeparator(text);
  const field = new RegExp(`(?:"([^"]*(?:""[^"]*)*)"|([^${separator}\r\n]*))(${separator}|\r\n?|\n|$)`, "gy");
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
 * Returns the separator that is most frequent in the first line.
 * @param {string} text
 */
function detectSeparator(text) {
  const [header] = text.replace(/"[^"]*"/g, "").split(/[\r\n]/, 1);
  return [",", ";", "\t"].reduce((best, next) => (header.split(next).length > header.split(best).length ? next : best));
}
