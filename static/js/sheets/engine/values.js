// The scalar and error values of formulas, and Excel's rules for converting and comparing them.
//
// Nothing here depends on the region or on `Intl`, so every browser and the server get the same results.

import { serialInThisYear, serialOfMonth, serialOfText } from "./days.js";
import { isRegionalText } from "./regions.js";

/** @typedef {string | number | boolean | null | ErrorValue} Scalar A single cell value. `null` is an empty cell. */

/** An error value, such as #N/A. A function can return or throw it. */
export class ErrorValue {
  /** @param {string} code */
  constructor(code) {
    this.code = code;
  }
}

/** @type {Map<string, ErrorValue>} */
const faults = new Map();

/** @param {string} code @returns {ErrorValue} */
export function faultOf(code) {
  const fault = faults.get(code) ?? new ErrorValue(code);
  faults.set(code, fault);
  return fault;
}

/** Excel's error codes, in the order in which ERROR.TYPE numbers them. */
export const ERROR_CODES = ["#NULL!", "#DIV/0!", "#VALUE!", "#REF!", "#NAME?", "#NUM!", "#N/A", "#GETTING_DATA", "#SPILL!", "", "", "", "", "#CALC!"];
export const DIV0 = faultOf("#DIV/0!");
export const VALUE = faultOf("#VALUE!");
export const REF = faultOf("#REF!");
export const NAME = faultOf("#NAME?");
export const NUM = faultOf("#NUM!");
export const NA = faultOf("#N/A");
export const NULL = faultOf("#NULL!");
export const SPILL = faultOf("#SPILL!");
export const CALC = faultOf("#CALC!");
/**
 * The placeholder for a valid formula that cannot be calculated and has no stored value. It propagates like an error, but is not shown or
 * saved as one.
 */
export const NOT_CALCULATED = faultOf("#UNKNOWN!");

/** Thrown if the engine cannot calculate a formula. The formula then keeps its stored value, and the grid marks its cell. */
export class Unsupported {
  /** @param {"syntax" | "function" | "arguments" | "link" | "size" | "time" | "circle"} reason */
  constructor(reason) {
    this.reason = reason;
  }
}

/**
 * Convert any exception to an `Unsupported`. A TypeError, from a bug in a function, gives the reason "function"; running out of stack or
 * memory gives "size".
 * @param {unknown} thrown
 */
export function asUnsupported(thrown) {
  if (thrown instanceof Unsupported) {
    return thrown;
  }
  return new Unsupported(thrown instanceof TypeError ? "function" : "size");
}

export const MAX_TEXT_LENGTH = 32_767;
// Numbers whose relative difference is below this are equal to 15 digits.
const NOISE = 2 ** -48;
const NUMERAL = /^(\()?([-+])?\s*(?:[$€£¥]\s*)?([-+])?(\d+(?:,\d{3})*(?:\.\d*)?|\.\d+)(e[-+]?\d+)?\s*(%|€)?(\))?$/i;
const CRITERION_OPERATOR = /^(<[>=]?|>=?|=)$/;
const ACCENTS = /[\u0300-\u036f]/g;
/**
 * ASCII spellings, for sorting, of the letters that Unicode does not decompose into a base letter and an accent.
 * @type {Record<string, string>}
 */
const SPELLINGS = { ß: "ss", æ: "ae", œ: "oe", ø: "o", ł: "l", đ: "d", ı: "i" };
const NOT_PLAIN = /[^a-z0-9 ]/;

/** @param {ErrorValue} fault @returns {never} */
export function fail(fault) {
  throw fault;
}

/** Throw #NUM! unless the arguments of a function are in its domain. @param {boolean} areAllowed */
export function demand(areAllowed) {
  if (!areAllowed) {
    throw NUM;
  }
}

/**
 * Round a number to Excel's 15 significant digits. Integers are unchanged.
 * @param {number} number
 */
export const tidy = (number) => (Number.isInteger(number) ? number : Number(number.toPrecision(15)));

/**
 * Return `sum`, or 0 if it is only a rounding error, as in 0.1 + 0.2 - 0.3.
 * @param {number} sum @param {number} largest of its terms
 */
export const withoutNoise = (sum, largest) => (Math.abs(sum) < Math.abs(largest) * NOISE && !Number.isInteger(sum) ? 0 : sum);

/**
 * Parse a string as a number in US notation, or as a date or time. Return the number, or null.
 * @param {string} text @param {boolean} isFrom1904
 */
export function numberInText(text, isFrom1904) {
  const trimmed = text.trim();
  const [, opening, sign, innerSign, digits, exponent = "", unit, closing] = NUMERAL.exec(trimmed) ?? [];
  if (digits === undefined) {
    return serialOfText(text.trimEnd(), isFrom1904);
  }
  const signs = [opening, sign, innerSign].filter(Boolean);
  if (signs.length > 1 || Boolean(opening) !== Boolean(closing)) {
    return null;
  }
  const size = Number(digits.replaceAll(",", "") + exponent) / (unit === "%" ? 100 : 1);
  if (!Number.isFinite(size)) {
    return null;
  }
  return signs.length && signs[0] !== "+" ? -size : size;
}

/**
 * Counts the guesses that the engine makes where Excel's behaviour is unknown or regional. A formula that increases the count is marked
 * uncertain.
 *
 * `decimalPoints` counts the numbers that have become strings with a point. That marks a cell's formula too, but does not stop a rule.
 * `criteria` has those of the current formula's strings that `">"&1.5` has made, each with its share of that count.
 */
export const guesses = { count: 0, decimalPoints: 0, criteria: /** @type {Map<string, number> | null} */ (null) };
/** The current calculation's time, used to complete dates without a year. A formula that increases `reads` is marked volatile. */
export const clock = { now: 0, reads: 0 };

/**
 * Return `text` unchanged, and count a guess if Excel reads it by the user's region, like 1.234 or 2/3/2026. We use US conventions.
 * @param {string} text
 */
export function notingGuess(text) {
  if (isRegionalText(text)) {
    guesses.count += 1;
  }
  return text;
}

/** Return the serial number of a date without a day or without a year, or null. @param {string} text @param {boolean} isFrom1904 */
export function guessDate(text, isFrom1904) {
  const inThisYear = serialInThisYear(text.trim(), clock.now, isFrom1904);
  const serial = inThisYear ?? serialOfMonth(text.trim(), isFrom1904);
  if (inThisYear !== null) {
    clock.reads += 1;
  }
  if (serial !== null) {
    guesses.count += 1;
  }
  return serial;
}

/**
 * Convert a string to a number where one is expected, or return null. Unlike `numberInText`, it accepts partial dates and counts its
 * guesses.
 * @param {string} text @param {boolean} isFrom1904
 */
export const coerceText = (text, isFrom1904) => numberInText(notingGuess(text), isFrom1904) ?? guessDate(text, isFrom1904);

/** @param {Scalar} value @param {boolean} isFrom1904 @returns {number} */
export function toNumber(value, isFrom1904) {
  if (typeof value === "number") {
    return value;
  }
  if (typeof value === "string") {
    return coerceText(value, isFrom1904) ?? fail(VALUE);
  }
  return value instanceof ErrorValue ? fail(value) : Number(value);
}

/** @param {number} number */
function numberText(number) {
  const [digits, power] = number.toExponential(14).split("e");
  const short = digits.replace(/\.?0+$/, "");
  const exponent = Number(power);
  const decimals = Math.max(0, (short.split(".")[1] ?? "").length - exponent);
  if (exponent < 20 && decimals <= 18) {
    return exponent > -7 ? String(Number(`${digits}e${power}`)) : number.toFixed(decimals);
  }
  return `${short}E${exponent < 0 ? "-" : "+"}${String(Math.abs(exponent)).padStart(2, "0")}`;
}

/** Convert a value to a string, and count the decimal point of a number. @param {Scalar} value @returns {string} */
export function toText(value) {
  const text = toUsText(value);
  if (typeof value === "number" && text.includes(".")) {
    guesses.decimalPoints += 1;
  }
  return text;
}

/** Join two values as "&" does. @param {Scalar} one @param {Scalar} other */
export function concatenate(one, other) {
  const counted = guesses.decimalPoints;
  const text = toText(one) + toText(other);
  if (guesses.decimalPoints > counted && typeof one === "string" && CRITERION_OPERATOR.test(one)) {
    guesses.criteria ??= new Map();
    guesses.criteria.set(text, (guesses.criteria.get(text) ?? 0) + 1);
  }
  return text;
}

/**
 * Return whether the current formula has made a criterion from a number, and take back its count. Every region reads its own separator.
 * @param {string} criterion
 */
export function takeBackCriterion(criterion) {
  const count = guesses.criteria?.get(criterion);
  if (count) {
    guesses.decimalPoints -= count;
    guesses.criteria?.set(criterion, 0);
  }
  return count !== undefined;
}

/** Like `toText`, for a use to which the decimal separator makes no difference. @param {Scalar} value @returns {string} */
export function toUsText(value) {
  switch (typeof value) {
    case "string":
      return value;
    case "number":
      return Number.isInteger(value) && Math.abs(value) < 1e15 ? String(value) : numberText(value);
    case "boolean":
      return value ? "TRUE" : "FALSE";
    default:
      return value ? fail(value) : "";
  }
}

/** @param {Scalar} value @returns {boolean} */
export function toBoolean(value) {
  if (typeof value === "string") {
    const word = value.toUpperCase();
    return word === "TRUE" || (word !== "FALSE" && fail(VALUE));
  }
  return value instanceof ErrorValue ? fail(value) : Boolean(value);
}

/**
 * Return a sort key for a lowercase string that follows Excel's order: punctuation, digits, then letters without their accents.
 * @param {string} lower
 */
function sortingKey(lower) {
  const letters = lower.normalize("NFD").replace(ACCENTS, "").replace(/[ßæœøłđı]/g, (each) => SPELLINGS[each]).replace(/[-']/g, "");
  return letters.replace(/[ -/:-@[-`{-~]/g, (sign) => `\u0001${sign}`);
}

/** @param {string} one @param {string} other */
function compareTexts(one, other) {
  const first = one.toLowerCase();
  const second = other.toLowerCase();
  if (first === second) {
    return 0;
  }
  if (NOT_PLAIN.test(first) || NOT_PLAIN.test(second)) {
    const [firstKey, secondKey] = [sortingKey(first), sortingKey(second)];
    if (firstKey !== secondKey) {
      return firstKey < secondKey ? -1 : 1;
    }
  }
  return first < second ? -1 : 1;
}

/** @param {number} one @param {number} other */
function compareNumbers(one, other) {
  const isNear = Math.abs(one - other) <= Math.abs(one) * 1e-14;
  return one === other || (isNear && tidy(one) === tidy(other)) ? 0 : Math.sign(one - other);
}

/** @type {Record<string, number>} */
const RANKS = { number: 0, string: 1, boolean: 2, object: 3 };
/** @type {Record<string, Scalar>} */
const EMPTY_AS = { number: 0, string: "", boolean: false, object: 0 };

/**
 * Compare two values as Excel does, and return -1, 0 or 1. Numbers sort before strings, booleans and errors. Case is ignored.
 * @param {Scalar} one @param {Scalar} other @returns {number}
 */
export function compare(one, other) {
  const first = one ?? EMPTY_AS[typeof other];
  const second = other ?? EMPTY_AS[typeof one];
  if (typeof first === "number" && typeof second === "number") {
    return compareNumbers(first, second);
  }
  if (typeof first === "string" && typeof second === "string") {
    return compareTexts(first, second);
  }
  const byKind = Math.sign(RANKS[typeof first] - RANKS[typeof second]);
  return byKind || (typeof first === "boolean" ? Number(first) - Number(second) : 0);
}

/**
 * Return a `Map` key that is the same for equal values: strings are lowercased, and numbers rounded to 15 digits.
 * @param {Scalar} value
 */
export function keyOf(value) {
  if (typeof value === "string") {
    return value.toLowerCase();
  }
  return typeof value === "number" ? tidy(value) : value;
}

/**
 * Return a value that is valid in a cell: a non-finite number becomes #NUM!, -0 becomes 0, and an overlong string becomes #VALUE!.
 * @param {Scalar} value @returns {Scalar}
 */
export function checked(value) {
  if (typeof value === "number") {
    return Number.isFinite(value) ? value || 0 : NUM;
  }
  return typeof value === "string" && value.length > MAX_TEXT_LENGTH ? VALUE : value;
}
