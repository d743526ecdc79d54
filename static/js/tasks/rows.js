// Completes, deletes and adds tasks in any list that task_parts.html renders.

import { tr } from "../core/i18n.js";
import { newId } from "../core/ids.js";
import { refresh } from "./parts.js";
import { bodyOf, change } from "./requests.js";
import { seenTasks } from "./seen.js";

/** Return a row and the rows of its subtasks. @param {HTMLElement} row */
function familyOf(row) {
  const family = [row];
  let next = row.nextElementSibling;
  while (next instanceof HTMLElement && Number(next.dataset.depth) > Number(row.dataset.depth)) {
    family.push(next);
    next = next.nextElementSibling;
  }
  return family;
}

/**
 * Hide or restore rows. When they are hidden, the focus moves to a neighbouring task.
 * @param {HTMLElement[]} rows @param {boolean} areGone
 */
function showGone(rows, areGone) {
  const list = /** @type {HTMLElement | null} */ (rows[0].closest("[data-task-part]"));
  const boxes = () => /** @type {HTMLElement[]} */ ([...(list?.querySelectorAll("li:not([hidden]) [data-tick]:enabled") ?? [])]);
  const position = boxes().findIndex((box) => rows[0].contains(box));
  rows.forEach((row) => (row.hidden = areGone));
  if (areGone) {
    (boxes()[position] ?? boxes().at(-1) ?? list)?.focus();
  }
}

/** @param {HTMLElement} row */
export function deleteRow(row) {
  change(row.dataset.task ?? "", new URLSearchParams({ delete: "1" }), tr("Task deleted"), (isApplied) => {
    showGone(familyOf(row), isApplied);
    refresh();
  });
}

/** @param {HTMLInputElement} box @param {HTMLFormElement} form */
function tick(box, form) {
  const [row, body, isDone] = [/** @type {HTMLElement} */ (box.closest("li")), bodyOf(form), box.checked];
  if (body.get("at") && isDone === box.defaultChecked) {
    box.checked = !isDone; // It repeats, and its next date is on the way.
    return;
  }
  body.set("seen", seenTasks(form).seen ?? "");
  const stays = (isDone && body.get("at")) || row.closest("#task") || row.matches(".board [data-depth='1']");
  change(form.action, body, isDone ? tr("Task done") : tr("Task reopened"), (isApplied) => {
    box.checked = isDone === isApplied;
    if (!stays) {
      showGone(isDone ? familyOf(row) : [row], isApplied);
    }
    refresh();
  }, isDone ? box.ariaLabel ?? "" : tr("Task reopened"));
}

/**
 * Submit a `data-adds-to` form, show the new task's row at once, and clear the form for the next task.
 * @param {HTMLFormElement} form
 */
export async function addRow(form) {
  const fields = /** @type {HTMLInputElement[]} */ ([...form.querySelectorAll("input:not([type='hidden'])")]);
  const [title, body, row] = [fields[0], bodyOf(form), document.createElement("li")];
  body.set("nonce", newId()); // All attempts have the same.
  row.append(
    Object.assign(document.createElement("input"), { type: "checkbox", disabled: true, ariaLabel: title.value }),
    Object.assign(document.createElement("bdi"), { textContent: title.value }),
  );
  document.getElementById(form.dataset.addsTo ?? "")?.append(row);
  fields.forEach((field) => (field.value = field.defaultValue));
  title.focus();
  const isAdded = await change(form.action, body, tr("Task added"), (isApplied) => {
    row.hidden = !isApplied;
    refresh();
  });
  if (!isAdded && !title.value) {
    fields.forEach((field) => (field.value = body.get(field.name) ?? ""));
  }
}

document.addEventListener("submit", (event) => {
  if (event.target instanceof HTMLFormElement && event.target.dataset.addsTo) {
    event.preventDefault();
    addRow(event.target);
  }
});

document.addEventListener("change", ({ target }) => {
  if (target instanceof HTMLInputElement && target.form && target.matches("[data-tick]")) {
    tick(target, target.form);
  }
});
