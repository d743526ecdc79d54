// Details of a file or folder in a dialog. The server renders them as a page.

import { request } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { afterActions, showNotice } from "../core/notice.js";
import { localizeTimes } from "../core/times.js";
import { keysOf, noteChange } from "./unanswered.js";

const dialog = document.querySelector('dialog[data-dialog="details"]');
const place = dialog.querySelector("[data-details]");

async function load(url, options = {}) {
  const response = await request(url, { ...options, headers: { accept: "text/html" } });
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  const details = page.getElementById("details");
  localizeTimes(details);
  return details;
}

/** Show the page `url` in the dialog. */
export async function showDetails(url) {
  place.replaceChildren(await load(url));
  dialog.showModal();
}

place.addEventListener("submit", async (event) => {
  event.preventDefault();
  const { target: form, submitter } = event;
  const body = new URLSearchParams(new FormData(form));
  const keys = keysOf(body.get("folder"), [{ name: body.get("name") }]);
  submitter.disabled = true;
  try {
    const details = await noteChange(keys, afterActions(() => load(form.action, { method: form.method.toUpperCase(), body })));
    // The dialog can show another entry by now.
    if (place.querySelector('[name="name"]')?.value === body.get("name")) {
      place.replaceChildren(details);
    }
  } catch (error) {
    submitter.disabled = false;
    if (!dialog.open) {
      showNotice(tr("That did not work. {reason}", { reason: error.message }));
      return;
    }
    const problem = document.createElement("p");
    problem.className = "problem";
    problem.setAttribute("role", "alert");
    problem.textContent = error.message;
    place.prepend(problem);
  }
});

// A click beside the dialog closes it.
dialog.addEventListener("click", (event) => {
  if (event.target === dialog) {
    dialog.close();
  }
});
