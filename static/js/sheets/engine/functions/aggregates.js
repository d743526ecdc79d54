// Spreadsheet functions that aggregate many values, such as SUM, AVERAGE, COUNT, MEDIAN and RANK.

import { tick } from "../budget.js";
import { Area, Areas, Matrix, checkSize } from "../matrix.js";
import { firstPassing } from "../sequences.js";
import { TOTALLED, Totals } from "../totals.js";
import { DIV0, ErrorValue, NA, NUM, VALUE, coerceText, fail, tidy, toNumber, withoutNoise } from "../values.js";
import { isLong, totalsOfColumns, totalsOfRange } from "./columns.js";
import { define, defineArray } from "./definitions.js";

/** @typedef {import("../evaluation.js").Evaluation} Evaluation */
/** @typedef {import("../matrix.js").Operand} Operand */
/** @typedef {import("../values.js").Scalar} Scalar */

const WORK_OF_A_VALUE = 0.1;

/**
 * Call `visit` for each non-empty value in the arguments. `isDirect` is true for a value passed directly rather than in a range or array:
 * most functions convert such a string, but ignore strings in ranges.
 * @param {Evaluation} context @param {Operand[]} operands @param {(value: NonNullable<Scalar>, times: number, isDirect: boolean) => void} visit
 */
export function eachValue(context, operands, visit) {
  for (const operand of operands) {
    if (operand instanceof Areas) {
      eachValue(context, operand.areas, visit);
    } else if (operand instanceof Area || operand instanceof Matrix) {
      const matrix = context.matrix(operand);
      context.spend(matrix.used * matrix.width * WORK_OF_A_VALUE);
      matrix.each((value, times) => visit(value, times, false));
    } else {
      const value = operand === undefined ? 0 : context.first(operand);
      if (value !== null) {
        visit(value, 1, true);
      }
    }
  }
}

/**
 * Call `visit` for each number in the arguments. Throws the first error value.
 * @param {Evaluation} context @param {Operand[]} operands @param {(number: number, times: number) => void} visit
 */
function eachNumber(context, operands, visit) {
  eachValue(context, operands, (value, times, isDirect) => {
    if (typeof value === "number") {
      visit(value, times);
    } else if (isDirect || value instanceof ErrorValue) {
      visit(toNumber(value, context.isFrom1904), times);
    }
  });
}

/** @param {number[]} numbers @param {number} number @param {number} times */
function pushRepeated(numbers, number, times) {
  checkSize(numbers.length + times);
  tick(times);
  for (let count = 0; count < times; count++) {
    numbers.push(number);
  }
}

/**
 * Return all numbers in the arguments. Throws the first error value.
 * @param {Evaluation} context @param {Operand[]} operands
 */
export function numbersIn(context, operands) {
  /** @type {number[]} */
  const numbers = [];
  eachNumber(context, operands, (number, times) => pushRepeated(numbers, number, times));
  return numbers;
}

/**
 * Return the `Totals` of the numbers in the arguments. Throws the first error value.
 * @param {Evaluation} context @param {Operand[]} operands
 */
function totalsIn(context, operands) {
  const totals = new Totals();
  for (const operand of operands) {
    const ofRange = totalsOfRange(context, operand);
    if (ofRange) {
      totals.merge(ofRange.error ? fail(ofRange.error) : ofRange);
    } else {
      eachNumber(context, [operand], (number, times) => totals.addRepeated(number, times));
    }
  }
  return totals;
}

/**
 * Return `derive` applied to the numbers in the arguments. The result is cached for formulas that use the same long range.
 * @template Value @param {Evaluation} context @param {Operand[]} operands @param {(numbers: number[]) => Value} derive the same function each time
 */
function derived(context, operands, derive) {
  if (operands.length > 1 || !(isLong(operands[0]) || operands[0] instanceof Matrix)) {
    return derive(numbersIn(context, operands));
  }
  const matrix = context.matrix(operands[0]);
  return matrix.remember(derive, () => derive(numbersIn(context, [matrix])));
}

/**
 * Return the sum of the numbers among `values`, compensating for rounding errors. Throws the first error value, and ignores other values.
 * @param {(Scalar | undefined)[]} values
 */
export function sum(values) {
  let total = 0;
  let lost = 0; // by rounding (Neumaier)
  let largest = 0;
  for (let index = 0; index < values.length; index++) {
    const value = values[index];
    if (typeof value === "number") {
      const size = value < 0 ? -value : value;
      const next = total + value;
      lost += total >= size || total <= -size ? total - next + value : value - next + total;
      largest = size > largest ? size : largest;
      total = next;
    } else if (value instanceof ErrorValue) {
      throw value;
    }
  }
  return withoutNoise(total + lost, largest);
}

/** @param {Matrix} matrix */
function sumOfMatrix({ columns, rest, height, used }) {
  /** @type {Scalar[]} */
  const parts = [];
  for (const column of columns) {
    parts.push(used === 1 ? column[0] : sum(column));
  }
  parts.push(used < height ? sum(rest) * (height - used) : 0);
  return sum(parts);
}

/**
 * Record the ranges that a formula sums, so that the grid can flag numbers stored as text in them.
 * @param {Evaluation} context @param {Operand[]} operands
 */
export function noteSummed(context, operands) {
  for (const operand of operands) {
    if (operand instanceof Area || operand instanceof Areas) {
      context.formula.summed.push(...(operand instanceof Area ? [operand] : operand.areas));
    }
  }
}

/** @param {number[]} numbers */
export const average = (numbers) => (numbers.length ? sum(numbers) / numbers.length : fail(DIV0));
/** @param {number[]} numbers */
export const maximum = (numbers) => numbers.reduce((most, each) => (each > most ? each : most), numbers[0] ?? 0);
/** @param {number[]} numbers */
export const minimum = (numbers) => numbers.reduce((least, each) => (each < least ? each : least), numbers[0] ?? 0);
/** @param {number[]} numbers */
const product = (numbers) => numbers.reduce((result, each) => result * each, numbers.length ? 1 : 0);
/** @param {number[]} numbers */
const sorted = (numbers) => Float64Array.from(numbers).sort();

/** @param {number[]} numbers @param {number} lessBy 1 for a sample */
function variance(numbers, lessBy) {
  const mean = numbers.length > lessBy ? average(numbers) : fail(DIV0);
  return sum(numbers.map((each) => (each - mean) ** 2)) / (numbers.length - lessBy);
}

/** @param {Float64Array} ordered @param {number} part */
function percentile(ordered, part) {
  const place = ordered.length && part >= 0 && part <= 1 ? tidy(part * (ordered.length - 1)) : fail(NUM);
  const below = ordered[Math.floor(place)];
  return below + (place % 1) * (ordered[Math.ceil(place)] - below);
}

/** @param {Float64Array} ordered @param {number} part */
function exclusivePercentile(ordered, part) {
  const place = tidy(part * (ordered.length + 1)) - 1;
  if (place < 0 || place > ordered.length - 1) {
    return NUM;
  }
  return percentile(ordered, place && place / (ordered.length - 1));
}

/** @param {Float64Array} ordered @param {number} place from 1 */
const smallest = (ordered, place) => (place >= 1 ? ordered[Math.floor(tidy(place)) - 1] : undefined) ?? NUM;
/** @param {Float64Array} ordered @param {number} place */
const largest = (ordered, place) => (place > 0 ? smallest(ordered, ordered.length + 1 - Math.ceil(tidy(place))) : NUM);
/** @param {Float64Array} ordered @param {number} quarter */
const quartile = (ordered, quarter) => (quarter < 0 ? NUM : percentile(ordered, Math.trunc(quarter) / 4));

/** @param {number[]} numbers */
function mode(numbers) {
  /** @type {Map<number, number>} */
  const counts = new Map();
  numbers.forEach((each) => counts.set(each, (counts.get(each) ?? 0) + 1));
  const most = maximum([...counts.values()]);
  return most > 1 ? numbers.find((each) => counts.get(each) === most) : NA;
}

/** @type {Record<string, (numbers: number[]) => Scalar | undefined>} */
const OF_NUMBERS = {
  AVERAGE: average,
  MAX: maximum,
  MIN: minimum,
  PRODUCT: product,
  "STDEV.S": (numbers) => Math.sqrt(variance(numbers, 1)),
  "STDEV.P": (numbers) => Math.sqrt(variance(numbers, 0)),
  SUM: sum,
  "VAR.S": (numbers) => variance(numbers, 1),
  "VAR.P": (numbers) => variance(numbers, 0),
  MEDIAN: (numbers) => percentile(sorted(numbers), 0.5),
  "MODE.SNGL": mode,
  SUMSQ: (numbers) => sum(numbers.map((each) => each * each)),
};
/** @type {Record<string, (ordered: Float64Array, place: number) => Scalar>} */
const OF_NUMBERS_AND_PLACE = {
  LARGE: largest,
  SMALL: smallest,
  "PERCENTILE.INC": percentile,
  "QUARTILE.INC": quartile,
  "PERCENTILE.EXC": exclusivePercentile,
  "QUARTILE.EXC": (ordered, quarter) => exclusivePercentile(ordered, Math.trunc(quarter) / 4),
};
const OLD_NAMES = { STDEV: "STDEV.S", STDEVP: "STDEV.P", VAR: "VAR.S", VARP: "VAR.P", MODE: "MODE.SNGL", PERCENTILE: "PERCENTILE.INC", QUARTILE: "QUARTILE.INC" };

/** @param {string} name */
export const takesPlace = (name) => name in OF_NUMBERS_AND_PLACE;

/**
 * Apply the aggregate function `name` to a list of values, as if they were a range. `further` is the second argument of LARGE and the
 * like.
 * @param {string} name @param {Scalar[]} values @param {number} further
 */
export function aggregate(name, values, further = 0) {
  tick(values.length);
  const numbers = values.filter((each) => typeof each === "number");
  if (name.startsWith("COUNT")) {
    return (name === "COUNT" ? numbers : values).length;
  }
  const error = values.find((each) => each instanceof ErrorValue);
  return error ?? (takesPlace(name) ? OF_NUMBERS_AND_PLACE[name](sorted(numbers), further) : OF_NUMBERS[name](numbers));
}

/**
 * Return the numbers of a range or array in ascending order. Errors are skipped.
 * @param {Matrix} matrix
 */
function rankedNumbers(matrix) {
  /** @type {number[]} */
  const numbers = [];
  matrix.each((value, times) => {
    if (typeof value === "number") {
      pushRepeated(numbers, value, times);
    }
  });
  return sorted(numbers);
}

/**
 * Define a RANK function. Unlike "=", it distinguishes numbers that agree in their first 15 digits.
 * @param {(below: number, equal: number) => number} place
 */
const rank = (place) => define("number operand boolean?", function (number, operand, isAscending = false) {
  let ahead = 0;
  let equal = 0;
  for (const grid of operand instanceof Areas ? operand.areas : [this.grid(operand)]) {
    const matrix = this.matrix(grid);
    const ordered = matrix.remember(rankedNumbers, () => rankedNumbers(matrix));
    const start = firstPassing(ordered.length, (index) => ordered[index] >= number);
    const end = firstPassing(ordered.length, (index) => ordered[index] > number);
    ahead += isAscending ? start : ordered.length - end;
    equal += end - start;
  }
  return equal ? place(ahead, equal) : NA;
});

/**
 * Define a function such as AVERAGEA, which counts text in a range as 0 and TRUE as 1.
 * @param {string} name of the function for numbers
 */
const ofAllValues = (name) => define("operand | operand", function (...operands) {
  /** @type {number[]} */
  const numbers = [];
  eachValue(this, operands, (value, times, isDirect) => {
    const number = typeof value === "string" && !isDirect ? 0 : toNumber(value, this.isFrom1904);
    pushRepeated(numbers, number, times);
  });
  return OF_NUMBERS[name](numbers);
});

/** @param {string} name @param {(value: Scalar, isDirect: boolean, isFrom1904: boolean) => boolean} counts */
const counting = (name, counts) => define("operand | operand", function (...operands) {
  let count = 0;
  for (const operand of operands) {
    const totals = totalsOfRange(this, operand);
    if (totals) {
      count += Number(totals.result(name));
    } else {
      eachValue(this, [operand], (value, times, isDirect) => (count += counts(value, isDirect, this.isFrom1904) ? times : 0));
    }
  }
  return count;
});

/** @param {number} one @param {number} other @returns {number} */
const commonDivisor = (one, other) => (other ? commonDivisor(other, one % other) : one);

/** @param {(one: number, other: number) => number} combine */
const ofWholeNumbers = (combine) => define("operand | operand", function (...operands) {
  /** @param {number} number */
  const exact = (number) => (number >= 0 && number < 2 ** 53 ? Math.floor(number) : fail(NUM));
  /** @type {number[]} */
  const numbers = [];
  eachValue(this, operands, (value) => numbers.push(typeof value === "boolean" ? fail(VALUE) : exact(toNumber(value, this.isFrom1904))));
  if (!numbers.length && operands.some((each) => this.values(each) instanceof Matrix)) {
    return 0;
  }
  // Excel can count an empty first cell as 0, which changes a common multiple.
  this.formula.isUncertain ||= combine !== commonDivisor && this.first(operands[0]) === null;
  return numbers.length ? numbers.reduce((result, each) => exact(combine(result, each))) : VALUE;
});

/** @type {Record<string, import("./definitions.js").Definition>} */
export const AGGREGATES = {
  AVERAGEA: ofAllValues("AVERAGE"),
  MAXA: ofAllValues("MAX"),
  MINA: ofAllValues("MIN"),
  STDEVA: ofAllValues("STDEV.S"),
  STDEVPA: ofAllValues("STDEV.P"),
  VARA: ofAllValues("VAR.S"),
  VARPA: ofAllValues("VAR.P"),
  GCD: ofWholeNumbers(commonDivisor),
  LCM: ofWholeNumbers((one, other) => one && other && (one / commonDivisor(one, other)) * other),
  NPV: define("number operand | operand", function (rate, ...operands) {
    return rate === -1 ? DIV0 : sum(numbersIn(this, operands).map((each, index) => each / (1 + rate) ** (index + 1)));
  }),
  MIRR: define("grid number number", function (grid, financeRate, reinvestmentRate) {
    const flows = numbersIn(this, [grid]);
    const periods = flows.length - 1;
    const paid = sum(flows.map((each, index) => (each < 0 ? -each / (1 + financeRate) ** index : 0)));
    const earned = sum(flows.map((each, index) => (each > 0 ? each * (1 + reinvestmentRate) ** (periods - index) : 0)));
    return paid && periods ? (earned / paid) ** (1 / periods) - 1 : DIV0;
  }),
  FREQUENCY: defineArray("grid grid", function (values, limits) {
    const bounds = numbersIn(this, [limits]);
    const classes = (bounds.length ? bounds : [0]).map((bound, index) => ({ bound, index })).sort((one, other) => one.bound - other.bound);
    const counts = Array(classes.length + 1).fill(0);
    let at = 0;
    for (const number of sorted(numbersIn(this, [values]))) {
      while (at < classes.length && classes[at].bound < number) {
        at += 1;
      }
      counts[classes[at]?.index ?? at] += 1;
    }
    return new Matrix([counts], counts.length);
  }),
  ...Object.fromEntries(Object.entries(OF_NUMBERS).map(([name, calculate]) => [name, define("operand | operand", function (...operands) {
    noteSummed(this, name === "AVERAGE" ? operands : []);
    return TOTALLED.includes(name) ? totalsIn(this, operands).result(name) : derived(this, operands, calculate);
  })])),
  ...Object.fromEntries(Object.entries(OF_NUMBERS_AND_PLACE).map(([name, calculate]) => [name, define("operand number", function (operand, place) {
    return calculate(derived(this, [operand], sorted), place);
  })])),
  SUM: define("operand | operand", function (...operands) {
    noteSummed(this, operands);
    /** @type {number[]} */
    const parts = [];
    for (const operand of operands.flatMap((each) => (each instanceof Areas ? each.areas : [each]))) {
      const columns = totalsOfColumns(this, operand);
      if (columns) {
        parts.push(sum(columns.map((each) => each.result("SUM"))));
      } else if (operand instanceof Area || operand instanceof Matrix) {
        const matrix = this.matrix(operand);
        this.spend(matrix.used * matrix.width * WORK_OF_A_VALUE);
        parts.push(sumOfMatrix(matrix));
      } else {
        parts.push(...numbersIn(this, [operand]));
      }
    }
    return sum(parts);
  }),
  "MODE.SNGL": define("operand | operand", function (...operands) {
    // Unlike the other functions for lists, it does not convert a text that is given directly.
    return operands.some((each) => typeof each === "string") ? VALUE : mode(numbersIn(this, operands));
  }),
  SUMPRODUCT: define("array | array", (/** @type {Matrix[]} */ ...arrays) => {
    const [{ height, width }] = arrays;
    if (arrays.some((each) => each.height !== height || each.width !== width)) {
      return VALUE;
    }
    const used = Math.max(...arrays.map((each) => each.used));
    const products = Matrix.of(height, width, (row, column) => arrays.reduce((result, each) => {
      const value = each.at(row, column);
      return value instanceof ErrorValue ? fail(value) : result * (typeof value === "number" ? value : 0);
    }, 1), used);
    return sum([...products.columns.map(sum), sum(products.rest) * (height - used)]);
  }),
  COUNT: counting("COUNT", (value, isDirect, isFrom1904) => {
    const isNumeric = typeof value === "boolean" || (typeof value === "string" && isDirect && coerceText(value, isFrom1904) !== null);
    return typeof value === "number" || (isDirect && isNumeric);
  }),
  COUNTA: counting("COUNTA", () => true),
  COUNTBLANK: define("grid", function (grid) {
    let count = grid.height * grid.width;
    const totals = totalsOfRange(this, grid, { name: "not blank", keeps: ({ sheet }, row, column) => sheet.valueAt(row, column) !== "" });
    if (totals) {
      return count - totals.filled;
    }
    this.matrix(grid).each((value, times) => (count -= value === "" ? 0 : times));
    return count;
  }),
  RANK: rank((ahead) => ahead + 1),
  "RANK.EQ": rank((ahead) => ahead + 1),
  "RANK.AVG": rank((ahead, equal) => ahead + (equal + 1) / 2),
};
for (const [old, name] of Object.entries(OLD_NAMES)) {
  AGGREGATES[old] = AGGREGATES[name];
}
