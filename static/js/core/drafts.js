// What the user has typed and not yet sent, in the browser's storage. A logout deletes it.

import { hasLoginEnded } from "../app/privacy.js";

/**
 * Values under keys with one beginning. No method throws if the storage is full or switched off.
 *
 * @template [Value=any]
 */
export class Drafts {
  #prefix;
  #isPerTab;
  #isText;

  /** Values are stored as JSON, or with `isText` as they are. With `isPerTab`, they end with the tab. @param {string} prefix */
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

  /** Return whether it is stored. After a logout in another tab, nothing is. @param {string} name @param {Value} value */
  save(name, value) {
    return Boolean(this.#access((storage) => {
      if (hasLoginEnded()) {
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
