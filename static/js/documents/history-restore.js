// Restores an earlier text as an ordinary edit. It touches only what differs, so comments on the rest stay.

import { EditorView, StateEffect, diff, isolateHistory, undoDepth } from "../../vendor/editor/libraries.mjs";

const CONFIRMATION_MS = 5000;
const COMPARISON_MS = 3000;

// The changes that take the latest restore back, and the editor's number of undoable steps after it.
let latest = null;
let isFollowing = false;

const followEdits = EditorView.updateListener.of(({ changes, state, transactions }) => {
  const isUndone = latest && transactions.some((each) => each.isUserEvent("undo")) && undoDepth(state) < latest.depth;
  latest = latest && !isUndone ? { ...latest, opposite: latest.opposite.map(changes) } : null;
});

/** Wait briefly until the server has this editor's changes. Return whether it has. */
export async function confirmed(shared) {
  const signal = AbortSignal.timeout(CONFIRMATION_MS);
  if (shared.state === "saving") {
    await new Promise((resolve) => {
      shared.addEventListener("state", () => shared.state === "saving" || resolve(), { signal });
      signal.addEventListener("abort", resolve);
    });
  }
  return shared.state === "saved";
}

/** Give the editor a text. Return a function that takes this back, or null if the editor refuses it. */
export function restore(view, text) {
  if (!isFollowing) {
    isFollowing = true;
    view.dispatch({ effects: StateEffect.appendConfig.of(followEdits) });
  }
  const old = view.state.doc;
  const found = diff(old.toString(), text, { timeout: COMPARISON_MS });
  const { changes } = edit(view, found.map(({ fromA, toA, fromB, toB }) => ({ from: fromA, to: toA, insert: text.slice(fromB, toB) })));
  latest = { opposite: changes.invert(old), depth: undoDepth(view.state) };
  return view.state.doc.toString() === text ? () => latest && edit(view, latest.opposite) : null;
}

function edit(view, changes) {
  const transaction = view.state.update({ changes, annotations: isolateHistory.of("full") });
  latest = null;
  view.dispatch(transaction);
  return transaction;
}
