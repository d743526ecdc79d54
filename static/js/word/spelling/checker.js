// Calls the `Proofreader` in a worker, one request at a time.

/** @typedef {import("./proofreader.js").Mistake} Mistake */

// This includes the download of a dictionary.
const TIMEOUT_MS = 120_000;

/** The methods reject if the worker or a dictionary cannot be loaded. Use a new checker then, because a worker remembers a failed import. */
export class Checker {
  #worker;
  /** @type {Promise<any>} */
  #last = Promise.resolve();

  /** @param {string} url */
  constructor(url) {
    this.#worker = new Worker(url, { type: "module" });
  }

  /** @param {Map<string, import("./proofreader.js").Stretch[] | null>} changes @returns {Promise<Map<string, Mistake[]>>} */
  check(changes) {
    return this.#ask({ changes });
  }

  /** @param {Mistake} mistake @returns {Promise<string[]>} */
  suggest({ word, dictionaries }) {
    return this.#ask({ mistake: { word, dictionaries } });
  }

  stop() {
    this.#worker.terminate();
  }

  /** @param {object} request */
  #ask(request) {
    this.#last = this.#last.then(() => {
      const { promise, resolve, reject } = Promise.withResolvers();
      const timer = setTimeout(() => reject(new Error("the worker does not respond")), TIMEOUT_MS);
      this.#worker.onmessage = ({ data }) => (data.error ? reject(new Error(data.error)) : resolve(data.result));
      this.#worker.onerror = reject;
      this.#worker.postMessage(request);
      return promise.finally(() => clearTimeout(timer));
    });
    return this.#last;
  }
}
