// Spreadsheet functions for strings, such as LEFT, SUBSTITUTE, TEXTJOIN and TEXTSPLIT.

import { tick } from "../budget.js";
import { Areas, checkSize } from "../matrix.js";
import { CALC, ErrorValue, MAX_TEXT_LENGTH, NA, VALUE, fail, toNumber, toText, toUsText } from "../values.js";
import { define, defineArray } from "./definitions.js";
import { padded } from "./reshaping.js";
import { hasWildcards } from "./searching.js";

/** @typedef {import("../evaluation.js").Evaluation} Evaluation */

// The characters from 128 to 159 of Windows-1252.
const WINDOWS = "€\x81‚ƒ„…†‡ˆ‰Š‹Œ\x8dŽ\x8f\x90‘’“”•–—˜™š›œ\x9džŸ";

/** @param {number} number @param {number} least */
const atLeast = (number, least) => (number < least ? fail(VALUE) : number);
/** @param {number} mode 0 or 1 */
const isOn = (mode) => (mode === 0 || mode === 1 ? mode === 1 : fail(VALUE));

/** @param {Evaluation} context @param {import("../matrix.js").Operand[]} operands @param {boolean} skipsEmpty @returns {string[]} */
function textsIn(context, operands, skipsEmpty) {
  return operands.flatMap((each) => (each instanceof Areas ? each.areas : [each])).flatMap((operand) => {
    const matrix = context.matrix(operand);
    const endsEarly = skipsEmpty && matrix.rest.every((each) => !toText(each));
    const height = endsEarly ? matrix.used : matrix.height;
    checkSize(height * matrix.width);
    const texts = Array.from({ length: height }, (_, row) => matrix.row(row).map(toText)).flat();
    return skipsEmpty ? texts.filter(Boolean) : texts;
  });
}

/** @param {string} text @param {string} part @returns {number[]} */
function placesOf(text, part) {
  tick(text.length);
  const places = [];
  for (let at = text.indexOf(part); part && at >= 0; at = text.indexOf(part, at + part.length)) {
    places.push(at);
  }
  return places;
}

/**
 * Return a string case-folded if `ignoresCase` is set. Its length never changes.
 * @param {string} text @param {boolean} ignoresCase
 */
function fold(text, ignoresCase) {
  tick(text.length);
  return ignoresCase ? text.replaceAll("İ", "i").toLowerCase().replaceAll("ς", "σ") : text;
}

/**
 * Return the index of the first match of `letters` in `text` from `start` on. Throws #VALUE! if there is none.
 * @param {(string | null)[]} letters `null` matches any @param {string} text @param {number} start
 */
function indexOfLetters(letters, text, start) {
  for (let at = start; at + letters.length <= text.length; at++) {
    const mismatch = letters.findIndex((each, index) => each !== null && each !== text[at + index]);
    if (mismatch < 0) {
      return at;
    }
    tick(mismatch + 1);
  }
  return fail(VALUE);
}

/**
 * Return the 1-based position of the first case-insensitive match of a wildcard pattern. Throws #VALUE! if there is none.
 * @param {string} pattern @param {string} original
 */
function search(pattern, original, start = 1) {
  const text = atLeast(start, 1) > original.length + 1 ? fail(VALUE) : fold(original, true);
  if (!hasWildcards(pattern)) {
    return text.indexOf(fold(pattern, true), start - 1) + 1 || fail(VALUE);
  }
  /**
   * The parts of the pattern between its `*` wildcards.
   * @type {(string | null)[][]}
   */
  const pieces = [[]];
  for (const token of fold(pattern, true).match(/~[^]|[^~]/g) ?? []) {
    if (token === "*") {
      pieces.push([]);
    } else {
      pieces[pieces.length - 1].push(token === "?" ? null : token.slice(-1));
    }
  }
  // If the other pieces do not follow the earliest match of the first one, they follow no later one.
  const first = indexOfLetters(pieces[0], text, start - 1);
  let end = first;
  for (const piece of pieces) {
    end = indexOfLetters(piece, text, end) + piece.length;
  }
  return first + 1;
}

/** @param {boolean} isBefore */
const besideDelimiter = (isBefore) => define("text operand number? integer? integer? any?", function (text, delimiters, instance, caseMode = 0, endMode = 0, otherwise = NA) {
  const ignoresCase = caseMode !== 0;
  const matchesEnd = isOn(endMode);
  const which = Math.floor(instance ?? 1);
  const parts = textsIn(this, [delimiters], false).map((each) => fold(each, ignoresCase));
  if (!which || Math.abs(which) > Math.max(text.length, 1)) {
    return VALUE;
  }
  this.spend(parts.length * text.length);
  const found = parts.flatMap((part) => placesOf(fold(text, ignoresCase), part).map((at) => [at, at + part.length])).sort((one, other) => one[0] - other[0]);
  const [nearEnd, farEnd] = which > 0 ? [0, text.length] : [text.length, 0];
  const ordered = [...(which > 0 ? found : found.reverse()), ...(matchesEnd ? [[farEnd, farEnd]] : [])];
  const place = parts.includes("") ? [nearEnd, nearEnd] : ordered[Math.abs(which) - 1];
  if (!place) {
    // If an instance is given, Excel takes a delimiter that is longer than the text for a mistake.
    const isMistake = instance !== undefined && text !== "" && parts.every((part) => part.length > text.length);
    this.formula.isUncertain ||= isMistake && otherwise !== NA;
    return isMistake && otherwise === NA ? VALUE : (otherwise ?? "");
  }
  return isBefore ? text.slice(0, place[0]) : text.slice(place[1]);
});

/** @param {string} text @param {string[]} delimiters @param {boolean} ignoresCase */
function split(text, delimiters, ignoresCase) {
  if (delimiters.includes("")) {
    fail(VALUE);
  }
  const folded = fold(text, ignoresCase);
  const parts = delimiters.map((each) => fold(each, ignoresCase));
  const work = parts.reduce((total, each) => total + each.length, 0);
  const pieces = [];
  let start = 0;
  for (let at = 0; at < text.length; at = Math.max(at + 1, start)) {
    tick(work);
    const found = parts.find((part) => folded.startsWith(part, at));
    if (found) {
      pieces.push(text.slice(start, at));
      start = at + found.length;
    }
  }
  return [...pieces, text.slice(start)];
}

/**
 * Convert a value to a string, as VALUETOTEXT does. With `isStrict`, strings are quoted as in a formula.
 * @param {import("../values.js").Scalar} value @param {boolean} isStrict
 */
function spelled(value, isStrict) {
  if (value instanceof ErrorValue) {
    return value.code;
  }
  const text = toText(value);
  tick(text.length);
  return isStrict && typeof value === "string" ? `"${text.replaceAll('"', '""')}"` : text;
}

/**
 * Join strings, cycling through the delimiters. Throws #VALUE! as soon as the result is too long for a cell.
 * @param {string[]} texts @param {string[]} delimiters
 */
function joined(texts, delimiters) {
  tick(texts.length);
  let length = 0;
  return texts.map((text, index) => {
    const part = index ? delimiters[(index - 1) % delimiters.length] + text : text;
    length += part.length;
    return length > MAX_TEXT_LENGTH ? fail(VALUE) : part;
  }).join("");
}

export const TEXTS = {
  CONCATENATE: define("text | text", (...texts) => texts.join("")),
  CONCAT: define("operand | operand", function (...operands) {
    return joined(textsIn(this, operands, true), [""]);
  }),
  TEXTJOIN: define("operand boolean? operand | operand", function (delimiter, skipsEmpty = true, ...operands) {
    const delimiters = textsIn(this, [delimiter], false);
    return joined(textsIn(this, operands, skipsEmpty), delimiters);
  }),
  LEN: define("value", (value) => toUsText(value).length),
  LEFT: define("text integer!", (text, count = 1) => text.slice(0, atLeast(count, 0))),
  RIGHT: define("text integer!", (text, count = 1) => text.slice(Math.max(0, text.length - atLeast(count, 0)))),
  MID: define("text integer integer", (text, start, count) => text.slice(atLeast(start, 1) - 1, start - 1 + atLeast(count, 0))),
  LOWER: define("text", (text) => text.toLowerCase()),
  UPPER: define("text", (text) => text.replace(/[^ß]+/g, (/** @type {string} */ part) => part.toUpperCase())),
  PROPER: define("text", (text) => text.toLowerCase().replace(/(?<![\p{L}\p{M}])(?!ß)\p{L}/gu, (/** @type {string} */ letter) => letter.toUpperCase())),
  TRIM: define("text", (text) => text.split(" ").filter(Boolean).join(" ")),
  CLEAN: define("text", (text) => [...text].filter((each) => each >= " ").join("")),
  EXACT: define("text text", (one, other) => one === other),
  REPT: define("text integer", (text, count) => (text.length * atLeast(count, 0) > MAX_TEXT_LENGTH ? VALUE : text && text.repeat(count))),
  REPLACE: define("text integer integer text", (text, start, count, part) => text.slice(0, atLeast(start, 1) - 1) + part + text.slice(start - 1 + atLeast(count, 0))),
  SUBSTITUTE: define("text text text integer!", (text, old, part, which) => {
    const places = placesOf(text, old);
    if (which === undefined) {
      if (places.length * (part.length - old.length) > MAX_TEXT_LENGTH) {
        return VALUE;
      }
      return places.length ? text.split(old).join(part) : text;
    }
    const at = places[atLeast(which, 1) - 1];
    return at === undefined ? text : text.slice(0, at) + part + text.slice(at + old.length);
  }),
  FIND: define("text text integer!", (part, text, start = 1) => (start > text.length + 1 ? VALUE : text.indexOf(part, atLeast(start, 1) - 1) + 1 || VALUE)),
  SEARCH: define("text text integer!", search),
  SEARCHB: define("text text integer!", (pattern, text, start) => {
    const place = search(pattern, text, start);
    const wideCharacters = text.slice(0, place - 1).match(/[\u0100-\uffff]/g) ?? [];
    return place + wideCharacters.length;
  }),
  TEXTBEFORE: besideDelimiter(true),
  TEXTAFTER: besideDelimiter(false),
  TEXTSPLIT: defineArray("text operand? operand? boolean? integer? any?", function (text, across, down, skipsEmpty = false, caseMode = 0, padding = NA) {
    const ignoresCase = caseMode !== 0;
    const [inRows, betweenRows] = [across, down].map((each) => (this.values(each) === null ? [] : textsIn(this, [each], false)));
    if (!text || inRows.length + betweenRows.length === 0) {
      return VALUE;
    }
    const all = split(text, betweenRows, ignoresCase).map((line) => split(line, inRows, ignoresCase));
    const rows = skipsEmpty ? all.map((row) => row.filter(Boolean)).filter((row) => row.length) : all;
    return rows.length ? padded(rows, padding) : CALC;
  }),
  VALUETOTEXT: define("any integer?", (value, mode = 0) => spelled(value, isOn(mode))),
  ARRAYTOTEXT: define("operand integer?", function (operand, mode = 0) {
    const isStrict = isOn(mode);
    const rows = this.matrix(operand).rows().map((row) => row.map((each) => spelled(each, isStrict)));
    return isStrict ? `{${joined(rows.map((row) => joined(row, [","])), [";"])}}` : joined(rows.flat(), [", "]);
  }),
  VALUE: define("value", function (value) {
    return typeof value === "boolean" ? VALUE : toNumber(value, this.isFrom1904);
  }),
  CHAR: define("integer", (code) => (atLeast(code, 1) > 255 ? VALUE : (WINDOWS[code - 128] ?? String.fromCharCode(code)))),
  CODE: define("text", (text) => {
    const code = WINDOWS.includes(text[0] ?? fail(VALUE)) ? 128 + WINDOWS.indexOf(text[0]) : text.charCodeAt(0);
    return code > 255 ? "?".charCodeAt(0) : code;
  }),
  UNICHAR: define("integer", (code) => (atLeast(code, 1) > 0x10ffff || (code >= 0xd800 && code < 0xe000) ? VALUE : String.fromCodePoint(code))),
  UNICODE: define("text", (text) => text.codePointAt(0) ?? VALUE),
};
