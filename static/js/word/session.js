// Decides when a tab may edit a Word file, when it holds the lock, and when it loads what others have saved. It does not use the DOM.
//
// - Opening takes no lock. The first edit does, and a pause in the typing gives it back, after the last edit is saved.
// - The editor never gets another content while it has unsaved edits.
//
// Call `tick` several times a second, and read the properties after `onChange`.

import { Saver } from "./saver.js";

const IDLE_MS = 120_000;
// If somebody waits, this pause in the typing hands the lock over.
const ASKED_IDLE_MS = 10_000;
// The lock lasts a minute, see services/files/word/locking.py.
const REFRESH_MS = 15_000;
const RETRY_MS = 3000;

/** @typedef {import("./server.js").FileState} FileState */
/** @typedef {import("./server.js").Receipt} Receipt */
/** @typedef {import("./saver.js").Failure} Failure */
/**
 * @typedef {{ save(isUrgent?: boolean): Promise<Uint8Array>, deletedLetters(): number, restoredCharacters(): number,
 *   load(bytes: Uint8Array): Promise<void>,
 *   setReadOnly(isReadOnly: boolean): void }} Editor
 */
/**
 * @typedef {object} Dependencies
 * @property {string} tab
 * @property {import("./server.js").Server} server
 * @property {import("./unsaved.js").Unsaved} unsaved
 * @property {(bytes: Uint8Array, onEdit: () => void) => Promise<Editor>} createEditor returns a read-only editor
 * @property {() => void} onChange
 * @property {() => number} now
 * @property {() => number} pollMs how often to read the state if nothing says that it has changed
 */

export class Session {
  /** @type {FileState | null} */
  file = null;
  /** @type {import("./server.js").Inspection | null} The inspection of the loaded content. */
  inspection = null;
  /** @type {Editor | null} */
  editor = null;
  /** @type {Failure | null} Why the state could not be read. */
  failure = null;
  /** @type {{ etag: string, reason: string } | null} A content that cannot be opened. */
  unreadable = null;
  /** The alerts that are shown until the user dismisses them. */
  alerts = {
    /** @type {{ receipt: Receipt, bytes: Uint8Array } | null} The edits are not in the file, but in a copy or a version. */
    conflict: null,
    /** @type {Receipt["damage"]} */
    damage: null,
    isUnchecked: false,
    isReplaced: false,
  };
  /** The page is closing. It may still send a save, but must not take the lock again. */
  isClosing = false;
  /** The user waits for the lock. The server queues only one tab, so the others ask again when the queue is empty. */
  hasAsked = false;
  saver;
  #dependencies;
  /** The ETag of the content on which the editor's is based. */
  #etag = "";
  /** @type {Set<string>} */
  #reportedDamage = new Set();
  #overriddenReason = "";
  #activeAt = -Infinity;
  #syncAt = -Infinity;
  #hasSaved = false;
  #isAskDue = false;
  #isUnlockDue = false;
  #isHandingOver = false;
  /** The editor has a content that will never be in the file, so it has to load the file again. */
  #isDiverted = false;
  #isLoading = false;
  #isSyncing = false;
  #wasEditable = false;
  #leftoversLoaded;

  /** @param {Dependencies} dependencies */
  constructor(dependencies) {
    this.#dependencies = dependencies;
    this.#leftoversLoaded = dependencies.unsaved.load();
    this.saver = new Saver({
      tab: dependencies.tab,
      unsaved: dependencies.unsaved,
      now: dependencies.now,
      read: async (isUrgent) => ({
        name: this.file?.name ?? "",
        address: this.file?.address ?? "",
        bytes: await /** @type {Editor} */ (this.editor).save(isUrgent),
        restored: this.editor?.restoredCharacters(),
      }),
      deletedLetters: () => this.editor?.deletedLetters() ?? 0,
      send: (save) => dependencies.server.save(save),
      onReceipt: (receipt, save) => this.#received(receipt, save),
    });
  }

  get hasLock() {
    return this.file?.lock?.holder === "this";
  }

  /** The lock of another tab or an app, if there is one. */
  get otherLock() {
    return this.hasLock ? null : (this.file?.lock ?? null);
  }

  /** Whether the file is gone, or the access to it. */
  get hasEnded() {
    return this.failure !== null && !this.failure.retryable;
  }

  /** Why the content is opened read-only, unless the user has chosen to edit it anyway. */
  get readOnlyReason() {
    const reason = this.inspection?.read_only_reason ?? "";
    return reason === this.#overriddenReason ? "" : reason;
  }

  get isEditable() {
    const isAllowed = Boolean(this.file?.can_edit) && !this.hasEnded && !this.readOnlyReason;
    const isBusy = this.#isLoading || this.#isHandingOver || this.#isDiverted;
    return isAllowed && this.editor !== null && !this.otherLock && !isBusy && !this.unreadable;
  }

  /** @returns {"connecting" | "ended" | "unsaved" | "offline" | "saving" | "reading" | "saved"} */
  get status() {
    if (this.saver.isRefused || (this.hasEnded && !this.saver.isAllSaved)) {
      return "unsaved";
    }
    if (this.hasEnded || this.unreadable) {
      return "ended";
    }
    if (!this.editor) {
      return "connecting";
    }
    if (this.saver.failure || this.failure) {
      return this.isEditable ? "offline" : "ended";
    }
    if (!this.saver.isAllSaved) {
      return "saving";
    }
    return this.isEditable ? "saved" : "reading";
  }

  /** Read the state at the next tick, because it may have changed. */
  refresh() {
    this.#syncAt = -Infinity;
  }

  editAnyway() {
    this.#overriddenReason = this.inspection?.can_override ? this.inspection.read_only_reason : "";
    this.#changed();
  }

  askForLock() {
    this.#isAskDue = true;
    this.refresh();
  }

  /** End the lock of an app. */
  unlock() {
    this.#isUnlockDue = true;
    this.refresh();
  }

  /** Stop editing, and release the lock when everything is saved. */
  handOver() {
    this.#isHandingOver = true;
    this.refresh();
    this.#changed();
  }

  /** Give up the unsaved edits, and show the file as it is. */
  discard() {
    if (!this.saver.isSaved) {
      this.#isDiverted = true;
    }
    this.saver.discard();
    this.refresh();
    this.#changed();
  }

  /** Do what is due. The promise resolves when that has succeeded or failed. */
  async tick() {
    const { now } = this.#dependencies;
    if (!this.editor) {
      await this.#leftoversLoaded;
    }
    if (this.#shouldHandOver()) {
      this.handOver();
    }
    if (!this.isEditable) {
      this.saver.flush();
    }
    const saving = this.saver.tick().then(() => this.#changed());
    if (!this.editor) {
      await saving; // The content should include what an earlier page has left.
    }
    if (!this.isClosing && !this.#isSyncing && now() >= this.#syncAt) {
      await this.#sync();
    }
    await saving;
  }

  #shouldHandOver() {
    if (!this.hasLock || this.#isHandingOver) {
      return false;
    }
    const waiting = this.file?.lock?.waiting;
    const idleMs = this.#dependencies.now() - this.#activeAt;
    return Boolean(waiting) && (waiting?.is_own || idleMs >= ASKED_IDLE_MS);
  }

  #edited() {
    if (!this.hasLock && !this.#wantsLock()) {
      this.refresh();
    }
    this.#activeAt = this.#dependencies.now();
    this.saver.edited();
    this.#changed();
  }

  #wantsLock() {
    if (this.#isDiverted || !this.file?.can_edit) {
      return false;
    }
    const isSaving = !this.saver.isSaved && !this.saver.isRefused;
    return isSaving || (!this.#isHandingOver && this.#dependencies.now() - this.#activeAt < IDLE_MS);
  }

  async #sync() {
    const { now, pollMs } = this.#dependencies;
    this.#isSyncing = true;
    this.#syncAt = Infinity;
    try {
      this.#applyState(await this.#readState());
      await this.#loadIfChanged();
      this.failure = null;
    } catch (error) {
      this.failure = /** @type {Failure} */ (error);
    } finally {
      this.#isSyncing = false;
    }
    // Nothing announces that a lock has expired.
    const isWaiting = this.failure?.retryable || this.hasAsked || this.#isHandingOver;
    let delayMs = pollMs();
    if (isWaiting) {
      delayMs = Math.min(delayMs, RETRY_MS);
    } else if (this.file?.lock) {
      delayMs = Math.min(delayMs, REFRESH_MS);
    }
    this.#syncAt = Math.min(this.#syncAt, now() + delayMs);
    this.#changed();
  }

  async #readState() {
    const { server, now } = this.#dependencies;
    if (this.#isUnlockDue) {
      this.#isUnlockDue = false;
      return server.changeLock("unlock");
    }
    if (this.#isAskDue) {
      this.#isAskDue = false;
      this.hasAsked = true;
      return server.changeLock("ask");
    }
    if (this.#wantsLock() && !this.otherLock && !this.hasEnded) {
      // After a refusal, the state tells whether the right to edit has ended, or all access.
      return server.changeLock("hold").catch((error) => (error.retryable ? Promise.reject(error) : server.state()));
    }
    if (this.hasLock && !this.hasEnded) {
      const releasedAt = now();
      const file = await server.changeLock("release");
      if (this.#activeAt >= releasedAt) {
        this.refresh();
      }
      return file;
    }
    return server.state();
  }

  /** @param {FileState} file */
  #applyState(file) {
    const hadEnded = this.hasEnded;
    this.file = file;
    this.failure = null;
    if (hadEnded) {
      this.saver.retry();
    }
    if (this.hasAsked && !this.otherLock) {
      this.#activeAt = this.#dependencies.now();
      this.refresh();
    }
    this.hasAsked &&= file.can_edit && this.otherLock?.holder === "tab";
    if (this.hasAsked && !this.otherLock?.waiting) {
      this.#isAskDue = true;
    }
    if (this.otherLock || (this.#isHandingOver && !this.hasLock)) {
      this.#isHandingOver = false;
      this.#activeAt = -Infinity;
    }
  }

  /** Load the file's content, if somebody else has changed it. */
  async #loadIfChanged() {
    const { etag } = /** @type {FileState} */ (this.file);
    if (this.unreadable?.etag === etag) {
      return;
    }
    this.unreadable = null;
    if ((etag === this.#etag && !this.#isDiverted) || !this.saver.isSaved) {
      return;
    }
    try {
      await this.#load();
    } catch (error) {
      const { status, retryable, message } = /** @type {Failure} */ (error);
      if (status === 412) {
        this.refresh();
      } else if (status === 422 || (status === undefined && !retryable)) {
        this.unreadable = { etag, reason: message };
      } else {
        throw error;
      }
    } finally {
      this.#isLoading = false;
    }
  }

  async #load() {
    const { server, createEditor } = this.#dependencies;
    // Block editing, so that nobody starts typing into outdated content. If the user is typing already, the change is probably this tab's own.
    this.#isLoading = !this.#wasEditable || !this.hasLock;
    this.#changed();
    const { base } = this.saver;
    const inspection = await server.inspection();
    if (!this.saver.isSaved || base !== this.saver.base) {
      return;
    }
    if (inspection.digest === base && !this.#isDiverted) {
      this.#etag = inspection.etag;
      return;
    }
    this.#isLoading = true;
    this.#changed();
    const bytes = await server.content(inspection.etag);
    if (!this.saver.isSaved) {
      return;
    }
    // If loading fails, the editor's content is unknown.
    this.#isDiverted = true;
    if (this.editor) {
      await this.editor.load(bytes);
    } else {
      this.editor = await createEditor(bytes, () => this.#edited());
    }
    this.alerts.isReplaced ||= this.#hasSaved && !this.file?.is_typed && !this.alerts.conflict;
    this.inspection = inspection;
    this.#etag = inspection.etag;
    this.#hasSaved = false;
    this.#isDiverted = false;
    this.saver.begin(inspection.digest);
  }

  /** @param {Receipt} receipt @param {import("./unsaved.js").Save} save */
  #received(receipt, save) {
    const isOwn = save.session === this.saver.session;
    if (receipt.outcome !== "saved") {
      this.alerts.conflict = { receipt, bytes: save.bytes };
      this.#isDiverted ||= isOwn;
    } else if (isOwn) {
      this.#hasSaved = true;
      this.#etag = receipt.etag || this.#etag;
    }
    if (receipt.damage && !this.#reportedDamage.has(receipt.damage.id)) {
      this.#reportedDamage.add(receipt.damage.id);
      this.alerts.damage = receipt.damage;
    }
    this.alerts.isUnchecked = receipt.is_unchecked;
    if (!isOwn || this.#isDiverted || this.#isHandingOver || this.failure) {
      this.refresh();
    }
  }

  #changed() {
    if (this.isEditable !== this.#wasEditable) {
      this.#wasEditable = this.isEditable;
      this.editor?.setReadOnly(!this.isEditable);
    }
    this.#dependencies.onChange();
  }
}
