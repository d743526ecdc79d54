// The contents of one Word file that the server has not confirmed. They are in memory, and soon also in the browser's storage.

/**
 * A whole file, with the fields of `Save` in services/files/word/saving.py. `name` and `address` are those of the file.
 * `deletedBefore` is the editor's count of deleted letters before it was read.
 * @typedef {{ tab: string, session: string, sequence: number, base: string, name: string, address: string, bytes: Uint8Array,
 *   deleted?: number, deletedBefore?: number, restored?: number, acceptedLoss?: string }} Save
 */

export class Unsaved {
  #stored;
  /** @type {Map<string, Save>} The latest content of each session. */
  #saves = new Map();
  /** @type {Map<string, Save>} What the storage has yet to write, or to remove if it is no longer in `#saves`. */
  #changed = new Map();
  /** @type {Set<string>} The sessions whose content the storage has refused. */
  #refused = new Set();
  #isWriting = false;

  /** @param {import("./stored-saves.js").StoredSaves} stored */
  constructor(stored) {
    this.#stored = stored;
  }

  /** Load the saves that other tabs have stored. If such a tab is still open, both send its save, which is harmless. */
  async load() {
    for (const session of this.#stored.labels.names()) {
      const save = await this.#stored.read(session);
      if (save) {
        this.#saves.set(session, save);
      }
    }
  }

  get all() {
    return [...this.#saves.values()];
  }

  /** Whether the storage has taken all of them so far. */
  get isKept() {
    return this.#refused.size === 0;
  }

  /** @param {string} session */
  get(session) {
    return this.#saves.get(session);
  }

  /** @param {Save} save */
  put(save) {
    this.#saves.set(save.session, save);
    this.#store(save);
  }

  /** @param {string} session */
  remove(session) {
    const save = this.#saves.get(session);
    if (save) {
      this.#saves.delete(session);
      this.#store(save);
    }
  }

  /** Make one change at a time. A slow storage skips contents, and does not delay the sending. @param {Save} changed */
  async #store(changed) {
    this.#changed.set(changed.session, changed);
    if (this.#isWriting) {
      return;
    }
    this.#isWriting = true;
    for (const [session, save] of this.#changed) {
      this.#changed.delete(session);
      if (!this.#saves.has(session)) {
        this.#stored.remove(session, save.sequence);
        this.#refused.delete(session);
      } else if (await this.#stored.write(session, save)) {
        this.#refused.delete(session);
      } else {
        this.#refused.add(session);
      }
    }
    this.#isWriting = false;
  }
}
