// Selects the cells of a table that pasted cells fill. At a cursor, the library would put a new table into the cell.

import { cellSelectionBetween } from "../../../vendor/word/dist/libraries.mjs";
import { childrenOf, findNode } from "./xml-tree.js";

/**
 * @typedef {import("./context.js").Engine} Engine
 * @typedef {{ rows: number, columns: number }} Size
 */

// As in Word.
const MAX_COLUMNS = 63;
const MAX_ROWS = 32_767;
// The library takes seconds to fill this many cells.
const MAX_CELLS = 2000;

/** Add rows and columns at the end of a table, in one step of Undo. Return whether that has worked. @param {Engine} engine @param {string} tableId @param {Size} added */
function grow({ surface }, tableId, added) {
  const table = findNode(surface.session.part().root, tableId);
  const rows = childrenOf(table, "tr");
  const gridColumnId = childrenOf(childrenOf(table, "tblGrid")[0], "gridCol").at(-1)?.id;
  const lastColumn = gridColumnId ? { gridColumnId } : { referenceCellId: childrenOf(rows[0], "tc").at(-1)?.id };
  const ops = [
    ...Array(added.columns).fill({ op: "insertTableColumn", tableId, where: "right", ...lastColumn }),
    ...Array(added.rows).fill({ op: "insertTableRow", tableId, where: "below", rowId: rows.at(-1)?.id }),
  ];
  return surface.applyTableCommandPlan({ ok: true, ops, selection: { kind: "preserveSelection" } }).ok;
}

/**
 * Select a block of cells that begins at the selection, and let the table grow if it is too small.
 *
 * A selection that is large enough stays, and the library repeats the pasted cells in it.
 * @param {Engine} engine @param {Size & { cells: number }} size
 */
export function selectCells(engine, size) {
  const { surface } = engine;
  const { anchor } = surface.state().selection;
  if (!engine.getTableCellSelection()) {
    engine.exec({ type: "selectTableRegion", region: "cell" });
  }
  const { tableId, rows, columns } = engine.getTableCellSelection();
  const { rowCount, columnCount } = engine.getSelectedTable();
  const lastRow = Math.max(rows.to, rows.from + size.rows - 1);
  const lastColumn = Math.max(columns.to, columns.from + size.columns - 1);
  const added = { rows: Math.max(0, lastRow + 1 - rowCount), columns: Math.max(0, lastColumn + 1 - columnCount) };
  const mustGrow = added.rows + added.columns > 0;
  const fits = size.cells <= MAX_CELLS && lastRow < MAX_ROWS && lastColumn < MAX_COLUMNS && (!mustGrow || grow(engine, tableId, added));
  const first = { tableId, rowIndex: rows.from, gridColumn: columns.from, gridSpan: 1 };
  const block = fits && cellSelectionBetween(surface.layout(), first, { ...first, rowIndex: lastRow, gridColumn: lastColumn });
  // A merged cell takes only one of the pasted cells. These then become a table of their own, so that none is lost.
  if (block && block.cellIds.length >= size.cells) {
    surface.setCellSelection(block);
  } else {
    surface.setSelection({ anchor, head: anchor });
  }
}
