// The spreadsheet data model: workbooks, and the operations that edit them, as services/sheets/model.py defines them.
//
// `apply` returns a new workbook, which shares the unchanged sheets and rows. All versions share one list of styles, which only grows.

import { mapChartFormulas, shiftChart } from "./charts/model.js";
import { chartsAfter } from "./charts/operations.js";
import { mapSetupFormulas, shiftBreaks } from "./print/setup.js";
import { markResults, resizeArrays } from "./arrays.js";
import {
  MAX_COLUMNS, MAX_ROWS, copyFormula, extendFormula, extendRange, isSameName, overlap, redirect, renameSheet, shiftFormula, shiftRange, shiftSpan,
} from "./references.js";
import { shiftComments, shiftRule, sortComments, withComment, withRule, withRuleFormulas } from "./rules.js";
import { extendedRange, fitFilter, nameColumns, renameColumns, replaceReferences, resolve, shiftTable, survives, tablesOf } from "./tables.js";

/**
 * @typedef {[number, number, number, number]} Range
 * @typedef {"rows" | "columns"} Axis
 * @typedef {string | number | boolean | null} Value
 * @typedef {{v?: Value, f?: string, s?: number, error?: boolean, kept?: boolean, array?: [number, number], spills?: boolean,
 *   result?: boolean, single?: boolean, disputed?: string}} Cell
 * @typedef {Value | Cell} Content
 * @typedef {Record<string, any>} Style
 * @typedef {{at: number, count: number, size?: number, hidden?: boolean, style?: number}} Span
 * @typedef {{range: Range, columns?: [number, string[]][]}} Filter
 * @typedef {{kind: string, damaged_by?: string[], range?: Range, whole?: boolean}} Part
 * @typedef {{id: number, name: string, cells: Content[][], hidden?: boolean, rows?: Span[], columns?: Span[], row_size?: number,
 *   column_size?: number, merges?: Range[], frozen?: [number, number], filter?: Filter | null, parts?: Part[], protected?: boolean,
 *   print_setup?: import("./print/setup.js").PrintSetup, charts?: import("./charts/model.js").Chart[],
 *   rules?: import("./rules.js").Rule[], comments?: import("./rules.js").Comment[], pivots?: import("./engine/pivot-layout.js").Pivot[],
 *   is_filtered?: boolean, source?: number}} Sheet Only the page knows the `source` of a copy.
 * @typedef {{name: string, sheet: number, range: Range, columns: string[], has_headings: boolean, has_totals: boolean, color?: string}} Table
 * @typedef {{kind: "xlsx" | "csv", sheets: Sheet[], styles: Style[], date1904?: boolean, rounds?: boolean, tables?: Table[], charset?: string, characters?: string,
 *   names?: {name: string, formula: string, sheet?: number}[]}} Workbook
 *
 * @typedef {{op: "set", sheet: number, cells: [number, number, Content][]}} SetCells
 * @typedef {{op: "style", sheet: number, range: Range, style: Style, clear?: boolean}} SetStyle
 * @typedef {{op: "insert" | "delete", sheet: number, axis: Axis, at: number, count: number}} Shift
 * @typedef {{op: "reorder", sheet: number, range: Range, order: number[], movesRows?: boolean, setsFormulas?: boolean}} Reorder See `markSorts`.
 * @typedef {{op: "resize", sheet: number, axis: Axis, at: number, count: number, size?: number, hidden?: boolean}} Resize
 * @typedef {{sheet: number, axis: Axis, range: Range, included: boolean}} Extension
 * @typedef {Extension & {op: "extend_table", name: string}} ExtendTable
 * @typedef {Extension & {op: "extend_ranges", start: number}} ExtendRanges
 * @typedef {{op: "copy_sheet", sheet: number, name: string, at: number, source: number}} CopySheet
 * @typedef {{op: "rule", sheet: number, rule: import("./rules.js").Rule, removed?: boolean}} SetRule
 * @typedef {{op: "comment", sheet: number, row: number, column: number, text: string, author?: string}} SetComment
 * @typedef {import("./charts/operations.js").ChartOperation | SetRule | SetComment | SetCells | SetStyle | Shift | Reorder | Resize | ExtendTable | ExtendRanges | CopySheet | {op: "merge", sheet: number, range: Range, merged: boolean}
 *   | {op: "freeze", sheet: number, rows: number, columns: number} | {op: "filter", sheet: number, filter: Filter | null}
 *   | {op: "add_sheet", sheet: number, name: string, at: number} | {op: "rename_sheet", sheet: number, name: string}
 *   | {op: "move_sheet", sheet: number, at: number} | {op: "hide_sheet", sheet: number, hidden: boolean}
 *   | {op: "remove_sheet", sheet: number}} Operation
 */

/** @typedef {{sheet: number, row: number, column: number}} Place */

const MAX_NAME_LENGTH = 31;
const EXTENDED_PARTS = ["chart", "conditional_format", "name", "pivot_table", "print_setup", "validation"];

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

/**
 * Return the index of a cell's style in `workbook.styles`. An empty cell inherits the style of its row or column.
 * @param {Sheet} sheet @param {number} row @param {number} column
 */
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

/**
 * Return the parts of a span of rows or columns that remain after a shift, at their new positions. An insertion splits the span.
 * @template {Span} Each @param {Each} span @param {Shift} shift
 */
export function splitSpan(span, shift) {
  const end = span.at + span.count;
  const [from, by] = shift.op === "insert" ? [shift.at, shift.count] : [shift.at + shift.count, -shift.count];
  const limit = shift.axis === "rows" ? MAX_ROWS : MAX_COLUMNS;
  return [[span.at, Math.min(end, shift.at)], [Math.max(span.at, from) + by, Math.min(end + by, limit)]]
    .filter(([at, stop]) => at < stop).map(([at, stop]) => ({ ...span, at, count: stop - at }));
}

/**
 * Apply operations to a workbook and return the new workbook. Formulas are not recalculated.
 * @param {Workbook} workbook @param {Operation[]} operations
 */
export const apply = (workbook, operations) => operations.reduce(applyOne, workbook);

/** @param {Workbook} workbook @param {Operation} operation @returns {Workbook} */
function applyOne(workbook, operation) {
  const sheet = sheetOf(workbook, operation.sheet);
  const others = workbook.sheets.filter((each) => each !== sheet);
  /** @param {Sheet} placed @param {number} at */
  const withSheetAt = (placed, at) => ({ ...workbook, sheets: [...others.slice(0, at), placed, ...others.slice(at)] });
  if (operation.op === "copy_sheet") {
    return sheet ? workbook : withCopy(workbook, operation);
  }
  if (!sheet) {
    return operation.op === "add_sheet" ? withSheetAt({ id: operation.sheet, name: freeName(others, operation.name), cells: [] }, operation.at) : workbook;
  }
  /** @param {Partial<Sheet>} fields */
  const changed = (fields) => withSheetAt({ ...sheet, ...fields }, workbook.sheets.indexOf(sheet));
  switch (operation.op) {
    case "set":
      return followHeadings(withCells(workbook, sheet, markResults(operation.cells)), sheet.id, (row, column) => (
        operation.cells.some((cell) => cell[0] === row && cell[1] === column)));
    case "style":
      return changed(restyled(sheet, workbook.styles, operation));
    case "insert":
    case "delete":
      return withShift(workbook, sheet.name, operation);
    case "reorder": {
      const comments = sortComments(sheet.comments, operation);
      const sorted = changed({ cells: reordered(sheet, operation), comments, parts: sheet.parts?.map((each) => sortedPart(each, operation)) });
      return followHeadings(sorted, sheet.id, (row, column) => Boolean(overlap([row, column, row, column], operation.range)));
    }
    case "extend_table":
      return withExtendedTable(workbook, sheet, operation);
    case "extend_ranges": {
      const parts = sheet.parts?.map((each) => (each.range && each.whole && EXTENDED_PARTS.includes(each.kind) ? { ...each, range: extendRange(each.range, operation) } : each));
      const rules = sheet.rules?.map((each) => ({ ...each, ranges: each.ranges.map((range) => extendRange(range, operation)) }));
      return mapFormulas(changed({ rules, parts }), (formula, place) => (
        extendFormula(formula, operation, sheet.name, place?.sheet === sheet.id ? place[operation.axis === "rows" ? "row" : "column"] : undefined)));
    }
    case "resize": {
      const { axis, at, count, size, hidden } = operation;
      return changed({ [axis]: patchSpans(sheet[axis], at, at + count, (span) => ({ size: size ?? span.size, hidden: hidden ?? span.hidden })) });
    }
    case "merge": {
      const kept = (sheet.merges ?? []).filter((each) => !overlap(each, operation.range));
      const merged = changed({ merges: operation.merged && hasSeveralCells(operation.range) ? [...kept, operation.range] : kept });
      return dissolveTables(merged, (table) => operation.merged && table.sheet === sheet.id && Boolean(overlap(table.range, operation.range)));
    }
    case "rule":
      return changed({ rules: withRule(sheet.rules, operation) });
    case "comment":
      return changed({ comments: withComment(sheet.comments, operation) });
    case "add_chart":
    case "edit_chart":
    case "remove_chart":
      return changed({ charts: chartsAfter(sheet, operation) });
    case "freeze":
      return changed({ frozen: [operation.rows, operation.columns] });
    case "filter": {
      const { filter } = operation;
      const table = filter && tablesOf(workbook, sheet.id).find((each) => overlap(each.range, filter.range));
      return changed({ filter: table ? fitFilter(filter, table) : filter });
    }
    case "rename_sheet":
      return freeName(others, operation.name) === operation.name
        ? mapFormulas(changed({ name: operation.name }), (formula) => renameSheet(formula, sheet.name, operation.name, []))
        : workbook;
    case "move_sheet":
      return withSheetAt(sheet, operation.at);
    case "hide_sheet":
      return operation.hidden && others.every((each) => each.hidden) ? workbook : changed({ hidden: operation.hidden });
    case "remove_sheet":
      return others.length ? without(dissolveTables(workbook, (table) => table.sheet === sheet.id), sheet) : workbook;
    default:
      return workbook;
  }
}

/** @param {Workbook} workbook @param {Sheet} sheet */
function without(workbook, sheet) {
  const order = workbook.sheets.map((each) => each.name);
  const sheets = workbook.sheets.filter((each) => each.id !== sheet.id);
  if (sheets.every((each) => each.hidden)) {
    sheets[0] = { ...sheets[0], hidden: false };
  }
  const names = workbook.names?.filter((each) => each.sheet !== sheet.id);
  return mapFormulas({ ...workbook, sheets, names }, (formula) => renameSheet(formula, sheet.name, null, order));
}

/** @param {Workbook} workbook @param {number} id @param {(sheet: Sheet) => Partial<Sheet>} change @returns {Workbook} */
const withSheet = (workbook, id, change) => ({ ...workbook, sheets: workbook.sheets.map((each) => (each.id === id ? { ...each, ...change(each) } : each)) });

/**
 * Return a workbook with the contents of some cells replaced. The cells keep their styles.
 * @param {Workbook} workbook @param {Sheet} sheet @param {SetCells["cells"]} contents
 */
function withCells(workbook, sheet, contents) {
  const cells = written(sheet, contents.map(([row, column, content]) => [row, column, styled(sheet, row, column, content, styleAt(sheet, row, column))]));
  return withSheet(workbook, sheet.id, () => ({ cells }));
}

/** @param {Workbook} workbook @param {string} sheetName @param {Shift} shift */
function withShift(workbook, sheetName, shift) {
  const kept = dissolveTables(workbook, (table) => table.sheet === shift.sheet && !survives(table, shift));
  const moved = withSheet(kept, shift.sheet, (sheet) => shifted({ ...sheet, cells: resizeArrays(sheet.cells, shift) }, shift));
  let result = mapFormulas(moved, (formula, place) => shiftFormula(formula, shift, sheetName, place?.sheet === shift.sheet));
  const { filter } = /** @type {Sheet} */ (sheetOf(kept, shift.sheet));
  for (const table of tablesOf(kept, shift.sheet)) {
    const hasFilter = Boolean(filter && overlap(filter.range, table.range));
    result = withTable(result, table, shiftTable(table, shift), hasFilter, (column) => (shift.axis === "rows" ? column : shiftSpan(column, column, shift)?.[0]));
  }
  return result;
}

/** @param {Workbook} workbook @param {Sheet} sheet @param {ExtendTable} extension */
function withExtendedTable(workbook, sheet, extension) {
  const tables = tablesOf(workbook, sheet.id);
  const table = tables.find((each) => isSameName(each.name, extension.name));
  if (!table) {
    return workbook;
  }
  const range = extendedRange(table, extension);
  const hasFilter = Boolean(sheet.filter && overlap(sheet.filter.range, table.range));
  const obstacles = [...sheet.merges ?? [], ...tables.filter((each) => each !== table).map((each) => each.range), ...(sheet.filter && !hasFilter ? [sheet.filter.range] : [])];
  const stays = String(range) === String(table.range) || obstacles.some((each) => overlap(each, range));
  return stays ? workbook : withTable(workbook, table, { ...table, range }, hasFilter, (column) => column);
}

/**
 * Return a workbook in which a table has a new range and matching columns. `placeOf` maps an old sheet column to its new index.
 * @param {Workbook} workbook @param {Table} old @param {Table} table @param {boolean} hasFilter @param {(column: number) => number | undefined} placeOf
 */
function withTable(workbook, old, table, hasFilter, placeOf) {
  const [, left, , right] = table.range;
  const kept = new Map(old.columns.map((name, index) => [placeOf(old.range[1] + index), name]));
  const columns = Array.from({ length: right - left + 1 }, (_, index) => kept.get(left + index) ?? null);
  const filtered = hasFilter ? withSheet(workbook, table.sheet, ({ filter }) => ({ filter: filter && fitFilter(filter, table) })) : workbook;
  const named = withColumns(filtered, table, columns);
  const gone = old.columns.filter((name) => !named.table.columns.includes(name));
  return withRenamed(named.workbook, named.table, new Map(gone.map((name) => [name.toLowerCase(), null])));
}

/**
 * Return a workbook in which table columns whose header cells changed are renamed to match, along with the references to them.
 * @param {Workbook} workbook @param {number} id @param {(row: number, column: number) => boolean} isChanged
 */
function followHeadings(workbook, id, isChanged) {
  let result = workbook;
  for (const old of tablesOf(workbook, id).filter((each) => each.has_headings)) {
    const columns = old.columns.map((name, index) => (isChanged(old.range[0], old.range[1] + index) ? null : name));
    if (columns.includes(null)) {
      const named = withColumns(result, old, columns);
      const renamed = old.columns.flatMap((name, index) => (name === named.table.columns[index] ? [] : [/** @type {const} */ ([name.toLowerCase(), named.table.columns[index]])]));
      result = withRenamed(named.workbook, named.table, new Map(renamed));
    }
  }
  return result;
}

/**
 * Replace the table of the same name, and return it with the new workbook. Columns whose `known` name is null get a unique name from their
 * header cell, which is updated to match.
 * @param {Workbook} workbook @param {Table} table @param {(string | null)[]} known
 */
function withColumns(workbook, table, known) {
  const sheet = /** @type {Sheet} */ (sheetOf(workbook, table.sheet));
  const [top, left] = table.range;
  const columns = nameColumns(known, (index) => {
    const value = table.has_headings ? cellOf(sheet.cells[top]?.[left + index]).v : null;
    return typeof value === "boolean" ? String(value).toUpperCase() : String(value ?? "");
  });
  /** @type {SetCells["cells"]} */
  const headings = columns.flatMap((name, index) => (table.has_headings && known[index] === null ? [[top, left + index, name]] : []));
  const named = { ...table, columns };
  const tables = workbook.tables?.map((each) => (each.name === table.name ? named : each));
  return { table: named, workbook: { ...(headings.length ? withCells(workbook, sheet, headings) : workbook), tables } };
}

/** @param {Workbook} workbook @param {Table} table @param {import("./tables.js").Renamed} renamed */
const withRenamed = (workbook, table, renamed) => (renamed.size ? mapReferences(workbook, table, (brackets) => renameColumns(table, brackets, renamed)) : workbook);

/** @param {Workbook} workbook @param {Table} table @param {(brackets: string, row: number) => string | null} replace */
function mapReferences(workbook, table, replace) {
  return mapFormulas(workbook, (formula, place) => {
    const isInside = place?.sheet === table.sheet && Boolean(overlap(table.range, [place.row, place.column, place.row, place.column]));
    return replaceReferences(formula, table.name, isInside, (brackets) => replace(brackets, place?.row ?? 0));
  });
}

/**
 * Convert the tables that match `isHit` to ordinary cells, and rewrite references to them in A1 notation.
 * @param {Workbook} workbook @param {(table: Table) => boolean} isHit
 */
export function dissolveTables(workbook, isHit) {
  let result = workbook;
  for (const table of workbook.tables?.filter(isHit) ?? []) {
    const { name, filter } = /** @type {Sheet} */ (sheetOf(result, table.sheet));
    const unfiltered = filter && overlap(filter.range, table.range) ? withSheet(result, table.sheet, () => ({ filter: null })) : result;
    const tables = result.tables?.filter((each) => each !== table);
    result = mapReferences({ ...unfiltered, tables }, table, (brackets, row) => resolve(table, name, brackets, row));
  }
  return result;
}

/**
 * Return a workbook with a copy of a sheet added, including its tables and names. It mirrors services/sheets/xlsx/copying.py.
 * @param {Workbook} workbook @param {CopySheet} operation @returns {Workbook}
 */
function withCopy(workbook, { sheet: id, name: wanted, at, source: sourceId }) {
  const { sheets, names = [], tables = [] } = workbook;
  const source = sheetOf(workbook, sourceId);
  if (!source) {
    return workbook;
  }
  const name = freeName(sheets, wanted);
  const taken = new Set([...names, ...tables].map((each) => each.name.toLowerCase()));
  const originals = tablesOf(workbook, sourceId);
  const ownTables = originals.map((table) => {
    let number = 2;
    const numbered = () => `${table.name.slice(0, 240)}_${number}`;
    while (taken.has(numbered().toLowerCase())) {
      number += 1;
    }
    taken.add(numbered().toLowerCase());
    return { ...table, name: numbered(), sheet: id };
  });
  /** @param {string} formula */
  const rewrite = (formula) => originals.reduce((text, table, index) => (
    replaceReferences(text, table.name, false, (brackets) => ownTables[index].name + brackets)), redirect(formula, source.name, name));
  const local = names.filter((each) => each.sheet === sourceId);
  const others = names.filter((other) => !other.sheet && !local.some((each) => isSameName(each.name, other.name)));
  const dependent = new Set(others.filter(({ formula }) => rewrite(formula) !== formula));
  for (const used of dependent) { // The set grows by the names that use its names.
    others.filter(({ formula }) => replaceReferences(formula, used.name, false, () => "") !== formula).forEach((each) => dependent.add(each));
  }
  const ownNames = names.filter((each) => local.includes(each) || dependent.has(each)).map((each) => ({ ...each, formula: rewrite(each.formula), sheet: id }));
  const [copy] = mapFormulas({ ...workbook, sheets: [{ ...source, id, name, hidden: false, source: sourceId }], names: [] }, rewrite).sheets;
  return { ...workbook, sheets: [...sheets.slice(0, at), copy, ...sheets.slice(at)], names: [...names, ...ownNames], tables: [...tables, ...ownTables] };
}

/** @param {Range} range */
const hasSeveralCells = ([top, left, bottom, right]) => top < bottom || left < right;

/** @param {Sheet[]} sheets @param {string} wanted @returns {string} */
function freeName(sheets, wanted, number = 1) {
  const ending = number > 1 ? ` (${number})` : "";
  const name = [...wanted].slice(0, MAX_NAME_LENGTH - ending.length).join("") + ending;
  return sheets.some((each) => isSameName(each.name, name)) ? freeName(sheets, wanted, number + 1) : name;
}

/** Like `map`, but an unchanged list stays the same object. @template Item @param {Item[]} items @param {(item: Item, index: number) => Item} change */
function mapShared(items, change) {
  const changed = items.map(change);
  return changed.every((each, index) => each === items[index]) ? items : changed;
}

/** @param {Workbook} workbook @param {(formula: string, place?: Place) => string} change @returns {Workbook} */
function mapFormulas(workbook, change) {
  const sheets = workbook.sheets.map((sheet) => {
    const cells = mapShared(sheet.cells, (contents, row) => mapShared(contents, (content, column) => (
      typeof content === "object" ? withFormula(content, (formula) => change(formula, { sheet: sheet.id, row, column })) : content)));
    // A rule is in its sheet, but in no cell.
    const rules = sheet.rules && mapShared(sheet.rules, (rule) => withRuleFormulas(rule, (formula) => change(formula, { sheet: sheet.id, row: -1, column: -1 })));
    return cells === sheet.cells && rules === sheet.rules ? sheet : { ...sheet, cells, rules };
  }).map((sheet) => mapChartFormulas(mapSetupFormulas(sheet, change), change));
  const names = workbook.names && mapShared(workbook.names, (each) => {
    const formula = change(each.formula);
    return formula === each.formula ? each : { ...each, formula };
  });
  return { ...workbook, sheets, names };
}

/**
 * Return a cell's content with the style index `s`, in its shortest form: a bare value if possible.
 * @type {(sheet: Sheet, row: number, column: number, content: Content, s: number) => Content}
 */
function styled(sheet, row, column, content, s) {
  const cell = cellOf(content);
  const value = cell.v ?? null;
  const isPlain = !cell.f && !cell.error && !cell.result && !cell.kept && s === (value === null ? inheritedStyle(sheet, row, column) : 0);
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

/**
 * Split spans at all of their boundaries, and return the consecutive pieces in order.
 * @param {Span[]} spans
 */
export function pieces(spans) {
  const edges = [...new Set(spans.flatMap(({ at, count }) => [at, at + count]))].sort((one, other) => one - other);
  return edges.slice(1).map((end, index) => ({ at: edges[index], count: end - edges[index] }));
}

/**
 * Return a function that maps a style's index to the index of that style with the operation's patch applied.
 * @param {Style[]} styles @param {SetStyle} operation
 */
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
    rules: sheet.rules?.flatMap((each) => shiftRule(each, shift) ?? []),
    comments: shiftComments(sheet.comments, shift),
    print_setup: sheet.print_setup && shiftBreaks(sheet.print_setup, shift),
    charts: sheet.charts?.map((each) => shiftChart(each, shift)),
    parts: sheet.parts?.flatMap((each) => withShiftedRange(each, shift)),
    pivots: sheet.pivots?.flatMap((each) => shiftPivot(each, shift)),
  };
}

/**
 * Adjust a pivot table for a shift. If its size changes, it is dropped and its cells become ordinary ones, as in
 * services/sheets/xlsx/attachments.py.
 * @param {import("./engine/pivot-layout.js").Pivot} pivot @param {Shift} shift
 */
function shiftPivot(pivot, shift) {
  const sizeOf = (/** @type {Range} */ [top, left, bottom, right]) => String([bottom - top, right - left]);
  return withShiftedRange(pivot, shift).filter(({ range }) => sizeOf(range) === sizeOf(pivot.range));
}

/**
 * Return a part with its range adjusted for a sort. A part that spans several rows can end up anywhere in the sorted range, so it is
 * widened to that.
 * @param {Part} part @param {Reorder} operation @returns {Part}
 */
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
