// Builds the editor of a document. It knows nothing of the server.

import { EditorView, defaultKeymap, history, historyKeymap, keymap } from "../../../vendor/editor/libraries.mjs";

/** Return an editor in the element `[data-text]` of `root`. */
export function createEditor(root, { text, extensions }) {
  const basics = [history(), keymap.of([...defaultKeymap, ...historyKeymap]), EditorView.lineWrapping];
  const label = EditorView.contentAttributes.of({ "aria-label": "Text" });
  return new EditorView({ parent: root.querySelector("[data-text]"), doc: text, extensions: [extensions, basics, label] });
}
