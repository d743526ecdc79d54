// Snoozing messages, and sending one later. Both ask for the time in one dialog.

import { postJson } from "../core/http.js";
import { tr, trn } from "../core/i18n.js";
import { mailUrl } from "./place.js";
import { showNotice } from "../core/notice.js";

let dialog = null;

/** Ask for a time. The promise gives the fields `later` and `later_at`, and stays pending if the user cancels. */
function chooseTime(heading) {
  if (!dialog) {
    dialog = document.getElementById("later-dialog").content.firstElementChild.cloneNode(true);
    dialog.querySelector("[data-cancel]").addEventListener("click", () => dialog.close());
    document.body.append(dialog);
  }
  dialog.querySelector("h2").textContent = heading;
  dialog.showModal();
  return new Promise((resolve) => {
    // The event "close" can come after the next key, which may choose another message.
    dialog.onsubmit = (event) => {
      event.preventDefault();
      dialog.close();
      resolve({ later: event.submitter.value, later_at: dialog.querySelector("input").value });
    };
  });
}

async function sendLater({ form, dataset }) {
  const time = await chooseTime(dataset.heading);
  form.elements.later.value = time.later;
  form.elements.later_at.value = time.later_at;
  form.requestSubmit(form.elements.schedule);
}

// The page for writing has no list, and none of its scripts.
const changes = document.querySelector("#mail-list, #reading") && await import("./changes.js");

async function snooze() {
  const button = document.querySelector("[data-snooze]");
  if (button && changes.isEverythingChosen()) {
    showNotice(tr("Only one page of messages can be snoozed at a time. Nothing was snoozed."));
    return;
  }
  const time = button && changes.hasChoice() && await chooseTime(button.dataset.snooze);
  if (time) {
    const isAgain = "again" in button.dataset;
    changes.removeChosen({
      text: (count) => trn("{count} message snoozed.", "{count} messages snoozed.", count),
      send: (chosen) => postJson(`${mailUrl}/snooze`, { ...chosen, ...time }, { isRepeatable: true }),
      undo: isAgain ? undefined : ({ undo }) => undo && changes.run(undo),
      keepsRows: "stays" in button.dataset,
    });
  }
}

document.addEventListener("click", ({ target }) => {
  if (target.closest("[data-snooze]")) {
    snooze();
  } else if (target.closest("#send-later")) {
    sendLater(target.closest("button"));
  }
});

if (changes) {
  (await import("./shortcuts.js")).addShortcut("b", tr("Snooze"), snooze);
}
