// One pass of calculating a workbook's formulas, in dependency order.
//
// A formula is calculated when its value is first needed. `#path` is the stack of formulas that are waiting for an input.
//
// A cell that an array spills into has no formula of its own, so a pass starts from the expected size of each array. If a size turns out
// to be different, `isSettled` becomes false and the pass has to be repeated with the new sizes.
//
// A formula that cannot be calculated gets a `problem` and keeps the value stored in the file. It and all formulas that read it are marked
// "uncertain", which means that the result may differ from Excel's. The exception is the problem "link": its stored value stays certain
// while its inputs are unchanged (see inputs.js).

import { MAX_COLUMNS, MAX_ROWS } from "../references.js";
import { tick } from "./budget.js";
import { Evaluation } from "./evaluation.js";
import { digestOfInputs, isDataTable } from "./inputs.js";
import { Area, Matrix } from "./matrix.js";
import { RangeCache } from "./range-cache.js";
import { storedValue } from "./sheet-values.js";
import { contradicts, signatureOf, storedResults } from "./stored-results.js";
import { NAME, NOT_CALCULATED, REF, SPILL, Unsupported, asUnsupported, clock, guesses } from "./values.js";

/** @typedef {import("./values.js").Scalar} Scalar */
/** @typedef {import("./sheet-values.js").Formula} Formula */
/** @typedef {Map<string, [number, number]>} Sizes The heights and widths of arrays, by the `place` of their formulas. */

// The maximum nesting of formulas on the JavaScript call stack. A longer chain continues from an empty stack.
const MAX_NESTED = 30;
// In `Cell.disputed`, this means that the stored value was calculated from the current inputs.
const UP_TO_DATE = "up to date";
const TOO_DEEP = Symbol("too deep");
// The maximum number of cells that all array formulas together can fill.
const MAX_FILLED = 500_000;
// Narrower single-row ranges are not cached, because most of them are summed only once.
const MIN_KEPT_WIDTH = 50;

export class Calculation {
  isSettled = true;
  /** Whether two arrays spill into the same cell. The one that is calculated first gets it. */
  hasCollisions = false;
  /** @type {Set<Formula>} The formulas whose results span more than one cell. */
  arrays = new Set();
  cache = new RangeCache();
  /** @type {Formula[]} */
  #path = [];
  #nested = 0;
  #filledCells = 0;
  /** @type {Map<string, Formula>} */
  #fillers = new Map();

  /**
   * @param {import("./book.js").Book} book @param {number} now a serial number counted from 1900 @param {Sizes} sizes
   * @param {{budget: import("./budget.js").Budget, isEdited: boolean, keepsReads: boolean,
   *   trusts?: (cell: any) => boolean, unsettled?: Set<string>}} options
   * `trusts` chooses the cells whose stored values outrank ours. The arrays at `unsettled` places never find their size.
   * If the workbook `isEdited`, its stored values may be outdated.
   */
  constructor(book, now, sizes, { budget, isEdited, keepsReads, trusts, unsettled }) {
    this.keepsReads = keepsReads;
    this.budget = budget;
    this.isEdited = isEdited;
    this.book = book;
    this.now = now;
    this.trusts = trusts;
    this.unsettled = unsettled;
    this.hasCircles = Boolean(unsettled?.size);
    /** @type {Map<object, string>} The cells that keep their stored values, each with a hash of our result or of its inputs. */
    this.disputes = new Map();
    for (const formula of this.formulas()) {
      const [height, width] = (sizes.size ? sizes.get(formula.place) : null) ?? formula.cell.array ?? [1, 1];
      if (height * width > 1) {
        formula.filled = areaAt(formula, height, width);
        this.arrays.add(formula);
        for (let column = formula.column; column <= formula.filled.right; column++) {
          const { fillers } = formula.sheet.column(column);
          fillers.items.push(formula);
          fillers.maxHeight = Math.max(fillers.maxHeight, height);
        }
      }
    }
  }

  /** Whether the results depend on the order of calculation. Then only a full recalculation matches what other editors get. */
  get dependsOnOrder() {
    return this.hasCircles || this.hasCollisions;
  }

  /** @returns {Formula[]} */
  formulas() {
    return this.book.sheets.flatMap((sheet) => [...sheet.formulas.values()]);
  }

  /**
   * Calculate each of these formulas that has not been calculated yet.
   * @param {Iterable<Formula>} formulas
   */
  run(formulas) {
    this.cache.clear();
    this.budget.switchTo(this.budget.overhead);
    for (const formula of formulas) {
      if (formula.state === "waiting") {
        formula.state = "running";
        this.#path.push(formula);
        this.#runPath();
      }
    }
    this.budget.switchTo(null);
  }

  /** @param {Formula} reader @param {Area} cell @returns {Scalar} */
  readCell(reader, cell) {
    reader.reads.push(cell);
    const column = cell.sheet.columns[cell.left];
    if (!column) {
      return null;
    }
    const formula = column.formulas.items.length ? cell.sheet.formulaAt(cell.top, cell.left) : undefined;
    if (formula) {
      this.#require(reader, formula);
    } else if (column.fillers.items.length) {
      this.#requireAll(reader, column.fillers, cell);
    }
    return column.values[cell.top] ?? null;
  }

  /**
   * Calculate the formulas in a range on behalf of the formula `reader`, which can then take their values from the sheet.
   * Return whether the values are final. Within a circular reference they are not.
   * @param {Formula} reader @param {Area} area
   */
  prepare(reader, area) {
    if (reader.reads.at(-1) !== area) {
      reader.reads.push(area);
    }
    const { columns } = area.sheet;
    let isFinal = true;
    for (let index = area.left; index <= area.right && index < columns.length; index++) {
      const { formulas, fillers } = columns[index];
      if (formulas.items.length && !this.#requireAll(reader, formulas, area)) {
        isFinal = false;
      }
      if (fillers.items.length && !this.#requireAll(reader, fillers, area)) {
        isFinal = false;
      }
    }
    return isFinal;
  }

  /**
   * Return the values of a range for the formula `reader`. A range is cached when it is read for the second time.
   * @param {Formula} reader @param {Area} area @returns {Matrix}
   */
  read(reader, area) {
    const isFinal = this.prepare(reader, area);
    if (!isFinal || (area.height === 1 && area.width < MIN_KEPT_WIDTH)) {
      return area.sheet.matrixOf(area);
    }
    const kept = this.cache.getAfter(`values ${area}`, 1, () => {
      const matrix = area.sheet.matrixOf(area);
      this.cache.grow(matrix.columns.reduce((size, each) => size + each.length, matrix.width));
      return matrix;
    });
    return kept ?? area.sheet.matrixOf(area);
  }

  /**
   * Return the spill range that a reference such as A1# stands for, or #REF! if there is none.
   * @param {Formula} reader @param {Area} cell
   */
  filledBy(reader, cell) {
    const formula = cell.sheet.formulaAt(cell.top, cell.left);
    const value = this.readCell(reader, cell);
    return formula && value !== SPILL ? (formula.filled ?? cell) : REF;
  }

  /**
   * Calculate the formulas of `list` whose results lie in `area`. Return whether all of them are done.
   * @param {Formula} reader @param {import("./formula-list.js").FormulaList} list @param {Area} area
   */
  #requireAll(reader, list, area) {
    const end = list.indexOf(area.bottom + 1);
    let isDone = true;
    for (let index = list.next(list.firstReaching(area.top), end, reader); index < end; index = list.next(index + 1, end, reader)) {
      const formula = list.items[index];
      const isWithin = formula.filled ? formula.filled.bottom >= area.top : area.contains(formula.row, formula.column);
      if (isWithin) {
        this.#require(reader, formula);
        isDone &&= formula.state === "done";
      }
    }
    return isDone;
  }

  /**
   * Calculate `formula` if it is still waiting, detect circular references, and pass its uncertain and volatile flags on to `reader`.
   * @param {Formula} reader @param {Formula} formula
   */
  #require(reader, formula) {
    if (formula.state === "running") {
      this.hasCircles = true;
      for (const member of this.#path.slice(this.#path.lastIndexOf(formula))) {
        member.problem = "circle";
      }
      tick(this.#path.length);
    } else if (formula.state === "waiting") {
      formula.state = "running";
      this.#path.push(formula);
      if (this.#nested === MAX_NESTED) {
        throw TOO_DEEP;
      }
      this.#finishLast();
    }
    reader.isUncertain ||= formula.isUncertain;
    reader.isVolatile ||= formula.isVolatile;
  }

  #runPath() {
    while (this.#path.length) {
      this.#nested = 0;
      this.budget.switchTo(this.budget.overhead);
      try {
        this.#finishLast();
      } catch (error) {
        if (error !== TOO_DEEP) {
          throw error;
        }
      }
    }
  }

  #finishLast() {
    const formula = this.#path[this.#path.length - 1];
    this.#nested += 1;
    const guessed = guesses.count + guesses.decimalPoints;
    const readersCriteria = guesses.criteria;
    guesses.criteria = null;
    const clockReads = clock.reads;
    const readersAccount = this.budget.switchTo(this.budget.overhead);
    let result = this.#evaluate(formula);
    const isTrusted = formula.problem === "link" && this.#hasUnchangedInputs(formula);
    this.budget.switchTo(this.budget.overhead);
    formula.isUncertain ||= guesses.count + guesses.decimalPoints > guessed;
    guesses.criteria = readersCriteria;
    formula.isVolatile ||= clock.reads > clockReads;
    this.#nested -= 1;
    if (!formula.problem && (this.trusts || formula.cell.disputed)) {
      this.#compareWithStored(formula, result);
    }
    if (formula.problem) {
      formula.isUncertain ||= !isTrusted;
      result = this.#substituteFor(formula);
    }
    formula.isUncertain ||= this.book.rounds;
    this.#store(formula, result);
    if (!this.keepsReads) {
      formula.reads.length = 0;
      formula.summed.length = 0;
    }
    formula.state = "done";
    this.#path.pop();
    this.budget.switchTo(readersAccount);
  }

  /**
   * Return the fallback value of a formula that has a `problem`: its stored result if there is one. Otherwise only a user's mistake gives
   * a regular error value.
   * @param {Formula} formula
   */
  #substituteFor(formula) {
    const { problem, cell, sheet } = formula;
    const stored = problem === "time" && this.isEdited ? null : storedResults(formula);
    if (stored !== null) {
      return stored;
    }
    if (problem === "circle") {
      return REF;
    }
    const isMistake = problem === "syntax" || problem === "arguments" || (problem === "function" && this.book.callsUnknown(cell.f, sheet));
    return isMistake ? NAME : NOT_CALCULATED;
  }

  /**
   * Evaluate a formula and return its result. If it cannot be calculated, set its `problem` and return null.
   * @param {Formula} formula @returns {Scalar | Matrix}
   */
  #evaluate(formula) {
    const { cell } = formula;
    const nested = this.#nested;
    formula.reads = [];
    formula.summed = [];
    try {
      if (this.unsettled?.size && this.unsettled.has(formula.place)) {
        throw new Unsupported("circle");
      }
      if (isDataTable(formula)) {
        this.budget.start("data table");
        throw new Unsupported("link");
      }
      const { parsed: { tree, maySpill, shape }, row: origin } = this.book.sourceOf(formula);
      formula.maySpill = maySpill;
      this.budget.start(shape);
      const evaluation = new Evaluation(this, formula);
      evaluation.rowOffset = formula.row - origin;
      evaluation.intersects = Boolean(cell.single);
      const operand = evaluation.evaluate(tree);
      if (cell.array && !cell.spills) {
        const values = evaluation.matrix(operand);
        return Matrix.of(cell.array[0], cell.array[1], (row, column) => values.stretchedAt(row, column));
      }
      const spills = cell.spills || (maySpill && !cell.single && !this.book.tableAround(formula));
      if (spills) {
        return evaluation.values(operand);
      }
      // The file has not declared an array, so we show one value where Excel would spill.
      const hasSeveral = (operand instanceof Area || operand instanceof Matrix) && operand.height * operand.width > 1;
      formula.isUncertain ||= hasSeveral && !maySpill && !cell.single;
      return evaluation.first(cell.single ? evaluation.single(operand) : operand);
    } catch (error) {
      // A formula that has used up the stack gets an empty one, so that its result does not depend on who asks for it.
      const isAlone = nested === 1 && this.#path.at(-1) === formula;
      if (!(error instanceof Unsupported) && !isAlone) {
        throw TOO_DEEP;
      }
      formula.problem ||= asUnsupported(error).reason;
      return null;
    }
  }

  /** @param {Formula} formula */
  #hasUnchangedInputs(formula) {
    const { cell } = formula;
    if (!cell.disputed || storedValue(cell) === null) {
      return false;
    }
    const digest = digestOfInputs(this, formula);
    const isFresh = Boolean(this.trusts) && cell.disputed === UP_TO_DATE;
    const isUnchanged = digest !== "" && (isFresh || cell.disputed === digest);
    if (isUnchanged) {
      this.disputes.set(cell, digest);
    }
    return isUnchanged && formula.problem === "link"; // Reading its inputs can reveal a cycle.
  }

  /**
   * Mark a formula as "disputed" if our result contradicts its stored value. The stored value is then used until an edit changes our
   * result.
   * @param {Formula} formula @param {Scalar | Matrix} result
   */
  #compareWithStored(formula, result) {
    const { cell } = formula;
    if (this.trusts?.(cell) && !formula.isVolatile && contradicts(result, formula)) {
      this.disputes.set(cell, signatureOf(result));
      formula.problem = "disputed";
    } else if (cell.disputed && cell.disputed === signatureOf(result)) {
      formula.problem = "disputed";
    }
  }

  /** @param {Formula} formula @param {Scalar | Matrix} result */
  #store(formula, result) {
    const expected = formula.filled;
    const isArray = result instanceof Matrix && result.height * result.width > 1;
    formula.filled = null;
    formula.wanted = null;
    if (isArray) {
      this.#fill(formula, result);
    } else {
      put(formula, formula.row, formula.column, result instanceof Matrix ? result.at(0, 0) : result);
    }
    if (expected || formula.filled) {
      this.isSettled &&= String(expected) === String(formula.filled);
    }
  }

  /** @param {Formula} formula @param {Matrix} result */
  #fill(formula, result) {
    const area = areaAt(formula, result.height, result.width);
    this.arrays.add(formula);
    formula.wanted = area;
    const isInGrid = area.height === result.height && area.width === result.width;
    if (isInGrid && this.#filledCells + area.height * area.width > MAX_FILLED) {
      formula.problem = "size";
      formula.isUncertain = true;
      put(formula, formula.row, formula.column, storedValue(formula.cell) ?? NOT_CALCULATED);
    } else if (!isInGrid || this.#isBlocked(formula, area)) {
      put(formula, formula.row, formula.column, SPILL);
    } else {
      formula.filled = area;
      for (const [row, column] of cellsOf(area)) {
        const key = `${area.sheet.id} ${row} ${column}`;
        this.#filledCells += this.#fillers.has(key) ? 0 : 1;
        this.#fillers.set(key, formula);
        put(formula, row, column, result.at(row - area.top, column - area.left));
      }
    }
  }

  /** @param {Formula} formula @param {Area} area */
  #isBlocked(formula, area) {
    for (const [row, column] of cellsOf(area)) {
      const isOwn = row === formula.row && column === formula.column;
      const filler = this.#fillers.get(`${area.sheet.id} ${row} ${column}`) ?? formula;
      this.hasCollisions ||= filler !== formula;
      if (!isOwn && (filler !== formula || area.sheet.isTaken(row, column))) {
        return true;
      }
    }
    return false;
  }
}

/** @param {Formula} formula @param {number} height @param {number} width */
function areaAt({ sheet, row, column }, height, width) {
  return new Area(sheet, row, column, Math.min(row + height, MAX_ROWS) - 1, Math.min(column + width, MAX_COLUMNS) - 1);
}

/** @param {Area} area @returns {Generator<[number, number]>} */
export function* cellsOf({ top, left, bottom, right }) {
  for (let row = top; row <= bottom; row++) {
    for (let column = left; column <= right; column++) {
      yield [row, column];
    }
  }
}

/**
 * Write a formula's result into a cell. A null result, from a reference to an empty cell, becomes 0.
 * @param {Formula} formula @param {number} row @param {number} index @param {Scalar} value
 */
function put(formula, row, index, value) {
  formula.sheet.column(index).set(row, value ?? 0);
}
