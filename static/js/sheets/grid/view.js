// Draws a session's workbook into Univer, the grid library. The workbook is the source of truth: anything else in the grid is overwritten.
// Here a `sheet` is part of our workbook, and a `worksheet` is Univer's counterpart.

import { reachOf } from "../charts/model.js";
import { CHART_OPERATIONS } from "../charts/operations.js";
import { MAX_COLUMNS, MAX_ROWS } from "../references.js";
import { tablesOf } from "../tables.js";
import { sheetOf } from "../workbook.js";
import { cellsIn, contains, core, formulas, fromGridRange, library, override, sheets, toGridRange, unitId } from "./library.js";
import { Notation } from "./notation.js";
import { Results } from "./results.js";
import { toGridStyle } from "./styles.js";

export const MAX_LINES = { rows: MAX_ROWS, columns: MAX_COLUMNS };
const SPARE_LINES = { rows: 1000, columns: 26 };
const { STRING, FORCE_STRING, NUMBER, BOOLEAN } = core.CellValueType;
const LOCAL_OPERATIONS = ["rule", "comment", "set", "resize", "merge", "freeze", "filter", "extend_table", "extend_ranges", ...CHART_OPERATIONS];
// A mutation of more cells takes longer than measuring the sheet again.
const MAX_MUTATED_RESULTS = 1000;
const SHIFTING_COMMAND = /^sheet\.command\.(insert|remove)-(row|col)$/;
const EMPTY = { si: null, p: null, s: null, ref: null, custom: null };

/** @typedef {"rows" | "columns"} Axis */

/**
 * Return a formula in upper case, without its string literals, quoted sheet names and bracketed parts.
 * @param {string} formula
 */
const codeOf = (formula) => formula.replace(/"[^"]*"|'[^']*'|\[[^\]]*\]/g, "").toUpperCase();

/**
 * Return a workbook cell as a `Cell` object, or null if it is empty. The stored result of an array formula is left out.
 * @param {any} sheet @param {number} row @param {number} column
 */
export function cellAt(sheet, row, column) {
  const content = sheet.cells[row]?.[column] ?? null;
  if (content?.result) {
    return { s: content.s }; // The file's result of an array formula may be old.
  }
  return typeof content === "object" ? content : { v: content };
}

/** @param {string | number | boolean} value */
export function typeOf(value) {
  if (typeof value === "string") {
    // Univer would turn a STRING such as "007" into a number when its format changes.
    return core.isRealNum(value) || /^(true|false)$/i.test(value) ? FORCE_STRING : STRING;
  }
  return typeof value === "number" ? NUMBER : BOOLEAN;
}

/**
 * Expand spans into a sparse array with the properties of each of the first `count` rows or columns.
 * @param {any[] | undefined} spans @param {number} count
 */
export function linesOf(spans, count) {
  /** @type {any[]} */
  const lines = new Array(count);
  spans?.forEach((span) => lines.fill(span, span.at, span.at + span.count));
  return lines;
}

/**
 * Return the number of rows and columns to give the grid: the used ones plus some spare.
 * @param {any} sheet @param {Results} results
 */
function sizeOf(sheet, results) {
  let height = sheet.cells.length;
  let width = sheet.cells.reduce((/** @type {number} */ most, /** @type {unknown[]} */ row) => Math.max(most, row?.length ?? 0), 0);
  for (const { range } of results.arraysIn(sheet.id)) {
    height = Math.max(height, range[2] + 1);
    width = Math.max(width, range[3] + 1);
  }
  for (const [row, column] of sheet.charts?.map(reachOf) ?? []) {
    height = Math.max(height, row + 1);
    width = Math.max(width, column + 1);
  }
  const count = (/** @type {Axis} */ axis, /** @type {number} */ used) => Math.min(MAX_LINES[axis], Math.ceil(used / SPARE_LINES[axis] + 0.2) * SPARE_LINES[axis]);
  return { rowCount: count("rows", height), columnCount: count("columns", width) };
}

/**
 * Yield the cells whose formulas differ between two versions of a sheet. Editing a table can change formulas anywhere.
 * @param {any} before @param {any} after
 */
function* changedFormulas(before, after) {
  for (let row = 0; before && before.cells !== after.cells && row < after.cells.length; row++) {
    const [old, cells] = [before.cells[row], after.cells[row]];
    for (let column = 0; old !== cells && column < cells.length; column++) {
      if (old?.[column]?.f !== cells[column]?.f) {
        yield [row, column];
      }
    }
  }
}

/**
 * Return the header cells of a sheet's tables, which a table can rename by itself.
 * @param {any} workbook @param {number} id
 */
const headingsOf = (workbook, id) => tablesOf(workbook, id).flatMap(({ range: [top, left, , right] }) => [...cellsIn([top, left, top, right])]);

/**
 * Turn off Univer's formula calculation. Univer only edits formulas; our worker calculates them.
 * @param {View} view
 */
function stopCalculating(view) {
  override(view.get(formulas.IActiveDirtyManagerService), "get", () => undefined);
  override(view.get(formulas.FormulaCalculationTriggerService), "_scheduleFlush", () => {});
  // It would look through all cells for a `ref`, which ours never have.
  override(view.get(formulas.FormulaDataModel), "_initSheetArrayFormulaData", () => {});
}

/**
 * Stop Univer from adjusting formulas for inserted and deleted rows and columns. The workbook does that, so Univer would parse them all
 * only to be overwritten.
 * @param {View} view
 */
function stopAdjustingFormulas(view) {
  override(view.get(library("sheets-formula").UpdateFormulaController), "_getUpdateFormula", (adjust, command) => (
    SHIFTING_COMMAND.test(command.id) ? { undos: [], redos: [] } : adjust(command)));
}

export class View {
  /** Whether the running mutations come from this view rather than from the user. */
  isDrawing = false;
  /**
   * Maps our sheet ids to Univer's, for the sheets that this user has added.
   * @type {Map<number, string>}
   */
  addedSheets = new Map();
  /** @type {WeakMap<object, string>} */
  #styleIds = new WeakMap();
  /** @type {(() => void)[]} */
  #listeners = [];
  #region;
  /** The workbook as it was drawn last. @type {any} */
  #drawn;

  /**
   * @param {any} univer with its plugins @param {{workbook: any, canEdit?: boolean}} session @param {import("../worker/transport.js").Transport} transport
   * @param {string} region @param {number} widthScale of columns
   */
  constructor(univer, session, transport, region, widthScale = 1) {
    const injector = univer.__getInjector();
    /**
     * Return one of Univer's services from its injector.
     * @type {(identifier: unknown) => any}
     */
    this.get = (identifier) => injector.get(identifier);
    this.session = session;
    this.#region = region;
    this.widthScale = widthScale;
    this.isCsv = session.workbook.kind === "csv";
    this.notation = new Notation(region);
    this.results = new Results(session, transport);
    this.results.addEventListener("results", (/** @type {any} */ { detail }) => (detail ? this.#drawResults(detail) : this.drawAll()));
    this.commands = this.get(core.ICommandService);
    const snapshots = this.#sheets.map((sheet) => this.#emptySnapshot(sheet));
    this.book = univer.createUnit(core.UniverInstanceType.UNIVER_SHEET, {
      id: unitId,
      locale: "enUS",
      styles: { text: { n: { pattern: "@" } } },
      sheetOrder: snapshots.map(({ id }) => id),
      sheets: Object.fromEntries(snapshots.map((snapshot) => [snapshot.id, snapshot])),
    });
    stopCalculating(this);
    stopAdjustingFormulas(this);
    this.drawAll(null);
  }

  /** @returns {any[]} */
  get #sheets() {
    return this.session.workbook.sheets;
  }

  /** @param {number} id */
  gridId(id) {
    return this.addedSheets.get(id) ?? String(id);
  }

  /**
   * Return the workbook sheet for a Univer sheet id, by default the active one.
   * @param {string} gridId
   */
  sheet(gridId = this.book.getActiveSheet().getSheetId()) {
    return this.#sheets.find(({ id }) => this.gridId(id) === gridId);
  }

  /**
   * Return Univer's worksheet for one of our sheet ids.
   * @param {number} id
   */
  worksheet(id) {
    return this.book.getSheetBySheetId(this.gridId(id));
  }

  /** @param {number} id */
  filter(id) {
    return this.get(library("sheets-filter").SheetsFilterService).getFilterModel(unitId, this.gridId(id));
  }

  /** Return the range of the array formula that fills a cell. @param {number} id @param {number} row @param {number} column */
  arrayAt(id, row, column) {
    return this.results.arrayAt(id, row, column);
  }

  /**
   * Return the name of the first function in a formula that is neither built in nor defined in the workbook, if any.
   * @param {string} formula
   */
  unknownFunction(formula) {
    const isKnown = (/** @type {string} */ name) =>
      this.results.calculator.functions.has(name) || this.session.workbook.names?.some((/** @type {any} */ each) => each.name.toUpperCase() === name);
    return codeOf(formula).match(/[\p{L}_][\p{L}\w.]*(?=\()/gu)?.find((name) => !isKnown(name));
  }

  /**
   * Return Univer's id for the workbook style at `index`, registering the style on first use.
   * @param {number} index
   */
  styleId(index) {
    const style = this.session.workbook.styles[index] ?? {};
    if (!this.#styleIds.has(style)) {
      const id = core.generateRandomId(12);
      this.book.getStyles().addCustomStyle(id, toGridStyle(style, this.notation.dateFormat));
      this.#styleIds.set(style, id);
    }
    return this.#styleIds.get(style);
  }

  /** Return Univer's id of the style that a row or column gives to an empty cell. @param {any} worksheet @param {number} row @param {number} column */
  lineStyle(worksheet, row, column) {
    const { rowData, columnData } = worksheet.getConfig();
    return rowData[row]?.s ?? columnData[column]?.s;
  }

  /**
   * Return the Univer cell data that corresponds to a workbook cell and its result, or null for an empty cell.
   * @param {any} sheet @param {any} worksheet @param {number} row @param {number} column
   */
  expected(sheet, worksheet, row, column) {
    const result = this.results.valueAt(sheet.id, row, column);
    const cell = cellAt(sheet, row, column) ?? (result === undefined ? null : {});
    if (!cell) {
      return null;
    }
    const hasOwnStyle = cell.s || (sheet.cells[row]?.[column] ?? null) !== null && this.lineStyle(worksheet, row, column);
    const s = this.isCsv ? "text" : hasOwnStyle ? this.styleId(cell.s ?? 0) : undefined;
    const value = (result === undefined ? cell.v : result) ?? undefined;
    const t = value === undefined ? undefined : this.isCsv ? STRING : typeOf(value);
    // With this function, a copy of an array formula keeps its fixed size.
    const formula = cell.array && !cell.spills ? `ARRAY_CONSTRAIN(${cell.f},${cell.array})` : cell.f;
    return { v: t === BOOLEAN ? Number(value) : value, t, s, f: cell.f && !this.isCsv ? `=${formula}` : undefined };
  }

  /**
   * Return whether operations need a full redraw, because they move cells or affect whole rows, columns or sheets.
   * @param {any[]} operations
   */
  needsAll(operations) {
    return operations.some(({ op, range }) => {
      return op === "style" ? (range[2] - range[0] + 1) * (range[3] - range[1] + 1) >= MAX_LINES.columns : !LOCAL_OPERATIONS.includes(op);
    });
  }

  /** Call a function whenever the workbook is about to be drawn. @param {() => void} listener */
  onDrawing(listener) {
    this.#listeners.push(listener);
  }

  /**
   * Redraw the grid for operations that have already been applied to the workbook.
   * @param {any[]} operations
   */
  draw(operations) {
    if (this.needsAll(operations)) {
      this.drawAll(operations);
      return;
    }
    for (const sheet of this.#sheets) {
      const own = operations.filter((each) => each.sheet === sheet.id);
      if (own.length) {
        const cells = own.flatMap(({ op, cells, range }) => (op === "style" ? [...cellsIn(range)] : (cells ?? [])));
        this.drawSheet(sheet, cells, own.some(({ op }) => op !== "set" && op !== "style"));
      }
    }
  }

  /** @param {any} sheet @param {number[][]} cells @param {boolean} withLayout */
  drawSheet(sheet, cells, withLayout) {
    const places = this.results.follow([]);
    const before = this.#drawn;
    this.#drawn = this.session.workbook;
    this.#listeners.forEach((each) => each());
    const hasNewTables = before.tables !== this.#drawn.tables;
    if (hasNewTables || before.names !== this.#drawn.names) {
      this.#drawNames();
    }
    this.#drawCells(sheet, cells);
    this.#fitRows(sheet, [...new Set(cells.map(([row]) => row))]);
    for (const each of this.#sheets) {
      const worksheet = this.worksheet(each.id);
      const results = places.filter(([id]) => id === each.id).map((place) => place.slice(1));
      const headings = hasNewTables ? headingsOf(this.#drawn, each.id) : [];
      const candidates = [...results, ...headings, ...changedFormulas(sheetOf(before, each.id), each)];
      this.#drawCells(each, candidates.filter(([row, column]) => !this.#shows(each, worksheet, row, column)));
      if (each === sheet && (withLayout || hasNewTables || this.#isTooSmall(each))) {
        this.#drawLayout(each);
        this.#drawFilter(each);
      }
    }
    this.results.calculate();
  }

  /** @param {import("../engine/calculator.js").Place[]} places */
  #drawResults(places) {
    for (const sheet of this.#sheets) {
      const worksheet = this.worksheet(sheet.id);
      const cells = places.filter(([id, row, column]) => id === sheet.id && !this.#shows(sheet, worksheet, row, column)).map((place) => place.slice(1));
      if (cells.length > MAX_MUTATED_RESULTS) {
        const { cellData } = worksheet.getConfig();
        cells.forEach(([row, column]) => ((cellData[row] ??= {})[column] = this.expected(sheet, worksheet, row, column) ?? {}));
        this.#run(sheets.SetWorksheetRowCountMutation, sheet.id, { rowCount: worksheet.getRowCount() });
      } else {
        this.#drawCells(sheet, cells);
      }
      if (cells.length && this.#isTooSmall(sheet)) {
        this.#drawLayout(sheet);
        this.#drawFilter(sheet);
      }
      this.#fitRows(sheet, [...new Set(cells.map(([row]) => row))].sort((one, other) => one - other));
    }
  }

  /** @param {any} sheet */
  #isTooSmall(sheet) {
    const { rowCount, columnCount } = sizeOf(sheet, this.results);
    const worksheet = this.worksheet(sheet.id);
    return rowCount > worksheet.getRowCount() || columnCount > worksheet.getColumnCount();
  }

  /** @param {any} sheet @param {any} worksheet @param {number} row @param {number} column */
  #shows(sheet, worksheet, row, column) {
    const [shown, cell] = [worksheet.getCellRaw(row, column), this.expected(sheet, worksheet, row, column)];
    return shown?.v === cell?.v && shown?.t === cell?.t && (shown?.f ?? undefined) === cell?.f;
  }

  /** @param {any} sheet @param {number[][]} cells */
  #drawCells(sheet, cells) {
    if (!cells.length) {
      return;
    }
    const worksheet = this.worksheet(sheet.id);
    const wanted = cells.map(([row, column]) => this.expected(sheet, worksheet, row, column));
    /** @type {Record<number, Record<number, unknown>>} */
    const cellValue = {};
    cells.forEach(([row, column], index) => {
      const cell = wanted[index];
      (cellValue[row] ??= {})[column] = { ...EMPTY, v: cell?.v ?? null, t: cell?.t, f: cell?.f ?? null };
    });
    // The mutation only notifies the canvas. The cells are set directly afterwards, because it would merge styles, drop their empty
    // properties, and drop formula values.
    this.#run(sheets.SetRangeValuesMutation, sheet.id, { cellValue }, { onlyLocal: true });
    cells.forEach(([row, column], index) => wanted[index] && worksheet.getCellMatrix().setValue(row, column, wanted[index]));
  }

  /**
   * Redraw the whole grid from the workbook, keeping the selection and scroll position.
   * @param {any[] | null} operations as for `Results.follow`
   */
  drawAll(operations = []) {
    const { date1904 } = this.session.workbook;
    this.notation = new Notation(this.#region, date1904);
    this.book.getSnapshot().dateSystem = date1904 ? "date1904" : "date1900";
    this.results.follow(operations);
    this.#drawn = this.session.workbook;
    this.#listeners.forEach((each) => each());
    this.#drawTabs();
    this.#drawNames();
    for (const sheet of this.#sheets) {
      this.#drawLayout(sheet);
      this.#replaceCells(sheet);
      this.#drawFilter(sheet);
    }
    this.fitAllRows();
    this.results.calculate();
  }

  /** Auto-fit the height of all rows that have wrapped or large text. */
  fitAllRows() {
    this.#sheets.forEach((sheet) => this.#fitRows(sheet, [...sheet.cells.keys()]));
  }

  /** @param {any} sheet @param {number[]} rows */
  #fitRows(sheet, rows) {
    const { styles } = this.session.workbook;
    const { rowData, columnCount } = this.worksheet(sheet.id).getConfig();
    const isHigh = (/** @type {any} */ cell) => cell?.s && (styles[cell.s]?.wrap || styles[cell.s]?.size > 12);
    const ranges = rows.filter((row) => rowData[row]?.ah || sheet.cells[row]?.some(isHigh)).map((row) => toGridRange([row, 0, row, columnCount - 1]));
    if (ranges.length) {
      this.#run(sheets.MarkDirtyRowAutoHeightOperation, sheet.id, { ranges: ranges.length > 100 ? [core.Rectangle.union(ranges[0], ranges.at(-1))] : ranges, id: core.generateRandomId() });
    }
  }

  /** @param {{id: string}} mutation @param {number} id of the sheet @param {object} parameters */
  #run(mutation, id, parameters, options = {}) {
    this.isDrawing = true;
    try {
      this.commands.syncExecuteCommand(mutation.id, { unitId, subUnitId: this.gridId(id), ...parameters }, { fromCollab: true, ...options });
    } finally {
      this.isDrawing = false;
    }
  }

  /** @param {any} sheet */
  #emptySnapshot(sheet) {
    return { id: this.gridId(sheet.id), name: sheet.name, hidden: this.#isHidden(sheet) ? 1 : 0, cellData: {}, ...sizeOf(sheet, this.results) };
  }

  /**
   * Return whether to hide a sheet's tab. If all sheets are hidden, because two users hid the last two at once, all are shown.
   * @param {any} sheet
   */
  #isHidden(sheet) {
    return Boolean(sheet.hidden) && this.#sheets.some(({ hidden }) => !hidden);
  }

  #drawTabs() {
    this.#sheets.forEach((sheet, index) => {
      if (!this.worksheet(sheet.id)) {
        this.#run(sheets.InsertSheetMutation, sheet.id, { index, sheet: core.mergeWorksheetSnapshotWithDefault(this.#emptySnapshot(sheet)) });
      }
      const worksheet = this.worksheet(sheet.id);
      const fromOrder = this.book.getSheetIndex(worksheet);
      if (fromOrder !== index) {
        this.#run(sheets.SetWorksheetOrderMutation, sheet.id, { fromOrder, toOrder: index });
      }
      if (worksheet.getName() !== sheet.name) {
        this.#run(sheets.SetWorksheetNameMutation, sheet.id, { name: sheet.name });
      }
      if (Boolean(worksheet.isSheetHidden()) !== this.#isHidden(sheet)) {
        this.#run(sheets.SetWorksheetHideMutation, sheet.id, { hidden: this.#isHidden(sheet) ? 1 : 0 });
      }
    });
    for (const worksheet of this.book.getSheets().slice(this.#sheets.length)) {
      this.#run(sheets.RemoveSheetMutation, 0, { subUnitId: worksheet.getSheetId(), subUnitName: worksheet.getName() });
    }
  }

  #drawNames() {
    const { names = [], tables = [] } = this.session.workbook;
    const service = this.get(formulas.IDefinedNamesService);
    service.removeUnitDefinedName(unitId);
    for (const { name, formula, sheet } of names) {
      const localSheetId = sheet ? this.gridId(sheet) : sheets.SCOPE_WORKBOOK_VALUE_DEFINED_NAME;
      this.#run(formulas.SetDefinedNameMutation, 0, { id: `${localSheetId} ${name}`, name, formulaOrRefString: `=${formula}`, localSheetId });
    }
    for (const { name, sheet, range, columns, has_headings: showHeader, has_totals: showFooter } of tables) {
      const titleMap = new Map([...columns].map((title, index) => [title, index]));
      const reference = { sheetId: this.gridId(sheet), range: toGridRange(range), titleMap, showHeader, showFooter };
      this.get(formulas.ISuperTableService).registerTable(unitId, name, reference);
    }
  }

  /**
   * Write all of a sheet's cells directly into Univer's data, bypassing mutations, which take seconds for a large sheet.
   * @param {any} sheet
   */
  #replaceCells(sheet) {
    const worksheet = this.worksheet(sheet.id);
    const { cellData } = worksheet.getConfig();
    Object.keys(cellData).forEach((row) => delete cellData[row]);
    sheet.cells.forEach((/** @type {any[]} */ cells, /** @type {number} */ row) => {
      cells?.forEach((content, column) => {
        if (content !== null) {
          (cellData[row] ??= {})[column] = this.expected(sheet, worksheet, row, column);
        }
      });
    });
    for (const [row, column] of this.results.arraysIn(sheet.id).flatMap(({ range }) => [...cellsIn(range)])) {
      (cellData[row] ??= {})[column] = this.expected(sheet, worksheet, row, column);
    }
  }

  /**
   * Return a range clipped to the grid's current size.
   * @param {number} id @param {number[]} range
   */
  clip(id, [top, left, bottom, right]) {
    const { rowCount, columnCount } = this.worksheet(id).getConfig();
    return [top, left, Math.max(top, Math.min(bottom, rowCount - 1)), Math.max(left, Math.min(right, columnCount - 1))];
  }

  /** @param {any} sheet */
  #drawLayout(sheet) {
    const worksheet = this.worksheet(sheet.id);
    const [config, size] = [worksheet.getConfig(), sizeOf(sheet, this.results)];
    config.rowCount = Math.max(config.rowCount, size.rowCount);
    config.columnCount = Math.max(config.columnCount, size.columnCount);
    if (this.isCsv) {
      config.defaultColumnWidth = 130;
      return; // The file has no layout, so each user has their own.
    }
    Object.assign(config, { defaultRowHeight: sheet.row_size || 20, defaultColumnWidth: Math.round((sheet.column_size || 64) * this.widthScale), defaultStyle: this.styleId(0) });
    const { rowData, columnData } = config;
    Object.entries(rowData).forEach(([row, data]) => (data?.ah ? (rowData[row] = { ah: data.ah }) : delete rowData[row]));
    Object.keys(columnData).forEach((column) => delete columnData[column]);
    linesOf(sheet.rows, config.rowCount).forEach(({ size, hidden, style }, row) => {
      const hd = hidden && !isFiltered(sheet, row) ? 1 : 0;
      rowData[row] = { ...rowData[row], hd, ...(size && { h: size, ia: 0 }), ...(style && { s: this.styleId(style) }) };
    });
    linesOf(sheet.columns, config.columnCount).forEach(({ size, hidden, style }, column) => {
      columnData[column] = { hd: hidden ? 1 : 0, ...(size && { w: Math.round(size * this.widthScale) }), ...(style && { s: this.styleId(style) }) };
    });
    config.mergeData = (sheet.merges ?? []).map((/** @type {number[]} */ range) => toGridRange(this.clip(sheet.id, range)));
    worksheet.getSpanModel().rebuild(config.mergeData);
    const [ySplit, xSplit] = sheet.frozen ?? [0, 0];
    const freeze = { ySplit, xSplit, startRow: ySplit || -1, startColumn: xSplit || -1 };
    if (!core.Tools.diffValue(freeze, config.freeze)) {
      this.#run(sheets.SetFrozenMutation, sheet.id, freeze);
    }
  }

  /**
   * Draw a sheet's filter, and make the canvas measure the sheet again.
   * @param {any} sheet
   */
  #drawFilter(sheet) {
    const { RemoveSheetsFilterMutation, SetSheetsFilterRangeMutation } = library("sheets-filter");
    const [worksheet, old] = [this.worksheet(sheet.id), this.filter(sheet.id)];
    if (this.isCsv) {
      old?.reCalc();
    } else if (sheet.filter) {
      const range = this.clip(sheet.id, sheet.filter.range);
      old?.getAllFilterColumns().forEach((/** @type {number[]} */ [column]) => old.setCriteria(column, null));
      if (!old || String(fromGridRange(old.getRange())) !== String(range)) {
        this.#run(SetSheetsFilterRangeMutation, sheet.id, { range: toGridRange(range) });
      }
      const filter = this.filter(sheet.id);
      for (const [colId, texts] of sheet.filter.columns ?? []) {
        if (contains(range, range[0], colId)) {
          filter.setCriteria(colId, { colId, filters: { filters: texts.filter(Boolean), blank: texts.includes("") } }, true);
        }
      }
      filter.filteredOutRows = new Set(linesOf(sheet.rows, range[2] + 1).flatMap(({ hidden }, row) => (hidden && isFiltered(sheet, row) ? row : [])));
      this.#run(sheets.MarkDirtyFilterChangeMutation, sheet.id, { filterRange: toGridRange(range) });
    } else if (old) {
      this.#run(RemoveSheetsFilterMutation, sheet.id, {});
    }
    this.#run(sheets.SetWorksheetRowCountMutation, sheet.id, { rowCount: worksheet.getRowCount() });
  }
}

/**
 * Guess whether a hidden row is hidden by the filter rather than manually. The file does not record that.
 * @param {any} sheet @param {number} row
 */
const isFiltered = ({ filter }, row) => Boolean(filter?.columns?.length) && row > filter.range[0] && row <= filter.range[2];
