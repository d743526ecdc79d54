// What formulas tell about the rows of a list: which add them up, which depend on their order, and which pair their columns.

import { copyFormula, isSameName, mapAreas, overlap, rangeOf, rangesIn } from "../references.js";
import { cellOf } from "../workbook.js";

/** @typedef {import("../workbook.js").Range} Range */
/** @typedef {import("../workbook.js").Sheet} Sheet */
/** @typedef {import("../workbook.js").Workbook} Workbook */
/**
 * A formula and the `areas` of one sheet that it references. That of a defined name has a `name` and no `sheet`.
 * @typedef {{formula: string, areas: Range[], sheet?: Sheet, row: number, column: number, name?: string}} Reader
 */

const FIXED_START = /[A-Z]\$\d+:\$?[A-Z]+\d/;
/** Calls and array arithmetic that match the rows of several ranges. */
const PAIRING = /(SUMPRODUCT|IFS?|LOOKUP|MATCH|FILTER)\(|:\$?[A-Z]+\$?\d*\s*[*/=<>]/i;

/** @param {Sheet} sheet @param {number} row @param {number} column */
export const formulaAt = (sheet, row, column) => cellOf(sheet.cells[row]?.[column]).f ?? "";

/**
 * Return whether the sheet name in a reference includes `target`. It can name several sheets, as in `Jan:Mar!A1`.
 * @param {Workbook} workbook @param {string} name @param {Sheet | undefined} own the sheet of the formula @param {Sheet} target
 */
export function namesSheet({ sheets }, name, own, target) {
  if (!name) {
    return own === target;
  }
  const ends = name.split(":").map((end) => sheets.findIndex((each) => isSameName(each.name, end)));
  const index = sheets.indexOf(target);
  return !ends.includes(-1) && Math.min(...ends) <= index && index <= Math.max(...ends);
}

/**
 * Return the formulas that reference a sheet: those of all cells, and of the defined names that formulas use.
 * @param {Workbook} workbook @param {Sheet} target @returns {Reader[]}
 */
export function readersOf(workbook, target) {
  /** @type {Reader[]} */
  const all = [];
  for (const sheet of workbook.sheets) {
    sheet.cells.forEach((contents, row) => contents.forEach((_, column) => {
      const formula = formulaAt(sheet, row, column);
      if (formula) {
        all.push({ formula, areas: [], sheet, row, column });
      }
    }));
  }
  const names = workbook.names ?? [];
  const words = new Set(names.length ? [...all, ...names].flatMap(({ formula }) => formula.toLowerCase().match(/[\p{L}\d_.\\]+/gu) ?? []) : []);
  for (const { name, formula } of names.filter((each) => words.has(each.name.toLowerCase()))) {
    all.push({ formula, areas: [], row: -1, column: -1, name });
  }
  for (const reader of all.filter(({ sheet, formula }) => sheet === target || formula.includes("!"))) {
    mapAreas(reader.formula, (name, corners) => {
      if (namesSheet(workbook, name, reader.sheet, target)) {
        reader.areas.push(rangeOf(corners));
      }
      return corners;
    });
  }
  return all.filter(({ areas }) => areas.length);
}

/**
 * Return whether the cell above or below has a copy of a cell's formula.
 * @param {Sheet} sheet @param {number} row @param {number} column
 */
export function isFilledDown(sheet, row, column) {
  const formula = formulaAt(sheet, row, column);
  return [-1, 1].some((step) => copyFormula(formula, step, 0) === formulaAt(sheet, row + step, column));
}

/**
 * Return whether a formula in the columns of `list` builds on the rows around it, like a running balance, a row number or a moving average.
 * @param {Reader} reader @param {Sheet} sheet @param {Range} list
 */
export function isRunning({ formula, areas, sheet: own, row, column }, sheet, list) {
  const isInside = own === sheet && overlap([row, column, row, column], list);
  const readsOtherRows = (/** @type {Range} */ [top, left, bottom, right]) => top < bottom || (top !== row && left <= column && column <= right);
  if (!isInside || !areas.some(readsOtherRows) || !isFilledDown(sheet, row, column)) {
    return false;
  }
  const below = rangesIn(copyFormula(formula, 1, 0), true);
  return rangesIn(formula, true).some((area, index) => (
    readsOtherRows(area) && area[1] <= list[3] && area[3] >= list[1] && String(area) !== String(below[index])));
}

/**
 * Return whether a running formula adds values of its own row to the result above it, as a balance does.
 * @param {Reader} reader
 */
export function isBalance({ areas, row, column }) {
  const cells = areas.filter(([top, , bottom]) => top === bottom);
  return cells.some(([top]) => top === row) && cells.some(([top, left]) => top !== row && left === column);
}

/**
 * Return the ranges whose rows a formula matches with those of `list`, as `SUMIF(A2:A9,"Rent",E2:E9)` does.
 * @param {Reader} reader @param {Range} list
 */
export function pairedAreas({ formula, areas }, list) {
  const spans = areas.filter((each) => each[0] < each[2] && overlap(each, list));
  if (!spans.length || !PAIRING.test(formula)) {
    return [];
  }
  return areas.filter(([top, , bottom]) => spans.some((each) => each[0] === top && each[2] === bottom));
}

/**
 * Return whether a cell's formula is a total of several rows in the range `above`.
 * @param {Sheet} sheet @param {number} row @param {number} column @param {Range} above
 */
export function isTotal(sheet, row, column, above) {
  const formula = formulaAt(sheet, row, column);
  const ranges = rangesIn(formula, true).filter((range) => range[2] < row && overlap(range, above));
  const rowsOfOwnColumn = new Set(ranges.filter(([, left]) => left === column).map(([top]) => top));
  if (rowsOfOwnColumn.size < 2 && !ranges.some(([top, , bottom]) => top < bottom)) {
    return false;
  }
  // Running numbers, such as MAX(A$1:A4)+1, and lookups in a list have such a range in each row.
  const isRunningNumber = FIXED_START.test(formula) && FIXED_START.test(formulaAt(sheet, row - 1, column));
  const continuesAbove = copyFormula(formula, -1, 0) === formulaAt(sheet, row - 1, column);
  // So has a moving average. Totals that are filled down, such as one for each category, have fixed ranges.
  const continuesBelow = !/\$\d+(?![\d:])/.test(formula) && copyFormula(formula, 1, 0) === formulaAt(sheet, row + 1, column);
  return !isRunningNumber && !continuesAbove && !continuesBelow;
}
