// Finds the list that a user wants to sort: its rows without titles, header and totals, and all columns that belong to these rows.
//
// The *region* is the filled block around the selection. Totals, merged cells and the ends of the ranges in formulas divide its rows into
// *runs*. The list is the run with the active cell, without the headings at its top.

import { SUBTOTAL_CALL } from "../engine/functions/subtotals.js";
import { overlap } from "../references.js";
import { dataOf, tablesOf } from "../tables.js";
import { styleAt } from "../workbook.js";
import { formulaAt, isBalance, isFilledDown, isRunning, isTotal, pairedAreas, readersOf } from "./formulas.js";

/** @typedef {import("../workbook.js").Range} Range */
/** @typedef {import("../workbook.js").Sheet} Sheet */
/** @typedef {import("../workbook.js").Value} Value */
/** @typedef {import("../workbook.js").Workbook} Workbook */
/** @typedef {{selection: Range, row: number, column: number}} Choice The selected cells, and the active one. */
/** @typedef {{range: Range, hasHeader: boolean, isClear: boolean}} List `range` is the data. The header is the row above it. */
/** @typedef {{top: number, bottom: number, hasHeader: boolean, isClear: boolean}} Run */

const MAX_HEADING_ROWS = 8;
const NUMERIC_TEXT = /^\s*-?\d[\d.,]*\s*$/;
export const TOTAL_LABEL = /^\s*((grand|sub)[ -]?)?(totals?|sum|summe|zwischensumme|gesamt(summe)?|somme|suma|合计|总计|小计)\s*:?\s*$/i;

/** @param {number} first @param {number} last */
const span = (first, last) => Array.from({ length: Math.max(0, last - first + 1) }, (_, index) => first + index);

/**
 * Return the list to sort for a selection, or null if there are no two rows to sort.
 * @param {Workbook} workbook @param {Sheet} sheet @param {Choice} choice
 * @param {(row: number, column: number) => Value | undefined} valueAt returns what a cell shows, with numbers as numbers
 * @returns {List | null}
 */
export const findList = (workbook, sheet, choice, valueAt) => new Finder(workbook, sheet, valueAt).find(choice);

class Finder {
  #workbook;
  #sheet;
  #valueAt;
  #readers;
  #tables;
  #width;

  /** @param {Workbook} workbook @param {Sheet} sheet @param {(row: number, column: number) => Value | undefined} valueAt */
  constructor(workbook, sheet, valueAt) {
    this.#workbook = workbook;
    this.#sheet = sheet;
    this.#valueAt = valueAt;
    this.#readers = readersOf(workbook, sheet);
    this.#tables = tablesOf(workbook, sheet.id);
    this.#width = sheet.cells.reduce((width, contents) => Math.max(width, contents.length), 0);
  }

  /** @param {Choice} choice @returns {List | null} */
  find({ selection, row, column }) {
    const selected = this.#filledPart(selection) ?? selection;
    const isOneRow = selected[0] === selected[2];
    const region = this.#regionOf(selected);
    const runs = this.#runsIn(region);
    const candidates = isOneRow ? runs : runs.filter(({ top, bottom }) => Math.min(bottom, selected[2]) > Math.max(top, selected[0]));
    const anchor = isOneRow ? selected[0] : row;
    // A total belongs to the rows above it, and a heading to those below.
    const isBelow = this.#isTotalRow(anchor, region);
    const run = (isBelow ? candidates.filter(({ top }) => top < anchor).pop() : candidates.find(({ bottom }) => bottom >= anchor)) ?? candidates.at(-1);
    if (!run) {
      return null;
    }
    const top = isOneRow ? run.top : Math.max(run.top, selection[0]);
    const bottom = isOneRow ? run.bottom : Math.min(run.bottom, selected[2]);
    const hasHeader = run.hasHeader && top === run.top;
    const { left, right, isAlone } = this.#columnsOf([top - Number(hasHeader), region[1], bottom, region[3]], top, column, selected);
    const isChosen = isOneRow ? candidates.length === 1 || (run.top - 1 <= anchor && anchor <= run.bottom) : candidates.length === 1;
    // Whoever selects rows below a heading has left it out on purpose.
    const isExplicit = !isOneRow && selection[0] === top && top > region[0];
    const hasGaps = span(top, bottom).some((each) => this.#isBlank([each, left, each, right]));
    /** @type {Range} */
    const range = [top, left, bottom, right];
    const isPlain = !hasGaps && !this.#hasSummary(range) && !this.#hasSections(range);
    return { range, hasHeader, isClear: isChosen && (run.isClear || isExplicit) && isAlone && isPlain };
  }

  /** Return whether titles divide a list, so that a sort would separate them from their rows. @param {Range} list */
  #hasSections(list) {
    const [top, , bottom] = list;
    return this.#isTitle(top, list) && span(top + 1, bottom - 1).some((row) => this.#isTitle(row, list));
  }

  /** Return whether a total stands directly beside a row of a list, so that it would move with that row. @param {Range} list */
  #hasSummary(list) {
    return this.#readers.some(({ sheet, row, column, areas }) => {
      const isInside = sheet === this.#sheet && overlap([row, column, row, column], list);
      const readsOnlySpans = areas.every(([top, , bottom]) => top < bottom);
      return isInside && readsOnlySpans && areas.some((each) => overlap(each, list)) && !isFilledDown(this.#sheet, row, column);
    });
  }

  // The region

  /** Return the smallest range with the filled cells of a range, or null if there are none. @param {Range} range @returns {Range | null} */
  #filledPart([top, left, bottom, right]) {
    const last = Math.min(right, this.#width - 1);
    const rows = span(top, Math.min(bottom, this.#sheet.cells.length - 1)).filter((row) => !this.#isBlank([row, left, row, last]));
    const [first, end] = [rows[0], rows[rows.length - 1]];
    const columns = rows.length ? span(left, last).filter((column) => !this.#isBlank([first, column, end, column])) : [];
    return rows.length ? [first, columns[0], end, columns[columns.length - 1]] : null;
  }

  /** @param {Range} selected @returns {Range} */
  #regionOf(selected) {
    const tables = this.#tables.filter((each) => overlap(each.range, selected));
    if (tables.length === 1) {
      return tables[0].range;
    }
    const block = this.#grown(selected);
    // A filter and a total also include the rows beyond an empty one.
    const summed = this.#readers.flatMap(({ sheet, row, areas }) => areas.filter(([, , bottom]) => sheet === this.#sheet && [1, 2].includes(row - bottom)));
    const known = [...summed, ...(this.#sheet.filter ? [this.#sheet.filter.range] : [])].filter((each) => each[0] < each[2] && overlap(each, block));
    const top = known.reduce((first, each) => Math.min(first, each[0]), block[0]);
    const bottom = known.reduce((last, each) => Math.max(last, Math.min(each[2], this.#sheet.cells.length - 1)), block[2]);
    return this.#grown([top, block[1], bottom, block[3]]);
  }

  /** Return a range with all filled cells that touch it, except those of tables. @param {Range} range @returns {Range} */
  #grown(range) {
    let [top, left, bottom, right] = range;
    const joins = (/** @type {Range} */ edge) => !this.#isBlank(edge) && !this.#tables.some((each) => overlap(each.range, edge));
    for (let before = ""; before !== String([top, left, bottom, right]);) {
      before = String([top, left, bottom, right]);
      while (joins([top - 1, left - 1, top - 1, right + 1])) {
        top -= 1;
      }
      while (joins([bottom + 1, left - 1, bottom + 1, right + 1])) {
        bottom += 1;
      }
      while (joins([top, left - 1, bottom, left - 1])) {
        left -= 1;
      }
      while (joins([top, right + 1, bottom, right + 1])) {
        right += 1;
      }
    }
    return [top, left, bottom, right];
  }

  // Its rows

  /** Return the runs of a region that have at least two rows of data. @param {Range} region */
  #runsIn(region) {
    const [first, left, last, right] = region;
    const declared = this.#declaredStarts(region);
    const areas = this.#readers.filter((each) => !isRunning(each, this.#sheet, region)).flatMap((each) => each.areas);
    const read = areas.filter((each) => each[0] < each[2] && overlap(each, region));
    const starts = new Set(read.map(([top]) => top));
    const ends = this.#tables.filter((each) => overlap(each.range, region)).map((each) => dataOf(each)[2] + 1);
    const breaks = new Set([...declared, ...starts, ...ends, ...read.map(([, , bottom]) => bottom + 1), ...this.#mergeBreaks(region)]);
    const totals = new Set(span(first, last).filter((row) => this.#isTotalRow(row, region)));
    const isOutside = (/** @type {number} */ row) => row < first || row > last || totals.has(row) || this.#isBlank([row, left, row, right]);

    /** @type {Run[]} */
    const runs = [];
    let top = first;
    for (const row of span(first, last)) {
      const startsAnew = this.#isBlank([row, left, row, right]) && this.#isHeader(row + 1, region);
      if (row === last || breaks.has(row + 1) || totals.has(row) || totals.has(row + 1) || startsAnew) {
        const filled = span(top, row).filter((each) => !isOutside(each));
        top = row + 1;
        if (filled.length > 1) {
          const run = this.#withoutHeadings([filled[0], left, filled[filled.length - 1], right], declared, starts);
          // Rows that look like data, but that a formula leaves out, may have been forgotten there.
          const isCutShort = !isOutside(run.bottom + 1) && !ends.includes(run.bottom + 1) && !this.#isHeading(run.bottom + 1, region);
          runs.push({ ...run, isClear: run.isClear && !isCutShort });
        }
      }
    }
    const lists = runs.map((run, index) => this.#before(run, runs[index + 1], region, declared));
    return lists.filter((each) => each.top < each.bottom);
  }

  /**
   * Return a run without the header of the next one. If it has no numbers, all its rows are titles of that.
   * @param {Run} run @param {Run | undefined} next @param {Range} region @param {Set<number>} declared @returns {Run}
   */
  #before(run, next, region, declared) {
    const endsWithHeader = next?.hasHeader && next.top === run.bottom + 1 && (declared.has(next.top) || this.#hasNumbers(next.top, region));
    if (!endsWithHeader) {
      return run;
    }
    const hasData = span(run.top, run.bottom - 1).some((row) => this.#hasNumbers(row, region));
    return { ...run, bottom: hasData ? run.bottom - 1 : run.top };
  }

  /** Return the rows below the headers that are marked as such: by a table, a filter or freezing. @param {Range} region */
  #declaredStarts(region) {
    const { filter, frozen } = this.#sheet;
    const tables = this.#tables.filter((each) => overlap(each.range, region));
    const filters = filter && overlap(filter.range, region) ? [filter.range[0] + 1] : [];
    const frozenRows = frozen && frozen[0] > region[0] ? [frozen[0]] : [];
    return new Set([...tables.map((each) => dataOf(each)[0]), ...filters, ...frozenRows]);
  }

  /** Return the rows whose merged cells differ from those of the row above. @param {Range} region */
  #mergeBreaks(region) {
    const merges = this.#sheet.merges?.filter((each) => overlap(each, region)) ?? [];
    const keys = new Set(merges.map(String));
    return merges.flatMap(([top, left, bottom, right]) => {
      const isRepeated = (/** @type {number} */ row) => top === bottom && keys.has(String([row, left, row, right]));
      return [...(isRepeated(top - 1) ? [] : [top]), ...(isRepeated(bottom + 1) ? [] : [bottom + 1])];
    });
  }

  /**
   * Return the data of some rows.
   * @param {Range} rows @param {Set<number>} declared see `#declaredStarts` @param {Set<number>} starts of the ranges in formulas
   * @returns {Run}
   */
  #withoutHeadings(rows, declared, starts) {
    const [first, left, bottom, right] = rows;
    const isAtTop = this.#isBlank([first - 1, left, first - 1, right]) || this.#isTotalRow(first - 1, [0, left, bottom, right]);
    const isBelowHeading = !isAtTop && this.#isHeading(first - 1, rows);
    const isKnown = declared.has(first) || (starts.has(first) && isBelowHeading);
    const header = this.#headerIn(rows, isKnown);
    const top = header ? header.row + 1 : first;
    if (this.#opensBalance(top, rows)) {
      return { top: top + 1, bottom, hasHeader: false, isClear: true };
    }
    if (header) {
      const looksAlike = this.#hasNumbers(top, rows) === this.#hasNumbers(bottom, rows);
      return { top, bottom, hasHeader: true, isClear: header.isSure && looksAlike && !this.#hasLaterHeader(top, rows) };
    }
    if (isKnown) {
      return { top, bottom, hasHeader: !isAtTop, isClear: true };
    }
    if (starts.has(first) || isBelowHeading || this.#hasNumbers(first, rows)) {
      return { top, bottom, hasHeader: isBelowHeading, isClear: starts.has(first) && isAtTop };
    }
    // Nothing but text: guess that the first row with several cells is the header.
    const guess = this.#headingsIn(rows).find((row) => this.#filledIn(row, rows).length > 1) ?? first;
    const hasHeader = guess + 1 < bottom;
    return { top: hasHeader ? guess + 1 : first, bottom, hasHeader, isClear: false };
  }

  /** Return the first of some rows, as long as they can be titles or a header. @param {Range} rows */
  #headingsIn(rows) {
    const candidates = span(rows[0], Math.min(rows[0] + MAX_HEADING_ROWS, rows[2]) - 1);
    const end = candidates.findIndex((row) => !this.#isHeading(row, rows));
    return end < 0 ? candidates : candidates.slice(0, end);
  }

  /**
   * Return the header among the first of some rows, or null.
   * @param {Range} rows @param {boolean} isBelowHeader Then a row is data unless it has no numbers and stands out.
   */
  #headerIn(rows, isBelowHeader) {
    const candidates = this.#headingsIn(rows);
    const followsHeader = (/** @type {number} */ row) => isBelowHeader || candidates.some((each) => each < row && this.#namesAll(each, rows));
    const isData = (/** @type {number} */ row) => (isBelowHeader && this.#hasNumbers(row, rows)) || (followsHeader(row) && this.#hasNumericText(row, rows));
    const headings = candidates.filter((row) => !isData(row));
    const marked = headings.filter((row) => this.#isBolder(row, rows) || this.#namesAll(row, rows));
    const row = marked.at(-1) ?? (isBelowHeader ? undefined : headings.find((each) => this.#isHeader(each, rows)));
    if (row === undefined) {
      return null;
    }
    // Below another header, it can also be an item that is bold or says "n/a".
    const isOnly = marked.length > 0 && !marked.some((each) => each < row && this.#filledIn(each, rows).length > 1);
    return { row, isSure: isOnly && !isBelowHeader };
  }

  /** Return whether a row below `top` names all columns too, as the header of another list would. @param {number} top @param {Range} rows */
  #hasLaterHeader(top, rows) {
    return span(top, rows[2] - 1).some((row) => this.#namesAll(row, rows));
  }

  /** @param {number} row @param {Range} rows */
  #opensBalance(row, rows) {
    return this.#readers.some((each) => (
      each.row === row + 1 && isRunning(each, this.#sheet, rows) && isBalance(each) && !formulaAt(this.#sheet, row, each.column)));
  }

  /** @param {number} row @param {Range} region */
  #isTotalRow(row, [top, left, , right]) {
    const texts = span(left, right).map((column) => this.#valueAt(row, column)).filter((each) => typeof each === "string" && each);
    const isLabelled = texts.length === 1 && TOTAL_LABEL.test(String(texts[0])) && this.#hasNumbers(row, [top, left, row, right]);
    return isLabelled || span(left, right).some((column) => {
      const formula = formulaAt(this.#sheet, row, column);
      const isSubtotal = SUBTOTAL_CALL.test(formula) && !isFilledDown(this.#sheet, row, column);
      return formula && (isSubtotal || isTotal(this.#sheet, row, column, [top, left, row - 1, right]));
    });
  }

  /** Return whether a row can be a title or a header. @param {number} row @param {Range} range */
  #isHeading(row, range) {
    return !this.#hasNumbers(row, range) || this.#isBolder(row, range);
  }

  /** @param {number} row @param {Range} range */
  #isHeader(row, range) {
    const namesNumbers = this.#filledIn(row, range).some((column) => this.#isNumber(row + 1, column));
    return this.#isBolder(row, range) || (namesNumbers && !this.#hasNumbers(row, range)) || this.#isTitle(row, range);
  }

  /** @param {number} row @param {Range} range */
  #isTitle(row, range) {
    return this.#filledIn(row, range).length === 1 && !this.#hasNumbers(row, range) && this.#hasNumbers(row + 1, range);
  }

  /** Return whether a row of text has a name for each of the first numbers below it. @param {number} row @param {Range} range */
  #namesAll(row, range) {
    if (this.#hasNumbers(row, range)) {
      return false;
    }
    const below = span(row + 1, Math.min(row + MAX_HEADING_ROWS, range[2])).find((each) => this.#hasNumbers(each, range)) ?? row;
    const numbers = span(range[1], range[3]).filter((column) => this.#isNumber(below, column));
    return numbers.length > 0 && numbers.every((column) => this.#isFilled(row, column));
  }

  /** @param {number} row @param {Range} range */
  #isBolder(row, range) {
    const isBold = (/** @type {number} */ at, /** @type {number} */ column) => this.#workbook.styles[styleAt(this.#sheet, at, column)]?.bold;
    const columns = this.#filledIn(row, range);
    return columns.every((column) => isBold(row, column)) && columns.some((column) => this.#isFilled(row + 1, column) && !isBold(row + 1, column));
  }

  // Its columns

  /**
   * Return the columns of a list, and whether nothing else is in its rows.
   * @param {Range} rows with the header @param {number} top of the data @param {number} column of the active cell @param {Range} selected
   */
  #columnsOf(rows, top, column, selected) {
    const [header, , bottom] = rows;
    const table = this.#tables.find((each) => overlap(each.range, [top, column, bottom, column]));
    // A label that is merged across all rows stays beside them.
    const isLabel = (/** @type {number} */ at) => this.#sheet.merges?.some((each) => each[0] <= top && each[2] >= bottom && each[1] <= at && at <= each[3]);
    const isOtherTable = (/** @type {number} */ at) => this.#tables.some((each) => each !== table && overlap(each.range, [top, at, bottom, at]));
    const belongs = (/** @type {number} */ at) => (!this.#isBlank([header, at, bottom, at]) || this.#isMerged(top, at)) && !isLabel(at) && !isOtherTable(at);
    const chosen = span(selected[1], selected[3]).filter(belongs);
    const known = table ? [table.range[1], table.range[3]] : [...(chosen.length ? chosen : span(rows[1], rows[3]).filter(belongs)), column];
    let [left, right] = [Math.min(...known), Math.max(...known)];
    const touching = () => {
      while (belongs(left - 1)) {
        left -= 1;
      }
      while (belongs(right + 1)) {
        right += 1;
      }
    };
    touching();
    for (const [first, last] of this.#linkedColumns([top, left, bottom, right])) {
      [left, right] = [Math.min(left, first), Math.max(right, last)];
    }
    touching();
    const beside = span(0, this.#width - 1).filter((at) => (at < left || at > right) && !isLabel(at) && !isOtherTable(at));
    // A note or a total beside the list is not as tall as the list.
    const isTall = (/** @type {number} */ at) => 2 * span(top, bottom).filter((row) => this.#isFilled(row, at)).length > bottom - top + 1;
    const tall = beside.filter(isTall);
    const [first, last] = this.#withItems([top, left, bottom, right], tall);
    return { left: first, right: last, isAlone: !tall.length };
  }

  /**
   * Return the first and last column of a list. If empty columns separate its items from their amounts, it has both.
   * @param {Range} list @param {number[]} tall the columns beside it that are filled in most of its rows
   */
  #withItems([top, left, bottom, right], tall) {
    const isAmount = (/** @type {number} */ column) => this.#isNumber(top, column) || this.#isNumber(bottom, column);
    const columns = [...tall.filter((each) => each < left), ...span(left, right), ...tall.filter((each) => each > right)];
    /** @type {(from: number) => boolean} */
    const hasItems = (from) => columns.includes(from) && (!isAmount(from) || hasItems(from + 1));
    // After an empty column, those with their own items are another list.
    const starts = columns.filter((each, index) => !index || (columns[index - 1] < each - 1 && hasItems(each)));
    const first = starts.filter((each) => each <= left).at(-1) ?? left;
    const next = starts.find((each) => each > right) ?? Infinity;
    const joined = columns.filter((each) => first <= each && each < next);
    return joined.every(isAmount) ? [left, right] : [first, joined[joined.length - 1]];
  }

  /** Return the spans of columns that formulas tie to the rows of a list. @param {Range} list */
  #linkedColumns(list) {
    const [top, left, bottom, right] = list;
    return this.#readers.flatMap((reader) => {
      const { sheet, row, column, areas } = reader;
      const ownRow = sheet === this.#sheet && top <= row && row <= bottom ? areas.filter((each) => each[0] === row && each[2] === row) : [];
      /** @type {Range[]} */
      const cells = [[row, column, row, column], ...ownRow];
      const isLinked = ownRow.length && cells.some((each) => overlap(each, list)) && cells.some((each) => each[1] < left || each[3] > right);
      // An absolute reference to a rate can be in any row.
      const isRowFormula = isLinked && isFilledDown(this.#sheet, row, column) && !reader.formula.includes(`$${row + 1}`);
      const linked = [...(isRowFormula ? cells : []), ...pairedAreas(reader, list)];
      return linked.map((each) => [each[1], Math.min(each[3], Math.max(each[1], this.#width - 1))]);
    });
  }

  // Cells

  /** @param {number} row @param {number} column */
  #isFilled(row, column) {
    return row >= 0 && column >= 0 && (Boolean(formulaAt(this.#sheet, row, column)) || (this.#valueAt(row, column) ?? "") !== "");
  }

  /** @param {number} row @param {number} column */
  #isMerged(row, column) {
    return Boolean(this.#sheet.merges?.some((each) => overlap(each, [row, column, row, column])));
  }

  /** @param {number} row @param {number} column */
  #isNumber(row, column) {
    return row >= 0 && typeof this.#valueAt(row, column) === "number";
  }

  /** @param {Range} range */
  #isBlank([top, left, bottom, right]) {
    for (let row = top; row <= bottom; row++) {
      for (let column = left; column <= right; column++) {
        if (this.#isFilled(row, column)) {
          return false;
        }
      }
    }
    return true;
  }

  /** Return the filled columns of a row. @param {number} row @param {Range} range */
  #filledIn(row, [, left, , right]) {
    return span(left, right).filter((column) => this.#isFilled(row, column));
  }

  /** Return whether a row has a number that is stored as text, above a real one. @param {number} row @param {Range} range */
  #hasNumericText(row, [, left, , right]) {
    return span(left, right).some((column) => {
      const value = this.#valueAt(row, column);
      return typeof value === "string" && NUMERIC_TEXT.test(value) && this.#isNumber(row + 1, column);
    });
  }

  /** @param {number} row @param {Range} range */
  #hasNumbers(row, [, left, , right]) {
    return span(left, right).some((column) => this.#isNumber(row, column));
  }
}
