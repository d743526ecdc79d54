// Changes that the server has not confirmed. They outlast the page, and another tab can send them, so sending twice must do no harm.

import { Drafts } from "./drafts.js";

/**
 * The entries that this tab has to send, by name, oldest first. It has them also if the browser's storage is full.
 *
 * @template Entry
 */
export class Outbox {
  /** @type {Map<string, Entry>} */
  entries = new Map();
  /** @type {Drafts<Entry>} The entries of all tabs. */
  stored;
  /** @type {Map<string, string>} What the storage had when an entry was taken over. */
  #found = new Map();
  /** @type {Set<string>} */
  #unstored = new Set();

  /** @param {string} prefix of the keys in the storage */
  constructor(prefix) {
    this.stored = new Drafts(prefix);
  }

  /** Whether a closed tab would lose nothing. */
  get isKept() {
    return this.#unstored.size === 0;
  }

  /** Add or change an entry. That of another tab is changed only here. @param {string} name @param {Entry} entry */
  put(name, entry) {
    this.entries.set(name, entry);
    if (!this.#found.has(name)) {
      this.#unstored[this.stored.save(name, entry) ? "delete" : "add"](name);
    }
  }

  /** Add an entry that another tab has stored, if it is still there. @param {string} name */
  takeOver(name) {
    const entry = this.stored.read(name);
    if (entry && !this.entries.has(name)) {
      this.#found.set(name, JSON.stringify(entry));
      this.entries.set(name, entry);
    }
  }

  /** Drop an entry. Return false if it stays in the storage, because its own tab has added to it. @param {string} name */
  remove(name) {
    const isComplete = !this.#found.has(name) || this.#found.get(name) === JSON.stringify(this.stored.read(name));
    if (isComplete) {
      this.stored.remove(name);
    }
    [this.entries, this.#found, this.#unstored].forEach((each) => each.delete(name));
    return isComplete;
  }
}
