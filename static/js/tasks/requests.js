// Sends a change of tasks, and takes it back. The answers are those of web/calendars/_results.py.

import { postForm, repeating } from "../core/http.js";
import { act, showNotice } from "../core/notice.js";

/**
 * Show `text` with “Undo” at once, and send a form that can be repeated. Return whether the server has agreed.
 *
 * @param {string} url
 * @param {URLSearchParams} body
 * @param {string} text
 * @param {(isApplied: boolean) => void} show changes the page, or takes that back
 * @returns {Promise<boolean>}
 */
export function change(url, body, text, show = () => {}) {
  return act({
    apply: () => show(true),
    revert: () => show(false),
    text,
    async send() {
      const { message, undo } = await repeating(() => postForm(url, body));
      if (!undo) {
        showNotice(message);
      }
      return undo;
    },
    undo: (/** @type {string} */ undo) => undo && postForm("/calendar/undo", new URLSearchParams({ undo })),
  });
}
