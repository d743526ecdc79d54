// Keeps unsaved Word files in the browser.
//
// Each has a label in localStorage, so every page can list them at once. A small file is inside its label, because only localStorage can
// still be written while a tab closes. A large one is in an IndexedDB database whose name is the label's key. A database without its label
// does not count, and app/privacy.js deletes it.

import { Drafts } from "../core/drafts.js";
import { fromBase64, toBase64 } from "../documents/bytes.js";

// Browsers give a site about five million characters of localStorage, which drafts need too.
const MAX_INLINE_BYTES = 1_000_000;
const STORE = "save";

/** @typedef {import("./unsaved.js").Save} Save */
/**
 * `problem` tells why a page other than the editor could not finish the save. `retryAt` is when it may try again, in Unix milliseconds.
 * @typedef {{ name: string, address: string, sequence: number, inline?: Omit<Save, "bytes"> & { bytes: string }, problem?: string, retryAt?: number }} Label
 */

/** @template Result @param {string} name @param {IDBTransactionMode} mode @param {(store: IDBObjectStore) => IDBRequest<Result>} use @returns {Promise<Result>} */
function inDatabase(name, mode, use) {
  return new Promise((resolve, reject) => {
    const opening = indexedDB.open(name);
    opening.onerror = () => reject(opening.error);
    opening.onupgradeneeded = () => opening.result.createObjectStore(STORE);
    opening.onsuccess = () => {
      try {
        const transaction = opening.result.transaction(STORE, mode);
        const request = use(transaction.objectStore(STORE));
        transaction.oncomplete = () => resolve(request.result);
        transaction.onabort = () => reject(transaction.error);
      } catch (error) {
        reject(error);
      } finally {
        opening.result.close(); // This waits for the transaction.
      }
    };
  });
}

/** The saves whose keys have one prefix. No method throws if the storage is full or switched off. */
export class StoredSaves {
  /** @type {Drafts<Label>} */
  labels;
  #prefix;

  /** @param {string} prefix */
  constructor(prefix) {
    this.#prefix = prefix;
    this.labels = new Drafts(prefix);
  }

  /** @param {string} key @returns {Promise<Save | undefined>} */
  async read(key) {
    const inline = this.labels.read(key)?.inline;
    if (inline) {
      return { ...inline, bytes: fromBase64(inline.bytes) };
    }
    try {
      const save = await inDatabase(this.#prefix + key, "readonly", (store) => store.get(STORE));
      if (!save) {
        this.remove(key, Infinity);
      }
      return save;
    } catch {
      return undefined;
    }
  }

  /** Store a save, and return whether that has succeeded. @param {string} key @param {Save} save */
  async write(key, save) {
    const label = { name: save.name, address: save.address, sequence: save.sequence };
    if (save.bytes.length <= MAX_INLINE_BYTES && this.labels.save(key, { ...label, inline: { ...save, bytes: toBase64(save.bytes) } })) {
      return true;
    }
    try {
      await inDatabase(this.#prefix + key, "readwrite", (store) => store.put(save, STORE));
    } catch {
      return false;
    }
    const isLabeled = this.labels.save(key, label);
    if (!isLabeled && !this.labels.read(key)) {
      this.remove(key, Infinity);
    }
    return isLabeled;
  }

  /** Remove a save, unless its tab has meanwhile stored a later one than `sequence`. @param {string} key @param {number} sequence */
  remove(key, sequence) {
    if ((this.labels.read(key)?.sequence ?? 0) > sequence) {
      return;
    }
    this.labels.remove(key);
    try {
      indexedDB.deleteDatabase(this.#prefix + key);
    } catch {
      // Without IndexedDB, nothing was stored.
    }
  }
}
