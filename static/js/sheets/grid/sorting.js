// Connects Univer's sort commands to the modules in ../sorting. In a CSV file, numeric strings are sorted and summed as numbers.

import { tr } from "../../core/i18n.js";
import { overlap } from "../references.js";
import { refusalOf } from "../refusals.js";
import { findList } from "../sorting/lists.js";
import { core, fromGridRange, library, override, sheets, toGridRange, unitId } from "./library.js";
import { Notation } from "./notation.js";

/** @typedef {import("./view.js").View} View */
/** @typedef {import("./library.js").Range} Range */
/** @typedef {import("../sorting/dialog.js").Sort} Sort */
/**
 * @typedef {{view: View, recorder: import("./recorder.js").Recorder, tell: (notice: string) => void,
 *   ask: import("../sorting/dialog.js").SortDialog["ask"]}} Page
 */

const [WITH_POINT, WITH_COMMA] = [new Notation("en"), new Notation("de")];
const SORT_RANGE = "sheet.command.sort-range";
const MENU_COMMAND = /^sheet\.command\.sort-range-(asc|desc|custom)/;
const SAMPLED_ROWS = 200;
/**
 * A cache of the results of `hasDecimalCommas`, by workbook.
 * @type {WeakMap<object, boolean>}
 */
const decimalCommas = new WeakMap();

/**
 * Guess from a sample of its rows whether a CSV file uses decimal commas, so that 1.200 means 1200.
 * @param {any} workbook
 */
function hasDecimalCommas(workbook) {
  if (!decimalCommas.has(workbook)) {
    const texts = [...workbook.sheets[0].cells.slice(0, SAMPLED_ROWS).flat()];
    const count = (/** @type {RegExp} */ pattern) => texts.filter((text) => pattern.test(text)).length;
    decimalCommas.set(workbook, count(/^-?[\d.]+,\d\d?\D{0,2}$/) > count(/^-?[\d,]+\.\d\d?$/));
  }
  return decimalCommas.get(workbook);
}

/** @param {View} view @param {any} cell @returns {number | undefined} */
function numberOf(view, cell) {
  if (!view.isCsv) {
    return typeof cell?.v === "number" ? cell.v : undefined;
  }
  const hasCommas = hasDecimalCommas(view.session.workbook);
  if ((hasCommas ? /^-?\d+$/ : /^-?\d+(\.\d+)?$/).test(cell?.v)) {
    return Number(cell.v);
  }
  const notations = [...(hasCommas && view.notation.point === "." ? [WITH_COMMA] : []), view.notation, WITH_POINT];
  return notations.map((each) => each.parse(String(cell?.v ?? "")).value).find((value) => typeof value === "number");
}

/** Return the cells of the active sheet as the dialog needs them. @param {View} view @returns {import("../sorting/dialog.js").Cells} */
function cellsOf(view) {
  const { id, cells } = view.sheet();
  const width = cells.reduce((/** @type {number} */ widest, /** @type {unknown[]} */ row) => Math.max(widest, row.length), 0);
  return {
    textAt: (row, column) => core.extractPureTextFromCell(view.worksheet(id).getCell(row, column)),
    clip: (range) => overlap(range, [0, 0, cells.length - 1, width - 1]),
    problemOf: (range) => refusalOfRange(view, range),
  };
}

/** Univer would silently leave out the rows that lack the merged cells of others. @param {View} view @param {Range} range */
function refusalOfRange(view, range) {
  const order = Array.from({ length: range[2] - range[0] + 1 }, (_, index) => index);
  return refusalOf(view.session.workbook, { op: "reorder", sheet: view.sheet().id, range, order });
}

/** Sorts the list at the selection, and asks first if its range or header is unclear. */
class Sorter {
  #page;
  /** The range that the user has last confirmed in the dialog, and whether its first row is a header. */
  #confirmed = { name: "", hasHeader: false };

  /** @param {Page} page */
  constructor(page) {
    this.#page = page;
  }

  /**
   * @param {string} type "asc", "desc", or "custom" to show the dialog in any case
   * @param {import("../sorting/lists.js").Choice} choice
   */
  async sort(type, choice) {
    const { view, recorder, tell } = this.#page;
    await recorder.typing.drained;
    const sheet = view.sheet();
    const worksheet = view.worksheet(sheet.id);
    const list = findList(view.session.workbook, sheet, choice, (row, column) => {
      const cell = worksheet.getCellRaw(row, column);
      return (view.isCsv && cell ? numberOf(view, cell) : undefined) ?? cell?.v;
    });
    if (!list && type !== "custom") {
      tell(tr("Select a cell in a list that has at least two rows to sort."));
      return false;
    }
    const found = list ?? { range: choice.selection, hasHeader: false, isClear: false };
    const proposal = { ...found, keys: [{ colIndex: choice.column, type: type === "desc" ? type : "asc" }] };
    const sort = type === "custom" ? await this.#ask(proposal) : await this.#confirm(proposal);
    const refusal = sort && refusalOfRange(view, sort.range);
    if (refusal) {
      tell(refusal);
    }
    if (!sort || refusal) {
      return false;
    }
    return view.commands.executeCommand(SORT_RANGE, { unitId, subUnitId: view.gridId(sheet.id), range: toGridRange(sort.range), orderRules: sort.keys });
  }

  /** @param {Sort & {isClear: boolean}} proposal @returns {Promise<Sort | null>} */
  async #confirm(proposal) {
    const { name, hasHeader } = this.#confirmed;
    if (name !== this.#nameOf(proposal)) {
      return proposal.isClear ? proposal : this.#ask(proposal);
    }
    const [top, left, bottom, right] = proposal.range;
    return { ...proposal, range: [top - Number(proposal.hasHeader) + Number(hasHeader), left, bottom, right] };
  }

  /** @param {Sort} proposal */
  async #ask(proposal) {
    const { view, ask, tell } = this.#page;
    const state = () => String([view.sheet()?.id, view.results.moveCount]);
    const before = state();
    const sort = await ask(proposal, cellsOf(view));
    if (sort && state() !== before) {
      tell(tr("Somebody has changed the spreadsheet in the meantime. Make your change again."));
      return null;
    }
    if (sort) {
      this.#confirmed = { name: this.#nameOf(sort), hasHeader: sort.hasHeader };
    }
    return sort;
  }

  /** @param {Sort} sort */
  #nameOf({ range: [top, ...rest], hasHeader }) {
    return String([this.#page.view.sheet().id, top - Number(hasHeader), ...rest]);
  }
}

/** Route the sort items of all menus, and the sort buttons of filters, to a `Sorter`. @param {Page} page */
export function connectSorting(page) {
  const { view } = page;
  const { SheetsSortService } = library("sheets-sort");
  const sorter = new Sorter(page);
  override(view.commands, "executeCommand", (execute, id, ...rest) => {
    const type = MENU_COMMAND.exec(id)?.[1];
    const { range, primary } = (type && view.get(sheets.SheetsSelectionsService).getCurrentLastSelection()) || {};
    return type && primary ? sorter.sort(type, { selection: fromGridRange(range), row: primary.actualRow, column: primary.actualColumn }) : execute(id, ...rest);
  });
  override(view.get(SheetsSortService), "applySort", (_, { range, orderRules: [{ type, colIndex }] }) => (
    sorter.sort(type, { selection: fromGridRange(range), row: range.startRow, column: colIndex })));
  if (view.isCsv) {
    view.get(SheetsSortService).registerCompareFn((/** @type {string} */ direction, /** @type {any[]} */ ...cells) => {
      const [a = Infinity, b = Infinity] = cells.map((cell) => numberOf(view, cell));
      return cells[0]?.v && cells[1]?.v && Math.min(a, b) < Infinity ? Math.sign(direction === "asc" ? a - b : b - a) : null;
    });
  }
}

/**
 * Make the status bar's sum of the selection include the numeric strings of a CSV file.
 * @param {View} view
 */
export function sumTexts(view) {
  override(view.get(library("sheets-ui").StatusBarController), "_getCellValue", (original, ...place) => {
    const v = numberOf(view, original(...place));
    return v === undefined ? original(...place) : { v, t: core.CellValueType.NUMBER };
  });
}
