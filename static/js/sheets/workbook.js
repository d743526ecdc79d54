// Workbooks and the operations on them, as services/sheets/model.py defines them.
//
// `apply` returns a new workbook, which shares the unchanged sheets and rows. All states share one list of styles, which only grows.

import { MAX_COLUMNS, MAX_ROWS, copyFormula, isSameName, overlap, renameSheet, shiftFormula, shiftRange, shiftSpan } from "./references.js";

/**
 * @typedef {[number, number, number, number]} Range
 * @typedef {"rows" | "columns"} Axis
 * @typedef {string | number | boolean | null} Value
 * @typedef {{v?: Value, f?: string, s?: number, error?: boolean, kept?: boolean, array?: [number, number], spills?: boolean}} Cell
 * @typedef {Value | Cell} Content
 * @typedef {Record<string, any>} Style
 * @typedef {{at: number, count: number, size?: number, hidden?: boolean, style?: number}} Span
 * @typedef {{range: Range, columns?: [number, string[]][]}} Filter
 * @typedef {{kind: string, damaged_by?: string[], range?: Range, whole?: boolean}} Part
 * @typedef {{id: number, name: string, cells: Content[][], hidden?: boolean, rows?: Span[], columns?: Span[], row_size?: number,
 *   column_size?: number, merges?: Range[], frozen?: [number, number], filter?: Filter | null, parts?: Part[]}} Sheet
 * @typedef {{name: string, sheet: number, range: Range, columns: string[], has_headings: boolean, has_totals: boolean}} Table
 * @typedef {{kind: "xlsx" | "csv", sheets: Sheet[], styles: Style[], date1904?: boolean, tables?: Table[], charset?: string, characters?: string,
 *   names?: {name: string, formula: string, sheet?: number}[]}} Workbook
 *
 * @typedef {{op: "set", sheet: number, cells: [number, number, Content][]}} SetCells
 * @typedef {{op: "style", sheet: number, range: Range, style: Style, clear?: boolean}} SetStyle
 * @typedef {{op: "insert" | "delete", sheet: number, axis: Axis, at: number, count: number}} Shift
 * @typedef {{op: "reorder", sheet: number, range: Range, order: number[], movesRows?: boolean}} Reorder See `markSorts`.
 * @typedef {{op: "resize", sheet: number, axis: Axis, at: number, count: number, size?: number, hidden?: boolean}} Resize
 * @typedef {SetCells | SetStyle | Shift | Reorder | Resize | {op: "merge", sheet: number, range: Range, merged: boolean}
 *   | {op: "freeze", sheet: number, rows: number, columns: number} | {op: "filter", sheet: number, filter: Filter | null}
 *   | {op: "add_sheet", sheet: number, name: string, at: number} | {op: "rename_sheet", sheet: number, name: string}
 *   | {op: "move_sheet", sheet: number, at: number} | {op: "hide_sheet", sheet: number, hidden: boolean}
 *   | {op: "remove_sheet", sheet: number}} Operation
 */

const MAX_NAME_LENGTH = 31;

/** @param {Content | undefined} content @returns {Cell} */
export const cellOf = (content) => (content && typeof content === "object" ? content : { v: content ?? null });

/** @param {Workbook} workbook @param {number} id */
export const sheetOf = (workbook, id) => workbook.sheets.find((each) => each.id === id);

/** @param {Span[] | undefined} spans @param {number} index @returns {Partial<Span>} */
export function spanAt(spans, index) {
  let [low, high] = [0, spans?.length ?? 0];
  while (spans && low < high) {
    const middle = (low + high) >> 1;
    const span = spans[middle];
    if (index >= span.at && index < span.at + span.count) {
      return span;
    }
    [low, high] = index < span.at ? [low, middle] : [middle + 1, high];
  }
  return {};
}

/** @param {Sheet} sheet @param {number} row @param {number} column */
const inheritedStyle = (sheet, row, column) => spanAt(sheet.rows, row).style || spanAt(sheet.columns, column).style || 0;

/** Return the index of a cell's style. @param {Sheet} sheet @param {number} row @param {number} column */
export function styleAt(sheet, row, column) {
  const content = sheet.cells[row]?.[column] ?? null;
  return content === null ? inheritedStyle(sheet, row, column) : cellOf(content).s ?? 0;
}

/** @param {Content} content @param {(formula: string) => string} change @returns {Content} */
export function withFormula(content, change) {
  if (typeof content !== "object" || !content?.f) {
    return content;
  }
  const f = change(content.f);
  return f === content.f ? content : { ...content, f };
}

/** @param {Filter} filter @param {Shift} shift @returns {Filter | null} */
export function shiftFilter(filter, shift) {
  const range = shiftRange(filter.range, shift);
  const columns = filter.columns?.flatMap(([column, texts]) => {
    const span = shift.axis === "rows" ? [column] : shiftSpan(column, column, shift);
    return span ? [/** @type {[number, string[]]} */ ([span[0], texts])] : [];
  });
  return range && { range, columns };
}

/** Return what is left of some rows or columns, without inserted ones. @template {Span} Each @param {Each} span @param {Shift} shift */
export function splitSpan(span, shift) {
  const end = span.at + span.count;
  const [from, by] = shift.op === "insert" ? [shift.at, shift.count] : [shift.at + shift.count, -shift.count];
  const limit = shift.axis === "rows" ? MAX_ROWS : MAX_COLUMNS;
  return [[span.at, Math.min(end, shift.at)], [Math.max(span.at, from) + by, Math.min(end + by, limit)]]
    .filter(([at, stop]) => at < stop).map(([at, stop]) => ({ ...span, at, count: stop - at }));
}

/** Return a workbook after operations. Formulas keep their old values. @param {Workbook} workbook @param {Operation[]} operations */
export const apply = (workbook, operations) => operations.reduce(applyOne, workbook);

/** @param {Workbook} workbook @param {Operation} operation @returns {Workbook} */
function applyOne(workbook, operation) {
  const sheet = sheetOf(workbook, operation.sheet);
  const others = workbook.sheets.filter((each) => each !== sheet);
  /** @param {Sheet} placed @param {number} at */
  const withSheetAt = (placed, at) => ({ ...workbook, sheets: [...others.slice(0, at), placed, ...others.slice(at)] });
  if (!sheet) {
    return operation.op === "add_sheet" ? withSheetAt({ id: operation.sheet, name: freeName(others, operation.name), cells: [] }, operation.at) : workbook;
  }
  /** @param {Partial<Sheet>} fields */
  const changed = (fields) => withSheetAt({ ...sheet, ...fields }, workbook.sheets.indexOf(sheet));
  switch (operation.op) {
    case "set":
      return changed({ cells: written(sheet, operation.cells.map(([row, column, content]) => (
        [row, column, styled(sheet, row, column, content, styleAt(sheet, row, column))]))) });
    case "style":
      return changed(restyled(sheet, workbook.styles, operation));
    case "insert":
    case "delete": {
      const tables = workbook.tables?.flatMap((each) => (each.sheet === sheet.id ? withShiftedRange(each, operation) : [each]));
      return mapFormulas({ ...changed(shifted(sheet, operation)), tables }, (formula, id) => shiftFormula(formula, operation, sheet.name, id === sheet.id));
    }
    case "reorder":
      return changed({ cells: reordered(sheet, operation), parts: sheet.parts?.map((each) => sortedPart(each, operation)) });
    case "resize": {
      const { axis, at, count, size, hidden } = operation;
      return changed({ [axis]: patchSpans(sheet[axis], at, at + count, (span) => ({ size: size ?? span.size, hidden: hidden ?? span.hidden })) });
    }
    case "merge": {
      const kept = (sheet.merges ?? []).filter((each) => !overlap(each, operation.range));
      return changed({ merges: operation.merged && hasSeveralCells(operation.range) ? [...kept, operation.range] : kept });
    }
    case "freeze":
      return changed({ frozen: [operation.rows, operation.columns] });
    case "filter":
      return changed({ filter: operation.filter });
    case "rename_sheet":
      return freeName(others, operation.name) === operation.name
        ? mapFormulas(changed({ name: operation.name }), (formula) => renameSheet(formula, sheet.name, operation.name, []))
        : workbook;
    case "move_sheet":
      return withSheetAt(sheet, operation.at);
    case "hide_sheet":
      return operation.hidden && others.every((each) => each.hidden) ? workbook : changed({ hidden: operation.hidden });
    case "remove_sheet":
      return others.length ? without(workbook, sheet) : workbook;
    default:
      return workbook;
  }
}

/** @param {Workbook} workbook @param {Sheet} sheet */
function without(workbook, sheet) {
  const order = workbook.sheets.map((each) => each.name);
  const sheets = workbook.sheets.filter((each) => each !== sheet);
  if (sheets.every((each) => each.hidden)) {
    sheets[0] = { ...sheets[0], hidden: false };
  }
  const names = workbook.names?.filter((each) => each.sheet !== sheet.id);
  const tables = workbook.tables?.filter((each) => each.sheet !== sheet.id);
  return mapFormulas({ ...workbook, sheets, names, tables }, (formula) => renameSheet(formula, sheet.name, null, order));
}

/** @param {Range} range */
const hasSeveralCells = ([top, left, bottom, right]) => top < bottom || left < right;

/** @param {Sheet[]} sheets @param {string} wanted @returns {string} */
function freeName(sheets, wanted, number = 1) {
  const ending = number > 1 ? ` (${number})` : "";
  const name = [...wanted].slice(0, MAX_NAME_LENGTH - ending.length).join("") + ending;
  return sheets.some((each) => isSameName(each.name, name)) ? freeName(sheets, wanted, number + 1) : name;
}

/** Like `map`, but an unchanged list stays the same object. @template Item @param {Item[]} items @param {(item: Item) => Item} change */
function mapShared(items, change) {
  const changed = items.map(change);
  return changed.every((each, index) => each === items[index]) ? items : changed;
}

/** @param {Workbook} workbook @param {(formula: string, sheet?: number) => string} change @returns {Workbook} */
function mapFormulas(workbook, change) {
  const sheets = workbook.sheets.map((sheet) => {
    /** @param {string} formula */
    const changeHere = (formula) => change(formula, sheet.id);
    const cells = mapShared(sheet.cells, (row) => mapShared(row, (content) => withFormula(content, changeHere)));
    return cells === sheet.cells ? sheet : { ...sheet, cells };
  });
  return { ...workbook, sheets, names: workbook.names?.map((each) => ({ ...each, formula: change(each.formula) })) };
}

/** Return the shortest form of a content with a style. @type {(sheet: Sheet, row: number, column: number, content: Content, s: number) => Content} */
function styled(sheet, row, column, content, s) {
  const cell = cellOf(content);
  const value = cell.v ?? null;
  const isPlain = !cell.f && !cell.error && s === (value === null ? inheritedStyle(sheet, row, column) : 0);
  return isPlain ? value : { ...cell, s };
}

/** Return the rows of a sheet with some cells replaced. @param {Sheet} sheet @param {SetCells["cells"]} contents */
function written(sheet, contents) {
  const rows = [...sheet.cells];
  for (const [row, column, content] of contents) {
    if (content !== (rows[row]?.[column] ?? null)) {
      while (rows.length <= row) {
        rows.push([]);
      }
      if (rows[row] === sheet.cells[row]) {
        rows[row] = [...rows[row]];
      }
      while (rows[row].length < column) {
        rows[row].push(null);
      }
      rows[row][column] = content;
    }
  }
  return rows;
}

/** @param {Span[] | undefined} spans @param {number} start @param {number} end @param {(span: Partial<Span>) => Partial<Span>} patch */
function patchSpans(spans, start, end, patch) {
  const touched = (spans ?? []).filter((each) => each.at < end && each.at + each.count > start);
  const patched = pieces([...touched, { at: start, count: end - start }]).map(({ at, count }) => {
    const old = spanAt(touched, at);
    return { ...old, ...(at >= start && at < end && patch(old)), at, count };
  }).filter((each) => each.size || each.hidden || each.style);
  return [...(spans ?? []).filter((each) => each.at + each.count <= start), ...patched, ...(spans ?? []).filter((each) => each.at >= end)];
}

/** Return the spans between all edges of some spans, in order. @param {Span[]} spans */
export function pieces(spans) {
  const edges = [...new Set(spans.flatMap(({ at, count }) => [at, at + count]))].sort((one, other) => one - other);
  return edges.slice(1).map((end, index) => ({ at: edges[index], count: end - edges[index] }));
}

/** Return a function from the index of a style to that of the patched one. @param {Style[]} styles @param {SetStyle} operation */
function stylePatcher(styles, { style: patch, clear }) {
  /** @type {number[]} */
  const known = [];
  /** @param {Style} old */
  function indexFor(old) {
    const style = { ...old };
    for (const [name, value] of Object.entries(patch)) {
      style[name] = (value ?? old[name]) || (name === "font" || name === "size" ? styles[0][name] : null);
    }
    const entries = Object.entries(style).filter(([, value]) => value);
    const index = styles.findIndex((each) => entries.every(([name, value]) => each[name] === value) && Object.keys(each).length === entries.length);
    return index < 0 ? styles.push(Object.fromEntries(entries)) - 1 : index;
  }
  return (index = 0) => (known[index] ??= indexFor(styles[clear ? 0 : index]));
}

/** @param {Sheet} sheet @param {Style[]} styles @param {SetStyle} operation @returns {Sheet} */
function restyled(sheet, styles, operation) {
  const patched = stylePatcher(styles, operation);
  const [top, left, bottom, right] = operation.range;
  const [isColumns, isRows] = [bottom - top + 1 === MAX_ROWS, right - left + 1 === MAX_COLUMNS];
  const after = { ...sheet };
  if (isColumns) {
    after.columns = patchSpans(sheet.columns, left, right + 1, ({ style }) => ({ style: patched(style) }));
  }
  if (isRows) {
    after.rows = patchSpans(sheet.rows, top, bottom + 1, ({ style }) => (style || !isColumns ? { style: patched(style) } : {}));
  }
  const isWhole = isColumns || isRows;
  /** @type {SetCells["cells"]} */
  const contents = [];
  for (let row = top; row <= bottom && (!isWhole || row < sheet.cells.length); row++) {
    for (let column = left; column <= right && (!isWhole || column < sheet.cells[row].length); column++) {
      const content = sheet.cells[row]?.[column] ?? null;
      if (content !== null || !isWhole) {
        contents.push([row, column, styled(after, row, column, content, patched(styleAt(sheet, row, column)))]);
      }
    }
  }
  return { ...after, cells: written(sheet, contents) };
}

/** @template {{range?: Range}} Item @param {Item} item @param {Shift} shift @returns {Item[]} */
function withShiftedRange(item, shift) {
  const range = item.range && shiftRange(item.range, shift);
  return range === null ? [] : [{ ...item, range }];
}

/** @param {Sheet} sheet @param {Shift} shift @returns {Partial<Sheet>} */
function shifted(sheet, shift) {
  const { op, axis, at, count } = shift;
  /** @template Item @param {Item[]} items @param {Item} empty @returns {Item[]} */
  const spliced = (items, empty) => (at >= items.length ? items
    : [...items.slice(0, at), ...Array(op === "insert" ? count : 0).fill(empty), ...items.slice(op === "insert" ? at : at + count)]);
  /** @param {number} frozen */
  const moved = (frozen) => frozen && (shiftSpan(0, frozen - 1, shift)?.[1] ?? -1) + 1;
  const [rows, columns] = sheet.frozen ?? [0, 0];
  return {
    cells: axis === "rows" ? spliced(sheet.cells, []) : sheet.cells.map((row) => spliced(row, null)),
    [axis]: sheet[axis]?.flatMap((each) => splitSpan(each, shift)),
    merges: sheet.merges?.flatMap((range) => withShiftedRange({ range }, shift)).map(({ range }) => range).filter(hasSeveralCells),
    frozen: axis === "rows" ? [moved(rows), columns] : [rows, moved(columns)],
    filter: sheet.filter && shiftFilter(sheet.filter, shift),
    parts: sheet.parts?.flatMap((each) => withShiftedRange(each, shift)),
  };
}

/** A part that stands for the cells of several rows can be anywhere in the range afterwards. @param {Part} part @param {Reorder} operation @returns {Part} */
function sortedPart(part, { range, order }) {
  if (!part.range || !["comment", "link", "picture", "rich_text"].includes(part.kind) || !overlap(part.range, range)) {
    return part;
  }
  const [top, left, bottom, right] = part.range;
  const row = range[0] + order.indexOf(top - range[0]);
  return { ...part, range: top === bottom ? [row, left, row, right] : [Math.min(top, range[0]), left, Math.max(bottom, range[2]), right] };
}

/** @param {Sheet} sheet @param {Reorder} operation */
function reordered(sheet, { range: [top, left, , right], order }) {
  /** @type {SetCells["cells"]} */
  const contents = [];
  order.forEach((from, to) => {
    const source = sheet.cells[top + from] ?? [];
    const end = Math.min(right + 1, Math.max(source.length, sheet.cells[top + to]?.length ?? 0));
    for (let column = left; column < end; column++) {
      contents.push([top + to, column, withFormula(source[column] ?? null, (formula) => copyFormula(formula, to - from, 0, sheet.name))]);
    }
  });
  return written(sheet, contents);
}
