// Asks before a logout deletes what is unsent.

import { announceLogout, forgetCopy } from "../app/privacy.js";
import { drafts as chatDrafts } from "../chat/drafts.js";
import { tr, trn } from "../core/i18n.js";
import { deleteUnsentEdits, filesWithUnsentEdits } from "../documents/unsent.js";
import { unsavedWordFiles } from "../word/storage-keys.js";
import { allActions, removeAction } from "./actions.js";

const MAX_LISTED = 5;
const MAX_TEXT_CHARS = 60;

/** @param {Pick<import("./actions.js").Action, "label" | "fields" | "plainText">} action */
function summaryOf({ label, fields, plainText }) {
  const text = (fields.subject || plainText || fields.text || "").replace(/\s+/g, " ");
  const shown = text.length > MAX_TEXT_CHARS ? `${text.slice(0, MAX_TEXT_CHARS)}…` : text;
  return `• ${[label, shown].filter(Boolean).join(": ")}`;
}

/** Sending a message offline leaves an empty draft. @param {string} name */
function hasContent(name) {
  const draft = chatDrafts.read(name);
  return Boolean(draft?.text?.trim() || draft?.attachments?.length);
}

/** @param {string} name */
function summaryOfDraft(name) {
  return summaryOf({ label: tr("Chat"), fields: {}, plainText: chatDrafts.read(name)?.text });
}

/** Say what is unsent, and cancel the logout unless the user agrees. The copy goes at once, because the logout may not reach the server. @param {Event} event */
export function prepareLogout(event) {
  const actions = allActions();
  const files = [...unsavedWordFiles.names().map((key) => unsavedWordFiles.read(key)?.name), ...filesWithUnsentEdits()];
  const unsent = [...actions.map(summaryOf), ...chatDrafts.names().filter(hasContent).map(summaryOfDraft), ...files.map((name) => `• ${name}`)];
  const question = trn("{count} item has not been sent yet. Log out and delete it?", "{count} items have not been sent yet. Log out and delete them?", unsent.length);
  const lines = [question, "", ...unsent.slice(0, MAX_LISTED), ...(unsent.length > MAX_LISTED ? ["…"] : [])];
  if (unsent.length && !confirm(lines.join("\n"))) {
    event.preventDefault();
    return;
  }
  actions.forEach((each) => removeAction(each.id));
  unsavedWordFiles.names().forEach((key) => unsavedWordFiles.remove(key));
  deleteUnsentEdits();
  forgetCopy().catch(() => {});
  announceLogout();
}
