// Entry script of the Tasks pages: the row menu, the shortcut for a new task, the new list dialog, and live updates.

import { Drafts } from "../core/drafts.js";
import { subscribe } from "../core/events.js";
import { isComposing, shortcutKey, tr } from "../core/i18n.js";
import { leaveTo } from "../core/leaving.js";
import { openerOf } from "../core/menu.js";
import { isTyping } from "../core/navigation.js";
import { connectBoard } from "./board.js";
import { openTask } from "./dialog.js";
import { formThatSets } from "./edits.js";
import { enhanceTask } from "./form.js";
import { refresh } from "./parts.js";
import { change, showResult } from "./requests.js";
import { deleteRow } from "./rows.js";
import { followViews, titleField } from "./views.js";

/** @param {string} id */
const byId = (id) => document.getElementById(id);
const [menu, task] = [byId("task-menu"), byId("task")];
const listDialog = /** @type {HTMLDialogElement} */ (byId("list-dialog"));
/** @type {Drafts<import("./requests.js").Result>} A result that a task's page stores for the list page to show. */
const results = new Drafts("task-result", { isPerTab: true });

/** @param {HTMLElement} row @param {HTMLButtonElement} choice */
function choose(row, { name, value }) {
  const url = row.dataset.task ?? "";
  if (name === "edit") {
    openTask(url);
  } else if (name === "delete") {
    deleteRow(row);
  } else {
    // The server keeps the time, which may have been changed elsewhere.
    const due = { due_date: byId("task-list")?.dataset[value] ?? "", keeps_time: "yes" };
    change(url, formThatSets(name === "due" ? due : { priority: value }), tr("Task saved"), refresh);
  }
}

menu?.addEventListener("click", ({ target }) => {
  const [row, choice] = [openerOf(menu)?.closest("li"), target instanceof Element && target.closest("button")];
  if (row && choice && choice.name !== "column") {
    menu.hidePopover();
    choose(row, choice);
  }
});

listDialog.addEventListener("reset", () => listDialog.close());

document.addEventListener("keydown", (event) => {
  const title = titleField();
  if (event.key === "Escape" && event.target === title && !isComposing(event)) {
    title?.blur();
  } else if (shortcutKey(event) === "c" && !isTyping(event) && !event.ctrlKey && !event.metaKey && !event.altKey) {
    event.preventDefault();
    title?.focus();
  }
});

if (menu) {
  connectBoard(menu);
  followViews();
}
if (task) {
  enhanceTask(task, (result) => {
    results.save("", result);
    leaveTo(result.url);
  });
}
const waiting = results.read();
results.remove();
if (waiting) {
  showResult(waiting, refresh);
}

const shownVersion = () => byId("task-lists")?.dataset.version;
/** @param {string} version */
const catchUp = (version) => version !== shownVersion() && refresh();
subscribe("calendars", { cursor: shownVersion(), onEvent: (/** @type {{version: string}} */ { version }) => catchUp(version), onPosition: catchUp });
// The day may have changed.
document.addEventListener("visibilitychange", () => document.hidden || refresh());
