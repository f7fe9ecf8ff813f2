// Files for spreadsheets (RFC 4180).

/**
 * An amount or a count. It stays a number in a spreadsheet, also if it is negative.
 * @typedef {{ number: string }} Figure
 */
/** @typedef {string | number | Figure | null | undefined} Cell */

/**
 * Riders choose their names and addresses, and a spreadsheet would run one that looks like a formula (CSV
 * injection). Quotes do not help if it splits at another separator than ours, so each separator may begin a
 * cell. A plain number after the last comma stays, as in `41.15, -8.61`.
 */
const BEFORE_FORMULA = /(?<=^|[;\t\r\n]|,(?! ?[+-][\d. ]+$))(?=[\s"]*[=+\-@＝＋－＠])/g;

/** @param {Cell} cell */
function encoded(cell) {
    if (cell === null || cell === undefined) return '';
    if (typeof cell === 'number') return String(cell);
    if (typeof cell === 'object') return cell.number;
    const text = cell.replace(BEFORE_FORMULA, "'");
    return /[",;\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/**
 * Returns a table as CSV, with the names of the columns in its first line.
 * @template T
 * @param {Record<string, (row: T) => Cell>} columns
 * @param {T[]} rows
 */
export function csv(columns, rows) {
    const cells = Object.values(columns);
    const lines = [Object.keys(columns), ...rows.map((row) => cells.map((cell) => cell(row)))];
    return lines.map((line) => `${line.map(encoded).join(',')}\r\n`).join('');
}

/** Lets the browser save a CSV file. @param {string} name @param {string} text */
export function download(name, text) {
    // Excel reads a file as UTF-8 only if it begins with a byte order mark.
    save(name, new Blob(['\uFEFF', text], { type: 'text/csv' }));
}

/** Lets the browser save a file. @param {string} name @param {Blob} content */
export function save(name, content) {
    const href = URL.createObjectURL(content);
    Object.assign(document.createElement('a'), { href, download: name }).click();
    setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
