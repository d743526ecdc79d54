// Puts the link of a file from Files into a form that imports a table. See table_fields.html.

import { tr } from "./i18n.js";
import { showNotice } from "./notice.js";

/** @param {Element} button */
async function choose(button) {
  const field = /** @type {HTMLInputElement} */ (button.closest(".table-link")?.querySelector("input"));
  try {
    const { pickFile } = await import("../files/picker.js");
    const file = await pickFile(tr("Choose from Files"));
    if (file) {
      field.value = new URL(file.url, location.href).href;
      field.focus();
    }
  } catch (error) {
    showNotice(/** @type {Error} */ (error).message);
  }
}

for (const button of document.querySelectorAll("[data-choose-table]")) {
  button.addEventListener("click", () => choose(button));
}
