// Sends changes of messages to the server. A change has the fields of a BulkChange.

import { requestOnce } from "../core/http.js";
import { hideNotice, showNotice } from "../core/notice.js";
import { persisting } from "../core/upload.js";
import { find, get, mailUrl } from "./page.js";

/** @typedef {{ text: string, opposite: { total?: number, threads?: unknown[] }, areGone: boolean }} Result */

/** Send a change and return the server's notice. If a server fails, another one continues. @param {object} json */
async function send(json) {
  const response = await persisting(() => requestOnce(`${mailUrl}/change`, { method: "POST", json, isRepeatable: true, keepalive: true }));
  return get("[data-next]", new DOMParser().parseFromString(await response.text(), "text/html"));
}

/** Run a change to its end. The server tells after each second how far it is. @param {object} change @returns {Promise<Result>} */
export async function run(change) {
  for (;;) {
    const notice = await send(change);
    const progress = find("progress", notice);
    change = JSON.parse(notice.dataset.next ?? "");
    if (!progress) {
      if (find("[data-notice] progress")) {
        hideNotice();
      }
      return { text: notice.firstChild?.textContent?.trim() ?? "", opposite: change, areGone: "gone" in notice.dataset };
    }
    showNotice(get("span", notice).textContent);
    get("[data-notice] > span").after(progress);
  }
}
