// Connects the replies with the list and the reading pane.

import { loadPage } from "../core/navigation.js";
import { currentRow, focusRow, refresh } from "./list.js";
import { fitFrames } from "./message-frame.js";
import { isMessageShown, isPaneShown, openPath } from "./reading-pane.js";
import { Replies } from "./writing/replies.js";

// A reply joins its conversation when it can no longer be undone.
const SENDING_MS = 60_000;

const pane = document.getElementById("reading");

function leave() {
  if (isPaneShown() && currentRow()) {
    focusRow(currentRow());
  } else {
    pane.focus({ preventScroll: true });
  }
}

let sending = { path: "", until: 0 };

function onSent(path) {
  sending = { path, until: Date.now() + SENDING_MS };
  refresh();
}

/** Bring the later messages of the conversation up to date. Those that stay keep their state. */
async function updateThread() {
  const path = openPath();
  const page = await loadPage(path).catch(() => null);
  if (!page?.getElementById("message") || path !== openPath() || !isMessageShown()) {
    return;
  }
  const entries = (root) => new Map([...root.querySelectorAll("#later li")].map((entry) => [entry.dataset.path, entry]));
  const [shown, present] = [entries(pane), entries(page)];
  if (!document.getElementById("later") && present.size) {
    document.getElementById("message").after(page.getElementById("later"));
  }
  for (const [key, entry] of present) {
    if (!shown.has(key)) {
      document.querySelector("#later ul").append(entry);
      fitFrames(entry);
    }
  }
  for (const [key, entry] of shown) {
    if (!present.has(key)) {
      entry.remove();
    }
  }
}

document.addEventListener("mail-list", () => {
  if (sending.path === openPath() && Date.now() < sending.until) {
    updateThread();
  }
});

const replies = new Replies(pane, { openPath, leave, onSent });
export const openReply = (url) => replies.open(url);

document.addEventListener("mail-message", () => replies.show());
document.addEventListener("mail-choice", () => replies.show());
replies.show();
