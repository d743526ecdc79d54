// Records the user's actions in the grid (Univer's mutations) as workbook operations, checks them, and stores them.
// The grid is then redrawn from the workbook, so it never shows anything that is not saved.

import { tr } from "../../core/i18n.js";
import { alsoExtended, leavingOut, withGrowth } from "../growth.js";
import { cellName, overlap, quoteSheet } from "../references.js";
import { refusalOf, tearsArray } from "../refusals.js";
import { movedComments } from "../rules.js";
import { keepingResults } from "../sorting/results.js";
import { dataOf, tablesOf } from "../tables.js";
import { cellOperations, filterOperation, layoutOperations, wideningOperations } from "./comparison.js";
import { cellsIn, core, fromGridRange } from "./library.js";
import { TypingQueue } from "./typing-queue.js";
import { MAX_LINES } from "./view.js";
import { findViolation } from "./violations.js";

const LAYOUT = /^(set-(row|col)-(hidden|visible|data)|set-frozen|set-worksheet-(row-height|row-is-auto-height|col-width)|(add|remove)-worksheet-merge)$/;
const FILTER = /^(set-filter-(criteria|range)|re-calc-filter|remove-filter)$/;
const UNSTORED = /^(empty|copy-worksheet-end|set-worksheet-(row-auto-height|row-count|column-count))$|mark-dirty/;
const SHEET_NAME = /^(?!')[^\p{Cc}\\/?*:[\]]{1,31}(?<!')$/u;
const MAX_NAMED = 8;
const MAX_SHEET_ID = 32_767;
const MAX_TEXT_LENGTH = 32_767;
const MAX_FORMULA_LENGTH = 8192;

/** @typedef {{cells: Set<number>, hasLayout: boolean, hasFilter: boolean}} Touched */

/** The collected effects of the Univer mutations in one user action. */
class Action {
  /** The operations that move cells or concern whole sheets. @type {any[]} */
  moves = [];
  /**
   * The touched cells and layout of each sheet, by Univer's sheet id.
   * @type {Map<string, Touched>}
   */
  touched = new Map();
  changesNames = false;
  /** The sheet from which cells were cut or dragged. @type {number | undefined} */
  cutFrom;
  /**
   * The operations that move the comments of cut or dragged cells.
   * @type {any[]}
   */
  comments = [];
  refusal = "";

  /** @param {string} gridId @param {Iterable<number[]>} cells */
  touch(gridId, cells = []) {
    const touched = this.touched.get(gridId) ?? { cells: new Set(), hasLayout: false, hasFilter: false };
    this.touched.set(gridId, touched);
    for (const [row, column] of cells) {
      touched.cells.add(row * MAX_LINES.columns + column);
    }
    return touched;
  }
}

/** @param {Record<string, object> | undefined} matrix */
const cellsOfMatrix = (matrix) => Object.entries(matrix ?? {}).flatMap(([row, cells]) => Object.keys(cells ?? {}).map((column) => [Number(row), Number(column)]));
/** @param {object[]} ranges */
const cellsOfRanges = (ranges) => ranges.flatMap((range) => [...cellsIn(fromGridRange(range))]);
/** @param {Touched} touched */
const inOrder = ({ cells }) => [...cells].sort((a, b) => a - b).map((key) => [Math.floor(key / MAX_LINES.columns), key % MAX_LINES.columns]);
/** @param {{sheet: {id: number, name: string}, row: number, column: number}} cell @param {number} ownSheet */
const nameOf = ({ sheet, row, column }, ownSheet) => (sheet.id === ownSheet ? "" : `${quoteSheet(sheet.name)}!`) + cellName(row, column);
/** @param {string[]} names */
const listOf = (names) => names.slice(0, MAX_NAMED).join(", ") + (names.length > MAX_NAMED ? ", …" : "");

export class Recorder {
  /** How many edits the user has made. */
  actionCount = 0;
  /** @type {Action | null} */
  #action = null;
  /** The sheet that Univer is about to copy. @type {number | undefined} */
  #copied;
  #view;
  #store;
  #tell;

  /**
   * @param {import("./view.js").View} view
   * @param {(operations: any[], cutFrom?: number) => boolean} store applies operations to the workbook, and returns whether it did
   * @param {(reason: string) => void} tell shows why an edit is refused, or what else it has changed
   */
  constructor(view, store, tell) {
    this.#view = view;
    this.#store = store;
    this.#tell = tell;
    this.typing = new TypingQueue(view, (operations) => this.#editUnchecked(operations));
    view.commands.beforeCommandExecuted((/** @type {any} */ { id, params }, /** @type {any} */ options) => {
      if (id === "sheet.command.copy-sheet" || id === "sheet.command.insert-sheet") {
        this.#copied = id.endsWith("copy-sheet") ? view.sheet(params?.subUnitId)?.id : undefined;
      }
      const name = id.match(/^(?:sheet|formula(?=.*-defined-name$))\.mutation\.(.*)/)?.[1];
      if (name && !view.isDrawing && !options?.onlyLocal && !UNSTORED.test(name)) {
        if (!this.#action) {
          const action = (this.#action = new Action());
          queueMicrotask(() => this.#finish(action));
        }
        this.#note(this.#action, name, params);
      }
    });
  }

  /**
   * Store and draw operations that did not come from the grid's own mutations.
   * @param {any[]} operations
   */
  edit(operations) {
    this.actionCount += 1;
    if (this.#editUnchecked(operations)) {
      this.#nameForbidden(operations);
    }
  }

  /**
   * Like `edit`, but without reporting values that violate a validation rule. Return whether the operations were stored.
   * @param {any[]} operations
   */
  #editUnchecked(operations) {
    const all = withGrowth(this.#view.session.workbook, [...operations, ...wideningOperations(this.#view, operations)]);
    const isStored = this.#submit(all);
    if (isStored) {
      this.#view.draw(all);
    }
    return isStored;
  }

  /**
   * Like `edit`, for typed input, which is queued until it has been validated.
   * @param {any[]} operations @param {string} text
   */
  enter(operations, text) {
    this.actionCount += 1;
    this.typing.add(operations, text);
  }

  /** @param {Action} action @param {string} name of a mutation that is about to run @param {any} params */
  #note(action, name, params) {
    const gridId = params.subUnitId;
    if (name === "set-range-values") {
      action.touch(gridId, cellsOfMatrix(params.cellValue));
      this.#overwriteTyped(gridId, params.cellValue);
    } else if (name.endsWith(".numfmt")) {
      action.touch(gridId, cellsOfRanges(params.ranges ?? Object.values(params.values).flatMap(({ ranges }) => ranges)));
    } else if (name === "move-range") {
      const [source, moved] = [this.#view.sheet(params.from.subUnitId), cellsOfMatrix(params.from.value)];
      action.cutFrom = source.id;
      action.comments.push(...movedComments(source, fromGridRange(params.fromRange), this.#view.sheet(params.to.subUnitId), fromGridRange(params.toRange)));
      action.touch(params.from.subUnitId, moved);
      action.touch(params.to.subUnitId, cellsOfMatrix(params.to.value));
      if (moved.some(([row, column]) => this.#view.results.isKept(source.id, row, column))) {
        action.refusal = tr("A formula that is not calculated here cannot be moved.");
      }
    } else if (name.endsWith("-defined-name")) {
      action.changesNames = true;
    } else if (LAYOUT.test(name) || FILTER.test(name)) {
      action.touch(gridId).hasLayout = true;
      action.touch(gridId).hasFilter ||= FILTER.test(name);
    } else if (name === "insert-sheet") {
      const added = { sheet: this.#newSheetId(params.sheet.id), name: [...params.sheet.name].slice(0, 31).join(""), at: params.index };
      action.moves.push(this.#copied === undefined ? { op: "add_sheet", ...added } : { op: "copy_sheet", ...added, source: this.#copied });
    } else {
      action.moves.push(...this.#movesOf(name, params).map((move) => ({ sheet: this.#view.sheet(gridId).id, ...move })));
    }
  }

  /**
   * Drop queued typed entries whose cells are being cleared. Clearing such a cell produces no operation that would do so.
   * @param {string} gridId @param {Record<string, any>} values
   */
  #overwriteTyped(gridId, values) {
    if (!this.typing.isEmpty && !this.#action?.moves.length) {
      const cleared = cellsOfMatrix(values).filter(([row, column]) => !values[row][column] || values[row][column].v === null);
      this.typing.followOwnEdit([{ op: "set", sheet: this.#view.sheet(gridId).id, cells: cleared.map((cell) => [...cell, null]) }]);
    }
  }

  /** @param {string} gridId @returns {number} */
  #newSheetId(gridId) {
    const id = 1 + Math.floor(Math.random() * MAX_SHEET_ID);
    if (this.#view.worksheet(id)) {
      return this.#newSheetId(gridId);
    }
    this.#view.addedSheets.set(id, gridId);
    return id;
  }

  /**
   * Return the structural operations that correspond to a Univer mutation. If there is no equivalent, throw, which cancels the mutation.
   * @param {string} name @param {any} params @returns {object[]}
   */
  #movesOf(name, params) {
    const [top, left, bottom, right] = fromGridRange(params.range ?? {});
    const [rows, columns] = [{ axis: "rows", at: top, count: bottom - top + 1 }, { axis: "columns", at: left, count: right - left + 1 }];
    const worksheet = this.#view.book.getSheetBySheetId(params.subUnitId);
    switch (name) {
      // At its end, the grid only grows.
      case "insert-row":
        return top < worksheet.getRowCount() ? [{ op: "insert", ...rows }] : [];
      case "insert-col":
        return left < worksheet.getColumnCount() ? [{ op: "insert", ...columns }] : [];
      case "remove-rows":
        return [{ op: "delete", ...rows }];
      case "remove-col":
        return [{ op: "delete", ...columns }];
      case "reorder-range": {
        const sheet = this.#view.sheet(params.subUnitId).id;
        const moved = Object.keys(params.order).map(Number).filter((row) => params.order[row] !== row);
        const [first, last] = [moved[0], moved[moved.length - 1]];
        const order = Array.from({ length: last - first + 1 }, (_, index) => (params.order[first + index] ?? first + index) - first);
        return moved.length ? this.#sort({ op: "reorder", sheet, range: [first, left, last, right], order }) : [];
      }
      case "remove-sheet":
        return [{ op: "remove_sheet" }];
      case "set-worksheet-name":
        return [{ op: "rename_sheet", name: params.name }];
      case "set-worksheet-order":
        return [{ op: "move_sheet", at: params.toOrder }];
      case "set-worksheet-hidden":
        return [{ op: "hide_sheet", hidden: Boolean(params.hidden) }];
      default:
        return this.#cancel(/^move-/.test(name) ? tr("To move rows or columns, cut and paste them.") : tr("This cannot be saved in the file."));
    }
  }

  /** @param {import("../workbook.js").Reorder} sort */
  #sort(sort) {
    const { operations, refusal } = keepingResults(this.#view.session.workbook, sort);
    return refusal ? this.#cancel(refusal) : operations;
  }

  /** Cancel the mutation that is about to run. @param {string} refusal @returns {never} */
  #cancel(refusal) {
    /** @type {Action} */ (this.#action).refusal = refusal;
    throw new core.CanceledError();
  }

  /** @param {Action} action */
  #finish(action) {
    this.#action = null;
    this.actionCount += 1;
    const view = this.#view;
    if (action.refusal || (action.changesNames && !action.moves.length)) {
      this.#tell(action.refusal || tr("Cells in a named range cannot be moved."));
      view.drawAll();
    } else if (action.moves.length) {
      const all = withGrowth(view.session.workbook, action.moves);
      const isStored = this.#submit(all);
      if (isStored && action.moves.length === 1) {
        this.#submit(this.#stylesOfInserted(action));
        this.#nameExtended(all);
        this.#nameLeavingOut(all[0]);
      }
      view.drawAll(isStored ? all : []);
    } else {
      const operations = [...action.touched].flatMap(([gridId, touched]) => this.#differences(gridId, touched));
      const widening = wideningOperations(view, operations);
      const all = withGrowth(view.session.workbook, [...operations, ...widening, ...action.comments]);
      const isStored = this.#submit(all, action.cutFrom);
      action.touched.forEach((touched, gridId) => view.drawSheet(view.sheet(gridId), inOrder(touched), touched.hasLayout || widening.length > 0));
      if (view.needsAll(all)) {
        view.drawAll(isStored ? all : []);
      }
      if (isStored) {
        this.#nameForbidden(operations);
      }
    }
  }

  /** @param {string} gridId @param {Touched} touched */
  #differences(gridId, touched) {
    const [view, sheet] = [this.#view, this.#view.sheet(gridId)];
    return [
      ...cellOperations(view, sheet, inOrder(touched)),
      ...(touched.hasFilter && !view.isCsv ? [filterOperation(view, sheet)] : []),
      ...(touched.hasLayout && !view.isCsv ? layoutOperations(view, sheet) : []),
    ];
  }

  /** @param {any[]} operations */
  #nameExtended(operations) {
    const names = [...alsoExtended(this.#view.session.workbook, operations)].map((cell) => nameOf(cell, operations[0].sheet));
    if (names.length) {
      this.#tell(tr("These formulas now include the new cells too: {cells}", { cells: listOf(names) }));
    }
  }

  /** @param {any} operation */
  #nameLeavingOut(operation) {
    if (operation.op !== "insert") {
      return;
    }
    const { cells, names, charts } = leavingOut(this.#view.session.workbook, operation);
    const all = [...cells.map((cell) => nameOf(cell, operation.sheet)), ...names, ...(charts.length ? [tr("Charts")] : [])];
    if (all.length) {
      this.#tell(tr("These do not include the new rows, because their ranges begin below them: {cells}", { cells: listOf(all) }));
    }
  }

  /**
   * Tell the user about the first value that violates a validation rule. Pasted, filled and replaced values are stored regardless.
   * @param {any[]} operations
   */
  async #nameForbidden(operations) {
    for (const operation of operations.filter(({ op }) => op === "set")) {
      const violation = await findViolation(this.#view, () => operation);
      if (violation) {
        this.#tell(tr("Some new values break the validation rules of their cells. The first is in {cell}.", { cell: cellName(violation.row, violation.column) }));
        return;
      }
    }
  }

  /**
   * Return operations for the styles that Univer copies from neighbours to inserted rows or columns. The workbook adjusts formulas and the
   * rest itself.
   * @param {Action} action
   */
  #stylesOfInserted(action) {
    const [{ op, sheet, axis, at, count }] = action.moves;
    if (op !== "insert") {
      return [];
    }
    const gridId = this.#view.gridId(sheet);
    const side = axis === "rows" ? 0 : 1;
    const inserted = inOrder(action.touch(gridId)).filter((cell) => cell[side] >= at && cell[side] < at + count);
    // The first rows of a table would look like its headings.
    const starting = tablesOf(this.#view.session.workbook, sheet).map(dataOf).filter(([top]) => axis === "rows" && top === at);
    const outside = inserted.filter(([row, column]) => !starting.some((range) => overlap(range, [row, column, row, column])));
    return cellOperations(this.#view, this.#view.sheet(gridId), outside).filter((each) => each.op === "style");
  }

  /** @param {any[]} operations @param {number} [cutFrom] */
  #submit(operations, cutFrom) {
    const problem = operations.map((operation) => this.#problemOf(operation) || refusalOf(this.#view.session.workbook, operation, cutFrom)).find(Boolean);
    if (problem) {
      this.#tell(problem);
    }
    const isStored = !problem && operations.length > 0 && this.#store(operations.flatMap((operation) => [...this.#clearedArrays(operation), operation]), cutFrom);
    if (isStored) {
      this.typing.followOwnEdit(operations);
    }
    return isStored;
  }

  /**
   * Return operations that clear array ranges before a write: the results of a replaced array formula, or the cells that a new fixed-size
   * one covers.
   * @param {any} operation
   */
  #clearedArrays({ sheet, cells = [] }) {
    return cells.flatMap((/** @type {any[]} */ [row, column, content]) => {
      const [height, width] = (!content?.spills && content?.array) || [];
      const filled = this.#view.arrayAt(sheet, row, column);
      const range = filled ?? (height && [row, column, row + height - 1, column + width - 1]);
      if (range?.[0] !== row || range[1] !== column) {
        return [];
      }
      // While results are pending, the range can include values that have been entered since.
      const cleared = [...cellsIn(range)].filter((cell) => !filled || this.#view.arrayAt(sheet, ...cell));
      return { op: "set", sheet, cells: cleared.map((cell) => [...cell, null]) };
    });
  }

  /** @param {any} operation */
  #problemOf(operation) {
    const { op, sheet, name, cells = [] } = operation;
    if (this.#view.isCsv && op.endsWith("_sheet")) {
      return tr("This cannot be saved in the file.");
    }
    if (op.endsWith("_sheet") && name !== undefined && !SHEET_NAME.test(name)) {
      return tr("A sheet name can have up to 31 characters, and none of these: {characters}", { characters: "\\ / ? * : [ ]" });
    }
    if (tearsArray(this.#view.results.arraysIn(sheet), operation)) {
      return tr("This would split the results of an array formula.");
    }
    const replaced = new Set();
    for (const [row, column, content] of cells) {
      const array = this.#view.arrayAt(sheet, row, column);
      if (content?.length > MAX_TEXT_LENGTH || content?.f?.length > MAX_FORMULA_LENGTH) {
        return tr("This is too long for a cell.");
      }
      if (array?.[0] === row && array?.[1] === column) {
        replaced.add(String(array));
      } else if (array && !replaced.has(String(array))) {
        return tr("A formula fills this cell. Change it in the first cell of its results.");
      }
    }
    return "";
  }
}
