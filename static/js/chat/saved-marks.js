// Marks the messages that the user has saved. Pages are the same for all readers, so this asks for their list.

import { request } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { afterActions } from "../core/notice.js";

let saved = new Map(); // "CHANNEL/ID" -> the time of its coming reminder, or null
let changes = 0;

/** Return null if a message is not saved, and else the fields that save it again with its reminder. */
export function savingOf(channel, id) {
  const time = saved.get(`${channel}/${id}`);
  if (time === undefined) {
    return null;
  }
  return new Date(time) > Date.now() ? { later: "typed", later_at: time } : {};
}

/** Show a message as saved with the time of a reminder or null, or with `undefined` as not saved. */
export function showSaved(channel, id, time) {
  changes += 1;
  saved.set(`${channel}/${id}`, time);
  markAll();
}

function mark(message) {
  const saving = savingOf(message.closest(".timeline")?.dataset.channel, message.dataset.id);
  message.querySelector(".saved-mark")?.remove();
  if (saving && !("deleted" in message.dataset)) {
    const marks = document.getElementById("saved-marks").content.children;
    message.querySelector(".message-foot").prepend(marks[saving.later ? 1 : 0].cloneNode(true));
  }
}

const markAll = () => document.querySelectorAll(".timeline .message[data-id]").forEach(mark);

async function load() {
  const before = changes;
  await afterActions(() => {});
  const stored = await request("/chat/saved/ids").then((response) => response.json()).catch(() => null);
  if (stored && changes !== before) {
    load(); // The response can be older than that change.
  } else if (stored) {
    saved = new Map(Object.entries(stored));
    markAll();
  }
}

document.addEventListener("chat-shown", ({ detail }) => mark(detail.message));
document.addEventListener("chat-menu", ({ detail: { message, menu, channel } }) => {
  menu.querySelector('[data-action="save"] span').textContent = savingOf(channel, message.dataset.id) ? tr("Remove from Saved") : tr("Save for later");
});
// The list may have changed in another tab, or on another device.
document.addEventListener("visibilitychange", () => document.hidden || load());
load();
