// The page on which people write together (web/files/templates/document.html).

import { Compartment, EditorState, EditorView } from "../../vendor/editor/libraries.mjs";
import { showNotice } from "../core/notice.js";
import { binding } from "./binding.js";
import { cursors, selectionOf } from "./cursors.js";
import { createEditor } from "./editor/editor.js";
import { showNotices } from "./notices.js";
import { showPeople } from "./people.js";
import { askForName, documentUrl, files, root, storageKey } from "./place.js";
import { SharedDocument } from "./shared-document.js";

const shared = new SharedDocument(() => documentUrl("socket"), storageKey);
const { promise, resolve } = Promise.withResolvers();

/** Resolves to `{shared, view}` when the text has arrived. Side panels add their extensions with `StateEffect.appendConfig`. */
export const opened = promise;

function open() {
  const readOnly = new Compartment();
  const extensions = [
    EditorView.cspNonce.of(root.nonce),
    readOnly.of(EditorState.readOnly.of(!shared.canEdit)),
    binding(shared, { maxBytes: Number(root.dataset.maxBytes), onTooLong: () => showNotice(root.dataset.tooLong) }),
    cursors(shared),
  ];
  const view = createEditor(root, { text: shared.text.toString(), isMarkdown: "markdown" in root.dataset, extensions, files });
  shared.on("state", () => {
    if (view.state.readOnly === shared.canEdit) {
      view.dispatch({ effects: readOnly.reconfigure(EditorState.readOnly.of(!shared.canEdit)) });
    }
  });
  showPeople(root, shared, (person) => {
    const range = selectionOf(person, shared);
    view.dispatch({ effects: range ? EditorView.scrollIntoView(range.head, { y: "center" }) : [] });
  });
  // On a phone, the keyboard would cover a text that one only wants to read.
  if (document.activeElement === document.body && (!view.state.doc.length || matchMedia("(pointer: fine)").matches)) {
    view.focus();
  }
  resolve({ shared, view });
}

shared.addEventListener("status", open, { once: true });
showNotices(shared);
askForName(() => shared.reconnect());
root.querySelector("[data-share]")?.addEventListener("click", async () => {
  const { share } = await import("../files/share.js");
  share(root.dataset.folder, root.dataset.name).catch((error) => showNotice(error.message));
});
