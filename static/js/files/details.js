// Details of a file or folder in a dialog. The server renders them as a page.

import { tr } from "../core/i18n.js";
import { loadPage } from "../core/navigation.js";
import { adoptNotice, afterActions, hideNotice, showNotice } from "../core/notice.js";
import { keysOf, noteChange } from "./unanswered.js";

const dialog = document.querySelector('dialog[data-dialog="details"]');
const place = dialog.querySelector("[data-details]");
const notice = dialog.querySelector(".notice");

const load = async (url, options) => (await loadPage(url, options)).getElementById("details");

/** Show the page `url` in the dialog. */
export async function showDetails(url) {
  place.replaceChildren(await load(url));
  notice.toggleAttribute("data-notice", true);
  dialog.showModal();
}

dialog.addEventListener("close", () => {
  if (notice.hasChildNodes()) {
    hideNotice();
  }
  notice.toggleAttribute("data-notice", dialog.open);
});

dialog.addEventListener("submit", async (event) => {
  const { target: form, submitter } = event;
  if (form.method === "dialog") {
    return;
  }
  event.preventDefault();
  const body = new URLSearchParams(new FormData(form));
  const keys = keysOf(body.get("folder"), [{ name: body.get("name") }]);
  submitter.disabled = true;
  try {
    const details = await noteChange(keys, afterActions(() => load(form.action, { method: form.method.toUpperCase(), body })));
    // The dialog can show another entry by now.
    if (dialog.open && place.querySelector('[name="name"]')?.value === body.get("name")) {
      place.replaceChildren(details);
      adoptNotice(details.querySelector(".done"));
    }
  } catch (error) {
    submitter.disabled = false;
    showNotice(tr("That did not work. {reason}", { reason: error.message }));
  }
});

// A click beside the dialog closes it.
dialog.addEventListener("click", (event) => {
  if (event.target === dialog) {
    dialog.close();
  }
});
