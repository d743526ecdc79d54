// Sends the user's selection, and shows those of the others. They are drawn in layers beside the text, so they disturb neither
// input methods nor screen readers.

import { EditorSelection, EditorView, RectangleMarker, StateEffect, StateField, Transaction, Y, layer } from "../../vendor/editor/libraries.mjs";
import { fromBase64, toBase64 } from "./bytes.js";
import { labelOf } from "./people.js";

const peopleChanged = StateEffect.define();

// A position belongs to the following character, so it stays the same while its owner types.
const encode = (text, index) => toBase64(Y.encodeRelativePosition(Y.createRelativePositionFromTypeIndex(text, index)));

/** Return the selection of a person, or null if it is not in this text. */
export function selectionOf({ cursor }, { text, generation }) {
  const [itsGeneration, ...positions] = cursor.split(" ");
  if (itsGeneration !== generation) {
    return null;
  }
  try {
    const [anchor, head] = positions.map((each) => Y.createAbsolutePositionFromRelativePosition(Y.decodeRelativePosition(fromBase64(each)), text.doc));
    return anchor && head && EditorSelection.range(anchor.index, head.index);
  } catch {
    return null; // The server passes on whatever an editor sends.
  }
}

class Caret extends RectangleMarker {
  constructor({ left, top, height }, person, isAtRight) {
    super(`other-caret tone-${person.tone}${isAtRight ? " at-right" : ""}`, left, top, null, height);
    this.label = labelOf(person);
  }

  draw() {
    const element = super.draw();
    element.dataset.name = this.label;
    return element;
  }

  update(element, previous) {
    return previous.label === this.label && super.update(element, previous);
  }

  eq(other) {
    return other.label === this.label && super.eq(other);
  }
}

function carets(view, person, { head }) {
  const found = RectangleMarker.forRange(view, "", EditorSelection.cursor(head));
  return found.map((each) => new Caret(each, person, each.left > view.scrollDOM.clientWidth * 0.6));
}

function markers(view, selections) {
  const { from, to } = view.viewport;
  return [...selections].filter(([, range]) => range && range.to >= from && range.from <= to).flatMap(([person, range]) => [
    ...(range.empty ? [] : RectangleMarker.forRange(view, `other-selection tone-${person.tone}`, range)),
    ...(range.head >= from && range.head <= to ? carets(view, person, range) : []),
  ]);
}

export function cursors(shared) {
  // Finding a position in Yjs takes long, so known ones are moved with each change.
  const selections = StateField.define({
    create: () => new Map([...shared.people.values()].map((person) => [person, selectionOf(person, shared)])),
    update(known, transaction) {
      const isRemote = transaction.annotation(Transaction.remote) || transaction.effects.some((each) => each.is(peopleChanged));
      const find = (person) => known.get(person)?.map(transaction.changes, 1) ?? (isRemote ? selectionOf(person, shared) : null);
      return isRemote || transaction.docChanged ? new Map([...shared.people.values()].map((person) => [person, find(person)])) : known;
    },
  });
  const drawing = layer({
    above: true,
    class: "other-cursors",
    markers: (view) => markers(view, view.state.field(selections)),
    update: (update) => update.viewportChanged || update.state.field(selections) !== update.startState.field(selections),
    mount: (_, view) => shared.on("people", () => view.dispatch({ effects: peopleChanged.of(null) })),
  });
  let generation;
  const sending = EditorView.updateListener.of(({ changes, selectionSet, startState, state }) => {
    // When somebody else types at the cursor, it stays, and so gets another following character.
    const { from, to } = startState.selection.main;
    if (selectionSet || changes.touchesRange(from, to) || generation !== shared.generation) {
      const { anchor, head } = state.selection.main;
      ({ generation } = shared);
      shared.setCursor(shared.canEdit ? [generation, encode(shared.text, anchor), encode(shared.text, head)].join(" ") : "");
    }
  });
  return [selections, drawing, sending];
}
