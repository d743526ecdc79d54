// The edits of one tab that the server has not confirmed. They are also in the browser's storage, from which the next editor of
// the document sends them. Sending an edit twice does no harm.

import { Y } from "../../vendor/editor/libraries.mjs";
import { hasLoginEnded } from "../app/privacy.js";
import { fromBase64, toBase64 } from "./bytes.js";

// Updates are joined up to this size, which keeps them within the server's limit on insertions.
const JOINED_BYTES = 4_000;

/** Store a value, or remove it for null. Return false if the storage is full, switched off, or no longer this user's. */
export function keep(key, value) {
  try {
    if (value === null) {
      localStorage.removeItem(key);
    } else if (hasLoginEnded()) {
      return false;
    } else {
      localStorage.setItem(key, value);
    }
    return true;
  } catch {
    return false;
  }
}

export function kept(key) {
  try {
    return localStorage.getItem(key);
  } catch {
    return null;
  }
}

export function keptKeys(prefix) {
  try {
    return Object.keys(localStorage).filter((key) => key.startsWith(prefix));
  } catch {
    return [];
  }
}

export class Outbox {
  generation = "";
  /** Whether a closed tab would lose nothing. */
  isKept = true;
  #updates = []; // in Base64, because each change stores all of them
  #isFirstSent = false;
  #found = null; // what the storage had, for the outbox of another tab

  constructor(key) {
    this.key = key;
  }

  /** Return the outboxes that other tabs have stored with this beginning of their keys. */
  static others(prefix) {
    return keptKeys(prefix).map((key) => new Outbox(key).#read());
  }

  #read() {
    this.#found = kept(this.key);
    const { generation, updates } = JSON.parse(this.#found) ?? { updates: [] }; // Its tab may just have emptied it.
    this.generation = generation;
    this.#updates = updates;
    return this;
  }

  get isEmpty() {
    return this.#updates.length === 0;
  }

  /** The whole text with these edits, in case the server cannot merge them. */
  get text() {
    return kept(`text:${this.key}`);
  }

  set text(text) {
    keep(`text:${this.key}`, text);
  }

  add(generation, update) {
    this.generation = generation;
    const canJoin = this.#updates.length > Number(this.#isFirstSent) && 0.75 * this.#updates.at(-1).length + update.length <= JOINED_BYTES;
    this.#updates.push(toBase64(canJoin ? Y.mergeUpdates([fromBase64(this.#updates.pop()), update]) : update));
    this.#store();
  }

  /** Return the message with the oldest update. */
  next() {
    this.#isFirstSent = true;
    return { type: "update", generation: this.generation, update: this.#updates[0] };
  }

  /** Remove the oldest updates. */
  remove(count) {
    this.#updates.splice(0, count);
    this.#isFirstSent = false;
    // The other tab may still be open, and have added to it.
    if (this.#found === null || (this.isEmpty && this.#found === kept(this.key))) {
      this.#store();
    }
  }

  #store() {
    if (this.isEmpty) {
      this.text = null;
    }
    this.isKept = keep(this.key, this.isEmpty ? null : JSON.stringify({ generation: this.generation, updates: this.#updates }));
  }
}
