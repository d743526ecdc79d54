// The forms of mail/signatures.html. Each gets an editor when it is first shown.

import { request } from "../../core/http.js";
import { tr } from "../../core/i18n.js";
import { holdPage } from "../../core/leaving.js";
import { afterActions, showNotice } from "../../core/notice.js";
import { Editor } from "./editor.js";
import { copyOf, fieldsOf, find, findAll } from "./elements.js";
import { connectToolbar } from "./toolbar.js";

/** Return whether the server has stored it. @param {HTMLFormElement} form @param {string} html */
async function save(form, html) {
  const problem = find(".problem", form);
  const body = new URLSearchParams({ address: fieldsOf(form).address.value, html });
  problem.hidden = true;
  try {
    await afterActions(() => request(form.action, { method: "POST", body, isRepeatable: true }));
    form.querySelector("[name=delete]")?.removeAttribute("hidden");
    if (!body.get("address")) {
      // Forms that are opened later begin with the new main signature.
      findAll("form.signature textarea").forEach((area) => (area.dataset.html = html));
    }
    showNotice(tr("Signature saved."));
  } catch (error) {
    Object.assign(problem, { textContent: /** @type {Error} */ (error).message, hidden: false });
  }
  return problem.hidden;
}

/** @param {HTMLFormElement} form */
function connect(form) {
  const box = copyOf("#signature-editor");
  const area = /** @type {HTMLTextAreaElement} */ (find("textarea", form));
  area.replaceWith(box);
  const editor = new Editor(find(".editor", box));
  editor.root.setAttribute("aria-label", area.getAttribute("aria-label") ?? "");
  connectToolbar(find(".formatting", box), editor);
  if (area.value === area.defaultValue) {
    editor.load(area.dataset.html ?? "");
  } else {
    editor.insertPlainText(area.value, true); // It was typed before this script had loaded.
  }
  form.addEventListener("submit", (event) => {
    if (!event.submitter?.matches("[name=delete]")) {
      event.preventDefault();
      holdPage(save(form, editor.value()));
    }
  });
}

for (const form of /** @type {HTMLFormElement[]} */ (findAll("form.signature"))) {
  const details = form.closest("details:not([open])");
  details ? details.addEventListener("toggle", () => connect(form), { once: true }) : connect(form);
}
