// The changes that the page shows before the server's views have them.

import { postForm } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { act, showNotice } from "../core/notice.js";
import { Successors } from "./successors.js";

/** What the user has made of events and calendars, by their addresses. null stands for one that is gone. */
export const expected = new Map();
/** Gets "expected" when that map has changed, and "answered" when a request has ended. */
export const changes = new EventTarget();

const successors = new Successors(); // of the changes that the grid does not show yet
let steps = 0; // requests that have begun, plus those that have ended
let running = 0;

export const isSending = () => running > 0;
/** Return the `url` and `etag` that an event of the page has after the changes that the server has answered. */
export const presentOf = (event) => successors.present(event);

/**
 * Call this before a view is loaded, and its result afterwards. It ends the expectations if the view has all changes.
 * `isHeld` tells that the grid still shows its earlier events, because the user is moving one.
 */
export function beginLoading() {
  const before = isSending() ? NaN : steps;
  return (isHeld) => {
    if (before === steps) {
      expected.clear();
      if (!isHeld) {
        successors.clear();
      }
    }
  };
}

async function tracked(send) {
  steps++;
  running++;
  try {
    const result = await send();
    successors.add(result.successors ?? []);
    return result;
  } finally {
    steps++;
    running--;
    changes.dispatchEvent(new Event("answered"));
  }
}

async function sendUndo({ undo, successors: undone = [] }) {
  if (!undo) {
    throw new Error(tr("This change cannot be undone."));
  }
  const result = await postForm("/calendar/undo", new URLSearchParams({ undo }));
  successors.addUndo(undone, result.etag);
  return result;
}

/** Tell what the server has done, and offer to take it back. */
export function showResult(result) {
  showNotice(result.message, result.undo ? () => perform({ text: tr("Undone"), send: () => sendUndo(result) }) : undefined);
}

/**
 * Show a change at once, and send it. Return whether the server has agreed.
 *
 * `effects` has an address, its value before and its value after, for each thing that changes. `send()` returns the server's
 * result.
 */
export function perform({ effects = [], send, text, canUndo = false }) {
  let isApplied = false;
  const show = (isAfter) => {
    isApplied = isAfter;
    effects.forEach(([url, before, after]) => expected.set(url, isAfter ? after : before));
    changes.dispatchEvent(new Event("expected"));
  };
  return act({
    apply: () => show(true),
    revert: () => show(false),
    text,
    async send() {
      const result = await tracked(send);
      // It can know more, such as that a room is not free. A question about a conflict has hidden the notice.
      if (isApplied && (result.wasAsked || result.message !== text || (canUndo && !result.undo))) {
        showResult(result);
      }
      return result;
    },
    undo: canUndo ? (result) => tracked(() => sendUndo(result)) : undefined,
  });
}
