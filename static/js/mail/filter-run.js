// Continues to apply a filter to existing mail until the server is done. Without scripts, a button does each step.

import { holdPage } from "../core/leaving.js";
import { loadPage } from "../core/navigation.js";
import { adoptNotice, showNotice } from "../core/notice.js";
import { find, get, mailUrl } from "./page.js";
import { replaceSidebar } from "./sidebar.js";

/** @param {HTMLElement} form of filter_run.html */
async function complete(form) {
  while (find("progress", form)) {
    const { action } = /** @type {HTMLFormElement} */ (form);
    const body = new URLSearchParams([...form.querySelectorAll("input")].map(({ name, value }) => [name, value]));
    const button = get("button", form);
    button.hidden = true;
    const page = await loadPage(action, { method: "POST", body, isRepeatable: true }).finally(() => { button.hidden = false; });
    form.replaceWith(form = get("#filter-run", page));
    replaceSidebar(get(".mail-folders", page));
  }
  adoptNotice(form);
  return true;
}

// A reload must not send the form again.
history.replaceState(null, "", `${mailUrl}/settings?section=filters`);
holdPage(complete(get("#filter-run")).catch((error) => showNotice(error.message)));
