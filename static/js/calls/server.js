// The requests of a call's window, which web/calls/_routes.py answers.

import { csrf, RequestFailed } from "../core/http.js";
import { tr } from "../core/i18n.js";

// The server responds after 7 s at the latest. A machine without power never does.
const SYNC_TIMEOUT_MS = 10_000;
const TIMEOUT_MS = 3000;
const PAUSE_MS = 500;

/** @typedef {{ audio: boolean, video: boolean, screen: boolean }} Media */
/** @typedef {{ id: string, label: string, is_visitor: boolean, is_waiting: boolean, media: Media }} Peer */
/**
 * @typedef {{ id: string, is_waiting: boolean, cursor: string, peers: Peer[], signals: Record<string, { version: string, text: string }>,
 *   relays: RTCIceServer[] }} View
 */

export const pause = () => new Promise((resolve) => { setTimeout(resolve, PAUSE_MS); });

export class CallServer {
  #url;
  #secret = crypto.randomUUID();
  #waiting = new AbortController();
  #isOver = false;
  /** The versions of the signals that have arrived, by sender. @type {Record<string, string>} */
  #known = {};

  /** @param {string} url of the room */
  constructor(url) {
    this.#url = url;
  }

  /**
   * Stay in the call until `leave`. Throws RequestFailed if the server refuses.
   * @param {() => { media: Media, name: string }} state @param {(view: View) => void} onView @param {() => void} onOutage
   */
  async stay(state, onView, onOutage) {
    let cursor = "";
    while (!this.#isOver) {
      this.#waiting = new AbortController();
      const { signal } = this.#waiting;
      const body = { ...state(), cursor, known: this.#known };
      /** @type {View | RequestFailed} */
      const view = await this.#post("sync", body, AbortSignal.any([signal, AbortSignal.timeout(SYNC_TIMEOUT_MS)])).catch((error) => error);
      if (signal.aborted) {
        continue;
      }
      if (!(view instanceof RequestFailed)) {
        cursor = view.cursor;
        Object.assign(this.#known, Object.fromEntries(Object.entries(view.signals).map(([id, { version }]) => [id, version])));
        onView(view);
      } else if (view.retryable || view.status >= 500) {
        cursor = "";
        onOutage();
        await pause();
      } else {
        throw view;
      }
    }
  }

  /** Begin a new request, because the state has changed, or the connection of the waiting one may be dead. */
  refresh() {
    this.#waiting.abort();
  }

  /** Get a peer's last signal again, if it comes back. @param {string} id */
  forget(id) {
    delete this.#known[id];
  }

  /** Return the relays for a test of the connection, or null for a visitor. @returns {Promise<RTCIceServer[] | null>} */
  async relays() {
    return (await this.#post("relays", {}, AbortSignal.timeout(SYNC_TIMEOUT_MS))).relays;
  }

  /** @param {string} to @param {string} text */
  signal(to, text) {
    return this.#post("signal", { to, text });
  }

  /** @param {string} peer @param {boolean} admits */
  decide(peer, admits) {
    return this.#post("decide", { peer, admits });
  }

  leave() {
    this.#isOver = true;
    this.refresh();
    this.#post("leave", {}, null, true).catch(() => {}); // Otherwise the lease expires.
  }

  /** @param {string} route @param {object} body @param {AbortSignal | null} signal @param {boolean} keepalive */
  async #post(route, body, signal = AbortSignal.timeout(TIMEOUT_MS), keepalive = false) {
    const headers = { accept: "application/json", "content-type": "application/json", "x-csrf-token": csrf };
    const options = { method: "POST", headers, body: JSON.stringify({ secret: this.#secret, ...body }), signal, keepalive };
    const response = await fetch(`${this.#url}/${route}`, options).catch(() => null);
    const answer = await response?.json().catch(() => null);
    if (!response || !answer) {
      throw new RequestFailed(0, tr("The server cannot be reached."));
    }
    if (!response.ok) {
      throw new RequestFailed(response.status, answer.error);
    }
    return answer;
  }
}
