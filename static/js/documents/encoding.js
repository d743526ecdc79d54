// Asks for the encoding of a file that is not Unicode (web/files/templates/document-encoding.html).

import { Drafts } from "../core/drafts.js";
import { postJson } from "../core/http.js";
import { documentUrl, storageKey } from "./place.js";

// The ETag of the content about which this tab has asked.
const answered = new Drafts(`encoding:${storageKey}:`, { isPerTab: true });

/** Run the dialog, if the page has one. @param {Promise<unknown>} opened the editor @param {() => void} focusEditor */
export function askForEncoding(opened, focusEditor) {
  const dialog = document.getElementById("encoding");
  if (!(dialog instanceof HTMLDialogElement)) {
    return;
  }
  const select = /** @type {HTMLSelectElement} */ (dialog.querySelector("select"));
  const problem = /** @type {HTMLElement} */ (dialog.querySelector(".problem"));

  dialog.addEventListener("submit", async (event) => {
    answered.save("", { text: dialog.dataset.asks ?? "" });
    if (select.selectedIndex === 0) {
      return; // The first one is in use.
    }
    event.preventDefault();
    try {
      await postJson(documentUrl("encoding"), { encoding: select.value, is_text: "isText" in dialog.dataset });
      location.reload();
    } catch (error) {
      problem.textContent = /** @type {Error} */ (error).message;
      problem.hidden = false;
    }
  });
  dialog.addEventListener("close", () => {
    select.selectedIndex = 0;
    problem.hidden = true;
    focusEditor();
  });
  if (dialog.dataset.asks && dialog.dataset.asks !== answered.read("")?.text) {
    opened.then(() => dialog.showModal());
  }
}
