// What keys and buttons act on: the messages that the user has chosen, also while the page does not show them yet.
//
// A choice has the `paths` of its messages, their `rows`, and the `form` with their buttons. If it has `conversations`, the
// messages stand for their conversations up to that UID.

import { currentRow, focusedRow, isListBusy, pathOf, rows, selectedRows } from "./list.js";
import { messageAt } from "./place.js";
import { isListedInFolder, isMessageShown, isPaneShown, openPath } from "./reading-pane.js";

// The user no longer expects a key to have an effect after this time.
const MAX_WAIT_MS = 10_000;

function conversationsOf(form) {
  const field = form?.elements.conversations;
  return field ? Number(field.value) : undefined;
}

export function choiceOfRows(chosen) {
  const form = document.getElementById("list");
  return { paths: chosen.map(pathOf), rows: chosen, form, conversations: conversationsOf(form) };
}

/** Return the choice of the open message. `isSingle`: without its conversation. */
export function choiceOfOpenMessage(isSingle = false) {
  const path = openPath();
  const form = document.getElementById(isMessageShown() ? "changes" : "list");
  const conversations = isSingle ? undefined : conversationsOf(form);
  const thread = document.getElementById("message")?.dataset.thread;
  function isChosen(row) {
    if (conversations === undefined) {
      return pathOf(row) === path && !row.querySelector(".counted");
    }
    const isInThread = row === currentRow() || (thread && row.dataset.inThread === thread);
    return isInThread && messageAt(pathOf(row))[0] === messageAt(path)[0];
  }
  return { paths: [path], rows: rows().filter(isChosen), form, conversations };
}

/** Return the choice of the selected rows, or else of the open message, or else of the row with the focus, or null. */
export function currentChoice() {
  if (selectedRows().length && (isPaneShown() || !openPath())) {
    return { ...choiceOfRows(selectedRows()), isSelection: true };
  }
  if (openPath()) {
    return choiceOfOpenMessage();
  }
  return focusedRow() ? choiceOfRows([focusedRow()]) : null;
}

/** Return whether enough is loaded to know the choice, and the message after it. */
export const isChoiceKnown = () => !isListBusy() && (!openPath() || isMessageShown() || isListedInFolder());

let waiting = [];
let isRunning = false;

/** Call `action` when `isReady()`, after the earlier actions. Usually that is at once. */
export function inTurn(action, isReady = isChoiceKnown) {
  dropOutdated();
  waiting.push({ action, isReady, time: Date.now() });
  runWaiting();
}

/** Each action relies on those before it, so all are dropped together. */
function dropOutdated() {
  if (waiting.length && Date.now() - waiting[0].time > MAX_WAIT_MS) {
    waiting = [];
  }
}

function runWaiting() {
  if (isRunning) {
    return;
  }
  dropOutdated();
  keepingTurns(() => {
    while (waiting[0]?.isReady()) {
      waiting.shift().action();
    }
  });
}

/** Call `action`. If it opens a message or a list, the actions that wait are meant for that. */
export function keepingTurns(action) {
  const wasRunning = isRunning;
  isRunning = true;
  try {
    action();
  } finally {
    isRunning = wasRunning;
  }
}

for (const name of ["mail-list", "mail-message"]) {
  document.addEventListener(name, () => queueMicrotask(runWaiting));
}

// What waits was not meant for a place to which the user goes by other means.
document.addEventListener("mail-choice", () => {
  if (!isRunning) {
    waiting = [];
  }
});
