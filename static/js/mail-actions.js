// The forms within a message: saving attachments, unsubscribing, and changing a scheduled message.

import { postForm } from "./http.js";
import { showNotice } from "./notice.js";

const fieldsOf = (form, button) => new URLSearchParams(new FormData(form, button));

async function save(form, button) {
  const fields = fieldsOf(form, button);
  const { pickFolder } = await import("./files/picker.js");
  const folder = await pickFolder({ title: "Save to Files", action: "Save here" });
  if (folder) {
    fields.set("folder", folder.id);
    showNotice(`Saving to “${folder.name}”…`);
    await postForm(form.action, fields);
    showNotice(`Saved to “${folder.name}”.`);
    const link = Object.assign(document.createElement("a"), { href: folder.url, textContent: "Open folder" });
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
    status.textContent = `That did not work. ${error.message}`;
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
      handlers[name](form, submitter).catch((error) => showNotice(`That did not work. ${error.message}`));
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
