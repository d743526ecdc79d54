// The checkbox tr("Select all") of a list. Its label shows how many rows are selected.

import { tr, trn } from "./i18n.js";

/** Connect #select-all with the checkboxes `name` in `form`. */
export function connectSelectAll(form, name) {
  const checkboxes = () => [...form.querySelectorAll(`input[name="${name}"]`)];

  function show() {
    const all = document.getElementById("select-all");
    if (all) {
      const selected = checkboxes().filter((box) => box.checked).length;
      all.checked = selected === checkboxes().length;
      all.indeterminate = selected > 0 && !all.checked;
      all.nextElementSibling.textContent = selected ? trn("{count} selected", "{count} selected", selected) : tr("Select all");
    }
  }

  form.addEventListener("change", ({ target }) => {
    if (target.id === "select-all") {
      for (const box of checkboxes()) {
        box.checked = target.checked;
      }
    }
    show();
  });
  show();
}
