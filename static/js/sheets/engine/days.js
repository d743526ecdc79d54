// Converts between dates and spreadsheet serial numbers (ECMA-376 part 1, 18.17.4).
// `isFrom1904` selects the 1904 date system. The 1900 system includes 29 February 1900, a day that did not exist.

const DAY_MS = 86_400_000;
const START_MS = Date.UTC(1899, 11, 30);
const LEAP_DAY_OF_1900 = 60;
export const DAYS_BEFORE_1904 = 1462;
/** The serial number of 31 December 9999, the last valid date. */
export const LAST_DAY = 2_958_465;

// The patterns would take quadratic time in a long run of spaces.
const MAX_DATE_LENGTH = 255;
const MONTHS = "january february march april may june july august september october november december".split(" ");
const TIME = /(?:^|[ T]+)(\d{1,4})(?::(\d{1,2}|$)(?::(\d{1,2}(?:\.\d+)?))?(?: ?([ap])m?)?| ([ap])m?)$/i;
const DATES = [
  /^(?<year>\d{4})[-/](?<month>\d{1,2})[-/](?<day>\d{1,2})$/,
  /^(?<first>\d{1,2})[-/](?<second>\d{1,2})[-/](?<year>\d{4}|\d\d)$/,
  /^(?<day>\d{1,2})\.(?<month>\d{1,2})\.(?<year>\d{4})$/,
  /^(?<day>\d{1,2})[-/ ]?(?<name>[a-z]{3,9})[-/ ,]*(?<year>\d{4}|\d\d)$/i,
  /^(?<name>[a-z]{3,9})[-/ ](?:(?<day>\d{1,2})(?:, ?|[-/ ]))?(?<year>\d{4})$/i,
  /^(?<year>\d{4})[-/ ](?<name>[a-z]{3,9})[-/ ](?<day>\d{1,2})$/i,
];

/**
 * Return the serial number of a date. An out-of-range month or day rolls over.
 * @param {number} year @param {number} month from 1 @param {number} day @param {boolean} isFrom1904
 */
export function serialOf(year, month, day, isFrom1904) {
  const first = (Date.UTC(year, month - 1, 1) - START_MS) / DAY_MS;
  if (isFrom1904) {
    return first + day - 1 - DAYS_BEFORE_1904;
  }
  return (first <= LEAP_DAY_OF_1900 ? first - 1 : first) + day - 1;
}

/**
 * Return the [year, month, day] of a serial number. Months count from 1.
 * @param {number} serial a whole one @param {boolean} isFrom1904 @returns {[number, number, number]}
 */
export function dayOf(serial, isFrom1904) {
  const days = isFrom1904 ? serial + DAYS_BEFORE_1904 : serial;
  if (days === 0 || days === LEAP_DAY_OF_1900) {
    return days ? [1900, 2, 29] : [1900, 1, 0];
  }
  const date = new Date(START_MS + (days < LEAP_DAY_OF_1900 ? days + 1 : days) * DAY_MS);
  return [date.getUTCFullYear(), date.getUTCMonth() + 1, date.getUTCDate()];
}

/** @param {number} year @param {number} month */
export const daysInMonth = (year, month) => serialOf(year, month + 1, 1, false) - serialOf(year, month, 1, false);

/**
 * Return the serial number of a Date in this machine's time zone, in the 1900 date system.
 * @param {Date} date
 */
export const serialOfClock = (date) => (date.getTime() - date.getTimezoneOffset() * 60_000 - START_MS) / DAY_MS;

/** @param {string} text @param {boolean} isFrom1904 */
function serialOfDate(text, isFrom1904) {
  const parts = DATES.map((form) => form.exec(text)?.groups).find(Boolean);
  if (!parts) {
    return null;
  }
  const shortYear = Number(parts.year) + (Number(parts.year) < 30 ? 2000 : 1900);
  const year = parts.year.length === 2 ? shortYear : Number(parts.year);
  let month = parts.name ? MONTHS.findIndex((each) => each.startsWith(parts.name.toLowerCase())) + 1 : Number(parts.month);
  let day = Number(parts.day ?? 1);
  if (parts.first) {
    const [first, second] = [Number(parts.first), Number(parts.second)];
    [month, day] = first > 12 ? [second, first] : [first, second]; // See `notingGuess`.
  }
  const exists = year >= (isFrom1904 ? 1904 : 1900) && month >= 1 && month <= 12 && day >= 1 && day <= daysInMonth(year, month);
  return exists ? serialOf(year, month, day, isFrom1904) : null;
}

/**
 * Return the serial number of the first day of a month such as "2026-03" or "3/2026", or null.
 * @param {string} text @param {boolean} isFrom1904
 */
export function serialOfMonth(text, isFrom1904) {
  const parts = (/^(?<year>\d{4})[-/](?<month>\d\d?)$/.exec(text) ?? /^(?<month>\d\d?)[-/](?<year>\d{4})$/.exec(text))?.groups;
  return parts ? serialOfDate(`${parts.year}-${parts.month}-1`, isFrom1904) : null;
}

/**
 * Return the serial number of a date without a year, such as "5-Jul", in the current year, or null.
 * @param {string} text @param {number} now counted from 1900 @param {boolean} isFrom1904
 */
export function serialInThisYear(text, now, isFrom1904) {
  const separator = /\d/.test(text) && /^\w{1,9}([-/ ])\w{1,9}$/.exec(text)?.[1];
  if (!separator) {
    return null;
  }
  const [year] = dayOf(Math.floor(now), false);
  return serialOfDate(`${text}${separator}${year}`, isFrom1904);
}

/**
 * Parse a date, a time or both, and return the serial number, or null.
 * @param {string} text @param {boolean} isFrom1904
 */
export function serialOfText(text, isFrom1904) {
  if (text.length > MAX_DATE_LENGTH) {
    return null;
  }
  const time = TIME.exec(text);
  if (!time) {
    return /\d/.test(text) ? serialOfDate(text, isFrom1904) : null;
  }
  const [hours, minutes, seconds] = time.slice(1, 4).map((each) => Number(each ?? 0));
  const half = (time[4] ?? time[5])?.toLowerCase();
  const day = time.index ? serialOfDate(text.slice(0, time.index), isFrom1904) : 0;
  if (day === null || minutes > 59 || seconds >= 60 || (half && hours > 12)) {
    return null;
  }
  const fromMidnight = half ? (hours % 12) + (half === "p" ? 12 : 0) : hours;
  return day + (fromMidnight * 3600 + minutes * 60 + seconds) / 86_400;
}
