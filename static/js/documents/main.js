// The page on which people write together (web/files/templates/document.html).

import { Compartment, EditorState, EditorView } from "../../vendor/editor/libraries.mjs";
import { showNotice } from "../core/notice.js";
import { binding } from "./binding.js";
import { cursors, selectionOf } from "./cursors.js";
import { createEditor } from "./editor/editor.js";
import { askForEncoding } from "./encoding.js";
import { connectFileActions } from "./file-actions.js";
import { mentions, showOwnMention } from "./mentions.js";
import { showNotices } from "./notices.js";
import { showPeople } from "./people.js";
import { askForName, documentUrl, files, isGuest, root, storageKey } from "./place.js";
import { SharedDocument } from "./shared-document.js";

const shared = new SharedDocument((query) => documentUrl("socket", query), storageKey);
const { promise, resolve } = Promise.withResolvers();

/** Resolves to `{shared, view}` when the text has arrived. Side panels add their extensions with `StateEffect.appendConfig`. */
export const opened = promise;

function open() {
  const readOnly = new Compartment();
  const isMarkdown = "markdown" in root.dataset;
  const extensions = [
    EditorView.cspNonce.of(root.nonce),
    readOnly.of(EditorState.readOnly.of(!shared.canEdit)),
    binding(shared, { maxBytes: Number(root.dataset.maxBytes), onTooLong: () => showNotice(root.dataset.tooLong) }),
    cursors(shared),
    isMarkdown && !isGuest ? mentions(document.getElementById("mention-options")) : [],
  ];
  const view = createEditor(root, { text: shared.text.toString(), isMarkdown, extensions, files });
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
  if (location.hash === "#mention") {
    showOwnMention(view);
  }
  resolve({ shared, view });
}

shared.addEventListener("status", open, { once: true });
showNotices(shared);
askForEncoding(opened, () => opened.then(({ view }) => view.focus()));
askForName(() => shared.reconnect());
if (!isGuest) {
  connectFileActions();
}
