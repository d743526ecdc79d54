// Operational transformation: rebases this tab's ("own") operations onto other users' concurrent ones that the server stored first.
//
// It preserves the author's intent. Convergence does not depend on it, because every editor applies the log in the same order.

import { isChartOperation, withChartFormulas, withShiftedAnchor } from "./charts/operations.js";
import { MAX_COLUMNS, copyFormula, overlap, renameSheet, shiftEdge, shiftFormula, shiftRange, spanOf, withSpan } from "./references.js";
import { shiftRule, slotOf, withRuleFormulas, withoutRanges } from "./rules.js";
import { apply, cellOf, sheetOf, shiftFilter, splitSpan, withFormula } from "./workbook.js";

/** @typedef {import("./workbook.js").Extension} Extension */
/** @typedef {import("./workbook.js").Operation} Operation */
/** @typedef {import("./workbook.js").Range} Range */
/** @typedef {import("./workbook.js").Reorder} Reorder */
/** @typedef {import("./workbook.js").SetCells} SetCells */
/** @typedef {import("./workbook.js").Shift} Shift */
/** @typedef {Operation & {sheetName?: string}} Named An operation with the name that its sheet has before it. */

const MOVING = new Set(["insert", "delete", "reorder", "add_sheet", "copy_sheet", "rename_sheet", "remove_sheet"]);

/**
 * Return whether an operation can change what a cell reference or sheet name refers to.
 * @param {Operation} operation
 */
export const movesCells = ({ op }) => MOVING.has(op);

/** @param {number[]} order */
export function invertOrder(order) {
  const inverse = [...order];
  order.forEach((from, to) => { inverse[from] = to; });
  return inverse;
}

/**
 * Return the operations with `movesRows` set on each sort that has no values beside its range, and so moves whole rows. `setsFormulas`
 * says that the next operation may adapt formulas to this sort, see sorting/results.js. The server does not know these properties.
 * @param {import("./workbook.js").Workbook} workbook @param {Operation[]} operations @returns {Operation[]}
 */
export function markSorts(workbook, operations) {
  let [state, applied] = [workbook, 0];
  return operations.map((each, index) => {
    if (each.op !== "reorder") {
      return each;
    }
    [state, applied] = [apply(state, operations.slice(applied, index)), index];
    const [top, left, bottom, right] = each.range;
    const beside = sheetOf(state, each.sheet)?.cells.slice(top, bottom + 1).flatMap((row) => [...row.slice(0, left), ...row.slice(right + 1)]);
    const next = operations[index + 1];
    const setsFormulas = next?.op === "set" && next.cells.some(([, , content]) => cellOf(content).f);
    return { ...each, movesRows: beside?.map(cellOf).every(({ v = null, f }) => v === null && !f), setsFormulas };
  });
}

/**
 * Return the position of a cell after operations, or null if it is deleted.
 * @param {{sheet: number, row: number, column: number}} cell @param {Operation[]} operations
 */
export function moveCell({ sheet, row, column }, operations) {
  const [moved] = new Transformer(operations.filter(movesCells)).move([{ op: "set", sheet, cells: [[row, column, null]] }]);
  return moved?.op === "set" ? { sheet, row: moved.cells[0][0], column: moved.cells[0][1] } : null;
}

/** Transforms own operations and other users' concurrent operations against each other. */
export class Transformer {
  /** @type {SetCells["cells"]} Own cell edits that were dropped by the transformation. */
  lost = [];
  /** Whether two operations could not be transformed. All results are invalid from then on. */
  hasFailed = false;
  /** Whether an own operation deletes a cell that the others have set. */
  deletesValues = false;
  #yields;

  /**
   * With `yields`, the others win conflicts: cells that they set are removed from the own operations.
   * @param {Named[]} others
   */
  constructor(others, { yields = false } = {}) {
    this.#yields = yields;
    /** The others' operations as they apply after the own ones so far. */
    this.others = others;
  }

  /**
   * Transform the next own operations so that they apply after the others', and return them.
   * @param {Operation[]} own
   */
  move(own) {
    return own.flatMap((operation) => {
      let moved;
      [moved, this.others] = this.#cross([operation], this.others);
      return moved;
    });
  }

  /** @param {Operation[]} own @param {Named[]} others @returns {[Operation[], Named[]]} */
  #cross(own, others) {
    let movedOwn = own;
    const movedOthers = others.flatMap((other) => {
      let parts = [other];
      movedOwn = movedOwn.flatMap((operation) => {
        let moved;
        [moved, parts] = parts.length === 1 ? this.#crossTwo(operation, parts[0]) : this.#cross([operation], parts);
        return moved;
      });
      return parts;
    });
    return [movedOwn, movedOthers];
  }

  /**
   * Transform one own operation and one of the others' against each other. Return each as it applies after the other.
   * @param {Operation} operation @param {Named} other @returns {[Operation[], Named[]]}
   */
  #crossTwo(operation, other) {
    const own = withReferencesAfter(operation, other);
    if (!own) {
      return [[], [other]];
    }
    // Later edits of the copy would miss their cells.
    this.hasFailed ||= own.op === "copy_sheet" && (own.sheet === other.sheet || (own.source === other.sheet && movesCells(other)));
    if (own.sheet !== other.sheet) {
      return [[own], [other]];
    }
    if (own.op === "reorder" && other.op === "reorder" && overlap(reachOf(own), reachOf(other))) {
      // The stored sort wins. It can replace the own one only if both move the same columns, and no formulas rely on the own one.
      this.hasFailed ||= Boolean(own.setsFormulas);
      this.hasFailed ||= String(spanOf(reachOf(own), "columns")) !== String(spanOf(reachOf(other), "columns"));
      return [[], [sortInstead(own, other)]];
    }
    if (own.op === "set" && other.op === "set") {
      return this.#yields ? [withoutCells(own, other, this.lost), [other]] : [[own], withoutCells(other, own, [])];
    }
    if (own.op === "comment" && other.op === "comment" && own.row === other.row && own.column === other.column) {
      this.lost.push(asCell(own)); // Nobody overwrites a comment unseen.
      return [[], [other]];
    }
    if (own.op === "rule" && other.op === "rule" && this.#yields && slotOf(own.rule) === slotOf(other.rule)) {
      const rule = withoutRanges(own.rule, other.rule.ranges);
      return [rule ? [{ ...own, rule }] : [], [other]];
    }
    if (isExtension(own) && !own.included && other.op === "set" && other.cells.some(([row, column]) => overlap([row, column, row, column], own.range))) {
      this.deletesValues = true;
      return [[], [other]];
    }
    if (own.op === "rename_sheet" && other.op !== "remove_sheet") {
      return [[own], other.op === "rename_sheet" ? [] : [{ ...other, sheetName: own.name }]];
    }
    this.hasFailed ||= own.op === "add_sheet" || tearsRows(own, other) || tearsRows(other, own);
    /** @type {SetCells["cells"]} */
    const deleted = [];
    const movedOther = other.op === "rule" ? otherRulePast(other, own) : past(other, own, deleted, true);
    this.deletesValues ||= deleted.length > 0;
    return [past(own, other, this.lost, false), movedOther];
  }
}

/**
 * Return a comment operation as [row, column, text], the form in which lost values are returned to the user.
 * @param {import("./workbook.js").SetComment} operation @returns {SetCells["cells"][0]}
 */
export const asCell = ({ row, column, text }) => [row, column, text];

/** @param {Operation} operation */
const isExtension = (operation) => operation.op === "extend_table" || operation.op === "extend_ranges";

/**
 * Transform another user's rule operation against an own one. Only the ranges are adjusted, because the grid reads the rest from the
 * workbook.
 * @param {import("./workbook.js").SetRule} operation @param {Operation} own
 */
function otherRulePast(operation, own) {
  const rule = own.op === "insert" || own.op === "delete" ? shiftRule(operation.rule, own) : operation.rule;
  return rule ? [{ ...operation, rule }] : [];
}

/**
 * Transform a range extension against an earlier one that removed the lines just before it, so that it includes those lines too.
 * @param {Operation} operation @param {Extension} earlier
 */
function pastExtension(operation, earlier) {
  if (operation.op !== "extend_ranges" || !operation.included || earlier.included || operation.axis !== earlier.axis) {
    return operation;
  }
  const { axis, range } = operation;
  const [first, last] = spanOf(range, axis);
  const [firstOut, lastOut] = spanOf(earlier.range, axis);
  return first === lastOut + 1 ? { ...operation, range: withSpan(range, axis, firstOut, last) } : operation;
}

/**
 * Return the range whose values a sort moves: its own range, or its whole rows if `movesRows` is set.
 * @param {Reorder} sort @returns {Range}
 */
const reachOf = ({ range, movesRows }) => (movesRows ? [range[0], 0, range[2], MAX_COLUMNS - 1] : range);

/**
 * Return whether `deletion` deletes rows of which `sort` moves only some cells.
 * @param {Operation} sort @param {Operation} deletion
 */
function tearsRows(sort, deletion) {
  return sort.op === "reorder" && !sort.movesRows && deletion.op === "delete" && deletion.axis === "rows"
    && deletion.at <= sort.range[2] && deletion.at + deletion.count > sort.range[0];
}

/**
 * Return a sort of whole rows widened to include the cells that were concurrently written beside its range.
 * @param {Reorder} sort @param {SetCells} setting @returns {Reorder}
 */
function widened(sort, { cells }) {
  /** @type {Range} */
  const range = [...sort.range];
  for (const [, column] of cells.filter(([row]) => row >= range[0] && row <= range[2])) {
    [range[1], range[3]] = [Math.min(range[1], column), Math.max(range[3], column)];
  }
  return { ...sort, range };
}

/** @param {Operation} own @param {Named} other @returns {Operation | null} */
function withReferencesAfter(own, other) {
  const name = other.sheetName;
  if ((own.op !== "set" && own.op !== "rule" && !isChartOperation(own)) || !name || !movesCells(other)) {
    return own;
  }
  /** @param {string} formula */
  const change = (formula) => {
    if (other.op === "insert" || other.op === "delete") {
      return shiftFormula(formula, other, name, own.sheet === other.sheet);
    }
    if (other.op === "rename_sheet") {
      return renameSheet(formula, name, other.name, []);
    }
    return other.op === "remove_sheet" ? renameSheet(formula, name, null, []) : formula;
  };
  if (isChartOperation(own)) {
    return withChartFormulas(own, change);
  }
  if (own.op === "rule") {
    // Its ranges move here too, because that has to precede the change of its formulas.
    const isShifted = own.sheet === other.sheet && (other.op === "insert" || other.op === "delete");
    const rule = isShifted ? shiftRule(own.rule, other) : own.rule;
    return rule && { ...own, rule: withRuleFormulas(rule, change) };
  }
  return { ...own, cells: own.cells.map(([row, column, content]) => [row, column, withFormula(content, change)]) };
}

/** @param {SetCells} operation @param {SetCells["cells"]} lost @param {(cell: SetCells["cells"][0]) => SetCells["cells"][0] | null} move */
function mapCells(operation, lost, move) {
  /** @type {SetCells["cells"]} */
  const cells = [];
  for (const cell of operation.cells) {
    const moved = move(cell);
    (moved ? cells : lost).push(moved ?? cell);
  }
  return cells.length ? [{ ...operation, cells }] : [];
}

/** @param {SetCells} operation @param {SetCells} winner @param {SetCells["cells"]} lost */
function withoutCells(operation, winner, lost) {
  const taken = new Set(winner.cells.map(([row, column]) => row * MAX_COLUMNS + column));
  return mapCells(operation, lost, (cell) => (taken.has(cell[0] * MAX_COLUMNS + cell[1]) ? null : cell));
}

/**
 * Transform an operation so that it applies after `earlier` in the same sheet. `isFirst` breaks the tie between insertions at the same
 * position.
 * @param {Operation} operation @param {Operation} earlier @param {SetCells["cells"]} lost @param {boolean} isFirst @returns {Operation[]}
 */
function past(operation, earlier, lost, isFirst) {
  if (operation.op === "comment") {
    const [moved] = past({ op: "set", sheet: operation.sheet, cells: [asCell(operation)] }, earlier, lost, isFirst);
    return moved?.op === "set" ? [{ ...operation, row: moved.cells[0][0], column: moved.cells[0][1] }] : [];
  }
  switch (earlier.op) {
    case "remove_sheet":
      return operation.op === "set" ? mapCells(operation, lost, () => null) : [];
    case "insert":
    case "delete":
      return pastShift(operation, earlier, lost, isFirst);
    case "reorder":
      return pastSort(operation, earlier);
    case "extend_ranges":
      return [pastExtension(operation, earlier)];
    case "set":
      return [operation.op === "reorder" && operation.movesRows ? widened(operation, earlier) : operation];
    default:
      return [operation];
  }
}

/** @param {Operation} operation @param {Shift} shift @param {SetCells["cells"]} lost @param {boolean} isFirst @returns {Operation[]} */
function pastShift(operation, shift, lost, isFirst) {
  switch (operation.op) {
    case "set":
      return mapCells(operation, lost, ([row, column, content]) => {
        const range = shiftRange([row, column, row, column], shift);
        return range && [range[0], range[1], content];
      });
    case "extend_ranges": {
      const range = shiftRange(operation.range, shift);
      const start = operation.axis === shift.axis ? shiftEdge(operation.start, shift) : operation.start;
      return range ? [{ ...operation, range, start }] : [];
    }
    case "extend_table":
    case "style":
    case "merge": {
      const range = shiftRange(operation.range, shift);
      return range ? [{ ...operation, range }] : [];
    }
    case "add_chart":
    case "edit_chart":
      return [withShiftedAnchor(operation, shift)];
    case "filter":
      return [{ ...operation, filter: operation.filter && shiftFilter(operation.filter, shift) }];
    case "reorder":
      return sortPastShift(operation, shift);
    case "insert":
      if (operation.axis !== shift.axis || operation.at < shift.at || (operation.at === shift.at && isFirst)) {
        return [operation];
      }
      return [{ ...operation, at: shift.op === "insert" ? operation.at + shift.count : Math.max(operation.at - shift.count, shift.at) }];
    case "delete":
    case "resize":
      // The later part comes first, so that its deletion does not move the other.
      return operation.axis === shift.axis ? splitSpan(operation, shift).reverse() : [operation];
    default:
      return [operation];
  }
}

/**
 * Transform a sort against a shift. Inserted rows stay in place, and the other rows are sorted around them.
 * @param {Reorder} sort @param {Shift} shift @returns {Reorder[]}
 */
function sortPastShift(sort, shift) {
  const range = shiftRange(sort.range, shift);
  if (!range || shift.axis === "columns") {
    return range ? [{ ...sort, range }] : [];
  }
  const places = sort.order.map((_, index) => splitSpan({ at: sort.range[0] + index, count: 1 }, shift).map(({ at }) => at - range[0]));
  const sources = sort.order.flatMap((from) => places[from]);
  const order = [...Array(range[2] - range[0] + 1).keys()];
  places.flat().forEach((place, index) => { order[place] = sources[index]; });
  return [{ ...sort, range, order }];
}

/** @param {Named} operation @param {Reorder & Named} sort @returns {Operation[]} */
function pastSort(operation, sort) {
  const [top] = sort.range;
  if (operation.op === "set") {
    const places = invertOrder(sort.order);
    return mapCells(operation, [], ([row, column, content]) => {
      const place = overlap([row, column, row, column], reachOf(sort)) ? top + places[row - top] : row;
      return [place, column, withFormula(content, (formula) => copyFormula(formula, place - row, 0, sort.sheetName ?? operation.sheetName))];
    });
  }
  if (operation.op === "style") {
    return sortedRanges(operation.range, sort).map((range) => ({ ...operation, range }));
  }
  if (operation.op === "delete" && operation.axis === "rows") {
    // The last rows come first, so that their deletion does not move the others.
    return sortedRanges([operation.at, 0, operation.at + operation.count - 1, MAX_COLUMNS - 1], sort).sort((one, other) => other[0] - one[0])
      .map(([at, , last]) => ({ ...operation, at, count: last - at + 1 }));
  }
  return [operation];
}

/** Return where the cells of a range are after a sort. @param {Range} range @param {Reorder} sort */
function sortedRanges(range, sort) {
  const inner = overlap(range, sort.range);
  if (!inner || inner[2] - inner[0] + 1 === sort.order.length) {
    return [range];
  }
  const [top, left, bottom, right] = inner;
  /** @type {Range[]} */
  const ranges = [withSpan(range, "rows", range[0], top - 1), withSpan(range, "rows", bottom + 1, range[2])];
  // Whole rows stay whole, because a part of one would fill thousands of cells.
  const isRows = range[3] - range[1] + 1 === MAX_COLUMNS;
  if (!isRows) {
    ranges.push([top, range[1], bottom, left - 1], [top, right + 1, bottom, range[3]]);
  }
  const moving = isRows ? range : inner;
  const [first] = sort.range;
  for (const place of invertOrder(sort.order).slice(top - first, bottom - first + 1)) {
    ranges.push(withSpan(moving, "rows", first + place, first + place));
  }
  return ranges.filter((each) => overlap(each, each));
}

/**
 * Return the sort that turns the result of the sort `own` into that of `other`.
 * @param {Reorder} own @param {Reorder} other @returns {Reorder}
 */
function sortInstead(own, other) {
  const [top, bottom] = [Math.min(own.range[0], other.range[0]), Math.max(own.range[2], other.range[2])];
  const [ownOrder, otherOrder] = [own, other].map(({ range, order }) => {
    const offset = range[0] - top;
    return Array.from({ length: bottom - top + 1 }, (_, index) => offset + (order[index - offset] ?? index - offset));
  });
  const places = invertOrder(ownOrder);
  const [left, right] = [Math.min(own.range[1], other.range[1]), Math.max(own.range[3], other.range[3])];
  return { ...other, range: [top, left, bottom, right], order: otherOrder.map((from) => places[from]) };
}
