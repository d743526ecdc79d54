// Stores new pictures beside the file. Until then, each has a placeholder that only this user sees, and that moves with the text.

import { Decoration, EditorView, StateEffect, StateField } from "../../../vendor/editor/libraries.mjs";
import { request } from "../../core/http.js";
import { holdPage } from "../../core/leaving.js";
import { showNotice } from "../../core/notice.js";
import { context, copyTemplate, edit } from "./context.js";
import { escapeAddress, escapeText, fitIntoCell } from "./inline-writer.js";
import { lineAt } from "./syntax.js";
import { TemplateWidget } from "./widgets.js";

export const MAX_WAITING = 100;
const added = StateEffect.define();
const ended = StateEffect.define();
const placeholder = Decoration.widget({ widget: new TemplateWidget({ name: "storing" }), side: -1 });

export const waitingPictures = StateField.define({
  create: () => [],
  update(pictures, { changes, effects }) {
    const endedFile = effects.find((effect) => effect.is(ended))?.value;
    // A picture comes before what is typed at its place, but after the pictures that were stored earlier.
    const moved = pictures.map((picture) => ({ ...picture, position: changes.mapPos(picture.position, endedFile ? 1 : -1) }));
    return [...moved.filter(({ file }) => file !== endedFile), ...effects.filter((effect) => effect.is(added)).map(({ value }) => value)];
  },
  provide: (field) =>
    EditorView.decorations.from(field, (pictures) =>
      Decoration.set(
        pictures.map(({ position }) => placeholder.range(position)),
        true,
      ),
    ),
});

export const showMessage = (state, name) => showNotice(copyTemplate(state, name).textContent.replace("{count}", MAX_WAITING));

/** Return whether an address is that of a picture in one of our documents. Only the readers of that document can load it. */
export const isOfDocument = (url) => url.startsWith(location.origin) && /^\/file\/document\/\w+\/picture(\?|$)/.test(url.slice(location.origin.length));

export async function fetchPicture(url) {
  return new File([await (await request(url)).arrayBuffer()], "image");
}

/** Store a picture, and return its source. If that fails, a picture from another document keeps its `markdown`. */
async function store(state, { file, description, markdown }) {
  try {
    const path = await state.facet(context).files.store(typeof file === "function" ? await file() : file);
    return `![${escapeText(description ?? file.name.replace(/\.\w+$/, ""))}](${escapeAddress(path)})`;
  } catch (error) {
    if (!markdown) {
      throw error;
    }
    showNotice(error.message);
    return markdown;
  }
}

async function storeFirst(view) {
  const [picture] = view.state.field(waitingPictures);
  const { file } = picture;
  try {
    const source = view.state.readOnly ? "" : await store(view.state, picture);
    if (view.state.readOnly) {
      throw new Error(copyTemplate(view.state, "read-only").textContent);
    }
    const { position } = view.state.field(waitingPictures)[0];
    const insert = lineAt(view.state, position).cells ? fitIntoCell(source) : source;
    const before = view.state.doc;
    edit(view, { changes: { from: position, insert }, effects: ended.of(file), scrollIntoView: false });
    // A full document drops the change together with its effect.
    if (view.state.doc !== before) {
      return true;
    }
  } catch (error) {
    showNotice(error.message);
  }
  view.dispatch({ effects: ended.of(file) });
  return false;
}

async function storeAll(view) {
  let areStored = true;
  while (view.state.field(waitingPictures).length) {
    areStored = (await storeFirst(view)) && areStored;
  }
  return areStored;
}

/** Store and insert `pictures`, which have a `file` or a function that loads it, a `position`, and perhaps a `description`. */
export function addPictures(view, pictures) {
  const waiting = view.state.field(waitingPictures).length;
  if (waiting + pictures.length > MAX_WAITING) {
    showMessage(view.state, "too-many-pictures");
  }
  view.dispatch({ effects: pictures.slice(0, MAX_WAITING - waiting).map((picture) => added.of(picture)) });
  if (!waiting) {
    holdPage(storeAll(view));
  }
}
