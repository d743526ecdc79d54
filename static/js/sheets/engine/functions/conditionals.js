// SUMIF, COUNTIF and the other functions that aggregate the cells which meet some criteria.
//
// In SUMIFS(C:C, A:A, "paid", B:B, ">=10"), C:C is the value range, and each criteria range is followed by its criterion.
// `parseCriterion` turns a criterion into a `Condition`. `totalsWhere` then aggregates the values in the positions where all conditions hold.
//
// `isFrom1904` says whether the workbook uses Excel's 1904 date system, which changes the number that a date stands for.

import { MAX_COLUMNS, MAX_ROWS } from "../../references.js";
import { tick } from "../budget.js";
import { Area, partOf } from "../matrix.js";
import { COMPARISONS } from "../operators.js";
import { isRegionalText } from "../regions.js";
import { Skipper } from "../sequences.js";
import { Totals } from "../totals.js";
import { ErrorValue, VALUE, compare, fail, faultOf, guesses, keyOf, numberInText, notingGuess, takeBackCriterion } from "../values.js";
import { noteSummed } from "./aggregates.js";
import { columnKey, columnOf, isLong } from "./columns.js";
import { conditionalTotals } from "./conditional-totals.js";
import { define } from "./definitions.js";
import { hasWildcards, indexedPlaces, matcherFor } from "./searching.js";

/** @typedef {import("../evaluation.js").Evaluation} Evaluation */
/** @typedef {import("../matrix.js").Matrix} Matrix */
/** @typedef {import("../values.js").Scalar} Scalar */
/** @typedef {import("./conditional-totals.js").Test} Test a criteria range with its criterion and condition */
/**
 * A parsed criterion. `key` and `bound` let callers use an index instead of testing every cell.
 * @typedef {object} Condition
 * @property {(value: Scalar) => boolean} holds tests the value of a cell
 * @property {unknown} [key] set if the condition holds for exactly the values with this `equalityKey`
 * @property {"lower" | "upper"} [bound] set if the condition is a lower or upper bound on numbers
 */

const LEADING_OPERATOR = /^(<[>=]?|>=?|=)/;
const ERROR = /^#(N\/A|NAME\?|(NULL|DIV\/0|VALUE|REF|NUM|SPILL|CALC)!)$/;

/**
 * Return a key that is the same for all values that a criterion treats as equal, such as 5 and "5", or "a" and "A".
 * @param {Scalar} value @param {boolean} isFrom1904
 */
function equalityKey(value, isFrom1904) {
  if (typeof value === "string" && /\d/.test(value)) {
    return keyOf(numberInText(value, isFrom1904) ?? value);
  }
  return keyOf(value);
}

// These are constants because `indexedPlaces` caches an index under the identity of its `keyOf` function.
/** @type {import("./columns.js").Equality} */
const EQUALITY_1900 = { name: "criterion", keyOf: (value) => equalityKey(value, false) };
/** @type {import("./columns.js").Equality} */
const EQUALITY_1904 = { name: "criterion", keyOf: (value) => equalityKey(value, true) };

/** @param {boolean} isFrom1904 */
const equalityFor = (isFrom1904) => (isFrom1904 ? EQUALITY_1904 : EQUALITY_1900);

/**
 * Turn a criterion, such as 5, "paid", "a*" or ">=10", into a condition. An empty cell as the criterion means 0.
 * @param {Scalar} criterion @param {boolean} isFrom1904 @returns {Condition}
 */
export function parseCriterion(criterion, isFrom1904) {
  if (typeof criterion !== "string") {
    return equalTo(criterion ?? 0, isFrom1904);
  }
  const operator = LEADING_OPERATOR.exec(criterion)?.[0] ?? "";
  const text = criterion.slice(operator.length);
  const operand = parseOperand(takeBackCriterion(criterion) ? text : notingGuess(text), isFrom1904);
  if (criterion === "") {
    // Unlike "=", this also matches a cell that contains an empty string.
    return { holds: (value) => value === null || value === "" };
  }
  if (operator === "" || operator === "=") {
    return equalTo(operand, isFrom1904);
  }
  if (operator === "<>") {
    return notEqualTo(operand);
  }
  return typeof operand === "number" ? numericComparison(operator, operand) : nonNumericComparison(operator, operand);
}

/**
 * Parse what follows the operator of a criterion as a boolean, an error value or a number. Anything else stays a string.
 * @param {string} text @param {boolean} isFrom1904 @returns {Scalar}
 */
function parseOperand(text, isFrom1904) {
  const upperCase = text.toUpperCase();
  if (upperCase === "TRUE" || upperCase === "FALSE") {
    return upperCase === "TRUE";
  }
  if (ERROR.test(upperCase)) {
    return faultOf(upperCase);
  }
  return numberInText(text, isFrom1904) ?? text;
}

/** @param {Scalar} value */
const isRegional = (value) => typeof value === "string" && isRegionalText(value);

/** Return whether a range has a string such as "1.234". @param {Evaluation} context @param {any} range */
function hasRegionalText(context, range) {
  if (range.width === 1 && isLong(range) && context.prepare(range)) {
    const values = columnOf(range);
    const end = Math.min(range.bottom + 1, values.length);
    const skipper = context.cache.get(`regional ${columnKey(range)}`, () => new Skipper((row) => !isRegional(values[row])));
    return range.top < end && skipper.next(range.top, end) < end;
  }
  const matrix = context.matrix(range);
  return matrix.remember(isRegional, () => matrix.columns.some((values) => values.some(isRegional)));
}

/**
 * Count a guess if a condition compares a range with a number, and the region decides whether one of its strings equals that number.
 * @param {Evaluation} context @param {Area | Matrix} range @param {Condition} condition
 */
export function noteRegionalCells(context, range, { key }) {
  if (typeof key === "number" && hasRegionalText(context, range)) {
    guesses.count += 1;
  }
}

/** Return the condition for "=". Without an operand, it matches empty cells. @param {Scalar} operand @param {boolean} isFrom1904 @returns {Condition} */
function equalTo(operand, isFrom1904) {
  if (operand === "") {
    return { holds: (value) => value === null };
  }
  if (typeof operand === "string" && hasWildcards(operand)) {
    const matches = matcherFor(operand);
    return { holds: (value) => typeof value === "string" && matches(value) };
  }
  const key = keyOf(operand);
  return { holds: (value) => equalityKey(value, isFrom1904) === key, key };
}

/** Return the condition for "<>". Unlike `equalTo`, it treats the string "5" as different from 5. @param {Scalar} operand @returns {Condition} */
function notEqualTo(operand) {
  if (operand === "") {
    return { holds: (value) => value !== null };
  }
  if (typeof operand === "string" && hasWildcards(operand)) {
    const matches = matcherFor(operand);
    return { holds: (value) => typeof value !== "string" || !matches(value) };
  }
  const key = keyOf(operand);
  return { holds: (value) => keyOf(value) !== key };
}

/** Return the condition for a criterion such as ">=10", which only numbers can meet. @param {string} operator @param {number} limit @returns {Condition} */
function numericComparison(operator, limit) {
  const isLowerBound = operator.startsWith(">");
  // Numbers are equal if their first 15 digits are. Only values this close to the limit need the slower `compare`, which checks that.
  const margin = Math.abs(limit) * 1e-13;
  /** @param {Scalar} value */
  function holds(value) {
    if (typeof value !== "number") {
      return false;
    }
    if (value > limit + margin) {
      return isLowerBound;
    }
    if (value < limit - margin) {
      return !isLowerBound;
    }
    return COMPARISONS[operator](compare(value, limit));
  }
  return { holds, bound: isLowerBound ? "lower" : "upper" };
}

/**
 * Return the condition for a criterion such as "<m", which only values of the limit's type can meet. Without a limit, nothing matches.
 * @param {string} operator @param {Scalar} limit @returns {Condition}
 */
function nonNumericComparison(operator, limit) {
  /** @param {Scalar} value */
  function holds(value) {
    const isComparable = value !== null && typeof value === typeof limit && !(value instanceof ErrorValue);
    return isComparable && limit !== "" && COMPARISONS[operator](compare(value, limit));
  }
  return { holds };
}

/** @param {Area | Matrix} one @param {Area | Matrix} other */
const haveSameSize = (one, other) => one.height === other.height && one.width === other.width;

/**
 * Return the totals (sum, count, minimum and maximum) of the cells of `valueRange` whose positions meet all criteria.
 * Throws #VALUE! if the ranges differ in size.
 * @param {Evaluation} context @param {any[]} rangesAndCriteria a range, its criterion, the next range, and so on @param {Area | Matrix} valueRange
 */
function totalsWhere(context, rangesAndCriteria, valueRange) {
  const tests = [];
  for (let index = 0; index < rangesAndCriteria.length; index += 2) {
    const range = rangesAndCriteria[index];
    const criterion = rangesAndCriteria[index + 1];
    if (!haveSameSize(range, valueRange)) {
      fail(VALUE);
    }
    const condition = parseCriterion(criterion, context.isFrom1904);
    noteRegionalCells(context, range, condition);
    tests.push({ range, criterion, condition });
  }
  // `conditionalTotals` is the fast path for long columns. It returns null where it does not apply.
  return conditionalTotals(context, tests, valueRange, equalityFor(context.isFrom1904)) ?? scanTotals(context, tests, valueRange);
}

/** Calculate `totalsWhere` by testing cell after cell. @param {Evaluation} context @param {Test[]} tests @param {Area | Matrix} valueRange */
function scanTotals(context, tests, valueRange) {
  const { height, width } = valueRange;
  const filters = tests.map(({ range, condition }) => ({ matrix: context.matrix(range), ...condition }));
  const values = valueRange === tests[0].range ? filters[0].matrix : context.matrix(valueRange);
  const { positions, remainingFilters } = narrowByIndex(filters, context.isFrom1904);

  // The rows below the used ones are identical, and usually empty. Only the first of them is tested, and its matches count for the rest.
  const usedRows = Math.max(values.used, ...filters.map((each) => each.matrix.used));
  const scannedRows = Math.min(usedRows + 1, height);
  const skippedRows = height - scannedRows;

  const totals = new Totals();
  const candidateCount = positions ? positions.length : scannedRows * width;
  context.spend(candidateCount / 10);
  candidates: for (let index = 0; index < candidateCount; index++) {
    tick(1); // Throws if the formula has run out of time.
    const position = positions ? positions[index] : index;
    const column = position % width;
    const row = (position - column) / width;
    for (const { matrix, holds } of remainingFilters) {
      if (!holds(matrix.at(row, column))) {
        continue candidates;
      }
    }
    totals.add(values.at(row, column), row);
    if (row >= usedRows) {
      totals.cells += skippedRows;
    }
  }
  return totals;
}

/**
 * Find the indexed filter with the fewest matches. Return the positions of its matches, and the filters that they still have to pass.
 * A position is `row * width + column`. `positions` is null if no filter has an index.
 * @param {(Condition & {matrix: Matrix})[]} filters @param {boolean} isFrom1904
 */
function narrowByIndex(filters, isFrom1904) {
  const equality = equalityFor(isFrom1904);
  const matchesByFilter = filters.map(({ matrix, key }) => (key === undefined ? null : indexedPlaces(matrix, equality.keyOf, key)));
  /** @type {number[] | null} */
  let positions = null;
  for (const matches of matchesByFilter) {
    if (matches && (!positions || matches.length < positions.length)) {
      positions = matches;
    }
  }
  const remainingFilters = positions ? filters.filter((_, index) => matchesByFilter[index] !== positions) : filters;
  return { positions, remainingFilters };
}

/**
 * Resize the value range to the size of the criteria range: SUMIF(A1:A9, ">0", B1) sums B1:B9. Return both ranges.
 * An array cannot be resized, nor can a range grow past the edge of the sheet. Then the criteria range is cropped instead.
 * @param {Area | Matrix} criteriaRange @param {Area | Matrix} valueRange
 */
function matchSizes(criteriaRange, valueRange) {
  const { height, width } = criteriaRange;
  const canResize = valueRange instanceof Area && valueRange.top + height <= MAX_ROWS && valueRange.left + width <= MAX_COLUMNS;
  const resized = canResize ? partOf(valueRange, 0, 0, height, width) : valueRange;
  const cropped = partOf(criteriaRange, 0, 0, Math.min(height, resized.height), Math.min(width, resized.width));
  return [cropped, resized];
}

// In the signatures below, "grid" is a range or an array, "?" marks an optional argument, and the arguments after "|" repeat.
// `noteSummed` lets the sheet flag the cells of a range that contain a number stored as text.

/** Define a function with the arguments of SUMIF. @param {string} aggregate such as "SUM" */
const withOneCriterion = (aggregate) => define("grid any grid?", function (criteriaRange, criterion, valueRange = criteriaRange) {
  if (!haveSameSize(criteriaRange, valueRange)) {
    [criteriaRange, valueRange] = matchSizes(criteriaRange, valueRange);
  }
  noteSummed(this, [valueRange]);
  return totalsWhere(this, [criteriaRange, criterion], valueRange).result(aggregate);
});

/** Define a function with the arguments of SUMIFS. @param {string} aggregate such as "SUM" */
const withCriteria = (aggregate) => define("grid grid any | grid any", function (valueRange, ...rangesAndCriteria) {
  noteSummed(this, [valueRange]);
  return totalsWhere(this, rangesAndCriteria, valueRange).result(aggregate);
});

/** Count the positions that meet all criteria. @type {import("./definitions.js").Run} */
function countMatches(...rangesAndCriteria) {
  const firstRange = rangesAndCriteria[0];
  return totalsWhere(this, rangesAndCriteria, firstRange).cells;
}

export const CONDITIONALS = {
  SUMIF: withOneCriterion("SUM"),
  AVERAGEIF: withOneCriterion("AVERAGE"),
  SUMIFS: withCriteria("SUM"),
  AVERAGEIFS: withCriteria("AVERAGE"),
  MAXIFS: withCriteria("MAX"),
  MINIFS: withCriteria("MIN"),
  COUNTIF: define("grid any", countMatches),
  COUNTIFS: define("grid any | grid any", countMatches),
};
