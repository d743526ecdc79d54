// Decides when a draft is saved. One request runs at a time, so that an older version cannot replace a newer one.

// A draft is saved this time after the last change, but at the latest `MAX_DELAY_MS` after the first one. Attachments are
// copied each time, so large ones make it rarer.
const DELAY_MS = 2000;
const MAX_DELAY_MS = 10_000;
const DELAY_MS_PER_MB = 500;

/** @param {number} waitedMs since the first change that is not saved @param {number} attachedBytes */
export function delayMs(waitedMs, attachedBytes) {
  const usual = DELAY_MS + (attachedBytes / 1e6) * DELAY_MS_PER_MB;
  return Math.max(0, Math.min(usual, Math.max(usual, MAX_DELAY_MS) - waitedMs));
}

export class Autosave {
  /** With this time, the server ignores a save that a later one has overtaken. */
  changedMs = 0;
  hasFailed = false;
  /** @type {Promise<void> | null} */
  running = null;
  #unsavedSinceMs = 0;
  #timer = 0;

  /**
   * @param {() => Promise<number | void>} store sends the draft, and returns the time of a newer one that the server has kept
   * @param {() => void} onDue
   */
  constructor(store, onDue) {
    this.store = store;
    this.onDue = onDue;
  }

  get isSaved() {
    return !this.#unsavedSinceMs && !this.running;
  }

  change(attachedBytes = 0) {
    this.#unsavedSinceMs ||= Date.now();
    this.changedMs = Math.max(this.changedMs + 1, Date.now());
    clearTimeout(this.#timer);
    this.#timer = setTimeout(this.onDue, delayMs(Date.now() - this.#unsavedSinceMs, attachedBytes));
  }

  /** Save all changes, also those that are made meanwhile. */
  save() {
    clearTimeout(this.#timer);
    return (this.running ??= this.#saveChanges().finally(() => (this.running = null)));
  }

  async #saveChanges() {
    while (this.#unsavedSinceMs) {
      this.#unsavedSinceMs = 0;
      const newerMs = await this.store().catch((error) => {
        this.#unsavedSinceMs = Date.now();
        this.hasFailed = true;
        throw error;
      });
      this.hasFailed = false;
      if (newerMs) {
        // The open page has what the user wants, also if the clock has been set back.
        this.changedMs = Math.max(this.changedMs, newerMs);
        this.#unsavedSinceMs = Date.now();
      }
    }
  }
}
