// Saves a Word file automatically: it copies the editor's content to the browser's storage soon, and sends it less often.
//
// Call `tick` several times a second. The rules of the server are in services/files/word/saving.py.

import { newId } from "../core/ids.js";

const KEEP_DEBOUNCE_MS = 700;
const KEEP_INTERVAL_MS = 5000;
const SEND_DEBOUNCE_MS = 2000;
// Each save makes all sync clients download the whole file, so saves are this far apart, and more for a large file.
const SEND_GAP_MS = 10_000;
const GAP_MS_PER_BYTE = 0.002;
const FIRST_RETRY_MS = 1000;
const LONGEST_RETRY_MS = 15_000;
const REFUSED_RETRY_MS = 30_000;

/** @typedef {import("./unsaved.js").Save} Save */
/** @typedef {import("./server.js").Receipt} Receipt */
/** @typedef {Error & { status?: number, retryable?: boolean, answer?: { loss_id?: string } }} Failure */
/**
 * @typedef {object} Dependencies
 * @property {string} tab
 * @property {import("./unsaved.js").Unsaved} unsaved
 * @property {(isUrgent: boolean) => Promise<{ name: string, address: string, bytes: Uint8Array, restored?: number }>} read returns the editor's content
 * @property {() => number} deletedLetters see editor/deletions.js
 * @property {(save: Save) => Promise<Receipt>} send
 * @property {(receipt: Receipt, save: Save) => void} onReceipt
 * @property {() => number} now
 */

export class Saver {
  /** @type {Failure | null} Why the last attempt has failed. */
  failure = null;
  /** The id of the editing session, which begins when a content is loaded. */
  session = "";
  /** The digest of the last content that was loaded, or saved in the file. */
  base = "";
  #dependencies;
  #sequence = 0;
  /** The editor's count of deleted letters, at a time when its content was `base` or an earlier one. */
  #deletedBeforeBase = 0;
  #acceptedLoss = "";
  #edits = 0;
  #keptEdits = 0;
  #confirmedEdits = 0;
  #urgentEdits = 0;
  #editedAt = -Infinity;
  #unkeptSince = Infinity;
  #unsentSince = -Infinity;
  #sentAt = -Infinity;
  #retryAt = -Infinity;
  #keepRetryAt = -Infinity;
  #failures = 0;
  /** @type {Set<boolean>} For each read of the editor that is under way, whether it is urgent. */
  #reads = new Set();
  #isSending = false;

  /** @param {Dependencies} dependencies */
  constructor(dependencies) {
    this.#dependencies = dependencies;
  }

  /** Whether the server has confirmed everything that was typed since the content was loaded. */
  get isSaved() {
    return this.#edits === this.#keptEdits && !this.#dependencies.unsaved.get(this.session);
  }

  /** Whether it has also confirmed the saves of earlier pages. */
  get isAllSaved() {
    return this.isSaved && this.#dependencies.unsaved.all.length === 0;
  }

  /** Whether the unsaved contents are in the browser's storage. */
  get fitsStorage() {
    return this.#dependencies.unsaved.isKept;
  }

  /** Whether the last attempt has failed for a reason that a retry will not fix. */
  get isRefused() {
    return this.failure !== null && !this.failure.retryable;
  }

  /** Whether the last attempt was refused because it lacks something that the user has not deleted. */
  get wouldLose() {
    return Boolean(this.failure?.answer?.loss_id);
  }

  /** Save despite the loss that `failure` names. */
  acceptLoss() {
    this.#acceptedLoss = this.failure?.answer?.loss_id ?? "";
    this.retry();
  }

  /** Begin a session on a content that has just been loaded. @param {string} base */
  begin(base) {
    this.session = newId();
    this.base = base;
    this.#sequence = 0;
    this.#deletedBeforeBase = this.#dependencies.deletedLetters();
  }

  edited() {
    const now = this.#dependencies.now();
    if (this.isSaved) {
      this.#unsentSince = now;
    }
    this.#edits++;
    this.#editedAt = now;
    this.#unkeptSince = Math.min(this.#unkeptSince, now);
  }

  /** Save all edits so far without the usual delays. */
  flush() {
    this.#urgentEdits = this.#edits;
  }

  /** Like `flush`, and also without the backoff after a failure. */
  retry() {
    this.#retryAt = -Infinity;
    this.#keepRetryAt = -Infinity;
    this.flush();
  }

  /** Discard all unsaved edits. */
  discard() {
    this.#dependencies.unsaved.all.forEach(({ session }) => this.#dependencies.unsaved.remove(session));
    this.#keptEdits = this.#edits;
    this.#confirmedEdits = this.#edits;
    this.#unkeptSince = Infinity;
    this.failure = null;
  }

  /** Do what is due. The promise resolves when that has succeeded or failed. */
  async tick() {
    if (this.#isKeepDue()) {
      await this.#keep();
    }
    const save = this.#dueSave();
    if (save) {
      await this.#send(save);
    }
  }

  get #isKeepUrgent() {
    return this.#urgentEdits > this.#keptEdits;
  }

  #isKeepDue() {
    const now = this.#dependencies.now();
    if (this.#edits === this.#keptEdits || now < this.#keepRetryAt) {
      return false;
    }
    if (this.#isKeepUrgent) {
      return !this.#reads.has(true); // The tab may close before an ordinary read ends.
    }
    const dueAt = Math.min(this.#editedAt + KEEP_DEBOUNCE_MS, this.#unkeptSince + KEEP_INTERVAL_MS);
    return this.#reads.size === 0 && now >= dueAt;
  }

  async #keep() {
    const { tab, unsaved, read, deletedLetters, now } = this.#dependencies;
    const deletedBefore = deletedLetters();
    const edits = this.#edits;
    const isUrgent = this.#isKeepUrgent;
    this.#reads.add(isUrgent);
    try {
      const content = await read(isUrgent);
      if (edits <= this.#keptEdits) {
        return; // An urgent read has overtaken this one.
      }
      const deleted = deletedLetters() - this.#deletedBeforeBase;
      unsaved.put({ ...content, tab, session: this.session, sequence: ++this.#sequence, base: this.base, deleted, deletedBefore });
      this.#keptEdits = edits;
      this.#unkeptSince = edits === this.#edits ? Infinity : now();
    } catch (error) {
      this.failure = /** @type {Failure} */ (error);
      this.#keepRetryAt = now() + KEEP_INTERVAL_MS;
    } finally {
      this.#reads.delete(isUrgent);
    }
  }

  #dueSave() {
    const now = this.#dependencies.now();
    if (this.#isSending || now < this.#retryAt) {
      return undefined;
    }
    // The saves of earlier pages come second, because the server may refuse them forever.
    const own = this.#dependencies.unsaved.get(this.session);
    if (!own) {
      return this.#dependencies.unsaved.all[0];
    }
    const gapMs = SEND_GAP_MS + own.bytes.length * GAP_MS_PER_BYTE;
    const idleAt = Math.min(this.#editedAt + SEND_DEBOUNCE_MS, this.#unsentSince + 2 * gapMs);
    const isUrgent = this.#urgentEdits > this.#confirmedEdits;
    return isUrgent || now >= Math.max(idleAt, this.#sentAt + gapMs) ? own : undefined;
  }

  /** @param {Save} save */
  async #send(save) {
    const { send, now } = this.#dependencies;
    const edits = this.#keptEdits;
    this.#isSending = true;
    try {
      this.#confirm(save, edits, await send({ ...save, acceptedLoss: this.#acceptedLoss }));
    } catch (error) {
      this.failure = /** @type {Failure} */ (error);
      const backoffMs = Math.min(FIRST_RETRY_MS * 2 ** this.#failures++, LONGEST_RETRY_MS);
      this.#retryAt = now() + (this.isRefused ? REFUSED_RETRY_MS : backoffMs);
    } finally {
      this.#isSending = false;
    }
  }

  /** @param {Save} save @param {number} edits how many it includes @param {Receipt} receipt */
  #confirm(save, edits, receipt) {
    const { unsaved, now, onReceipt } = this.#dependencies;
    const latest = unsaved.get(save.session);
    if (save.session === this.session) {
      this.base = receipt.outcome === "saved" ? receipt.digest : this.base;
      this.#deletedBeforeBase = save.deletedBefore ?? this.#deletedBeforeBase;
      this.#sentAt = now();
      this.#unsentSince = now();
      this.#confirmedEdits = edits;
    }
    if (latest && latest.sequence > receipt.sequence) {
      unsaved.put({ ...latest, base: this.base });
    } else {
      unsaved.remove(save.session);
    }
    this.failure = null;
    this.#failures = 0;
    onReceipt(receipt, save);
  }
}
