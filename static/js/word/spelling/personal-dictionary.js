// The words that the spell check accepts for this user: those of the personal dictionary, and those that are ignored in this tab.

import { getJson, postJson } from "../../core/http.js";
import { withoutClitics } from "./words.js";

const PATH = "/file/word/dictionary";

/** The methods that use the server throw RequestFailed. */
export class PersonalDictionary {
  /** @type {Set<string>} */
  #stored = new Set();
  /** @type {Set<string>} */
  #ignored = new Set();

  get words() {
    return [...this.#stored];
  }

  /** A word in lowercase is also accepted at the start of a sentence. @param {string} word */
  accepts(word) {
    const plain = withoutClitics(word);
    return [plain, plain.toLowerCase()].some((each) => this.#stored.has(each) || this.#ignored.has(each));
  }

  /** @param {string} word */
  ignore(word) {
    this.#ignored.add(withoutClitics(word));
  }

  async load() {
    this.#stored = new Set((await getJson(PATH)).words);
  }

  /** @param {string} word @param {boolean} isListed */
  async set(word, isListed) {
    const change = { word: isListed ? withoutClitics(word) : word, is_listed: isListed };
    this.#stored = new Set((await postJson(PATH, change, { isRepeatable: true })).words);
  }
}
