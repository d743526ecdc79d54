// Spreadsheet functions that are delegated to the Univer library. They all take only scalar arguments, because Univer's code cannot be
// interrupted.

import { tick } from "../budget.js";
import { isRegionalText } from "../regions.js";
import { DIV0, ErrorValue, NUM, checked, faultOf, toBoolean, toNumber, toText } from "../values.js";
import { define } from "./definitions.js";

/** @typedef {import("../values.js").Scalar} Scalar */

/** @param {string} text */
const words = (text) => text.trim().split(/\s+/);

// The functions whose arguments are all numbers.
const FOR_NUMBERS = words(`
  ACOSH ACOT ACOTH ASINH ATANH BAHTTEXT BASE BESSELK BESSELY BIN2DEC BIN2HEX BIN2OCT BITLSHIFT BITRSHIFT COSH COT COTH CSC CSCH DEC2BIN DEC2HEX
  DEC2OCT DELTA DOLLARFR EFFECT EPOCHTODATE ERF ERF.PRECISE ERFC ERFC.PRECISE EXPON.DIST EXPONDIST FISHER FISHERINV FIXED FV GAMMALN GAMMALN.PRECISE
  GAUSS GESTEP IPMT ISPMT NOMINAL NPER NUMBERSTRING OCT2BIN OCT2DEC OCT2HEX PDURATION PERMUTATIONA PHI PMT PPMT PV SEC SECH SINH SLN SQRTPI
  STANDARDIZE TANH WEIBULL WEIBULL.DIST`);
// The functions that also take strings or booleans.
const FOR_TEXTS = words(`
  ASC DBCS DECIMAL ENCODEURL EUROCONVERT FINDB HEX2BIN HEX2DEC HEX2OCT ISEMAIL ISURL LEFTB LENB MIDB NUMBERVALUE REPLACEB RIGHTB ROMAN TO_DATE`);
export const BORROWED_NAMES = new Set([...FOR_NUMBERS, ...FOR_TEXTS]);

// Excel lacks these, and no specification says what they accept. So their results are uncertain.
const UNSPECIFIED = ["ISEMAIL", "ISURL"];
/**
 * Conversions that Univer does not apply to the first argument, by function name.
 * @type {[RegExp, (value: Scalar) => Scalar][]}
 */
const CONVERSIONS = [
  [/^(ASC|DBCS)$/, toText],
  [/^HEX2/, (value) => value ?? 0],
  [/^NUMBERVALUE$/, (value) => (typeof value === "string" ? value.replace(/^\s*[-+]?(?=[.,]\d)/, "$&0") : value)],
  [/^ISURL$/, (value) => (typeof value === "string" ? value.replace(/\s+/g, " ") : value)], // Univer would trim it in quadratic time.
];
/** @param {Scalar} value */
const isRegional = (value) => typeof value === "string" && isRegionalText(value);
/**
 * Checks that return whether Excel's result for these arguments depends on the region.
 * @type {Record<string, (...values: any[]) => boolean>}
 */
const IS_REGIONAL = {
  EUROCONVERT: isRegional,
  FIXED: (_number, places, lacksCommas) => !(places <= 0 && lacksCommas),
  NUMBERVALUE: (text, decimal, group) => isRegional(text) && (!decimal || (!group && /[.,]/.test(text.replace(decimal, "")))),
  ROMAN: isRegional,
  TO_DATE: isRegional,
};
const WORK_OF_A_CALL = 50;
const WORK_OF_AN_ORDER = 10;

/**
 * Checks that return Excel's error value for arguments where Univer returns a number or a different error.
 * @type {Record<string, (...numbers: any[]) => ErrorValue | false>}
 */
const ERRORS = {
  BIN2HEX: (_digits, places) => places < 1 && NUM,
  BIN2OCT: (_digits, places) => places < 1 && NUM,
  FV: (rate, periods) => rate === -1 && periods < 0 && DIV0,
  PDURATION: (rate) => rate <= 0 && NUM,
  PV: (rate, periods) => rate === -1 && periods > 0 && DIV0,
};

/** @param {Scalar | undefined} value @param {any} univer */
function toObject(value, univer) {
  if (value instanceof ErrorValue) {
    return univer.ErrorValueObject.create(value.code);
  }
  tick(typeof value === "string" ? value.length : 1);
  const kind = { number: "Number", string: "String", boolean: "Boolean" }[String(typeof value)] ?? "Null";
  return univer[`${kind}ValueObject`].create(value);
}

/** @param {any} result @returns {Scalar} */
function toScalar(result) {
  const object = result.isArray() ? result.get(0, 0) : result;
  if (!object || object.isNull()) {
    return null;
  }
  return object.isError() ? faultOf(object.getValue()) : checked(object.getValue());
}

/** Convert arguments by our rules, where Univer's differ from Excel's. @param {string} name @param {any[]} values @param {boolean} isFrom1904 */
function converted(name, values, isFrom1904) {
  if (!FOR_NUMBERS.includes(name)) {
    const convert = CONVERSIONS.find(([names]) => names.test(name))?.[1];
    return convert ? [convert(values[0]), ...values.slice(1)] : values;
  }
  return values.map((each, index) => {
    const isOption = /DIST|FIXED|WEIBULL/.test(name) && index > 1 && /^(true|false)$/i.test(each);
    return each === undefined ? each : toNumber(isOption ? toBoolean(each) : each, isFrom1904);
  });
}

/** @param {string} name @param {any} univer its package engine-formula */
export function borrowed(name, univer) {
  const [Executor] = univer.ALL_IMPLEMENTED_FUNCTIONS.find((/** @type {any[]} */ [, each]) => each === name);
  const executor = new Executor(name);
  executor.setLocale("enUS");
  return define("any ".repeat(executor.minParams) + "any? ".repeat(executor.maxParams - executor.minParams), function (...given) {
    tick(WORK_OF_A_CALL);
    this.formula.isUncertain ||= UNSPECIFIED.includes(name);
    this.formula.isUncertain ||= Boolean(IS_REGIONAL[name]?.(...given));
    const values = converted(name, given, this.isFrom1904);
    if (name.startsWith("BESSEL")) {
      this.spend(WORK_OF_AN_ORDER * Math.max(0, values[1] ?? 0)); // Univer counts up to the order.
    }
    const dateSystem = this.isFrom1904 ? "date1904" : "date1900";
    const objects = values.map((each) => toObject(each, univer).withDateSystem(dateSystem));
    executor.setDateSystem(dateSystem);
    return ERRORS[name]?.(...values) || toScalar(executor.calculate(...objects));
  });
}
