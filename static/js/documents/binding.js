// Keeps the editor's text equal to the shared one. Undo is CodeMirror's own, so it outlasts a new generation.

import { ChangeSet, EditorState, Transaction, ViewPlugin, diff } from "../../vendor/editor/libraries.mjs";
import { toUtf8 } from "./bytes.js";

// "Replace all" can make more changes than the server accepts in one update.
const CHANGES_PER_UPDATE = 200;
// While an update is being sent, the browser cannot answer the server's ping. On a slow network, a long paste would never arrive.
const PIECE = /.{1,50000}/gsu;
// NUL, and halves of surrogate pairs.
const NO_TEXT = /[\0\p{Surrogate}]/gu;
const REMOTE = { annotations: [Transaction.remote.of(true), Transaction.addToHistory.of(false)], filter: false };

/** Return the extension for an editor that begins with the shared text. It calls `onTooLong` instead of exceeding `maxBytes`. */
export function binding(shared, { maxBytes, onTooLong }) {
  const plugin = ViewPlugin.define((view) => {
    shared.on("edit", (delta) => view.dispatch({ changes: changesOf(delta), ...REMOTE }));
    shared.on("generation", () => view.dispatch({ changes: differences(view.state.doc.toString(), shared.text.toString()), ...REMOTE }));
    return {
      update({ transactions }) {
        transactions.filter((each) => each.docChanged && !each.annotation(Transaction.remote)).forEach((each) => share(each.changes, shared.text));
      },
    };
  });
  const guard = EditorState.transactionFilter.of((transaction) => {
    if (!transaction.docChanged) {
      return transaction;
    }
    if (transaction.startState.readOnly) {
      return [];
    }
    if (growsBeyond(transaction, maxBytes)) {
      onTooLong();
      return [];
    }
    return withValidText(transaction);
  });
  return [plugin, guard];
}

function changesOf(delta) {
  let at = 0;
  return delta.flatMap(({ retain = 0, delete: length = 0, insert = "" }) => {
    at += retain + length;
    return retain ? [] : { from: at - length, to: at, insert };
  });
}

function differences(old, text) {
  return diff(old, text, { timeout: 500 }).map(({ fromA, toA, fromB, toB }) => ({ from: fromA, to: toA, insert: text.slice(fromB, toB) }));
}

function share(changes, text) {
  const steps = [];
  const rests = []; // of long insertions; they follow all deletions, which make room for them
  let missing = 0;
  changes.iterChanges((fromA, toA, fromB, _toB, inserted) => {
    const [first = "", ...others] = inserted.toString().match(PIECE) ?? [];
    const from = fromB - missing;
    steps.push(() => {
      text.delete(from, toA - fromA);
      text.insert(from, first);
    });
    let at = fromB + first.length;
    for (const piece of others) {
      rests.push([at, piece]);
      at += piece.length;
      missing += piece.length;
    }
  });
  while (steps.length) {
    text.doc.transact(() => steps.splice(0, CHANGES_PER_UPDATE).forEach((step) => step()));
  }
  rests.forEach(([at, piece]) => text.insert(at, piece));
}

function growsBeyond({ newDoc, startState }, maxBytes) {
  const size = (doc) => toUtf8(doc.toString()).length;
  return 3 * newDoc.length > maxBytes && size(newDoc) > maxBytes && size(newDoc) > size(startState.doc);
}

/** Extend changes to whole characters, and replace what a text file cannot have. No position changes. */
function withValidText(transaction) {
  const { startState: { doc }, newDoc } = transaction;
  const divides = (at) => Number(/[\udc00-\udfff]/.test(doc.sliceString(at, at + 1)));
  const repairs = [];
  transaction.changes.iterChangedRanges((fromA, toA, fromB, toB) => {
    const [from, to] = [fromB - divides(fromA), toB + divides(toA)];
    const text = newDoc.sliceString(from, to);
    const insert = text.replace(NO_TEXT, "\ufffd");
    if (insert !== text || to - from > toB - fromB) {
      repairs.push({ from, to, insert });
    }
  });
  return repairs.length ? [transaction, { changes: ChangeSet.of(repairs, newDoc.length), sequential: true }] : transaction;
}
