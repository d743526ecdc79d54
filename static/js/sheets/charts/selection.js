// Reads the cells from which a chart is proposed, and finds those of an existing chart.

import { displayOf } from "../grid/display.js";
import { fromGridRange, sheets } from "../grid/library.js";
import { kindOf } from "../grid/notation.js";
import { isSameName, parseRange, quoteSheet, rangeName, rangesIn } from "../references.js";
import { MAX_CHART_CELLS } from "../worker/sources.js";
import { blockAround } from "./proposal.js";

/** @typedef {import("../grid/view.js").View} View */
/** @typedef {import("../workbook.js").Range} Range */
/** @typedef {import("../workbook.js").Sheet} Sheet */
/** @typedef {{sheet: Sheet, ranges: Range[]}} Cells */

/** Return the selected cells. A single cell stands for the block around it. @param {View} view @returns {Cells} */
export function selectedCells(view) {
  const sheet = view.sheet();
  const worksheet = view.worksheet(sheet.id);
  /** @type {Range[]} */
  const ranges = view.get(sheets.SheetsSelectionsService).getCurrentSelections().map((/** @type {any} */ { range }) => fromGridRange(range));
  const [top, left, bottom, right] = ranges[0] ?? [0, 0, 0, 0];
  const isSingle = ranges.length <= 1 && top === bottom && left === right;
  return { sheet, ranges: isSingle ? [blockAround(top, left, (row, column) => (worksheet.getCellRaw(row, column)?.v ?? "") !== "")] : ranges };
}

/** Return the values of cells for `propose`, or null if a chart cannot have so many. @param {View} view @param {Cells} cells @returns {import("./proposal.js").Selection | null} */
export function readCells(view, { sheet, ranges }) {
  const worksheet = view.worksheet(sheet.id);
  const [lastRow, lastColumn] = [worksheet.getLastRowWithContent(), worksheet.getLastColumnWithContent()];
  /** @type {Range[]} */
  const used = ranges.map(([top, left, bottom, right]) => [top, left, Math.min(bottom, lastRow), Math.min(right, lastColumn)]);
  const lengthOf = (/** @type {number} */ side) => used.reduce((most, range) => Math.max(most, range[side + 2] - range[side] + 1), 0);
  const size = used.reduce((sum, [top, left, bottom, right]) => sum + Math.max(0, bottom - top + 1) * Math.max(0, right - left + 1), 0);
  /** @param {number} row @param {number} column */
  function cellAt(row, column) {
    const { text, style, kind } = displayOf(worksheet, row, column);
    const value = kind === "number" ? worksheet.getCellRaw(row, column).v : null;
    return { value, text, isDate: value !== null && kindOf(style.n?.pattern ?? "") === "date" };
  }
  return Math.max(size, lengthOf(0), lengthOf(1)) > MAX_CHART_CELLS ? null : { sheetName: sheet.name, ranges: used, cellAt };
}

/**
 * Return the cells that a chart shows, as one range for each run of adjacent rows or columns. It is null unless they are in one sheet.
 * @param {import("../workbook.js").Workbook} workbook @param {import("./model.js").Chart} chart @returns {(Cells & {isAcross: boolean}) | null}
 */
export function cellsOfChart(workbook, { series = [] }) {
  const rangesOf = (/** @type {string | undefined} */ formula, /** @type {Sheet} */ { name }) => rangesIn(formula ?? "", true, name);
  const sheet = workbook.sheets.find((each) => series.length && series.every(({ values }) => rangesOf(values, each).length === 1));
  if (!sheet) {
    return null;
  }
  const values = series.flatMap((each) => rangesOf(each.values, sheet));
  const isAcross = values[0][3] > values[0][1] || (values[0][2] === values[0][0] && values.some(([top]) => top !== values[0][0]));
  const data = [...series.flatMap(({ categories }) => rangesOf(categories, sheet)), ...values];
  const all = [...data, ...series.flatMap(({ name }) => rangesOf(name, sheet))];
  const [along, side] = isAcross ? [1, 0] : [0, 1];
  const [start, end] = [Math.min(...all.map((each) => each[along])), Math.max(...all.map((each) => each[along + 2]))];
  /** @type {number[][]} */
  const runs = [];
  for (const range of data.sort((one, other) => one[side] - other[side])) {
    const run = runs.at(-1);
    if (run && range[side] <= run[1] + 1) {
      run[1] = Math.max(run[1], range[side + 2]);
    } else {
      runs.push([range[side], range[side + 2]]);
    }
  }
  return { sheet, isAcross, ranges: runs.map(([first, last]) => (isAcross ? [first, start, last, end] : [start, first, end, last])) };
}

/** @param {Cells} cells @param {Sheet} own the sheet whose name is left out */
export const textOfCells = ({ sheet, ranges }, own) => (sheet.id === own.id ? "" : `${quoteSheet(sheet.name)}!`) + ranges.map(rangeName).join(", ");

/** The inverse of `textOfCells`. @param {string} text @param {import("../workbook.js").Workbook} workbook @param {Sheet} own @returns {Cells | null} */
export function parseCells(text, workbook, own) {
  const end = text.lastIndexOf("!");
  const name = text.slice(0, Math.max(end, 0)).trim().replace(/^=/, "").replace(/^'(.*)'$/, (_, inner) => inner.replaceAll("''", "'"));
  const sheet = name ? workbook.sheets.find((each) => isSameName(each.name, name)) : own;
  const ranges = text.slice(end + 1).toUpperCase().split(/[\s,;=]+/).filter(Boolean).map(parseRange);
  return sheet && ranges.length && ranges.every((each) => each !== undefined) ? { sheet, ranges } : null;
}
