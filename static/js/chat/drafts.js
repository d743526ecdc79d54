// The drafts of channels and threads, in this browser. The document gets the event "chat-draft" when one may have come or gone.

import { userName } from "../core/http.js";

const PREFIX = `chat-draft-${userName}-`;

export const draftKey = (channel, thread) => `${PREFIX}${channel}-${thread}`;

/** Return `{text, attachments, alsoToChannel}`. */
export function readDraft(channel, thread) {
  return { text: "", attachments: [], alsoToChannel: false, ...JSON.parse(localStorage.getItem(draftKey(channel, thread))) };
}

export function hasDraft(channel, thread) {
  const { text, attachments } = readDraft(channel, thread);
  return Boolean(text.trim() || attachments.length);
}

/** Return whether the browser had space for it. */
export function saveDraft(channel, thread, draft) {
  const had = hasDraft(channel, thread);
  try {
    if (draft.text || draft.attachments.length) {
      localStorage.setItem(draftKey(channel, thread), JSON.stringify(draft));
    } else {
      localStorage.removeItem(draftKey(channel, thread));
    }
  } catch {
    return false;
  }
  if (had !== hasDraft(channel, thread)) {
    document.dispatchEvent(new Event("chat-draft"));
  }
  return true;
}

addEventListener("storage", ({ key }) => key?.startsWith(PREFIX) && document.dispatchEvent(new Event("chat-draft")));
