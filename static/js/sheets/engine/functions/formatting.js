// TEXT and DOLLAR, the spreadsheet functions that apply number formats.

import { tick } from "../budget.js";
import { DAYS_BEFORE_1904, LAST_DAY } from "../days.js";
import { codesOf, formatDate, formatNumber } from "../number-formats.js";
import { isRegionalFormat } from "../regions.js";
import { Unsupported, VALUE, coerceText, guesses, toText } from "../values.js";
import { define } from "./definitions.js";
import { round } from "./numbers.js";

// Formats that Univer may read differently from Excel: several percent signs in one of several sections, or a duration's unit used twice.
const DOUBTFUL_FORMAT = /^(?=.*;).*%[^;]*%|\[([hms])\1*\][^;]*\1/i;
// A format with a condition and one more section. Spreadsheet apps disagree on whether the second section shows a minus sign.
const CONDITION_AND_REST = /^[^;]*\[>[^;]*;[^;<>=]*$/;
const FRACTION = /[#?0][^;\w]*\/[^;\w]*[#?\d]/;
const USUAL_FRACTION = /^[-$]?([#0,]+ )?(\?+|#+|0+)\/([?#]+|0|[1-9]\d*) ?'?$/;
// Excel allows 255 characters. Univer's time grows faster than the length, and nothing can interrupt it.
const MAX_FORMAT_LENGTH = 1000;

/** @param {string} codes */
function isDoubtful(codes) {
  const hasRareFraction = codes.split(";").some((each) => FRACTION.test(each) && !USUAL_FRACTION.test(each));
  return hasRareFraction || DOUBTFUL_FORMAT.test(codes);
}

/** @this {import("../evaluation.js").Evaluation} @param {string | number | boolean | null} value @param {string} format */
function formatted(value, format) {
  const given = typeof value === "string" ? coerceText(value, this.isFrom1904) : value;
  const isText = typeof given === "boolean" || (typeof value === "string" && given === null);
  if (!format) {
    return isText ? toText(value) : "";
  }
  tick(20 * format.length);
  const { numfmt } = this.book.functions.library("core");
  if (format.length > MAX_FORMAT_LENGTH || !numfmt.isValidFormat(format)) {
    throw new Unsupported("function");
  }
  if (isText) {
    return numfmt.format(format, toText(value));
  }
  const number = Number(given);
  const codes = codesOf(format);
  const isDate = numfmt.isDateFormat(format);
  const hasDecimalPoint = /general|@/i.test(codes) && !Number.isInteger(number);
  if (isRegionalFormat(codes, isDate) || hasDecimalPoint || isDoubtful(codes) || (number < 0 && CONDITION_AND_REST.test(codes))) {
    guesses.count += 1;
  }
  if (!isDate) {
    return formatNumber(numfmt, format, number);
  }
  const isDuration = /\[(h+|m+|s+)\]/i.test(format);
  if (isDuration && this.isFrom1904) {
    return (number < 0 ? "-" : "") + formatDate(numfmt, format, Math.abs(number));
  }
  const serial = number + (this.isFrom1904 ? DAYS_BEFORE_1904 : 0);
  return number < 0 || serial >= LAST_DAY + 1 ? VALUE : formatDate(numfmt, format, serial);
}

export const FORMATTING = {
  TEXT: define("value text", formatted),
  DOLLAR: define("number integer!", function (number, places = 2) {
    const digits = `$#,##0${places > 0 ? "." : ""}${"0".repeat(Math.max(0, Math.min(places, 127)))}`;
    return places > 127 ? VALUE : formatted.call(this, round(number, places), `${digits};(${digits})`);
  }),
};
