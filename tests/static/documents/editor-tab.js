// Opens documents in jsdom. In the texts of tests, "‸" marks the cursor, and two of them a selection.

import assert from "node:assert/strict";
import { eventually } from "../browser.js";

/** Add the editor's `view` and `shared` to a tab that has loaded a document, and some methods. */
export async function withEditor(tab) {
  const libraries = await tab.import("vendor/editor/libraries.mjs");
  const { EditorView, Transaction } = libraries;
  let editor;
  (await tab.import("js/documents/main.js")).opened.then((opened) => (editor = opened));
  const { view, shared } = await eventually(() => editor ?? assert.fail("the editor has not opened"));
  // A browser changes the elements, and CodeMirror passes the difference to its handlers of input.
  tab.window.addEventListener("beforeinput", ({ target, data, defaultPrevented }) => {
    if (target === view.contentDOM && !defaultPrevented && !view.state.readOnly) {
      const { from, to } = view.state.selection.main;
      const typed = () => view.state.update(view.state.replaceSelection(data), { userEvent: "input.type" });
      view.state.facet(EditorView.inputHandler).some((handle) => handle(view, from, to, data, typed)) || view.dispatch(typed());
    }
  });
  return Object.assign(tab, {
    libraries,
    view,
    shared,
    source: () => view.state.doc.toString(),
    hasText: (text) => eventually(() => assert.equal(view.state.doc.toString(), text)),
    hasState: (state) => tab.find(`[data-document][data-state=${state}]`),

    setText(text) {
      const parts = text.split("‸");
      const anchor = parts[0].length;
      const selection = { anchor, head: anchor + (parts.length > 2 ? parts[1].length : 0) };
      const changes = { from: 0, to: view.state.doc.length, insert: parts.join("") };
      view.dispatch({ changes, selection, annotations: Transaction.addToHistory.of(false) });
      view.dispatch({ selection, userEvent: "select" });
      view.focus();
    },

    select(text) {
      const anchor = view.state.doc.toString().indexOf(text);
      view.focus();
      view.dispatch({ selection: { anchor, head: anchor + text.length } });
    },
  });
}

/** Return a tab with the editor of a file in the user's root folder. */
export async function openEditor(user, name = "Plan.md") {
  const tab = await withEditor(await user.open(`/file/edit?folder=root&name=${name}`));
  await tab.hasState("saved");
  return tab;
}
