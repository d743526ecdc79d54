// The forms within a message: saving attachments, unsubscribing, and changing a scheduled message.

import { postForm } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { showNotice } from "../core/notice.js";

const fieldsOf = (form, button) => new URLSearchParams(new FormData(form, button));

async function save(form, button) {
  const fields = fieldsOf(form, button);
  const { pickFolder } = await import("../files/picker.js");
  const folder = await pickFolder({ title: tr("Save to Files"), action: tr("Save here") });
  if (folder) {
    fields.set("folder", folder.id);
    showNotice(tr("Saving to “{folder}”…", { folder: folder.name }));
    const { warning = "" } = await postForm(form.action, fields);
    const saved = tr("Saved to “{folder}”.", { folder: folder.name });
    showNotice(`${saved} ${warning}`.trim());
    const link = Object.assign(document.createElement("a"), { href: folder.url, textContent: tr("Open folder") });
    document.querySelector("[data-notice] > span").after(link);
  }
}

/** If the one click fails, offer the other ways. */
async function unsubscribe(form, button) {
  const status = form.querySelector("[role=status]");
  button.ariaBusy = "true";
  try {
    await postForm(form.action, fieldsOf(form, button));
    status.textContent = status.dataset.done;
    status.tabIndex = -1;
    status.focus();
    button.remove();
  } catch (error) {
    status.textContent = tr("That did not work. {reason}", { reason: error.message });
    button.ariaBusy = null;
    form.querySelectorAll(".unscripted").forEach((link) => link.classList.remove("unscripted"));
  }
}

async function leave(form, button) {
  const answer = await postForm(button.getAttribute("formaction") ?? form.action, fieldsOf(form, button));
  location.assign(answer.location);
}

const handlers = { save, unsubscribe, leaves: leave };

// Before the listeners that send the other forms of a message.
document.addEventListener("submit", (event) => {
  const { target: form, submitter } = event;
  const name = Object.keys(handlers).find((each) => each in form.dataset);
  if (name) {
    event.preventDefault();
    if (!submitter.ariaBusy) {
      handlers[name](form, submitter).catch((error) => showNotice(tr("That did not work. {reason}", { reason: error.message })));
    }
  }
}, { capture: true });

// Without its thumbnail, an attachment has its icon.
document.addEventListener("error", ({ target }) => {
  if (target.matches?.(".attachments .thumbnail")) {
    target.remove();
  }
}, { capture: true });
for (const image of document.querySelectorAll(".attachments .thumbnail")) {
  if (image.complete && image.currentSrc && !image.naturalWidth) {
    image.remove();
  }
}
