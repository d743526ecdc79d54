// What all parts of the editor share: the page around it, its mode, and the way to make a change.

import { Annotation, Facet } from "../../../vendor/editor/libraries.mjs";

/** The `root` and `files` that `createEditor` has got. */
export const context = Facet.define({ combine: ([value]) => value });

/** Whether Markdown is shown as formatting. It is false for the source and for plain text. */
export const isFormatted = Facet.define({ combine: (values) => values.includes(true) });

/** Marks a transaction that already takes care of hidden marks. */
export const keepsMarks = Annotation.define();

/** Return a copy of a template of document-toolbar.html. */
export function copyTemplate(state, name) {
  return state.facet(context).root.querySelector(`template[data-template="${name}"]`).content.firstElementChild.cloneNode(true);
}

/** Make a change for the user, unless the text is read-only. Return true, as a command does that has handled its key. */
export function edit(view, spec) {
  if (!view.state.readOnly) {
    const changes = view.state.changes(spec.changes);
    const selection = spec.selection ?? view.state.selection.map(changes, 1);
    view.dispatch({ userEvent: "input", scrollIntoView: true, annotations: keepsMarks.of(true), ...spec, changes, selection });
  }
  return true;
}

export function select(view, anchor, head = anchor) {
  view.dispatch({ selection: { anchor, head }, scrollIntoView: true });
  return true;
}

/** Return a function that calls `action` after `delayMs`, once for all calls in that time. */
export function throttled(action, delayMs) {
  let timer = null;
  return () => {
    timer ??= setTimeout(() => {
      timer = null;
      action();
    }, delayMs);
  };
}
