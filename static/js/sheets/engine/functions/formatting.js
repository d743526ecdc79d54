// TEXT and DOLLAR, the spreadsheet functions that apply number formats. Univer does most of the work, and is corrected where it differs
// from Excel.

import { tick } from "../budget.js";
import { DAYS_BEFORE_1904, LAST_DAY } from "../days.js";
import { isRegionalFormat } from "../regions.js";
import { Unsupported, VALUE, coerceText, guesses, tidy, toText } from "../values.js";
import { define } from "./definitions.js";
import { round } from "./numbers.js";

// Formats that Univer may read differently from Excel: several percent signs in one of several sections, or a duration's unit used twice.
const DOUBTFUL_FORMAT = /^(?=.*;).*%[^;]*%|\[([hms])\1*\][^;]*\1/i;
// A format with a condition and one more section. Spreadsheet apps disagree on whether the second section shows a minus sign.
const CONDITION_AND_REST = /^[^;]*\[>[^;]*;[^;<>=]*$/;
const FRACTION = /[#?0][^;\w]*\/[^;\w]*[#?\d]/;
const USUAL_FRACTION = /^[-$]?([#0,]+ )?(\?+|#+|0+)\/([?#]+|0|[1-9]\d*) ?'?$/;
const LITERAL = /("[^"]*"|\\.)/g;
// Excel allows 255 characters. Univer's time grows faster than the length, and nothing can interrupt it.
const MAX_FORMAT_LENGTH = 1000;
const OPTIONS = { nbsp: false };

/**
 * Return a number format with each literal string replaced by a placeholder.
 * @param {string} format
 */
const codesOf = (format) => format.replace(LITERAL, "'");
/**
 * Replace a pattern in a number format, except within its literal strings.
 * @param {string} format @param {RegExp} pattern @param {string} replacement
 */
const replaceCodes = (format, pattern, replacement) => format.split(LITERAL).map((each, index) => (index % 2 ? each : each.replace(pattern, replacement))).join("");

/** @param {string} codes */
function isDoubtful(codes) {
  const hasRareFraction = codes.split(";").some((each) => FRACTION.test(each) && !USUAL_FRACTION.test(each));
  return hasRareFraction || DOUBTFUL_FORMAT.test(codes);
}

/** @param {any} numfmt @param {string} format @param {number} number */
function formatNumber(numfmt, format, number) {
  // The region of a currency does not change the separators, and a comma divides by 1,000 also before the point.
  const withoutRegion = replaceCodes(format, /(\[\$[^\]-]+)-\w+\]/g, "$1]");
  const corrected = replaceCodes(withoutRegion, /([#0])(,+)(\.[#0?]+)/g, "$1$3$2");
  const percentSigns = codesOf(format).split(";")[0].split("%").length - 1;
  return numfmt.format(corrected, tidy(number * 100 ** Math.max(0, percentSigns - 1)), OPTIONS);
}

/**
 * Format a serial number as a date. Univer writes AM or PM even for the code A/P, so that code's letters are passed through behind a
 * private-use character and chosen afterwards.
 * @param {any} numfmt @param {string} format @param {number} serial
 */
function formatDate(numfmt, format, serial) {
  const text = numfmt.format(replaceCodes(format, /(a)\/(p)/gi, '"\ue000$1$2"AM/PM'), serial, OPTIONS);
  return text.replace(/\ue000(?:(.).AM|.(.)PM|..)/g, "$1$2");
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
