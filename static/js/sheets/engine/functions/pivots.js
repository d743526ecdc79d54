// The spreadsheet function GETPIVOTDATA. As in Excel, it returns what a pivot table shows, and does not refresh the table.

import { overlap } from "../../references.js";
import { tick } from "../budget.js";
import { Area } from "../matrix.js";
import { PivotLayout, VALUES, unsupported } from "../pivot-layout.js";
import { hasFormula, scalarOf } from "../sheet-values.js";
import { REF, fail, toText } from "../values.js";
import { define } from "./definitions.js";

/** @typedef {import("../evaluation.js").Evaluation} Evaluation */
/** @typedef {import("../pivot-layout.js").Pivot} Pivot */

// The size of the area in which Univer searches for labels.
const GUESSED_ROWS = 200;
const GUESSED_COLUMNS = 50;

/**
 * Compare two field names, ignoring case and outer spaces. Captions often end with a space, because they must differ from their field's
 * name.
 * @param {string} one @param {string} other
 */
const isSame = (one, other) => one.trim().toLowerCase() === other.trim().toLowerCase();

/**
 * Return the pivot table that overlaps a range, or null for ordinary cells. Throws `Unsupported` if that is ambiguous.
 * @param {Area} area
 */
function pivotAt({ sheet, top, left, bottom, right }) {
  const { pivots = [] } = sheet.source;
  const found = pivots.filter(({ range }) => overlap(range, [top, left, bottom, right]));
  if (found.length === 1) {
    return found[0];
  }
  // The filters above a table belong to it too, and of several tables Excel takes the newest.
  const mayBeFilter = pivots.some(({ range, filters }) => filters.length && top < range[0]);
  return found.length || mayBeFilter ? unsupported() : null;
}

/** @param {Pivot} pivot @param {string} name such as "Sum of Price" or "Price" */
function valueIndex({ values, fields }, name) {
  const byCaption = values.findIndex(([caption]) => isSame(caption, name));
  if (byCaption >= 0) {
    return byCaption;
  }
  const bySource = values.filter(([, field]) => fields[field]?.names.some((each) => isSame(each, name)));
  return bySource.length > 1 ? unsupported() : values.indexOf(bySource[0] ?? fail(REF));
}

/**
 * Resolve GETPIVOTDATA's field and item arguments to a map from field index to item index.
 * @param {Pivot} pivot @param {PivotLayout} layout @param {import("../values.js").Scalar[]} pairs
 */
function wantedItems(pivot, layout, pairs) {
  /** @type {Map<number, number>} */
  const wanted = new Map();
  for (let index = 0; index < pairs.length; index += 2) {
    const field = pivot.fields.findIndex(({ names, items }) => items.length && names.some((each) => isSame(each, toText(pairs[index]))));
    const { grouped_by: grouping } = pivot.fields[field] ?? fail(REF);
    const item = layout.findItem(field, pairs[index + 1]) ?? (grouping ? unsupported() : fail(REF));
    const chosen = wanted.get(field) ?? pivot.filters.find(([each]) => each === field)?.[1] ?? item;
    if (chosen !== item) {
      return chosen < 0 ? unsupported() : fail(REF);
    }
    wanted.set(field, item);
  }
  return wanted;
}

/** @param {Evaluation} context @param {PivotLayout["rows"]} lines @param {(number | undefined)[]} wanted */
function findLine(context, lines, wanted) {
  const exact = lines.get(String(wanted));
  if (exact) {
    return ["data", "default", "grand"].includes(exact.kind) ? exact : unsupported();
  }
  if (!wanted.includes(undefined)) {
    throw REF;
  }
  // Without a total for them, the items can still have only one line. Excel does not document that case.
  context.spend(lines.size * wanted.length);
  const fitting = [...lines.values()].filter(({ items }) => items.every((item, level) => item !== undefined && item === (wanted[level] ?? item)));
  context.formula.isUncertain ||= fitting.length === 1;
  return fitting.length === 1 ? fitting[0] : fail(REF);
}

/**
 * Fall back to Univer's search by labels, for cells that only look like a pivot table, such as the remains of an edited one. Excel would
 * give #REF!.
 * @param {Evaluation} context @param {import("../values.js").Scalar} name @param {Area} corner @param {import("../values.js").Scalar[]} pairs
 */
function guessFromLabels(context, name, { sheet, top, left }, pairs) {
  const univer = context.book.functions.library("engine-formula");
  const [Executor] = univer.ALL_IMPLEMENTED_FUNCTIONS.find((/** @type {any[]} */ [, each]) => each === "GETPIVOTDATA");
  /**
   * Return a cell's value for Univer. A formula counts as the number 0, because calculating all nearby formulas would create circular
   * references.
   * @param {number} row @param {number} column
   */
  function getValue(row, column) {
    tick(1);
    const content = sheet.source.cells[row]?.[column];
    return { v: hasFormula(content) ? 0 : scalarOf(content), area: new Area(sheet, row, column, row, column) };
  }
  const reference = {
    isReferenceObject: () => true,
    getRangePosition: () => ({ startRow: top, endRow: top, startColumn: left, endColumn: left }),
    getCurrentStylesData: () => null,
    getCurrentActiveSheetData: () => null,
    getCurrentRuntimeSheetData: () => ({ getValue }),
    getCellValueObject: (/** @type {{area: Area}} */ cell) => cell.area,
  };
  context.formula.reads.push(new Area(sheet, top, left, top + GUESSED_ROWS, left + GUESSED_COLUMNS));
  const [field, ...labels] = [name, ...pairs].map((each) => univer.StringValueObject.create(toText(each)));
  const found = new Executor("GETPIVOTDATA").calculate(field, reference, ...labels);
  if (!(found instanceof Area)) {
    return REF;
  }
  context.formula.isUncertain = true;
  return context.first(found);
}

export const PIVOTS = {
  GETPIVOTDATA: define("any operand | value value", function (name, area, ...pairs) {
    if (typeof area === "string") {
      unsupported(); // The form of Excel 2000, with the table first.
    }
    const grid = this.grid(area);
    const pivot = grid instanceof Area ? pivotAt(grid) : fail(REF);
    if (!pivot) {
      return guessFromLabels(this, name, area, pairs);
    }
    const cells = this.matrix(new Area(area.sheet, ...pivot.range));
    const layout = cells.remember(pivot, () => new PivotLayout(pivot, cells, this.isFrom1904));
    const wanted = wantedItems(pivot, layout, pairs).set(VALUES, valueIndex(pivot, toText(name)));
    const row = findLine(this, layout.rows, pivot.rows.fields.map((field) => wanted.get(field)));
    const column = findLine(this, layout.columns, pivot.columns.fields.map((field) => wanted.get(field)));
    const value = cells.at(row.at, column.at);
    if (value !== null) {
      return value;
    }
    // Either no record has these items, or a group's heading shows no subtotal.
    this.formula.isUncertain = true;
    const hasValues = cells.row(row.at).slice(pivot.columns.start).some((each) => each !== null);
    return hasValues ? 0 : unsupported();
  }),
};
