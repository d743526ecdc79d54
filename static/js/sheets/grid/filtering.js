// Extends a filter's range to rows that were added directly below it. As in Excel, this happens when the filter is used, so it does not
// matter who added them.

import { SUBTOTAL_CALL } from "../engine/functions/subtotals.js";
import { copyFormula, overlap } from "../references.js";
import { isTotal } from "../sorting/formulas.js";
import { tablesOf } from "../tables.js";
import { cellOf } from "../workbook.js";
import { fromGridRange, library, sheets, toGridRange } from "./library.js";

/** @typedef {import("../workbook.js").Range} Range */
/** @typedef {import("../workbook.js").Sheet} Sheet */
/** @typedef {import("./view.js").View} View */

const FILTER_COMMANDS = new Set(["sheet.operation.open-filter-panel", "sheet.command.set-filter-criteria", "sheet.command.re-calc-filter"]);

/**
 * Return whether a row continues a filtered list: it has values in the list's columns and is not a totals row.
 * @param {Sheet} sheet @param {Range} list @param {number} row
 */
function continuesList(sheet, [top, left, , right], row) {
  const cells = (sheet.cells[row] ?? []).slice(left, right + 1).map(cellOf);
  const hasTotal = cells.some(({ f }, index) => {
    if (!f || copyFormula(f, -1, 0) === cellOf(sheet.cells[row - 1]?.[left + index]).f) {
      return false;
    }
    return SUBTOTAL_CALL.test(f) || isTotal(sheet, row, left + index, [top, left, row - 1, right]);
  });
  return !hasTotal && cells.some(({ f, v }) => f || (v ?? "") !== "");
}

/**
 * Return a filter's range extended over the rows that continue it. It stops at tables, which grow by their own rules.
 * @param {Sheet} sheet @param {Range} range @param {{range: Range}[]} tables
 */
function withNewRows(sheet, range, tables) {
  const [top, left, bottom, right] = range;
  const touchesTable = (/** @type {number} */ row) => tables.some((table) => overlap(table.range, [top, left, row, right]));
  let last = bottom;
  while (!touchesTable(last + 1) && continuesList(sheet, range, last + 1)) {
    last += 1;
  }
  return [top, left, last, right];
}

/**
 * Revert Univer's own extension of a filter after a paste. It would include totals, and hide rows without a command that gets stored.
 * @param {View} view
 */
function undoUniversGrowth(view) {
  /** @type {{filter: any, range: object, hiddenRows: Set<number>} | undefined} */
  let before;
  view.commands.beforeCommandExecuted((/** @type {any} */ { id, params }) => {
    if (id === sheets.SetRangeValuesMutation.id) {
      const filter = view.get(library("sheets-filter").SheetsFilterService).getFilterModel(params.unitId, params.subUnitId);
      before = filter && { filter, range: filter.getRange(), hiddenRows: new Set(filter.filteredOutRows) };
    }
  });
  view.commands.onCommandExecuted((/** @type {any} */ { id }) => {
    if (id === sheets.SetRangeValuesMutation.id && before && before.filter.getRange() !== before.range) {
      before.filter.setRange(before.range);
      before.filter.filteredOutRows = before.hiddenRows;
    }
  });
}

/** @param {View} view */
export function growFilters(view) {
  undoUniversGrowth(view);
  view.commands.beforeCommandExecuted((/** @type {any} */ { id, params }) => {
    const sheet = FILTER_COMMANDS.has(id) && view.sheet(params?.subUnitId);
    const filter = sheet && view.filter(sheet.id);
    if (!filter) {
      return;
    }
    // The stored range, so that rows which were emptied again do not stay in it.
    const range = sheet.filter?.range ?? fromGridRange(filter.getRange());
    const grown = view.clip(sheet.id, withNewRows(sheet, range, tablesOf(view.session.workbook, sheet.id)));
    filter.setRange(toGridRange(grown));
  });
}
