// The actions "Save for later" and "Remind me" of a message.

import { postForm } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { act, afterActions, showNotice } from "../core/notice.js";
import { showTime } from "../core/times.js";
import { savingOf, showSaved } from "./saved-marks.js";

const dialog = document.getElementById("remind");
const form = dialog.querySelector("[data-choices]");
const problem = dialog.querySelector('[role="alert"]');
let chosen = null; // the arguments of `remind`

const send = (url, fields) => postForm(url, new URLSearchParams(fields));
const remove = (channel, message) => send("/chat/saved/remove", { channel, message });

/** Save a message. `time` has the fields of the macro `later_choices`. Throws RequestFailed. */
export const save = (channel, message, time = {}) => send("/chat/saved", { channel, message, ...time });

/** Return `apply` and `revert` for taking the mark from a saved message. */
export function removalOf(channel, id) {
  const time = savingOf(channel, id)?.later_at ?? null;
  return { apply: () => showSaved(channel, id, undefined), revert: () => showSaved(channel, id, time) };
}

/** Ask for the time of a reminder. `onSet()` is called when it is stored. */
export function remind(channel, message, onSet = () => {}) {
  chosen = { channel, message, onSet };
  form.reset();
  problem.hidden = true;
  dialog.showModal();
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const { channel, message, onSet } = chosen;
  const time = Object.fromEntries(new FormData(form, event.submitter));
  // The dialog stays for a typed time, which can be refused.
  if (time.later !== "typed") {
    dialog.close();
  }
  try {
    const answer = await afterActions(() => save(channel, message, time));
    const text = document.createElement("time");
    text.dataset.style = "event";
    showTime(text, new Date(answer.remind_at * 1000));
    if (chosen.message === message) {
      dialog.close();
    }
    showSaved(channel, message, new Date(answer.remind_at * 1000).toISOString());
    const undo = () => act({ ...removalOf(channel, message), send: () => remove(channel, message) });
    showNotice(tr("You will be reminded on {time}.", { time: text.textContent }), answer.is_new ? undo : undefined);
    onSet();
  } catch (error) {
    problem.textContent = error.message;
    problem.hidden = false;
    if (!dialog.open) {
      showNotice(tr("The reminder was not set. {reason}", { reason: error.message }));
    }
  }
});

document.addEventListener("chat-action", ({ detail: { action, message, channel } }) => {
  const { id } = message.dataset;
  const saving = savingOf(channel, id);
  if (action === "remind") {
    remind(channel, id);
  } else if (action === "save" && saving) {
    act({ ...removalOf(channel, id), send: () => remove(channel, id), text: tr("Removed from Saved"), undo: () => save(channel, id, saving) });
  } else if (action === "save") {
    act({
      apply: () => showSaved(channel, id, null),
      revert: () => showSaved(channel, id, undefined),
      send: () => save(channel, id),
      text: tr("Saved for later"),
      undo: (answer) => answer.is_new && remove(channel, id),
    });
  }
});
