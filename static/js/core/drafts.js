// Keeps drafts (input that the user has not sent yet) in localStorage or sessionStorage. Logging out deletes them.

import { mayStore } from "../app/privacy.js";

/**
 * A key-value store for the browser storage keys that start with one prefix. No method throws if the storage is full or switched off.
 * @template [Value=any]
 */
export class Drafts {
  #prefix;
  #isPerTab;
  #isText;

  /**
   * Values are stored as JSON, or as plain strings with `isText`. `isPerTab` selects sessionStorage instead of localStorage.
   * @param {string} prefix
   */
  constructor(prefix, { isPerTab = false, isText = false } = {}) {
    this.#prefix = prefix;
    this.#isPerTab = isPerTab;
    this.#isText = isText;
  }

  /** @template Result @param {(storage: Storage) => Result} use */
  #access(use) {
    try {
      return use(this.#isPerTab ? sessionStorage : localStorage);
    } catch {
      return null;
    }
  }

  /** @returns {Value | null} */
  read(name = "") {
    const text = /** @type {any} */ (this.#access((storage) => storage.getItem(this.#prefix + name)));
    try {
      return this.#isText ? text : JSON.parse(text);
    } catch {
      return text;
    }
  }

  /**
   * Store a value and return whether that succeeded. After the end of the session, it succeeds only for what waits for the user.
   * @param {string} name @param {Value} value
   */
  save(name, value) {
    return Boolean(this.#access((storage) => {
      if (!mayStore(this.#prefix + name)) {
        return false;
      }
      storage.setItem(this.#prefix + name, this.#isText ? String(value) : JSON.stringify(value));
      return true;
    }));
  }

  remove(name = "") {
    this.#access((storage) => storage.removeItem(this.#prefix + name));
  }

  names() {
    return (this.#access(Object.keys) ?? []).filter((key) => key.startsWith(this.#prefix)).map((key) => key.slice(this.#prefix.length));
  }

  /** Call `listener` when another tab has saved or removed a value. @param {(name: string) => void} listener */
  onChange(listener) {
    addEventListener("storage", ({ key }) => key?.startsWith(this.#prefix) && listener(key.slice(this.#prefix.length)));
  }
}
