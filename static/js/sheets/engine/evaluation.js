// Evaluates the syntax tree of one formula. Spreadsheet functions get the `Evaluation` as `this`.
// An "operand" is any intermediate result: a scalar value, an array (`Matrix`), a reference (`Area` or `Areas`) or a `Lambda`.

import { MAX_COLUMNS, MAX_ROWS } from "../references.js";
import { tick } from "./budget.js";
import { Area, Areas, Lambda, Matrix, attempt, mapElements } from "./matrix.js";
import { BINARY, UNARY } from "./operators.js";
import { tableRange } from "./table-areas.js";
import { CALC, ErrorValue, NAME, NULL, REF, Unsupported, VALUE, checked, clock, fail, toBoolean, toNumber, toText } from "./values.js";

/** @typedef {import("./values.js").Scalar} Scalar */
/** @typedef {import("./matrix.js").Operand} Operand */
/** @typedef {import("./parser.js").Node} Node */
/** @typedef {import("./functions/definitions.js").Definition} Definition */

// The maximum nesting of defined names and LAMBDA calls.
const MAX_DEPTH = 200;
// The maximum work in one formula, counted in array elements and LAMBDA calls.
const MAX_WORK = 20_000_000;
const WORK_OF_A_CALL = 10;

export class Evaluation {
  /**
   * The variables bound by the enclosing LET and LAMBDA calls.
   * @type {Map<string, Operand> | null}
   */
  locals = null;
  /** The offset added to relative references. Those in a defined name are relative to A1. */
  rowOffset = 0;
  columnOffset = 0;
  depth = 0;
  work = 0;
  /**
   * Whether implicit intersection applies, as before Excel 2019: where a single value is expected, a range stands for its cell in the
   * formula's row or column.
   */
  intersects = false;

  /** @param {import("./calculation.js").Calculation} calculation @param {import("./sheet-values.js").Formula} formula */
  constructor(calculation, formula) {
    this.calculation = calculation;
    this.book = calculation.book;
    this.cache = calculation.cache;
    this.formula = formula;
    this.isFrom1904 = calculation.book.isFrom1904;
    clock.now = calculation.now;
  }

  /** @param {Node} node @returns {Operand} */
  evaluate(node) {
    try {
      switch (node.kind) {
        case "value":
          return node.value;
        case "area":
          return this.#area(node);
        case "operator":
          return this.#operate(node.name, node.parts);
        case "call":
          return this.#call(node.name, node.parts);
        case "name":
          return this.#name(node.name, node.sheets);
        case "table":
          return this.#table(node.name, node.brackets);
        case "link":
          throw new Unsupported("link");
        default:
          return Matrix.ofRows(node.rows);
      }
    } catch (error) {
      if (error instanceof ErrorValue) {
        return error;
      }
      throw error;
    }
  }

  /**
   * Resolve an operand to a scalar, or to a `Matrix` if it has several values.
   * @param {Operand} operand @returns {Scalar | Matrix}
   */
  values(operand) {
    if (typeof operand !== "object" || operand === null) {
      return operand ?? null;
    }
    if (operand instanceof Area) {
      const isCell = operand.height === 1 && operand.width === 1;
      return isCell ? this.calculation.readCell(this.formula, operand) : this.calculation.read(this.formula, operand);
    }
    if (operand instanceof Matrix) {
      return operand.height === 1 && operand.width === 1 ? operand.at(0, 0) : operand;
    }
    if (operand instanceof ErrorValue) {
      return operand;
    }
    return operand instanceof Lambda ? (operand.error ?? CALC) : VALUE;
  }

  /**
   * Like `values`, for an argument that expects a single value: implicit intersection is applied if it is on.
   * @param {Operand} operand
   */
  valuesForOne(operand) {
    return this.values(this.intersects && operand instanceof Area ? this.single(operand) : operand);
  }

  /** @param {Operand} operand */
  matrix(operand) {
    const values = this.values(operand);
    return values instanceof Matrix ? values : new Matrix([[values]], 1);
  }

  /**
   * Return a range reference unchanged, and any other operand as a `Matrix`. Throws the operand if it is an error value.
   * @param {Operand} operand @returns {Area | Matrix}
   */
  grid(operand) {
    if (operand instanceof ErrorValue) {
      throw operand;
    }
    return operand instanceof Area || operand instanceof Matrix ? operand : this.matrix(operand);
  }

  /**
   * Return the top left value of an operand.
   * @param {Operand} operand @returns {Scalar}
   */
  first(operand) {
    const values = this.values(operand instanceof Area ? new Area(operand.sheet, operand.top, operand.left, operand.top, operand.left) : operand);
    return values instanceof Matrix ? values.at(0, 0) : values;
  }

  /**
   * Apply implicit intersection, as "@" does: return the cell of a reference that is in the formula's row or column.
   * @param {Operand} operand @returns {Operand}
   */
  single(operand) {
    if (!(operand instanceof Area)) {
      return this.first(operand);
    }
    const row = operand.height === 1 ? operand.top : this.formula.row;
    const column = operand.width === 1 ? operand.left : this.formula.column;
    return operand.contains(row, column) ? new Area(operand.sheet, row, column, row, column) : VALUE;
  }

  /**
   * Apply `calculate` to scalar values, or element by element if any of the values is an array.
   * @param {(Scalar | Matrix)[]} values @param {(values: any[]) => Scalar} calculate
   */
  map(values, calculate) {
    const areMapped = values.map((each) => each instanceof Matrix);
    return areMapped.includes(true) ? this.#mapElements(values, areMapped, calculate) : calculate(values);
  }

  /**
   * Calculate the formulas in a range, and return whether their values are final. See `Calculation.prepare`.
   * @param {Area} area
   */
  prepare(area) {
    return this.calculation.prepare(this.formula, area);
  }

  /**
   * Report work, like `tick`. The work also counts towards a fixed limit per formula, which stops a hopeless formula early.
   * @param {number} work
   */
  spend(work) {
    tick(work);
    this.work += work;
    if (this.work > MAX_WORK) {
      throw new Unsupported("size");
    }
  }

  /**
   * Evaluate a subexpression with the given local variables and reference offsets.
   * @param {Node} node @param {Map<string, Operand> | null} locals @param {number[]} offsets
   */
  within(node, locals, [rowOffset, columnOffset] = [this.rowOffset, this.columnOffset]) {
    this.spend(WORK_OF_A_CALL);
    if (this.depth === MAX_DEPTH) {
      throw new Unsupported("size");
    }
    const outer = { locals: this.locals, rowOffset: this.rowOffset, columnOffset: this.columnOffset, depth: this.depth };
    Object.assign(this, { locals, rowOffset, columnOffset, depth: this.depth + 1 });
    const result = this.evaluate(node);
    Object.assign(this, outer);
    return result;
  }

  /** @param {any[]} values @param {boolean[]} areMapped @param {(values: any[]) => Scalar} calculate */
  #mapElements(values, areMapped, calculate) {
    const result = mapElements(values, areMapped, calculate);
    this.spend(result.used * result.width);
    return result;
  }

  /** @param {Extract<Node, {kind: "area"}>} node */
  #area({ sheets, first, last }) {
    const firstRow = first.isRowFixed ? first.row : (first.row + this.rowOffset) % MAX_ROWS;
    const lastRow = last.isRowFixed ? last.row : (last.row + this.rowOffset) % MAX_ROWS;
    const firstColumn = first.isColumnFixed ? first.column : (first.column + this.columnOffset) % MAX_COLUMNS;
    const lastColumn = last.isColumnFixed ? last.column : (last.column + this.columnOffset) % MAX_COLUMNS;
    const top = Math.min(firstRow, lastRow);
    const left = Math.min(firstColumn, lastColumn);
    const bottom = Math.max(firstRow, lastRow);
    const right = Math.max(firstColumn, lastColumn);
    if (sheets.length < 2) {
      return new Area(sheets.length ? this.book.sheetNamed(sheets[0]) : this.formula.sheet, top, left, bottom, right);
    }
    return new Areas(this.book.sheetsBetween(sheets[0], sheets[1]).map((sheet) => new Area(sheet, top, left, bottom, right)));
  }

  /** @param {string} name @param {string[]} sheets @returns {Operand} */
  #name(name, sheets) {
    if (this.locals?.has(name)) {
      return this.locals.get(name);
    }
    const tree = this.book.definition(name, sheets.length ? this.book.sheetNamed(sheets[0]) : this.formula.sheet);
    if (tree) {
      return this.#withWholeRanges(() => this.within(tree, null, [this.formula.row, this.formula.column]));
    }
    if (this.book.table(name)) {
      return this.#table(name, "");
    }
    // A function can stand for a LAMBDA, as in BYROW(A1:C9,SUM).
    const definition = this.book.functions.find(name);
    return definition && !definition.kinds.includes("lazy") ? this.#asLambda(definition) : NAME;
  }

  /** @param {Definition} definition */
  #asLambda(definition) {
    return new Lambda((values) => {
      if (!definition.takes(values.length)) {
        throw new Unsupported("arguments");
      }
      return this.#apply(definition, values);
    }, NAME);
  }

  /** @param {string} name */
  #isNamedLambda(name) {
    const isDefined = Boolean(this.book.definition(name, this.formula.sheet));
    return isDefined && this.#name(name, []) instanceof Lambda;
  }

  /** @param {string} name @param {string} brackets */
  #table(name, brackets) {
    const table = name ? this.book.table(name) : this.book.tableAround(this.formula);
    if (!table) {
      return name ? REF : NAME;
    }
    return new Area(this.book.sheetWithId(table.sheet), ...tableRange(table, brackets, this.formula.row));
  }

  /** @param {string} sign @param {Node[]} parts @returns {Operand} */
  #operate(sign, parts) {
    const calculate = parts.length === 2 ? BINARY[sign] : UNARY[sign];
    if (!calculate) {
      return this.#operateOnReferences(sign, parts.map((each) => this.evaluate(each)));
    }
    const one = this.valuesForOne(this.evaluate(parts[0]));
    const other = parts.length === 2 ? this.valuesForOne(this.evaluate(parts[1])) : null;
    if (one instanceof Matrix || other instanceof Matrix) {
      return this.map([one, other], (values) => calculate(values[0], values[1], this.isFrom1904));
    }
    return checked(calculate(one, other, this.isFrom1904));
  }

  /** @param {string} sign @param {Operand[]} operands @returns {Operand} */
  #operateOnReferences(sign, [first, ...others]) {
    if (sign === "@") {
      return this.single(first);
    }
    if (sign === "(") {
      return first instanceof Lambda ? first.call(others) : fail(first instanceof ErrorValue ? first : VALUE);
    }
    const areas = [first, ...others].flatMap((each) => (each instanceof Areas ? each.areas : [areaOf(each)]));
    if (sign === ",") {
      return new Areas(areas);
    }
    if (sign === "#") {
      return this.calculation.filledBy(this.formula, areas[0]);
    }
    if (areas.some((each) => each.sheet !== areas[0].sheet)) {
      return VALUE;
    }
    const [start, end] = sign === ":" ? [Math.min, Math.max] : [Math.max, Math.min];
    const area = new Area(
      areas[0].sheet,
      start(...areas.map((each) => each.top)),
      start(...areas.map((each) => each.left)),
      end(...areas.map((each) => each.bottom)),
      end(...areas.map((each) => each.right)),
    );
    return area.height > 0 && area.width > 0 ? area : NULL;
  }

  /** @param {string} name @param {Node[]} parts @returns {Operand} */
  #call(name, parts) {
    const definition = this.locals?.has(name) ? undefined : this.book.functions.find(name);
    if (!definition || (definition.canBeReplaced && this.#isNamedLambda(name))) {
      return this.#operateOnReferences("(", [this.#name(name, []), ...parts.map((each) => this.evaluate(each))]);
    }
    const operands = [];
    for (let index = 0; index < parts.length; index++) {
      if (definition.kindAt(index) === "lazy") {
        operands.push(parts[index]);
      } else if (this.intersects && !definition.takesSingleAt(index)) {
        operands.push(this.#withWholeRanges(() => this.evaluate(parts[index])));
      } else {
        operands.push(this.evaluate(parts[index]));
      }
    }
    return this.#apply(definition, operands);
  }

  /** @param {() => Operand} evaluate */
  #withWholeRanges(evaluate) {
    const { intersects } = this;
    this.intersects = false;
    const result = evaluate();
    this.intersects = intersects;
    return result;
  }

  /** @param {Definition} definition @param {any[]} operands @returns {Operand} */
  #apply(definition, operands) {
    const areMapped = [];
    for (let index = 0; index < operands.length; index++) {
      const isSingle = definition.takesSingleAt(index) && operands[index] !== undefined;
      if (isSingle) {
        operands[index] = this.valuesForOne(operands[index]);
      }
      areMapped.push(isSingle && operands[index] instanceof Matrix);
    }
    if (areMapped.includes(true)) {
      return this.#mapElements(operands, areMapped, (values) => this.first(this.#run(definition, values)));
    }
    const result = attempt(() => this.#run(definition, operands));
    if (result instanceof Matrix) {
      this.spend(result.used * result.width);
    }
    return typeof result === "object" || result === undefined ? result : checked(result);
  }

  /** @param {Definition} definition @param {any[]} values @returns {Operand} */
  #run(definition, values) {
    tick(WORK_OF_A_CALL);
    const converted = [];
    for (let index = 0; index < values.length; index++) {
      if (typeof values[index] === "boolean" && definition.truthValues !== "numbers") {
        if (definition.truthValues === "errors") {
          return VALUE;
        }
        this.formula.isUncertain = true;
      }
      if (typeof values[index] === "string") {
        tick(values[index].length);
      }
      const isOmitted = values[index] === undefined && definition.hasDefaultAt(index);
      converted.push(isOmitted ? undefined : this.#convert(values[index], definition.kindAt(index)));
    }
    if (definition.isUnspecified?.(...converted) || (definition.doubtsOmissions && values.includes(undefined))) {
      this.formula.isUncertain = true;
    }
    return definition.run.apply(this, converted);
  }

  /** @param {any} value @param {string} kind */
  #convert(value, kind) {
    switch (kind) {
      case "number":
        return toNumber(value ?? null, this.isFrom1904);
      case "integer":
        return Math.trunc(toNumber(value ?? null, this.isFrom1904));
      case "text":
        return toText(value ?? null);
      case "boolean":
        return toBoolean(value ?? null);
      case "value":
        return value instanceof ErrorValue ? fail(value) : (value ?? null);
      case "any":
        return value ?? null;
      case "grid":
        return this.grid(value);
      case "array":
        return this.matrix(this.grid(value));
      case "area":
        return areaOf(value);
      case "lambda":
        return value instanceof Lambda ? value : fail(value instanceof ErrorValue ? value : VALUE);
      default:
        return value;
    }
  }
}

/** @param {Operand} operand */
const areaOf = (operand) => (operand instanceof Area ? operand : fail(operand instanceof ErrorValue ? operand : VALUE));
