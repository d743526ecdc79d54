// The requests of the Word editor, which web/files/word/_routes.py answers. This module does not retry them.

import { csrf, fetchWatched, RequestFailed } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { upload } from "../core/upload.js";

const STATE_TIMEOUT_MS = 20_000;
// For the check and the virus scan. A transfer gets more time, as on a line of 10 kB/s.
const CONTENT_TIMEOUT_MS = 120_000;
const TIMEOUT_MS_PER_BYTE = 0.1;
const DOWNLOAD_TIMEOUT_MS = 600_000;

/** @typedef {{ name: string, is_this: boolean, is_own: boolean }} Waiting */
/** @typedef {{ holder: "this" | "tab" | "app", name: string, is_own: boolean, can_unlock: boolean, waiting: Waiting | null }} Lock */
/**
 * @typedef {{ name: string, folder: string, folder_url: string, address: string, etag: string, is_typed: boolean, can_edit: boolean,
 *   lock: Lock | null }} FileState
 */
/**
 * @typedef {{ etag: string, digest: string, notices: string[], read_only_reason: string, can_override: boolean, comment_count: number,
 *   comments_html: string }} Inspection
 */
/**
 * @typedef {{ sequence: number, digest: string, etag: string, outcome: "saved" | "copy" | "version", copy_url: string, is_unchecked: boolean,
 *   damage: { id: string, sentences: string[], url: string } | null }} Receipt
 */
/** @typedef {Pick<WordServer, "state" | "changeLock" | "inspection" | "content" | "save">} Server */

const connectionLost = () => new RequestFailed(0, tr("The connection was lost."));

/** Read a response's body. A body that breaks off, or is a proxy's login page, counts as a lost connection. @template T @param {Promise<T>} reading */
const readBody = (reading) => reading.catch(() => Promise.reject(connectionLost()));

export class WordServer {
  #urlOf;
  #tab;
  #csrf = csrf;

  /** @param {(route: string, query: Record<string, string>) => string} urlOf @param {string} tab */
  constructor(urlOf, tab) {
    this.#urlOf = urlOf;
    this.#tab = tab;
  }

  /** @returns {Promise<FileState>} */
  async state() {
    const response = await this.#request("word", {}, STATE_TIMEOUT_MS);
    this.#csrf = response.headers.get("x-csrf-token") ?? this.#csrf;
    return readBody(response.json());
  }

  /** @param {"hold" | "ask" | "release" | "unlock"} action @returns {Promise<FileState>} */
  async changeLock(action) {
    const headers = { "content-type": "application/json", "x-csrf-token": this.#csrf };
    // A release has to outlive its page.
    const options = { method: "POST", headers, body: JSON.stringify({ action }), keepalive: action === "release" };
    return readBody((await this.#request("word/lock", {}, STATE_TIMEOUT_MS, options)).json());
  }

  /** @returns {Promise<Inspection>} */
  async inspection() {
    return readBody((await this.#request("word/inspection", {}, CONTENT_TIMEOUT_MS)).json());
  }

  /** @param {string} etag */
  async content(etag) {
    return new Uint8Array(await readBody((await this.#request("word/content", { etag }, DOWNLOAD_TIMEOUT_MS)).arrayBuffer()));
  }

  /** @param {import("./unsaved.js").Save} save @returns {Promise<Receipt>} */
  async save({ tab, session, sequence, base, bytes, deleted, restored = 0, acceptedLoss = "" }) {
    const query = { tab, session, sequence: String(sequence), base, restored: String(restored), accepted_loss: acceptedLoss };
    const url = this.#urlOf("word/content", deleted === undefined ? query : { ...query, deleted: String(deleted) });
    const signal = AbortSignal.timeout(Math.round(CONTENT_TIMEOUT_MS + bytes.length * TIMEOUT_MS_PER_BYTE));
    const sending = upload(url, new Blob([/** @type {BlobPart} */ (bytes)]), { signal, headers: { "x-csrf-token": this.#csrf } });
    const response = await sending.catch((error) => Promise.reject(signal.aborted ? connectionLost() : error));
    const receipt = await readBody(response.json());
    if (!(receipt?.sequence >= sequence)) {
      throw connectionLost();
    }
    return receipt;
  }

  /** @param {string} route @param {Record<string, string>} query @param {number} timeoutMs @param {RequestInit} options */
  async #request(route, query, timeoutMs, options = {}) {
    const url = this.#urlOf(route, { tab: this.#tab, ...query });
    const headers = { accept: "application/json", ...options.headers };
    const response = await fetchWatched(url, { ...options, headers, isRepeatable: true, signal: AbortSignal.timeout(timeoutMs) });
    if (response.ok) {
      return response;
    }
    const { status } = response;
    const body = await response.json().catch(() => null);
    throw new RequestFailed(status, body?.error ?? tr("The server responded with status {status}.", { status }));
  }
}
