// What CodeMirror itself tells screen readers. It puts a number in the place of "$".

import { EditorState } from "../../../vendor/editor/libraries.mjs";
import { tr, trc } from "../../core/i18n.js";

export const phrases = EditorState.phrases.of({
  "Control character": tr("Control character"), // not translated: the key
  "Selection deleted": tr("Selection deleted"), // not translated: the key
  "current match": trc("read aloud before a found text", "current match"),
  "on line": trc("read aloud between a found text and a number", "on line"),
});
