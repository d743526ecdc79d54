// Spreadsheet functions for complex numbers, which cells hold as strings such as "3+4i".

import { tick } from "../budget.js";
import { DIV0, NUM, VALUE, demand, fail, toUsText } from "../values.js";
import { eachValue } from "./aggregates.js";
import { define } from "./definitions.js";

/** @typedef {import("../values.js").Scalar} Scalar */
/** @typedef {[number, number]} Complex The real and the imaginary part. */

const DIGITS = String.raw`(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][-+]?\d+)?`;
const NOTATION = new RegExp(`^([-+]?${DIGITS}(?=[-+]|$))?(?:([-+]?)(${DIGITS})?([ij]))?$`);

/** @param {Scalar} value @returns {{number: Complex, unit?: string}} */
function parse(value) {
  if (typeof value === "number") {
    return { number: [value, 0] };
  }
  const text = typeof value === "boolean" ? fail(VALUE) : toUsText(value);
  tick(text.length);
  const [, real = "0", sign, size = "1", unit] = NOTATION.exec(text) ?? fail(NUM);
  return { number: [Number(real), unit ? Number(sign + size) : 0], unit };
}

/**
 * Format the real or imaginary part of a number. Excel shows one more decimal here than elsewhere before it switches to an exponent.
 * @param {number} part
 */
const partText = (part) => (toUsText(part).endsWith("E-05") ? part.toFixed(19) : toUsText(part));

/** @param {Complex} number */
function format([x, y], unit = "i") {
  demand(Number.isFinite(x) && Number.isFinite(y));
  if (!y) {
    return partText(x);
  }
  const imaginary = partText(y).replace(/^(-?)1$/, "$1") + unit;
  return x ? `${partText(x)}${y > 0 ? "+" : ""}${imaginary}` : imaginary;
}

/** @type {(one: Complex, other: Complex) => Complex} */
const multiply = ([a, b], [c, d]) => [a * c - b * d, a * d + b * c];
/** @type {(one: Complex, other: Complex) => Complex} */
const divide = ([a, b], [c, d]) => [(a * c + b * d) / (c * c + d * d), (b * c - a * d) / (c * c + d * d)];
/** @type {(size: number, angle: number) => Complex} */
const polar = (size, angle) => [size * Math.cos(angle), size * Math.sin(angle)];
/** @type {(number: Complex, exponent: number) => Complex} */
const power = ([x, y], exponent) => (x || y || exponent > 0 ? polar(Math.hypot(x, y) ** exponent, Math.atan2(y, x) * exponent) : fail(NUM));
/** @type {(number: Complex, base: number) => Complex} */
const logarithm = ([x, y], base) => [Math.log(Math.hypot(x, y)) / Math.log(base), Math.atan2(y, x) / Math.log(base)];
/** @type {(number: Complex) => Complex} */
const sine = ([x, y]) => [Math.sin(x) * Math.cosh(y), Math.cos(x) * Math.sinh(y)];
/** @type {(number: Complex) => Complex} */
const cosine = ([x, y]) => [Math.cos(x) * Math.cosh(y), -Math.sin(x) * Math.sinh(y)];
/** @type {(number: Complex) => Complex} */
const swapped = ([x, y]) => [y, x];
/** A number that has overflowed has the reciprocal 0. @type {(number: Complex) => Complex} */
const reciprocal = (number) => (Math.hypot(...number) === Infinity ? [0, 0] : divide([1, 0], number));

/** @param {Complex} number @returns {Complex} */
function tangent([x, y]) {
  const divisor = Math.cos(x) ** 2 + Math.sinh(y) ** 2;
  return divisor < Infinity ? [(Math.sin(x) * Math.cos(x)) / divisor, (Math.sinh(y) * Math.cosh(y)) / divisor] : [0, Math.sign(y)];
}

/** @param {(number: Complex, further: any) => Complex} calculate @param {string} further the kind of a second argument */
const unary = (calculate, further = "") => define(`value ${further}`, (value, other) => {
  const { number, unit } = parse(value);
  return format(calculate(number, other), unit);
});

/** @param {(number: Complex) => Scalar} calculate */
const realValued = (calculate) => define("value", (value) => calculate(parse(value).number));

/** @param {Scalar[]} values @param {(one: Complex, other: Complex) => Complex} combine */
function combined(values, combine, ifMixed = NUM) {
  const parsed = values.map(parse);
  const [unit, otherUnit] = new Set(parsed.map((each) => each.unit).filter(Boolean));
  return otherUnit ? ifMixed : format(parsed.map((each) => each.number).reduce(combine), unit);
}

/** @param {(one: Complex, other: Complex) => Complex} combine */
const variadic = (combine) => define("operand | operand", function (...operands) {
  /** @type {Scalar[]} */
  const values = [];
  // An empty cell is 0, but those of a range are left out.
  eachValue(this, operands.map((each) => (this.values(each) === null ? 0 : each)), (value, count) => {
    this.spend(10 * count);
    for (let index = 0; index < count; index++) {
      values.push(value);
    }
  });
  return values.length ? combined(values, combine, VALUE) : "0";
});

export const COMPLEX = {
  COMPLEX: define("number number text!", (x, y, unit = "") => (/^[ij]?$/.test(unit) ? format([x, y], unit || "i") : VALUE)),
  IMREAL: realValued(([x]) => x),
  IMAGINARY: realValued(([, y]) => y),
  IMABS: realValued(([x, y]) => Math.hypot(x, y)),
  IMARGUMENT: realValued(([x, y]) => (x || y ? Math.atan2(y, x) : DIV0)),
  IMCONJUGATE: unary(([x, y]) => [x, -y]),
  IMSUM: variadic(([a, b], [c, d]) => [a + c, b + d]),
  IMPRODUCT: variadic(multiply),
  IMSUB: define("value value", (...values) => combined(values, ([a, b], [c, d]) => [a - c, b - d])),
  IMDIV: define("value value", (...values) => combined(values, divide)),
  IMPOWER: unary(power, "number"),
  IMSQRT: unary((number) => power(number, 0.5)),
  IMEXP: unary(([x, y]) => polar(Math.exp(x), y)),
  IMLN: unary((number) => logarithm(number, Math.E)),
  IMLOG2: unary((number) => logarithm(number, 2)),
  IMLOG10: unary((number) => logarithm(number, 10)),
  IMLOG: unary((number, base = 10) => (base > 0 ? logarithm(number, base) : fail(NUM)), "number?"),
  IMSIN: unary(sine),
  IMCOS: unary(cosine),
  IMTAN: unary(tangent),
  IMCSC: unary((number) => reciprocal(sine(number))),
  IMSEC: unary((number) => reciprocal(cosine(number))),
  IMCOT: unary((number) => reciprocal(tangent(number))),
  IMSINH: unary((number) => swapped(sine(swapped(number)))),
  IMCOSH: unary(([x, y]) => cosine([-y, x])),
  IMTANH: unary((number) => swapped(tangent(swapped(number)))),
  IMCSCH: unary((number) => reciprocal(swapped(sine(swapped(number))))),
  IMSECH: unary(([x, y]) => reciprocal(cosine([-y, x]))),
  IMCOTH: unary((number) => reciprocal(swapped(tangent(swapped(number))))),
};
