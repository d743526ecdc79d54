// Numbers, dates and formulas as people of one region type them. Univer alone would take "1.234,5" for a text.

// As in services/sheets/model.py, these stand for the short date of the reader's region.
export const SHORT_DATE = "mm-dd-yy";
export const SHORT_DATE_TIME = "m/d/yy h:mm";

const DAY_MS = 86_400_000;
const MAX_DIGITS = 15;
const TIME = /(?:^|,?\s+|T)(\d{1,4}):([0-5]\d)(?::([0-5]\d))?\s*(?:([ap])m)?$/i;
// Texts, names of sheets, arrays, and columns of tables.
const QUOTED = /("[^"]*"|'[^']*'|\{[^}]*\}|\[[^\]]*\])/;
// Brackets with the names of their functions, semicolons, and what can be numbers with a decimal comma.
const FORMULA_TOKEN = /[\p{L}\w.]{0,40}\(|[);]|(?<![\w$.])\d+,\d+/gu;

/** @typedef {{value: string | number | boolean | null, format?: string}} Typed */

/** @param {number} number */
const rounded = (number) => Number(number.toPrecision(MAX_DIGITS));
/** @param {number} number */
const twoDigits = (number) => String(number).padStart(2, "0");

/** Return what a number format shows. @param {string} format */
export function kindOf(format = "") {
  const codes = format.replace(/"[^"]*"|[\\_*].|\[(?![hms]+\])[^\]]*\]|General/gi, "");
  if (/[dy]|mmm/i.test(codes)) {
    return "date";
  }
  return /[hs]/i.test(codes) ? "time" : codes.includes("%") ? "percent" : /[0#?]/.test(codes) ? "number" : "";
}

export class Notation {
  #epochMs;
  #number;
  /** Such as "dmy". */
  #order;

  /** @param {string} region @param {boolean} isDate1904 */
  constructor(region, isDate1904 = false) {
    const latin = { numberingSystem: "latn" };
    const date = new Intl.DateTimeFormat(region, { ...latin, year: "numeric", month: "2-digit", day: "2-digit" }).formatToParts(0);
    /** @type {Record<string, string>} */
    const codes = { year: "yyyy", month: "mm", day: "dd" };
    const fields = date.flatMap(({ type }) => codes[type] ?? []);
    this.dateFormat = fields.join(date.map(({ value }) => value).join("").match(/[./-]/)?.[0] ?? "/");
    this.point = (1.5).toLocaleString(region, latin)[1];
    this.#order = fields.map(([letter]) => letter).join("");
    /** By so many days, the numbers of dates are lower than in most workbooks. */
    this.epochDays = isDate1904 ? 1462 : 0;
    this.#epochMs = Date.UTC(1899, 11, 30 + this.epochDays);
    const mark = (1e6).toLocaleString(region, latin).match(/\D/)?.[0] ?? ",";
    const group = /\s/.test(mark) ? "\\s" : /[.,]/.test(mark) ? `[${mark}]` : "['’]";
    const lakhs = (1e6).toLocaleString(region, latin).startsWith("10") ? `(?:${group}\\d\\d)*` : "";
    this.#number = new RegExp(`^(?=[.,]?\\d)(\\d*|[1-9]\\d{0,2}${lakhs}(?:${group}\\d{3})+)(?:[${this.point}](\\d+))?(e[+-]?\\d+)?$`, "i");
  }

  /** Return what a text means in a cell with this format. @param {string} text @param {string} format @returns {Typed} */
  parse(text, format = "") {
    if (format === "@" || !text) {
      return { value: text || null };
    }
    if (text.startsWith("'")) {
      return { value: text.slice(1) };
    }
    const plain = text.replace(/[！-～]/g, (wide) => wide.normalize("NFKC")).trim().replace(/^−/, "-");
    if (/^(true|false)$/i.test(plain)) {
      return { value: plain.toLowerCase() === "true" };
    }
    const typed = this.#parseNumber(plain) ?? this.#parseMoment(plain) ?? { value: text };
    return typed.format && kindOf(typed.format) !== kindOf(format) ? typed : { value: typed.value };
  }

  /** @param {string} text @returns {Typed | null} */
  #parseNumber(text) {
    const [, sign, before = "", digits = "", after = ""] = text.match(/^([+-]?)(\p{Sc}\s?)?(.{1,60}?)(\s?[%\p{Sc}])?$/u) ?? [];
    const [, whole, fraction = "", exponent = ""] = digits.match(this.#number) ?? [];
    const integer = whole?.replace(/\D/g, "");
    const value = Number(`${sign}0${integer}.${fraction}${exponent}`);
    // Postcodes and account numbers would lose digits.
    if (!Number.isFinite(value) || (!fraction && /^0\d/.test(integer)) || integer.length > MAX_DIGITS) {
      return null;
    }
    const decimals = fraction ? ".00" : "";
    if (after.endsWith("%")) {
      return { value: rounded(value / 100), format: `0${decimals}%` };
    }
    const grouped = whole === integer ? "" : `#,##0${fraction && `.${"0".repeat(Math.min(fraction.length, MAX_DIGITS))}`}`;
    return { value, format: before || after ? `${before && `"${before}"`}#,##0${decimals}${after && `"${after}"`}` : grouped };
  }

  /** @param {string} text @returns {Typed | null} */
  #parseMoment(text) {
    const time = text.length < 40 ? text.match(TIME) : null;
    const [, hour = 0, minute = 0, second = 0, half = ""] = time ?? [];
    const hours = half ? (Number(hour) % 12) + (/p/i.test(half) ? 12 : 0) : Number(hour);
    const ms = ((hours * 60 + Number(minute)) * 60 + Number(second)) * 1000;
    if (time?.index === 0) {
      return { value: ms / DAY_MS, format: `${hours > 23 ? "[h]" : "h"}:mm${second ? ":ss" : ""}${half && " AM/PM"}` };
    }
    const [, first, mark, middle, last] = text.slice(0, time?.index).match(/^(\d{1,4})([./年-]) ?(\d\d?)(?:\2|月) ?(\d{1,4})[.日]?$/) ?? [];
    if (!first) {
      return null;
    }
    const order = first.length === 4 ? "ymd" : this.#order;
    const [year, month, day] = [..."ymd"].map((field) => [first, middle, last][order.indexOf(field)]);
    const isShort = year.length === 2 && this.dateFormat.includes(mark);
    const fullYear = Number(year) + (isShort ? (Number(year) < 50 ? 2000 : 1900) : 0);
    const date = new Date(Date.UTC(fullYear, Number(month) - 1, Number(day)));
    const value = (date.getTime() + ms - this.#epochMs) / DAY_MS;
    // Programs disagree about the days before March 1900.
    const exists = date.getUTCFullYear() === fullYear && date.getUTCMonth() === Number(month) - 1 && value >= (fullYear > 1900 ? 0 : 61);
    return exists ? { value, format: time ? SHORT_DATE_TIME : SHORT_DATE } : null;
  }

  /** @param {number} number */
  numberText(number) {
    const exact = rounded(number);
    return (Math.abs(exact) < 10 ** MAX_DIGITS ? String(exact) : exact.toExponential()).toUpperCase().replace(".", this.point);
  }

  /** Return the text that `parse` turns into a value. @param {string | number | boolean} value @param {string} format */
  toText(value, format = "") {
    if (typeof value === "string") {
      return value && format !== "@" && (value.startsWith("=") || this.parse(value).value !== value) ? `'${value}` : value;
    }
    if (typeof value === "boolean") {
      return String(value).toUpperCase();
    }
    const kind = kindOf(format);
    const seconds = Math.round(value * 86_400);
    const clock = (/** @type {number} */ s) => `${Math.floor(s / 3600)}:${twoDigits(Math.floor(s / 60) % 60)}:${twoDigits(s % 60)}`;
    if (kind === "time" && value >= 0 && value < 400) {
      return clock(seconds);
    }
    if (["date", "time"].includes(kind) && value > 60 && value < 2_957_000) {
      const [year, month, day] = new Date(this.#epochMs + seconds * 1000).toISOString().split(/[-T]/);
      const date = this.dateFormat.replace("yyyy", year).replace("mm", month).replace("dd", day);
      return seconds % 86_400 ? `${date} ${clock(seconds % 86_400)}` : date;
    }
    return kind === "percent" ? `${this.numberText(value * 100)}%` : this.numberText(value);
  }

  /**
   * Return a formula in the notation of files. It may have ";" between arguments, and then decimal commas. So may the only argument
   * of a translated function, as in SUMME(A1*0,19).
   *
   * @param {string} text @param {(call: string) => unknown} isTranslated gets a name with its bracket
   */
  formula(text, isTranslated = () => false) {
    const pieces = text.split(QUOTED);
    const hasSemicolons = pieces.some((piece, index) => index % 2 === 0 && piece.includes(";"));
    const hasOtherCommas = pieces.some((piece, index) => index % 2 === 0 && piece.replace(FORMULA_TOKEN, "").includes(","));
    /** For each open bracket, whether commas can separate arguments in it. @type {boolean[]} */
    const brackets = [];
    /** @param {string} token */
    const replace = (token) => {
      if (token.endsWith("(")) {
        brackets.push(token.length > 1 && (hasOtherCommas || !isTranslated(token)));
      } else if (token === ")") {
        brackets.pop();
      } else if (token === ";") {
        return ",";
      } else if (this.point === "," && (hasSemicolons || !brackets.at(-1))) {
        return token.replace(",", ".");
      }
      return token;
    };
    return pieces.map((piece, index) => (index % 2 ? piece : piece.replace(FORMULA_TOKEN, replace))).join("");
  }
}

/** Return the cells of a text with tabs, as spreadsheets put it on the clipboard. @param {string} text */
export function splitCells(text) {
  /** @type {string[][]} */
  const rows = [[]];
  const lines = text.replace(/\r\n?/g, "\n").replace(/\n?$/, "\n");
  for (const [whole, quoted = "", end] of lines.matchAll(/(?:"([^"]*(?:""[^"]*)*)"|[^\t\n]*)([\t\n])/g)) {
    rows[rows.length - 1].push(/[\t\n"]/.test(quoted) ? quoted.replaceAll('""', '"') : whole.slice(0, -1));
    if (end === "\n") {
      rows.push([]);
    }
  }
  return rows.slice(0, -1);
}
