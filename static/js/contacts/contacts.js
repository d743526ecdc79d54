// The pages of contacts: the menu of a row, and the form with its further rows.

import { onContextMenu, openMenu } from "../core/menu.js";

onContextMenu(".contact-list a", (row) => {
  const menu = document.getElementById("contact-menu");
  for (const item of menu.querySelectorAll("[data-path]")) {
    item.setAttribute(item.matches("a") ? "href" : "formaction", row.pathname + item.dataset.path);
  }
  openMenu(menu, row);
});

function addRow(button) {
  const last = button.previousElementSibling;
  const row = last.cloneNode(true);
  row.classList.remove("unscripted");
  for (const field of row.querySelectorAll("input, textarea")) {
    field.value = "";
  }
  last.after(row);
  row.querySelector("input, textarea").focus();
}

addEventListener("click", ({ target }) => {
  const button = target.closest("[data-adds]");
  if (button) {
    addRow(button);
  }
});

// A second click on "Save" would send the base that the first one outdates. The user can stop the loading, and try again.
let isSaving = false;
addEventListener("submit", (event) => {
  if (event.target.elements.first_name) {
    if (isSaving) {
      event.preventDefault();
    }
    isSaving = true;
  }
});
for (const [source, name] of [[window, "pageshow"], globalThis.navigation ? [globalThis.navigation, "navigateerror"] : [window, "input"]]) {
  source.addEventListener(name, () => (isSaving = false));
}
