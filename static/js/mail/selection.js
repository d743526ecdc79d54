// The checkboxes of the list, and the selection of more messages than it shows.

import { tr, trn } from "../core/i18n.js";
import { checkboxOf, keyOf, listUrl, rows, selectedRows } from "./list.js";

let everything = null; // all messages of the folder or search, as the server expects them
let selectedList = "";

export const isEverythingSelected = () => everything !== null;

/** Clear the selection. If it was everything, return that as the fields of a BulkChange. */
export function clearSelection() {
  const selected = everything;
  everything = null;
  select(false);
  showSelection();
  return selected;
}

function showSelection() {
  const all = document.getElementById("select-all");
  if (!all) {
    return;
  }
  const count = selectedRows().length;
  all.checked = count > 0 && count === rows().length;
  all.indeterminate = count > 0 && !all.checked;
  const label = all.nextElementSibling;
  label.textContent = count || tr("Select all");
  // Phones have no room for the words around the number, so the stylesheet adds them.
  const text = trn("{count} selected", "{count} selected", count, { count: "\n" });
  [label.dataset.before, label.dataset.after = ""] = text.split("\n");
  label.toggleAttribute("data-count", count > 0);
  const offer = document.getElementById("select-everything");
  if (offer) {
    offer.hidden = !all.checked && !everything;
    offer.querySelector("[data-page]").hidden = Boolean(everything);
    offer.querySelector("[data-everything]").hidden = !everything;
  }
}

function select(isSelected) {
  for (const row of rows()) {
    checkboxOf(row).checked = isSelected;
  }
}

// With the shift key, a click also changes all messages since the last one.
let lastClicked = "";
document.addEventListener("click", ({ target, shiftKey }) => {
  const row = target.closest("#list .message-row");
  if (row && target === checkboxOf(row)) {
    const all = rows();
    const ends = [all.findIndex((each) => keyOf(each) === lastClicked), all.indexOf(row)].sort((a, b) => a - b);
    if (shiftKey && ends[0] >= 0) {
      for (const each of all.slice(ends[0], ends[1] + 1)) {
        checkboxOf(each).checked = target.checked;
      }
    }
    lastClicked = keyOf(row);
  }
});

document.addEventListener("change", ({ target }) => {
  if (target.closest("#list") && target.type === "checkbox") {
    everything = null;
    if (target.id === "select-all") {
      select(target.checked);
    }
    showSelection();
  }
});

document.addEventListener("click", ({ target }) => {
  const offer = target.closest("#select-everything");
  if (offer && target.matches("button")) {
    everything = everything ? null : JSON.parse(offer.dataset.selection);
    selectedList = listUrl();
    select(Boolean(everything));
    showSelection();
  }
});

document.addEventListener("mail-list", () => {
  if (selectedList !== listUrl()) {
    everything = null;
  }
  if (everything) {
    select(true);
  }
  showSelection();
});
showSelection();
