// Messages can be dragged from the list to a folder. If the dragged message is selected, all selected ones are moved.

import { trn } from "../core/i18n.js";
import { changeMessages, choiceOfSelection } from "./changes.js";
import { choiceOfRows } from "./choice.js";
import { checkboxOf, selectedRows } from "./list.js";

// Sent messages and drafts cannot be moved to other folders, and no other messages to theirs.
const OWN = ["sent", "drafts"];

const folders = document.querySelector(".mail-folders");
const label = document.getElementById("dragged");
let dragged = null; // the row

/** Return the link of a folder that accepts the dragged message. */
function targetOf(event) {
  const link = dragged && event.target.closest?.(".mail-folders a[data-target]");
  return link && !link.hasAttribute("aria-current") && !OWN.includes(link.dataset.folder) ? link : null;
}

function showTarget(link) {
  folders.querySelector(".dropping")?.classList.remove("dropping");
  link?.classList.add("dropping");
}

document.addEventListener("dragstart", (event) => {
  const row = event.target.closest?.("#list .message-row");
  if (!row) {
    return;
  }
  dragged = row;
  const count = checkboxOf(row).checked ? selectedRows().length : 1;
  label.textContent = row.dataset.thread
    ? trn("Move conversation", "Move {count} conversations", count)
    : trn("Move message", "Move {count} messages", count);
  event.dataTransfer.effectAllowed = "all";
  event.dataTransfer.setDragImage(label, document.dir === "rtl" ? label.offsetWidth + 12 : -12, -12);
});

document.addEventListener("dragend", () => {
  dragged = null;
  showTarget(null);
});

folders?.addEventListener("dragover", (event) => {
  const link = targetOf(event);
  if (link) {
    event.preventDefault();
    event.dataTransfer.dropEffect = "move";
  }
  showTarget(link);
});

folders?.addEventListener("dragleave", () => showTarget(null));

folders?.addEventListener("drop", (event) => {
  const link = targetOf(event);
  if (!link) {
    return;
  }
  event.preventDefault();
  const action = { action: "move", target: link.dataset.target };
  changeMessages(action, checkboxOf(dragged).checked ? choiceOfSelection() : choiceOfRows([dragged]));
  dragged = null;
});
