// Finds the misspelled words of a document. It runs in the worker, and knows nothing of the editor.

import { dictionariesFor, votesOf, winnerOf } from "./languages.js";
import { isChecked, normalized, wordsOf } from "./words.js";

/**
 * @typedef {{ testSpelling: (word: string) => boolean, getSpellingSuggestions: (word: string) => string[] }} Dictionary
 * @typedef {{ text: string, start: number, tag: string }} Stretch A part of a paragraph that has one language tag.
 * @typedef {Stretch & { votes: import("./languages.js").Votes }} CountedStretch
 * @typedef {{ word: string, start: number, dictionaries: string[] }} Mistake `start` is an offset in the paragraph.
 */

const MAX_SUGGESTIONS = 5;

/** Return the words that result from swapping two adjacent letters. @param {string} word */
const swapsOf = (word) => new Set(Array.from(word.slice(1), (letter, at) => word.slice(0, at) + letter + word[at] + word.slice(at + 2)));

export class Proofreader {
  #load;
  /** @type {Map<string, Dictionary>} */
  #dictionaries = new Map();
  /** @type {Map<string, CountedStretch[]>} */
  #paragraphs = new Map();
  /** @type {Map<string, string>} The detected language of all text with a tag. It decides for headings and other short texts. */
  #usual = new Map();

  /** @param {(name: string) => Promise<Dictionary>} load */
  constructor(load) {
    this.#load = load;
  }

  /**
   * Take note of changed paragraphs, and return the mistakes of all paragraphs that this affects. Calls must not overlap.
   * @param {Map<string, Stretch[] | null>} changes by the paragraph's ID; null for a deleted one
   */
  async check(changes) {
    for (const [id, stretches] of changes) {
      if (stretches) {
        this.#paragraphs.set(id, stretches.map((each) => ({ ...each, votes: votesOf(each.text) })));
      } else {
        this.#paragraphs.delete(id);
      }
    }
    const earlier = this.#usual;
    this.#usual = this.#usualLanguages();
    /** @type {Map<string, Mistake[]>} */
    const found = new Map();
    for (const [id, stretches] of this.#paragraphs) {
      if (changes.has(id) || stretches.some(({ tag }) => earlier.get(tag) !== this.#usual.get(tag))) {
        const mistakes = [];
        for (const stretch of stretches) {
          mistakes.push(await this.#mistakesIn(stretch));
        }
        found.set(id, mistakes.flat());
      }
    }
    return found;
  }

  /** @param {Mistake} mistake */
  async suggest({ word, dictionaries: [name] }) {
    const all = (await this.#dictionary(name)).getSpellingSuggestions(normalized(word));
    // The German dictionary also offers the pieces of compounds.
    const whole = all.filter((each) => !/^-|-$/.test(each));
    // Swapped letters are the likeliest slip, but Hunspell ranks "the" low for "teh".
    const swaps = swapsOf(normalized(word));
    const best = whole.toSorted((one, other) => Number(swaps.has(other)) - Number(swaps.has(one))).slice(0, MAX_SUGGESTIONS);
    return best.map((each) => (word.includes("'") ? each : each.replaceAll("'", "’")));
  }

  #usualLanguages() {
    const byTag = Map.groupBy([...this.#paragraphs.values()].flat(), ({ tag }) => tag);
    return new Map([...byTag].map(([tag, stretches]) => {
      /** @type {import("./languages.js").Votes} */
      const total = {};
      for (const [language, count] of stretches.flatMap(({ votes }) => Object.entries(votes))) {
        total[language] = (total[language] ?? 0) + count;
      }
      return [tag, winnerOf(total)];
    }));
  }

  /** @param {string} name */
  async #dictionary(name) {
    const dictionary = this.#dictionaries.get(name) ?? await this.#load(name);
    this.#dictionaries.set(name, dictionary);
    return dictionary;
  }

  /** Dictionaries are loaded only for a word that the earlier ones lack. @param {string[]} spellings @param {string[]} names */
  async #hasAny(spellings, names) {
    for (const name of names) {
      const dictionary = await this.#dictionary(name);
      if (spellings.some((each) => dictionary.testSpelling(normalized(each)))) {
        return true;
      }
    }
    return false;
  }

  /** @param {CountedStretch} stretch */
  async #mistakesIn({ text, start: offset, tag, votes }) {
    const dictionaries = dictionariesFor(tag, winnerOf(votes) || (this.#usual.get(tag) ?? ""));
    /** @param {string} word @param {number} start */
    const isWrong = async (word, start) => {
      // The dot of "usw.", the hyphen of "Forschungs- und" and the apostrophe of "jusqu'" can be part of a word.
      const next = text[start + word.length] ?? "";
      const spellings = /[.'’-]/.test(next) ? [word, word + next] : [word];
      // The German dictionary lacks contractions such as "geht's".
      const stems = dictionaries[0].startsWith("de") ? [word.replace(/['’]s$/, "")] : [];
      return isChecked(word) && !await this.#hasAny([...new Set([...spellings, ...stems])], dictionaries);
    };
    /** @type {Mistake[]} */
    const mistakes = [];
    for (const { word, start } of dictionaries.length ? wordsOf(text) : []) {
      if (await isWrong(word, start)) {
        // Of a word with hyphens, only the wrong parts are marked.
        for (const { 0: part, index } of word.matchAll(/[^-]+/g)) {
          if (part === word || await isWrong(part, start + index)) {
            mistakes.push({ word: part, start: offset + start + index, dictionaries });
          }
        }
      }
    }
    return mistakes;
  }
}
