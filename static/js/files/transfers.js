// Shows the progress of the copies and moves that the server continues in the background.

import { getJson, postJson, userName } from "../core/http.js";

const POLL_MS = 1_000;
const RETRY_MS = 10_000;
// Only a browser that has begun one asks for them, until their outcome is dismissed.
const FLAG = `transfers/${userName}`;

const panel = /** @type {HTMLElement} */ (document.querySelector("[data-transfers]"));
const list = /** @type {HTMLElement} */ (panel.querySelector("div"));
const dismiss = /** @type {HTMLButtonElement} */ (panel.querySelector("button"));
let timer = 0;

/** @param {number} delayMs */
function pollIn(delayMs) {
  clearTimeout(timer);
  timer = setTimeout(() => poll().catch((error) => error.retryable && pollIn(RETRY_MS)), delayMs);
}

async function poll() {
  const { html, is_running: isRunning } = await getJson("/file/transfers");
  list.innerHTML = html;
  panel.hidden = !html;
  dismiss.hidden = isRunning;
  if (isRunning) {
    pollIn(POLL_MS);
  } else if (!html) {
    localStorage.removeItem(FLAG);
  }
}

export function followTransfers() {
  localStorage.setItem(FLAG, "1");
  pollIn(0);
}

dismiss.addEventListener("click", async () => {
  await postJson("/file/transfers", {});
  pollIn(0);
});

if (localStorage.getItem(FLAG)) {
  pollIn(0);
}
