// The entry point of the formula engine: calculates a workbook, and recalculates it incrementally after edits.
// The same code runs in the browser and, through `server.js`, on the server.
//
// Results depend only on the workbook, not on the edits that led to it, so all editors and the saved file agree.

import { Book, ParseCache } from "./book.js";
import { Budget } from "./budget.js";
import { Calculation, cellsOf } from "./calculation.js";
import { serialOfClock } from "./days.js";
import { Evaluation } from "./evaluation.js";
import { Functions } from "./functions/index.js";
import { isDataTable } from "./inputs.js";
import { DependentsIndex } from "./readers.js";
import { Formula, hasFormula, scalarOf } from "./sheet-values.js";
import { Unsupported, guesses } from "./values.js";

/** @typedef {import("../workbook.js").Workbook} Workbook */
/** @typedef {import("../workbook.js").Sheet} Sheet */
/** @typedef {[number, number, number]} Place The id of a sheet, a row and a column. */

// One array's size can depend on another's. An array that still changes size after this many rounds is circular.
const MAX_ROUNDS = 12;
// With more changed cells, starting over is faster.
const MAX_FOLLOWED_CELLS = 2000;

/**
 * Return a fingerprint of everything other than cells that formulas depend on: sheets, hidden rows, filters, names, tables and the date
 * system.
 * @param {Workbook} workbook
 */
const frameOf = ({ sheets, names, tables, date1904 }) => JSON.stringify([
  sheets.map((sheet) => [sheet.id, sheet.name, sheet.rows?.filter((each) => each.hidden), sheet.filter, sheet.is_filtered]), names, tables, date1904,
]);

/** @param {import("../workbook.js").Content | undefined} one @param {import("../workbook.js").Content | undefined} other */
function isSame(one, other) {
  return one === other || (!hasFormula(one) && !hasFormula(other) && scalarOf(one) === scalarOf(other));
}

/** @param {Sheet} before @param {Sheet} after @returns {Generator<Place>} */
function* changedCells(before, after) {
  for (let row = 0; before.cells !== after.cells && row < Math.max(before.cells.length, after.cells.length); row++) {
    const old = before.cells[row] ?? [];
    const now = after.cells[row] ?? [];
    for (let column = 0; old !== now && column < Math.max(old.length, now.length); column++) {
      if (!isSame(old[column], now[column])) {
        yield [after.id, row, column];
      }
    }
  }
}

/**
 * Return the cells that a formula's result occupies.
 * @param {Formula} formula @returns {Place[]}
 */
function placesOf({ sheet, row, column, filled }) {
  return filled ? [...cellsOf(filled)].map((cell) => [sheet.id, ...cell]) : [[sheet.id, row, column]];
}

export class Calculator {
  /** Whether the workbook has been edited since its formula results were stored in the file. */
  isEdited = false;
  /** Whether formulas record the cells that they read. `update` needs this, but it takes much of the memory. */
  keepsReads = true;
  #trees;
  #frame = "";
  /** @type {Calculation | null} */
  #calculation = null;
  /** @type {DependentsIndex | null} */
  #readers = null;

  /** @param {(name: string) => any} library returns a package of Univer, which has the rarer functions @param {() => Date} clock */
  constructor(library, clock = () => new Date(), budget = new Budget()) {
    this.budget = budget;
    this.functions = new Functions(library);
    this.#trees = new ParseCache(this.functions);
    this.clock = clock;
  }

  /** The most recent `Calculation`. Throws if there has been none. */
  get calculation() {
    if (!this.#calculation) {
      throw new Error("nothing has been calculated");
    }
    return this.#calculation;
  }

  /**
   * Calculate all formulas from scratch. For `trusts`, see `Calculation`.
   * @param {Workbook} workbook @param {(cell: any) => boolean} [trusts]
   */
  calculateAll(workbook, trusts) {
    const { budget, isEdited, keepsReads } = this;
    budget.renew();
    const now = serialOfClock(this.clock());
    /** @type {import("./calculation.js").Sizes} */
    const sizes = new Map();
    /** @type {Set<string>} */
    const unsettled = new Set();
    for (let round = 1; round === 1 || !this.calculation.isSettled; round++) {
      const calculation = new Calculation(new Book(workbook, this.#trees), now, sizes, { budget, isEdited, keepsReads, trusts, unsettled });
      calculation.run(calculation.formulas());
      for (const { place, filled } of calculation.arrays) {
        const size = /** @type {[number, number]} */ ([filled?.height ?? 1, filled?.width ?? 1]);
        if (round >= MAX_ROUNDS && String(size) !== String(sizes.get(place))) {
          unsettled.add(place);
        }
        sizes.set(place, size);
      }
      this.#calculation = calculation;
      calculation.isSettled ||= round === 2 * MAX_ROUNDS;
    }
    this.#frame = frameOf(workbook);
    this.#readers = null;
  }

  /**
   * Recalculate for a new version of the workbook, and return the cells whose results may have changed.
   * @param {Workbook} workbook @returns {Place[]}
   */
  update(workbook) {
    const book = this.#calculation?.book;
    const isRestyled = this.#trees.readsStyles && book?.sheets.some((each, index) => each.source !== workbook.sheets[index]);
    const changed = this.#changesTo(workbook);
    if (book) {
      book.styles = workbook.styles;
    }
    if (changed?.length === 0 && !isRestyled) {
      return [];
    }
    this.isEdited ||= Boolean(book);
    const filledBefore = [...(this.#calculation?.arrays ?? [])].flatMap(placesOf);
    const repeated = changed && this.#follow(changed);
    if (repeated && this.calculation.isSettled && !this.calculation.dependsOnOrder) {
      return repeated.flatMap(placesOf);
    }
    this.calculateAll(workbook);
    return [...filledBefore, ...this.calculation.formulas().flatMap(placesOf)];
  }

  /** Return the result in a cell and the formula that gives it, if there is one. @param {number} id @param {number} row @param {number} column */
  resultAt(id, row, column) {
    const sheet = this.#sheet(id);
    const formula = sheet?.formulaAt(row, column) ?? sheet?.fillerAt(row, column);
    return formula && { value: formula.sheet.valueAt(row, column), formula };
  }

  /**
   * Evaluate a formula that is not in a cell, such as a rule's. Return its values, or null if they are uncertain.
   * It is evaluated for a cell, as if it had been copied there from the cell `origin`.
   * @param {string} text @param {Place} place @param {number[]} origin
   */
  evaluate(text, [id, row, column], origin = [row, column]) {
    const { calculation } = this;
    const formula = new Formula(calculation.book.sheetWithId(id), row, column, { f: text });
    try {
      const guessed = guesses.count;
      guesses.criteria = null;
      const evaluation = new Evaluation(calculation, formula);
      const tree = calculation.book.parsed(text, formula.sheet).tree;
      this.budget.start(`rule ${text}`);
      const values = evaluation.matrix(evaluation.within(tree, null, [row - origin[0], column - origin[1]]));
      return formula.isUncertain || guesses.count > guessed ? null : values;
    } catch {
      return null;
    } finally {
      this.budget.switchTo(null);
    }
  }

  /**
   * Check a formula without a workbook. Return its `problem`, if any, its `calls` of functions that are not built in, and whether it may
   * spill.
   * @param {string} text
   */
  examine(text) {
    const parsed = this.#trees.of(text);
    if (parsed instanceof Unsupported) {
      return { problem: parsed.reason, calls: [], maySpill: false };
    }
    return { problem: parsed.hasLinks ? "link" : "", ...parsed };
  }

  /** @param {number} id */
  #sheet(id) {
    return this.#calculation?.book.sheets.find((each) => each.id === id);
  }

  /**
   * Return the cells that changed since the last calculation, or null if a full recalculation is needed.
   * @param {Workbook} workbook
   */
  #changesTo(workbook) {
    if (!this.#calculation || frameOf(workbook) !== this.#frame) {
      return null;
    }
    const changed = [];
    for (const [index, sheet] of this.#calculation.book.sheets.entries()) {
      for (const place of changedCells(sheet.source, workbook.sheets[index])) {
        if (changed.push(place) > MAX_FOLLOWED_CELLS || this.#concernsArray(place)) {
          return null;
        }
      }
      sheet.source = workbook.sheets[index];
    }
    return changed.length && this.#calculation.dependsOnOrder ? null : changed;
  }

  /** @param {Place} place */
  #concernsArray([id, row, column]) {
    return [...this.calculation.arrays].some((each) => each.sheet.id === id && each.wanted?.contains(row, column));
  }

  /**
   * Recalculate the formulas that depend on the changed cells, and return those formulas.
   * @param {Place[]} changed
   */
  #follow(changed) {
    const { calculation } = this;
    const all = calculation.formulas();
    if (!this.#readers) {
      this.#readers = new DependentsIndex();
      all.forEach((each) => this.#readers?.add(each));
    }
    /** @type {Formula[]} */
    const repeated = [];
    const pending = [...changed];
    /** @param {Formula} formula */
    const repeat = (formula) => {
      if (formula.state === "done" && formula.sheet.formulaAt(formula.row, formula.column) === formula) {
        formula.invalidate();
        repeated.push(formula);
        placesOf(formula).forEach((place) => pending.push(place));
      }
    };
    for (const [id, row, column] of changed) {
      const added = calculation.book.sheetWithId(id).reload(row, column);
      repeated.push(...(added ? [added] : []));
    }
    all.filter((each) => each.isVolatile || isDataTable(each)).forEach(repeat);
    for (const [id, row, column] of pending) {
      this.#readers.take(calculation.book.sheetWithId(id), row, column).forEach(repeat);
    }
    calculation.now = serialOfClock(this.clock());
    calculation.isEdited = true;
    this.budget.renew();
    // Running totals are cheapest from top to bottom.
    repeated.sort((one, other) => one.row - other.row);
    calculation.run(repeated);
    repeated.forEach((each) => this.#readers?.add(each));
    return repeated;
  }
}
