// Range arithmetic, and rewriting of A1-style references in formulas after inserting, deleting, copying and renaming.
// A "shift" is an insertion or deletion of rows or columns. This module mirrors services/sheets/references.py.

/** @typedef {import("./workbook.js").Axis} Axis */
/** @typedef {import("./workbook.js").ExtendRanges} ExtendRanges */
/** @typedef {import("./workbook.js").Range} Range */
/** @typedef {import("./workbook.js").Shift} Shift */
/** @typedef {{row: number | null, column: number | null, rowSign: string, columnSign: string}} Corner */

export const MAX_ROWS = 1_048_576;
export const MAX_COLUMNS = 16_384;

export const BROKEN = "#REF!";
const LETTER = String.raw`[\w.\\?\u00a1-\uffff]`;
export const WORD = `${LETTER}+(?!${LETTER})`;
const COLUMN = String.raw`\$?[A-Za-z]{1,3}`;
const ROW = String.raw`\$?\d{1,7}`;
const CELL = COLUMN + ROW;
const AREA = `(?:${CELL}(?::${CELL})?|${COLUMN}:${COLUMN}|${ROW}:${ROW})(?!${LETTER}|[([!])`;
const SHEET = String.raw`(?<!')'(?:[^']|'')*'|(?:\[\d+\])?(?!${CELL}:)${WORD}(?::${WORD})?|\[\d+\]|#REF`;
export const BRACKETS = String.raw`\[(?:'.|[^[\]']|\[(?:'.|[^[\]'])*\])*\]`;
const TOKEN = new RegExp(`"(?:[^"]|"")*"?|(${SHEET})!(${AREA})?|(${AREA})|${BRACKETS}|${WORD}`, "g");
const CORNER = /^(?:(\$?)([A-Z]+))?(?:(\$?)(\d+))?$/;
const PLAIN_NAME = /^(?!([a-z]{1,3}\d+|(r\d*)?(c\d*)?|true|false)$)[a-z_]\w*$/i;

/** @type {(column: number) => string} */
export const columnName = (column) => (column < 26 ? "" : columnName(Math.floor(column / 26) - 1)) + String.fromCharCode(65 + (column % 26));

/** @param {string} one @param {string} other */
export const isSameName = (one, other) => one.toLowerCase() === other.toLowerCase();

/** @param {string} name */
export const quoteSheet = (name) => (PLAIN_NAME.test(name) ? name : `'${name.replaceAll("'", "''")}'`);

/**
 * Return the [first, last] row or column of a range along `axis`.
 * @param {Range} range @param {Axis} axis @returns {[number, number]}
 */
export const spanOf = ([top, left, bottom, right], axis) => (axis === "rows" ? [top, bottom] : [left, right]);

/**
 * Return a copy of a range with its rows or columns replaced by `first` to `last`.
 * @param {Range} range @param {Axis} axis @param {number} first @param {number} last @returns {Range}
 */
export const withSpan = ([top, left, bottom, right], axis, first, last) => (axis === "rows" ? [first, left, last, right] : [top, first, bottom, last]);

/** @param {Axis} axis @returns {Axis} */
export const otherAxis = (axis) => (axis === "rows" ? "columns" : "rows");

/** @param {Range} one @param {Range} other @returns {Range | null} */
export function overlap(one, other) {
  const [top, left] = [Math.max(one[0], other[0]), Math.max(one[1], other[1])];
  const [bottom, right] = [Math.min(one[2], other[2]), Math.min(one[3], other[3])];
  return top <= bottom && left <= right ? [top, left, bottom, right] : null;
}

/**
 * Return the parts of `ranges` that lie outside all ranges in `removed`.
 * @param {Range[]} ranges @param {Range[]} removed
 */
export const subtract = (ranges, removed) => removed.reduce((rest, hole) => rest.flatMap((range) => around(range, hole)), ranges);

/** @param {Range} range @param {Range} hole @returns {Range[]} */
function around(range, hole) {
  const inner = overlap(range, hole);
  if (!inner) {
    return [range];
  }
  const [top, left, bottom, right] = inner;
  /** @type {Range[]} */
  const pieces = [[range[0], range[1], top - 1, range[3]], [top, range[1], bottom, left - 1], [top, right + 1, bottom, range[3]], [bottom + 1, range[1], range[2], range[3]]];
  return pieces.filter((each) => overlap(each, each));
}

/**
 * Return the [row, column] of the top left corner of the ranges' bounding box.
 * @param {Range[]} ranges
 */
export const originOf = (ranges) => [0, 1].map((side) => Math.min(...ranges.map((each) => each[side])));

/** @param {number} row @param {number} column */
export const cellName = (row, column) => columnName(column) + (row + 1);

/** @param {Range} range */
export function rangeName([top, left, bottom, right]) {
  if (bottom - top + 1 === MAX_ROWS) {
    return `${columnName(left)}:${columnName(right)}`;
  }
  return cellName(top, left) + (top === bottom && left === right ? "" : `:${cellName(bottom, right)}`);
}

/**
 * Parse a reference such as "B2", "$A$1:C9" or "A:C" into a range, or return undefined.
 * @param {string} text @returns {Range | undefined}
 */
export const parseRange = (text) => (new RegExp(`^${AREA}$`).test(text) ? rangesIn(text, true)[0] : undefined);

/**
 * Return the new [first, last] of a span of rows or columns after a shift, or null if all of it is deleted.
 * @param {number} first @param {number} last @param {Shift} shift
 */
export function shiftSpan(first, last, { op, axis, at, count }) {
  const end = (axis === "rows" ? MAX_ROWS : MAX_COLUMNS) - 1;
  if (first === 0 && last === end) {
    return [first, last]; // A whole row or column stays whole.
  }
  const span = [first, last];
  const isOpenEnded = first < last && last === end; // such as C2:C1048576
  if (first >= at) {
    span[0] = op === "insert" ? first + count : Math.max(first - count, at);
  }
  if (last >= at && !isOpenEnded) {
    span[1] = op === "insert" ? Math.min(last + count, end) : Math.max(last - count, at - 1);
  }
  return span[0] <= span[1] ? span : null;
}

/**
 * Return the new index of a row or column after a shift. A deleted one maps to the position of the deletion.
 * @param {number} line @param {Shift} shift
 */
export const shiftEdge = (line, shift) => shiftSpan(line, line, shift)?.[0] ?? shift.at;

/** @param {Range} range @param {Shift} shift @returns {Range | null} */
export function shiftRange(range, shift) {
  const span = shiftSpan(...spanOf(range, shift.axis), shift);
  return span && withSpan(range, shift.axis, span[0], span[1]);
}

/**
 * Return a formula with its references adjusted for a shift in the sheet `sheetName`. `isLocal` says whether the formula is in that sheet.
 * @param {string} formula @param {Shift} shift @param {string} sheetName @param {boolean} isLocal
 */
export function shiftFormula(formula, shift, sheetName, isLocal) {
  if (!isLocal && !formula.includes("!")) {
    return formula;
  }
  return mapAreas(formula, (sheet, corners) => {
    const isThere = sheet ? isSameName(sheet, sheetName) : isLocal;
    const before = rangeOf(corners);
    const range = isThere ? shiftRange(before, shift) : before;
    if (!range) {
      return [];
    }
    if (String(range) === String(before)) {
      return corners;
    }
    return corners.map((each, index) => ({
      ...each,
      row: each.row === null ? null : range[2 * index],
      column: each.column === null ? null : range[2 * index + 1],
    }));
  });
}

/** @param {Range} range @param {ExtendRanges} extension @returns {Range} */
export function extendRange(range, { axis, range: lines, start, included }) {
  const [begin, end] = spanOf(range, axis);
  const [first, last] = spanOf(lines, axis);
  const newCells = withSpan(range, axis, first, last);
  const isWider = String(overlap(newCells, lines)) !== String(newCells);
  const endsThere = included ? first - 1 <= end && end < last : end === last;
  if (isWider || !endsThere || start < begin || start >= first) {
    return range;
  }
  return withSpan(range, axis, begin, included ? last : first - 1);
}

/**
 * Return a formula with its ranges adjusted for an `extend_ranges` operation in the sheet `sheetName`. `line` is the formula's own row or
 * column, if it is in that sheet.
 * @param {string} formula @param {ExtendRanges} extension @param {string} sheetName @param {number} [line]
 */
export function extendFormula(formula, extension, sheetName, line) {
  const { axis, included } = extension;
  const [firstNew, lastNew] = spanOf(extension.range, axis);
  const side = axis === "rows" ? "row" : "column";
  // Most extensions add one row. Few formulas name the row above it.
  const isOneRow = axis === "rows" && included && firstNew === lastNew;
  if (!formula.includes(":") || (isOneRow && !formula.includes(String(firstNew)))) {
    return formula;
  }
  return mapAreas(formula, (sheet, corners) => {
    const [start, end] = corners;
    const before = rangeOf(corners);
    const [, endLine] = spanOf(before, axis);
    const isThere = sheet ? isSameName(sheet, sheetName) : line !== undefined;
    if (!isThere || end?.[side] !== endLine) {
      return corners; // such as B2, B:B or B9:B2
    }
    const isBeside = line !== undefined && endLine <= line && line <= lastNew;
    if (isBeside && !end[`${side}Sign`]) {
      return corners; // a running sum
    }
    const [, newEndLine] = spanOf(extendRange(before, extension), axis);
    return [start, { ...end, [side]: newEndLine }];
  });
}

/**
 * Return the ranges that a formula references without a sheet name, or with `sheetName` if given. Single cells are included only with
 * `withCells`.
 * @param {string} formula
 */
export function rangesIn(formula, withCells = false, sheetName = "") {
  /** @type {Range[]} */
  const ranges = [];
  mapAreas(formula, (sheet, corners) => {
    if (isSameName(sheet, sheetName) && (withCells || corners.length > 1)) {
      ranges.push(rangeOf(corners));
    }
    return corners;
  });
  return ranges;
}

/**
 * Return a formula with its references to the sheet `source` pointing to `copy`. Multi-sheet references, such as `Jan:Mar!A1`, are
 * unchanged.
 * @param {string} formula @param {string} source @param {string} copy
 */
export function redirect(formula, source, copy) {
  return !formula.includes("!") ? formula : formula.replace(TOKEN, (token, sheet, area) => (
    sheet && isSameName(unquote(sheet), source) ? `${quoteSheet(copy)}!${area ?? ""}` : token));
}

/**
 * Return a formula with its relative references moved by `rows` and `columns`, as when it is copied. With `onlySheet`, references to other
 * sheets are unchanged.
 * @param {string} formula @param {number} rows @param {number} columns
 */
export function copyFormula(formula, rows, columns, onlySheet = "") {
  return mapAreas(formula, (sheet, corners) => {
    if (onlySheet && sheet && !isSameName(sheet, onlySheet)) {
      return corners;
    }
    const moved = corners.map((each) => ({
      ...each,
      row: each.row === null || each.rowSign ? each.row : each.row + rows,
      column: each.column === null || each.columnSign ? each.column : each.column + columns,
    }));
    return moved.every(isInGrid) ? moved : [];
  });
}

/**
 * Return a formula adjusted for the renaming of a sheet, or for its removal if `renamed` is null. `order` lists all sheet names before the
 * change.
 * @param {string} formula @param {string} old @param {string | null} renamed @param {string[]} order
 */
export function renameSheet(formula, old, renamed, order) {
  return !formula.includes("!") ? formula : formula.replace(TOKEN, (token, sheet, area, _, offset) => {
    const names = unquote(sheet ?? "").split(":");
    const others = names.filter((each) => !isSameName(each, old));
    if (others.length === names.length) {
      return token;
    }
    let name = renamed;
    if (name === null && order.includes(others[0])) {
      // Without Jan, `Jan:Mar!A1` becomes `Feb:Mar!A1`.
      const index = order.indexOf(old);
      name = order[index + Math.sign(order.indexOf(others[0]) - index)];
    }
    if (name === null) {
      return formula.startsWith(BROKEN, offset + token.length) ? "" : BROKEN;
    }
    const after = names.map((each) => (others.includes(each) ? each : name));
    const sheets = after.every((each) => PLAIN_NAME.test(each)) ? after.join(":") : quoteSheet(after.join(":"));
    return `${sheets}!${area ?? ""}`;
  });
}

/**
 * Return a formula with each reference replaced by the result of `move`. No corners give #REF!.
 * @param {string} formula @param {(sheet: string, corners: Corner[]) => Corner[]} move
 */
export function mapAreas(formula, move) {
  return formula.replace(TOKEN, (token, sheet, there, here) => {
    /** @type {Corner[] | undefined} */
    const corners = (there ?? here)?.split(":").map(parseCorner);
    if (!corners?.every(isInGrid)) {
      return token;
    }
    const moved = textOf(move(unquote(sheet ?? ""), corners));
    if (moved === textOf(corners)) {
      return token;
    }
    if (!moved) {
      return BROKEN;
    }
    return sheet ? `${sheet}!${moved}` : moved;
  });
}

/** @param {string} text @returns {Corner} */
function parseCorner(text) {
  const [, columnSign, letters, rowSign, digits] = CORNER.exec(text.toUpperCase()) ?? [];
  const column = letters ? [...letters].reduce((sum, letter) => 26 * sum + letter.charCodeAt(0) - 64, 0) - 1 : null;
  return { row: digits ? Number(digits) - 1 : null, column, rowSign, columnSign };
}

/** @param {Corner[]} corners */
function textOf(corners) {
  return corners.map((each) => (each.column === null ? "" : each.columnSign + columnName(each.column))
    + (each.row === null ? "" : each.rowSign + (each.row + 1))).join(":");
}

/** @param {Corner} corner */
function isInGrid({ row, column }) {
  return (row === null || (row >= 0 && row < MAX_ROWS)) && (column === null || (column >= 0 && column < MAX_COLUMNS));
}

/** @param {Corner[]} corners @returns {Range} */
export function rangeOf([first, last = first]) {
  const rows = [first.row ?? 0, last.row ?? MAX_ROWS - 1];
  const columns = [first.column ?? 0, last.column ?? MAX_COLUMNS - 1];
  return [Math.min(...rows), Math.min(...columns), Math.max(...rows), Math.max(...columns)];
}

/** @param {string} sheet */
function unquote(sheet) {
  return sheet.startsWith("'") ? sheet.slice(1, -1).replaceAll("''", "'") : sheet;
}
