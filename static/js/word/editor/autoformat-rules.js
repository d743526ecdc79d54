// What typing turns into lists, links and typographic quotes. `before` is always the paragraph's text before the typed character.

import { typedUrl } from "./link-targets.js";

/** @type {Record<string, "bullet" | "ordered">} */
const LIST_MARKERS = { "-": "bullet", "*": "bullet", "1.": "ordered" };

const APOSTROPHE = "’";
const NO_BREAK_SPACE = "\u00a0";
const ENGLISH_QUOTES = "“”‘’";
// The opening and closing double quotes, and then the single ones. Where a language nests double quotes, the single key types apostrophes.
const QUOTES = new Map(Object.entries({
  "„“‚‘": "bg cs de et is lt sk sl",
  "„”‚’": "hr hu pl ro",
  "«»‹›": "de-CH de-LI",
  "«»‘’": "be ca el es fa fr it nb nn no pt-PT ru uk",
  "””’’": "fi sv",
  [ENGLISH_QUOTES]: "es-MX es-US",
  // Hebrew abbreviations contain straight quotes.
  "\"\"''": "he yi",
}).flatMap(([quotes, languages]) => languages.split(" ").map((each) => [each.toLowerCase(), quotes])));

// U+FFFC stands for a picture, a field or the mark of a note.
const LAST_ADDRESS = /(?<=^|[\s\ufffc\p{Ps}\p{Pi}\p{Pf}<"'])(?:(?:https?:\/\/|www\.)[^\s\ufffc]+|[\p{L}\p{N}][\p{L}\p{N}._%+-]*@[^\s\ufffc@]+)$/iu;
const FINAL_PUNCTUATION = /[.,;:!?…>"'\p{Pi}\p{Pf}\p{Pe}。，]$/u;
const MAX_ADDRESS_CHARS = 2000;
const BEGINS_WORD = /(^|[\s\p{Ps}\p{Pd}/])$/u;

/** @param {string} text @param {string} character */
const countOf = (text, character) => text.split(character).length - 1;

/** Return the kind of list that a space starts, or else null. @param {string} before */
export const listAfter = (before) => (Object.hasOwn(LIST_MARKERS, before) ? LIST_MARKERS[before] : null);

/** Remove the punctuation of the sentence from the end of an address. A bracket that it has opened belongs to it. @param {string} word */
function withoutPunctuation(word) {
  let address = word;
  while (FINAL_PUNCTUATION.test(address)) {
    if (address.endsWith(")") && countOf(address, "(") >= countOf(address, ")")) {
      break;
    }
    address = address.slice(0, -1);
  }
  return address;
}

/** Return the link that a space or Enter completes, or else null. @param {string} before */
export function linkAfter(before) {
  const word = before.slice(-MAX_ADDRESS_CHARS).match(LAST_ADDRESS)?.[0] ?? "";
  const address = withoutPunctuation(word);
  const isComplete = /^https?:\/\/.|^www\.[^.]+\.[^.]|@[^.]+\.[^.]/i.test(address);
  const href = isComplete && typedUrl(address);
  const start = before.length - word.length;
  return href ? { start, end: start + address.length, href } : null;
}

/** @param {string} language such as "de-CH" */
function quotesOf(language) {
  const tag = language.toLowerCase();
  return QUOTES.get(tag) ?? QUOTES.get(tag.split("-")[0]) ?? ENGLISH_QUOTES;
}

/** @param {string} before @param {string} opening @param {string} closing */
function isOpen(before, opening, closing) {
  return opening === closing ? countOf(before, opening) % 2 === 1 : before.lastIndexOf(opening) > before.lastIndexOf(closing);
}

/** @param {string} before @param {string} quotes */
function singleQuote(before, [doubleOpening, , opening, closing]) {
  if (BEGINS_WORD.test(before) || before.endsWith(doubleOpening)) {
    return opening;
  }
  return isOpen(before, opening, closing) ? closing : APOSTROPHE;
}

/** @param {string} before @param {string} quotes @param {string} padding goes between the quotes and the text */
function doubleQuote(before, [opening, closing, singleOpening], padding) {
  if (isOpen(before, opening, closing)) {
    // An interrupted speech ends with a dash. In French, people type the space before the closing quote.
    const isNested = /[\s\p{Ps}]$/u.test(before) && !padding;
    if (!isNested) {
      return /\s$/.test(before) ? closing : padding + closing;
    }
  }
  if (BEGINS_WORD.test(before) || before.endsWith(singleOpening) || before.endsWith(APOSTROPHE)) {
    return opening + padding;
  }
  return /\d$/.test(before) ? '"' : padding + closing; // After a digit, it means inches or seconds.
}

/** Return what a typed character becomes. Only straight quotes change. @param {string} before @param {string} typed @param {string} language */
export function quoteAfter(before, typed, language) {
  const quotes = quotesOf(language);
  if (!["'", '"'].includes(typed) || quotes.includes(typed)) {
    return typed;
  }
  if (typed === '"') {
    return doubleQuote(before, quotes, /^fr(?!-CH)\b/i.test(language) ? NO_BREAK_SPACE : "");
  }
  const isInAddress = linkAfter(before) && !isOpen(before, quotes[2], quotes[3]);
  return isInAddress ? typed : singleQuote(before, quotes);
}
