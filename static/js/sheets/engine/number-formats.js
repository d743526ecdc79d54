// Applies number formats with numfmt, the library in Univer, and corrects it where it differs from Excel.

import { tidy } from "./values.js";

const LITERAL = /("[^"]*"|\\.)/g;
const DENOMINATOR = /[#?0]\/([1-9]\d*|[#?0]+)/;
const WHOLE_AND_FRACTION = /[#?0][^#?0,;]+[#?0]+\//;
const DAY_S = 86_400;

/** @type {Map<string, ReturnType<typeof analyze>>} Like numfmt's own cache, it has an entry for each format. */
const analyses = new Map();

/**
 * Return a number format with each literal string replaced by a placeholder.
 * @param {string} format
 */
export const codesOf = (format) => format.replace(LITERAL, "'");
/**
 * Replace a pattern in a number format, except within its literal strings.
 * @param {string} format @param {RegExp} pattern @param {string} replacement
 */
const replaceCodes = (format, pattern, replacement) => format.split(LITERAL).map((each, index) => (index % 2 ? each : each.replace(pattern, replacement))).join("");

/**
 * Return a format as numfmt needs it, and what the corrections depend on.
 * @param {string} format
 */
function analyze(format) {
  // The region of a currency does not change the separators, and a comma divides by 1,000 also before the point.
  const withoutRegion = replaceCodes(format, /(\[\$[^\]-]+)-\w+\]/g, "$1]");
  const [codes] = codesOf(format).split(";");
  const percentSigns = codes.split("%").length - 1;
  return {
    forNumbers: replaceCodes(withoutRegion, /([#0])(,+)(\.[#0?]+)/g, "$1$3$2"),
    // numfmt writes AM or PM even for the code A/P, so its letters pass behind a private-use character and are chosen afterwards.
    forDates: replaceCodes(format, /(a)\/(p)/gi, '"\ue000$1$2"AM/PM'),
    factor: 100 ** Math.max(0, percentSigns - 1),
    denominator: percentSigns ? "" : (codes.match(DENOMINATOR)?.[1] ?? ""),
    hasWholePart: WHOLE_AND_FRACTION.test(codes),
    secondPlaces: codes.match(/[s\]]\.(0+)/i)?.[1].length ?? 0,
  };
}

/** @param {string} format */
function analysisOf(format) {
  const analysis = analyses.get(format) ?? analyze(format);
  analyses.set(format, analysis);
  return analysis;
}

/** @param {any} numfmt @param {string} format @param {number} number @param {object} [options] of numfmt */
export function formatNumber(numfmt, format, number, options) {
  const { forNumbers, factor, denominator } = analysisOf(format);
  const scaled = tidy(number * factor);
  return denominator ? formatFraction(numfmt, format, scaled, options) : numfmt.format(forNumbers, scaled, options);
}

/**
 * Format a number as a fraction. numfmt rounds the whole part on its own, up from .95, so it writes 1 31/32 as "2 31/32".
 * @param {any} numfmt @param {string} format @param {number} number @param {object} [options]
 */
function formatFraction(numfmt, format, number, options) {
  const { forNumbers, denominator, hasWholePart } = analysisOf(format);
  const show = (/** @type {number} */ value) => numfmt.format(forNumbers, value, options);
  const whole = Math.trunc(number);
  const rest = Math.abs(number - whole);
  const fixed = Number(denominator);
  const [top, bottom] = fixed ? [Math.round(rest * fixed), fixed] : numfmt.dec2frac(rest, Infinity, denominator.length);
  if (hasWholePart && top < bottom) {
    return rest < 0.95 ? show(number) : show(whole + Math.sign(number) / 2).replace(/\d+\/\d+/, `${top}/${bottom}`);
  }
  return show(whole + (Math.sign(number) * top) / bottom);
}

/** @param {any} numfmt @param {string} format @param {number} serial @param {object} [options] of numfmt */
export function formatDate(numfmt, format, serial, options) {
  const { forDates, secondPlaces } = analysisOf(format);
  // numfmt rounds the time up to midnight, but keeps the day.
  const isMidnight = (Math.ceil(serial) - serial) * DAY_S <= 0.5 / 10 ** secondPlaces;
  const text = numfmt.format(forDates, isMidnight ? Math.ceil(serial) : serial, options);
  return forDates === format ? text : text.replace(/\ue000(?:(.).AM|.(.)PM|..)/g, "$1$2");
}
