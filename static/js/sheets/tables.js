// Spreadsheet tables, and structured references to them such as `Costs[Price]`. It mirrors services/sheets/xlsx/tables.py.

import { BRACKETS, BROKEN, WORD, columnName, isSameName, overlap, quoteSheet, shiftRange, shiftSpan, spanOf, withSpan } from "./references.js";

/** @typedef {import("./workbook.js").Range} Range */
/** @typedef {import("./workbook.js").Table} Table */
/** @typedef {Map<string, string | null>} Renamed The new names of columns by the old ones in lower case. A deleted column has null. */

const REFERENCE = new RegExp(`"(?:[^"]|"")*"?|'(?:[^']|'')*'|(${WORD})(${BRACKETS})?(?![(!])|(${BRACKETS})`, "g");
const ITEM = /\[((?:'.|[^[\]'])+)\]/g;
const MAX_NAME_LENGTH = 255;

/** @param {string} item */
const nameIn = (item) => item.replace(/'(.)/g, "$1").toLowerCase();

/**
 * Return a table's data range, without its header and totals rows.
 * @param {Table} table @returns {Range}
 */
export function dataOf({ range: [top, left, bottom, right], has_headings: hasHeadings, has_totals: hasTotals }) {
  return [top + Number(hasHeadings), left, bottom - Number(hasTotals), right];
}

/** @param {{tables?: Table[]}} workbook @param {number} sheet */
export const tablesOf = ({ tables = [] }, sheet) => tables.filter((each) => each.sheet === sheet);

/**
 * Convert the shorthand `[@Price]` to the form stored in files, `[[#This Row],[Price]]`.
 * @param {string} brackets
 */
function storedForm(brackets) {
  if (!brackets.startsWith("[@")) {
    return brackets;
  }
  const columns = brackets.slice(2, -1);
  if (!columns) {
    return "[#This Row]";
  }
  return columns.startsWith("[") ? `[[#This Row],${columns}]` : `[[#This Row],[${columns}]]`;
}

/**
 * Rewrite a formula's references to the table `name`. `replace` gets the bracketed part of each, and returns the whole new reference, or
 * null to keep it.
 * @param {string} formula @param {string} name @param {boolean} isInside A formula in the table can omit its name.
 * @param {(brackets: string) => string | null} replace
 */
export function replaceReferences(formula, name, isInside, replace) {
  if (!isInside && !formula.toLowerCase().includes(name.toLowerCase())) {
    return formula;
  }
  return formula.replace(REFERENCE, (token, word, brackets, alone) => {
    // A number in brackets is another workbook.
    const isOwn = word ? isSameName(word, name) : isInside && alone && !/^\[\d+\]$/.test(alone);
    return (isOwn ? replace(storedForm(brackets ?? alone ?? "")) : null) ?? token;
  });
}

/**
 * Return a table reference with its columns renamed, #REF! if one was deleted, or null if it uses none of the renamed columns.
 * @param {Table} table @param {string} brackets @param {Renamed} renamed
 */
export function renameColumns(table, brackets, renamed) {
  const names = [...brackets.matchAll(ITEM)].map(([, item]) => renamed.get(nameIn(item)));
  if (names.includes(null)) {
    return BROKEN;
  }
  if (!names.some(Boolean)) {
    return null;
  }
  return table.name + brackets.replace(ITEM, (whole, item) => {
    const name = renamed.get(nameIn(item));
    return name ? `[${name.replace(/[[\]#'@]/g, "'$&")}]` : whole;
  });
}

/**
 * Convert a table reference to A1 notation, for a formula in `row`.
 * @param {Table} table @param {string} sheetName @param {string} brackets @param {number} row
 */
export function resolve(table, sheetName, brackets, row) {
  const [top, left, bottom, right] = table.range;
  const [first, , last] = dataOf(table);
  const areas = new Map([
    ["#all", [top, bottom]],
    ["#data", [first, last]],
    ["#headers", table.has_headings ? [top] : []],
    ["#totals", table.has_totals ? [bottom] : []],
    ["#this row", top <= row && row <= bottom ? [row] : []],
  ]);
  const items = [...brackets.toLowerCase().matchAll(ITEM)].map(([, item]) => item);
  const rows = items.some((each) => areas.has(each)) ? items.flatMap((each) => areas.get(each) ?? []) : [first, last];
  const indexes = items.filter((each) => !areas.has(each)).map((item) => table.columns.findIndex((each) => isSameName(each, nameIn(item))));
  if (!rows.length || indexes.includes(-1)) {
    return BROKEN;
  }
  const columns = indexes.length ? indexes.map((index) => left + index) : [left, right];
  const sign = items.includes("#this row") ? "" : "$";
  const ends = [Math.min, Math.max].map((end) => `$${columnName(end(...columns))}${sign}${end(...rows) + 1}`);
  return `${quoteSheet(sheetName)}!${[...new Set(ends)].join(":")}`;
}

/**
 * Return unique names for all columns of a table. A column whose name is null is named after `textAt` its index.
 * @param {(string | null)[]} columns @param {(index: number) => string} textAt
 */
export function nameColumns(columns, textAt) {
  const taken = new Set(columns.map((each) => each?.toLowerCase()));
  return columns.map((known, index) => {
    if (known !== null) {
      return known;
    }
    const text = [...textAt(index)];
    let name = text.slice(0, MAX_NAME_LENGTH).join("") || "Column1";
    for (let number = 2; taken.has(name.toLowerCase()); number++) {
      name = (text.slice(0, MAX_NAME_LENGTH - 5).join("") || "Column") + number;
    }
    taken.add(name.toLowerCase());
    return name;
  });
}

/**
 * Return whether a table keeps some data after a shift, and its headings, which are also the names of its columns.
 * @param {Table} table @param {import("./workbook.js").Shift} shift
 */
export function survives(table, shift) {
  const [top, left, , right] = table.range;
  const losesHeadings = table.has_headings && !shiftRange([top, left, top, right], shift);
  return !losesHeadings && Boolean(shiftRange(dataOf(table), shift));
}

/**
 * Return a table with its range adjusted for a shift that it `survives`. Its `columns` are not updated.
 * @param {Table} table @param {import("./workbook.js").Shift} shift @returns {Table}
 */
export function shiftTable(table, shift) {
  const [, , bottom] = table.range;
  const stays = (/** @type {number} */ row) => shift.axis === "columns" || Boolean(shiftSpan(row, row, shift));
  const range = shiftRange(table.range, shift) ?? table.range;
  return { ...table, range, has_totals: table.has_totals && stays(bottom) };
}

/** Return the range that a table would have after an extension. @param {Table} table @param {import("./workbook.js").Extension} extension @returns {Range} */
export function extendedRange(table, { axis, range: lines, included }) {
  const [first, last] = spanOf(lines, axis);
  let [start, end] = spanOf(table.range, axis);
  if (included) {
    [start, end] = [Math.min(start, first), Math.max(end, last)];
  } else if (first <= end && end <= last) {
    end = first - 1;
  } else if (first <= start && start <= last) {
    start = last + 1;
  }
  const [top, , bottom] = table.range;
  const range = withSpan(table.range, axis, start, end);
  const losesEdge = (table.has_headings && range[0] !== top) || (table.has_totals && range[2] !== bottom);
  const data = dataOf({ ...table, range });
  return overlap(data, data) && !losesEdge ? range : table.range;
}

/**
 * Return a filter resized to the table that it overlaps, or null if the table has no header row.
 * @param {import("./workbook.js").Filter} filter @param {Table} table
 */
export function fitFilter(filter, table) {
  const [top, left, , right] = table.range;
  /** @type {Range} */
  const range = [top, left, dataOf(table)[2], right];
  const columns = filter.columns?.filter(([column]) => left <= column && column <= right);
  return table.has_headings ? { range, ...(columns && { columns }) } : null;
}
