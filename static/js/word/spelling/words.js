// Finds the words of a text that a spell check looks at.

export const MAX_WORD_CHARS = 60;
// All our dictionaries are in Latin letters. Chinese text has no spaces around an English word.
// Soft hyphens and the characters that control ligatures and line breaks can be inside a word.
const WORD = /[\p{sc=Latin}\p{N}][\p{sc=Latin}\p{M}\p{N}]*(?:(?:['’-]|\u00AD|\u200C|\u200D|\u2060)[\p{sc=Latin}\p{M}\p{N}]+)*/gu;
// Addresses, paths, file names and identifiers.
const TECHNICAL = /[@_\\]|:\/\/|^\/|[\p{L}\p{N}]\.\p{Ll}/u;

/** Return a word as dictionaries spell it. @param {string} word */
export const normalized = (word) => word.replace(/\p{Cf}/gu, "").normalize("NFC").replaceAll("’", "'");

/** Return a word without the "l'" of French or the "'s" of English. @param {string} word */
export const withoutClitics = (word) => normalized(word).replace(/^(?:[cdjlmnst]|qu)'|'s$/gi, "");

/** Return whether a word is checked. Acronyms, single letters and words with digits are not. @param {string} word */
export const isChecked = (word) => word.length > 1 && word.length <= MAX_WORD_CHARS && /\p{Ll}/u.test(word) && !/\p{N}/u.test(word);

/** Yield each word with its offset. @param {string} text @returns {Generator<{ word: string, start: number }>} */
export function* wordsOf(text) {
  for (const { 0: chunk, index } of text.matchAll(/\S+/g)) {
    if (!TECHNICAL.test(chunk)) {
      for (const found of chunk.matchAll(WORD)) {
        yield { word: found[0], start: index + found.index };
      }
    }
  }
}
