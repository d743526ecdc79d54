// Diffs two states of a workbook into the operations that turn one into the other. It is used for undo, and to correct the grid after
// concurrent edits.

import { sizeToWrite } from "./arrays.js";
import { chartDifferences } from "./charts/operations.js";
import { MAX_COLUMNS, MAX_ROWS } from "./references.js";
import { commentDifferences, ruleDifferences } from "./rules.js";
import { invertOrder } from "./transform.js";
import { apply, cellOf, dissolveTables, pieces, sheetOf, spanAt, styleAt } from "./workbook.js";

/** @typedef {import("./workbook.js").Content} Content */
/** @typedef {import("./workbook.js").Operation} Operation */
/** @typedef {import("./workbook.js").Sheet} Sheet */
/** @typedef {import("./workbook.js").Style} Style */
/** @typedef {import("./workbook.js").Workbook} Workbook */

/**
 * The value that resets a style property, by the property's type.
 * @type {Record<string, unknown>}
 */
const RESETS = { boolean: false, number: 0, string: "" };

/**
 * Return whether two cells have the same formula or, if neither has one, the same value.
 * @param {Content | undefined} one @param {Content | undefined} other
 */
export function isSameContent(one, other) {
  const [first, second] = [cellOf(one), cellOf(other)];
  if (first.f || second.f) {
    return first.f === second.f;
  }
  return (first.v ?? null) === (second.v ?? null) && !first.error === !second.error && !first.result === !second.result;
}

/**
 * Return the operations that give the sheets of `from` the contents and formatting that they have in `to`.
 * @param {Workbook} from @param {Workbook} to
 */
export function differences(from, to) {
  // Tables come first, because their headings change formulas.
  const ofTables = from.tables === to.tables ? [] : (to.tables ?? []).flatMap((wanted) => [...tableDifferences(from, wanted)]);
  return [...ofTables, ...sheetDifferences(apply(from, ofTables), to)];
}

/** @param {Workbook} workbook @param {import("./workbook.js").Table} wanted @returns {Generator<Operation>} */
function* tableDifferences(workbook, wanted) {
  const { name, sheet, range: [top, left], columns } = wanted;
  const table = workbook.tables?.find((each) => each.name === name);
  if (!table || table.has_headings !== wanted.has_headings || table.has_totals !== wanted.has_totals) {
    return;
  }
  for (const side of [0, 1, 2, 3].filter((each) => table.range[each] !== wanted.range[each])) {
    const [along, isEnd] = [side % 2, side > 1];
    const [old, edge] = [table.range[side], wanted.range[side]];
    const included = isEnd ? edge > old : edge < old;
    /** @type {import("./workbook.js").Range} */
    const range = [...(included ? wanted : table).range];
    range[along] = Math.min(old, edge) + Number(isEnd);
    range[along + 2] = Math.max(old, edge) - Number(!isEnd);
    yield { op: "extend_table", sheet, name, axis: along ? "columns" : "rows", range, included };
  }
  /** @type {import("./workbook.js").SetCells["cells"]} */
  const cells = columns.flatMap((text, index) => (table.columns[left + index - table.range[1]] === text ? [] : [[top, left + index, text]]));
  if (wanted.has_headings && cells.length) {
    yield { op: "set", sheet, cells };
  }
}

/** @param {Workbook} from @param {Workbook} to */
function sheetDifferences(from, to) {
  return to.sheets.flatMap((wanted) => {
    const sheet = sheetOf(from, wanted.id);
    if (!sheet || sheet === wanted) {
      return [];
    }
    const spans = [...spanDifferences(sheet, wanted, "columns", to.styles), ...spanDifferences(sheet, wanted, "rows", to.styles)];
    const [restyled] = apply({ ...from, sheets: [sheet] }, spans.filter(({ op }) => op === "style")).sheets;
    const attached = [...ruleDifferences(sheet, wanted), ...commentDifferences(sheet, wanted), ...chartDifferences(sheet, wanted)];
    return [...spans, ...cellDifferences(restyled, wanted, to.styles), ...layoutDifferences(sheet, wanted), ...attached];
  });
}

/**
 * Apply operations to a workbook. Return the new workbook and the inverse operations that undo them.
 * @param {Workbook} before @param {Operation[]} operations
 */
export function applyWithInverse(before, operations) {
  let after = before;
  const back = operations.flatMap((operation) => {
    const opposite = oppositeOf(after, operation);
    after = apply(after, [operation]);
    return opposite ?? [];
  }).reverse();
  const undone = apply(after, back);
  // No operation brings a table back, so formulas must not name it again.
  const wanted = dissolveTables(before, ({ name }) => !undone.tables?.some((each) => each.name === name));
  return { after, inverse: [...back, ...differences(undone, wanted)] };
}

/**
 * Return the inverse of an operation on rows, columns or sheets, or null for other operations. It restores positions, not contents.
 * @param {Workbook} workbook @param {Operation} operation @returns {Operation | null}
 */
function oppositeOf(workbook, operation) {
  const sheet = sheetOf(workbook, operation.sheet);
  if (!sheet) {
    return operation.op === "add_sheet" || operation.op === "copy_sheet" ? { op: "remove_sheet", sheet: operation.sheet } : null;
  }
  const at = workbook.sheets.indexOf(sheet);
  switch (operation.op) {
    case "insert":
      return { ...operation, op: "delete" };
    case "delete":
      return { ...operation, op: "insert" };
    case "reorder":
      return { ...operation, order: invertOrder(operation.order) };
    case "rename_sheet":
      return { ...operation, name: sheet.name };
    case "move_sheet":
      return { ...operation, at };
    case "extend_ranges":
      return { ...operation, included: !operation.included };
    case "remove_sheet":
      return copyingAgain(workbook, sheet) ?? { op: "add_sheet", sheet: sheet.id, name: sheet.name, at };
    default:
      return null;
  }
}

/**
 * Return the `copy_sheet` operation that recreates a copied sheet with all its parts, or null if the sheet no longer equals its source.
 * @param {Workbook} workbook @param {Sheet} sheet
 */
function copyingAgain(workbook, sheet) {
  if (!sheet.source || !sheetOf(workbook, sheet.source)) {
    return null;
  }
  /** @type {Operation} */
  const copying = { op: "copy_sheet", sheet: sheet.id, name: sheet.name, at: workbook.sheets.indexOf(sheet), source: sheet.source };
  const again = apply(workbook, [{ op: "remove_sheet", sheet: sheet.id }, copying]);
  return differences(again, workbook).some((each) => each.sheet === sheet.id) ? null : copying;
}

/**
 * Return the style patch that turns `old` into `wanted`. It has only the properties that differ, so that undo keeps other users' later
 * changes.
 * @param {Style} old @param {Style} wanted @returns {Style}
 */
function patchBetween(old, wanted) {
  const changed = Object.keys({ ...old, ...wanted }).filter((name) => old[name] !== wanted[name]);
  return Object.fromEntries(changed.map((name) => [name, wanted[name] ?? RESETS[typeof old[name]]]));
}

/** @param {Sheet} from @param {Sheet} to @param {import("./workbook.js").Axis} axis @param {Style[]} styles @returns {Generator<Operation>} */
function* spanDifferences(from, to, axis, styles) {
  for (const { at, count } of from[axis] === to[axis] ? [] : pieces([...from[axis] ?? [], ...to[axis] ?? []])) {
    const old = spanAt(from[axis], at);
    const { size = 0, hidden = false, style = 0 } = spanAt(to[axis], at);
    if (size !== (old.size ?? 0) || hidden !== Boolean(old.hidden)) {
      yield { op: "resize", sheet: to.id, axis, at, count, size, hidden };
    }
    if (style !== (old.style ?? 0)) {
      const last = at + count - 1;
      /** @type {import("./workbook.js").Range} */
      const range = axis === "rows" ? [at, 0, last, MAX_COLUMNS - 1] : [0, at, MAX_ROWS - 1, last];
      yield { op: "style", sheet: to.id, range, style: patchBetween(styles[old.style ?? 0], styles[style]) };
    }
  }
}

/** @param {Sheet} from @param {Sheet} to @param {Style[]} styles @returns {Operation[]} */
function cellDifferences(from, to, styles) {
  /** @type {import("./workbook.js").SetCells["cells"]} */
  const cells = [];
  /** @type {import("./workbook.js").SetStyle[][]} By column, the runs of cells that get one style. */
  const runs = [];
  /** @type {Record<string, Style>} */
  const patches = {};
  for (let row = 0; row < Math.max(from.cells.length, to.cells.length); row++) {
    const [old = [], wanted = []] = [from.cells[row], to.cells[row]];
    for (let column = 0; old !== wanted && column < Math.max(old.length, wanted.length); column++) {
      if (!isSameContent(old[column], wanted[column])) {
        const { v = null, f, error, spills, result, single, disputed } = cellOf(wanted[column]);
        const array = sizeToWrite(to.cells, row, column, cellOf(wanted[column]));
        cells.push([row, column, f || error || result ? { v, f, error, array, spills, result, single, disputed } : v]);
      }
      const oldStyle = styleAt(from, row, column);
      const newStyle = styleAt(to, row, column);
      if (oldStyle !== newStyle) {
        const style = (patches[`${oldStyle} ${newStyle}`] ??= patchBetween(styles[oldStyle], styles[newStyle]));
        const last = (runs[column] ??= []).at(-1);
        if (last?.style === style && last.range[2] === row - 1) {
          last.range[2] = row;
        } else {
          runs[column].push({ op: "style", sheet: to.id, range: [row, column, row, column], style });
        }
      }
    }
  }
  return cells.length ? [{ op: "set", sheet: to.id, cells }, ...runs.flat()] : runs.flat();
}

/** @param {Sheet} from @param {Sheet} to @returns {Generator<Operation>} */
function* layoutDifferences(from, to) {
  const sheet = to.id;
  for (const merged of [false, true]) {
    const others = new Set((merged ? from : to).merges?.map(String));
    for (const range of (merged ? to : from).merges?.filter((each) => !others.has(String(each))) ?? []) {
      yield { op: "merge", sheet, range, merged };
    }
  }
  const [rows, columns] = to.frozen ?? [0, 0];
  if (String(from.frozen ?? [0, 0]) !== String([rows, columns])) {
    yield { op: "freeze", sheet, rows, columns };
  }
  if (JSON.stringify(from.filter ?? null) !== JSON.stringify(to.filter ?? null)) {
    yield { op: "filter", sheet, filter: to.filter ?? null };
  }
  if (!from.hidden !== !to.hidden) {
    yield { op: "hide_sheet", sheet, hidden: Boolean(to.hidden) };
  }
}
