// The arithmetic, comparison and concatenation operators of formulas, for scalar values.

import { DIV0, ErrorValue, NUM, compare, concatenate, fail, toNumber, withoutNoise } from "./values.js";

/** @typedef {import("./values.js").Scalar} Scalar */
/** @typedef {(one: Scalar, other: Scalar, isFrom1904: boolean) => Scalar} Operator */

/** @param {number} base @param {number} exponent */
export function power(base, exponent) {
  if (base === 0 && exponent <= 0) {
    return exponent ? DIV0 : NUM;
  }
  const isOddRoot = base < 0 && Math.abs(exponent) < 1 && Math.abs(1 / exponent) % 2 === 1;
  return isOddRoot ? -((-base) ** exponent) : base ** exponent;
}

/** @param {(one: number, other: number) => Scalar} calculate @returns {Operator} */
const arithmetic = (calculate) => (one, other, isFrom1904) => calculate(toNumber(one, isFrom1904), toNumber(other, isFrom1904));

/** @type {Record<string, (order: number) => boolean>} */
export const COMPARISONS = {
  "=": (order) => order === 0,
  "<>": (order) => order !== 0,
  "<": (order) => order < 0,
  ">": (order) => order > 0,
  "<=": (order) => order <= 0,
  ">=": (order) => order >= 0,
};

/** @param {Scalar} value */
const plain = (value) => (value instanceof ErrorValue ? fail(value) : value);

/** @type {Record<string, Operator>} */
export const BINARY = {
  "+": arithmetic((one, other) => withoutNoise(one + other, one)),
  "-": arithmetic((one, other) => withoutNoise(one - other, one)),
  "*": arithmetic((one, other) => one * other),
  "/": arithmetic((one, other) => (other ? one / other : DIV0)),
  "^": arithmetic(power),
  "&": concatenate,
  ...Object.fromEntries(Object.entries(COMPARISONS).map(([sign, holds]) => [
    sign,
    (/** @type {Scalar} */ one, /** @type {Scalar} */ other) => holds(compare(plain(one), plain(other))),
  ])),
};

/** @type {Record<string, Operator>} */
export const UNARY = {
  "-": arithmetic((number) => -number),
  "%": arithmetic((number) => number / 100),
};
