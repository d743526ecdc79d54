// The changes that the page shows before the server's views have them.

import { postForm } from "../http.js";
import { tr } from "../i18n.js";
import { act, showNotice } from "../notice.js";

/** What the user has made of events, tasks and calendars, by their addresses. null stands for one that is gone. */
export const expected = new Map();
/** Gets "expected" when that map has changed, and "answered" when a request has ended. */
export const changes = new EventTarget();

const etags = new Map(); // for those in the grid, the ETags after the changes that it does not show yet
let steps = 0; // requests that have begun, plus those that have ended
let running = null;
let lastAction = null;

export const isSending = () => running !== null;
export const etagOf = (event) => etags.get(event.etag) ?? event.etag;

/** Wait until the server has answered the changes so far. */
export async function confirmed() {
  await lastAction;
  await running;
}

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
        etags.clear();
      }
    }
  };
}

async function tracked(send, etag) {
  steps++;
  const sent = send();
  running = sent.catch(() => {});
  try {
    const result = await sent;
    if (etag && result.etag) {
      etags.set(etag, result.etag);
    }
    return result;
  } finally {
    steps++;
    running = null;
    changes.dispatchEvent(new Event("answered"));
  }
}

async function sendUndo({ undo }) {
  if (!undo) {
    throw new Error(tr("This change cannot be undone."));
  }
  return postForm("/calendar/undo", new URLSearchParams({ undo }));
}

/** Tell what the server has done, and offer to take it back. */
export function showResult(result) {
  showNotice(result.message, result.undo ? () => perform({ text: tr("Undone"), send: () => sendUndo(result) }) : undefined);
}

/**
 * Show a change at once, and send it. Return whether the server has agreed.
 *
 * `effects` has an address, its value before and its value after, for each thing that changes. `send()` returns the server's
 * result. `etag` is that of the event in the grid, if a further change can build on this one.
 */
export function perform({ effects = [], send, text, canUndo = false, etag = "" }) {
  let isApplied = false;
  const show = (isAfter) => {
    isApplied = isAfter;
    effects.forEach(([url, before, after]) => expected.set(url, isAfter ? after : before));
    changes.dispatchEvent(new Event("expected"));
  };
  lastAction = act({
    apply: () => show(true),
    revert: () => show(false),
    text,
    async send() {
      const result = await tracked(send, etag);
      // It can know more, such as that a room is not free.
      if (isApplied && (result.message !== text || (canUndo && !result.undo))) {
        showResult(result);
      }
      return result;
    },
    undo: canUndo ? (result) => tracked(() => sendUndo(result), etag) : undefined,
  });
  return lastAction;
}
