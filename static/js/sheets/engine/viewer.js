// Formats the cells that the file viewer shows. services/previews/office_numbers.py runs it in QuickJS.

import { DAYS_BEFORE_1904 } from "./days.js";
import { formatDate, formatNumber } from "./number-formats.js";
import { library } from "./packages.js";

const { numfmt } = library("core");
let localeCount = 0;

/**
 * Define a locale, and return its name.
 * @param {string} json its separators and names, as numfmt takes them
 */
export function addLocale(json) {
  const name = `reader${++localeCount}`;
  numfmt.addLocale(JSON.parse(json), name);
  return name;
}

/**
 * Return a function that gives the text of a cell. It throws if the format is invalid, or does not fit the value.
 * @param {string} format @param {string} locale @param {boolean} isFrom1904
 * @returns {(value: number | string) => string}
 */
export function cellFormatter(format, locale, isFrom1904) {
  const options = { locale, dateErrorThrows: true, dateSpanLarge: true };
  const isDate = numfmt.isDateFormat(format);
  const { year, month, day } = numfmt.getFormatDateInfo(format);
  const shift = isFrom1904 && (year || month || day) ? DAYS_BEFORE_1904 : 0;
  return (value) => {
    if (typeof value === "string") {
      return numfmt.format(format, value, options);
    }
    if (!isDate) {
      return formatNumber(numfmt, format, value, options);
    }
    if (value < 0 && !year && !day) {
      // numfmt would count the minutes of a negative time from the hour before.
      return `-${formatDate(numfmt, format, -value, options)}`;
    }
    return formatDate(numfmt, format, value + shift, options);
  };
}
