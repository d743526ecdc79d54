// Moves, marks and deletes messages without leaving the list: those that are selected, everything that matches, or the one
// next to the list. Without scripts, the same forms load the list again.

import { requestOnce } from "./http.js";
import { checkboxOf, currentRow, keyOf, linkOf, refresh, rows } from "./mail-list.js";
import { mailUrl, messageAt } from "./mail-place.js";
import { isPaneShown, leaveMessage } from "./reading-pane.js";

const NOTICE_MS = 15_000;
const RETRY_MS = 1_000;
const MAX_RETRIES = 30;

const notices = document.getElementById("notices");
let hideTimer = 0;
let everything = null; // all messages of the folder or search, as the server expects them

const selectedRows = () => rows().filter((row) => checkboxOf(row).checked);

// Select everything

function showSelection() {
  const all = document.getElementById("select-all");
  if (!all) {
    return;
  }
  const count = selectedRows().length;
  all.checked = count > 0 && count === rows().length;
  all.indeterminate = count > 0 && !all.checked;
  const label = all.nextElementSibling;
  label.textContent = count || "Select all";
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
    select(Boolean(everything));
    showSelection();
  }
});

document.addEventListener("mail-list", () => {
  if (everything) {
    select(true);
  }
  showSelection();
});
showSelection();

// Changes

function showNotice(element) {
  notices.replaceChildren(element);
  clearTimeout(hideTimer);
  if (!element.querySelector("progress")) {
    hideTimer = setTimeout(() => element.remove(), NOTICE_MS);
  }
}

function showProblem(text) {
  const problem = document.createElement("p");
  problem.className = "problem";
  problem.textContent = text;
  showNotice(problem);
}

/** Send a change and return the server's notice. If a server fails, another one continues. */
async function send(change) {
  for (let retries = 0; ; retries += 1) {
    try {
      const response = await requestOnce(`${mailUrl}/change`, { method: "POST", json: change, isRepeatable: true });
      return new DOMParser().parseFromString(await response.text(), "text/html").body.firstElementChild;
    } catch (error) {
      if (!error.retryable || retries === MAX_RETRIES) {
        throw error;
      }
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }
}

/** Run a change to its end. The server tells after each second how far it is. */
async function run(change) {
  try {
    let notice;
    do {
      notice = await send(change);
      change = JSON.parse(notice.dataset.next);
      showNotice(notice);
    } while (notice.querySelector("progress"));
  } catch (error) {
    showProblem(error.message);
  }
  refresh();
}

notices?.addEventListener("click", ({ target }) => {
  const notice = target.closest("[data-next]");
  if (notice && target.matches("button")) {
    target.disabled = true;
    run(JSON.parse(notice.dataset.next));
  }
});

/**
 * Remove messages from the list. If one of them is shown next to it, close it and move the focus to the next row. The next
 * message is not opened, because that would mark it as read. `areWhole`: their conversations are removed with them.
 */
function removeMessages(paths, areWhole = true) {
  const all = rows();
  const current = currentRow();
  const hasOpenMessage = paths.includes(location.pathname);
  const isRemoved = (row) => areWhole && (paths.includes(linkOf(row).pathname) || (row === current && hasOpenMessage));
  if (isPaneShown() && (hasOpenMessage || (current && isRemoved(current)))) {
    const index = all.indexOf(current);
    const next = [...all.slice(index + 1), ...all.slice(0, Math.max(index, 0)).reverse()].find((row) => !isRemoved(row));
    leaveMessage();
    if (next && index >= 0) {
      linkOf(next).focus({ preventScroll: true });
    }
  }
  for (const row of all.filter(isRemoved)) {
    row.remove();
  }
}

/**
 * Change messages, for example {action: "move", target: "archive"}. `paths` are their addresses. If `form` has the field
 * `conversations`, they stand for their conversations.
 */
export function changeMessages(action, paths, form = document.getElementById("list")) {
  const field = form?.elements.conversations;
  if (action.action === "move" || action.action === "delete") {
    removeMessages(paths, Boolean(form));
  }
  return run({ ...action, messages: paths.map(messageAt), conversations: field && Number(field.value) });
}

export const selectedPaths = () => selectedRows().map((row) => linkOf(row).pathname);

/** Change the selected messages, or everything that matches. */
export function changeSelection(action) {
  if (!everything) {
    const paths = selectedPaths();
    select(false);
    showSelection();
    return changeMessages(action, paths);
  }
  const change = { ...action, ...everything };
  if (action.action === "move" || action.action === "delete") {
    removeMessages(rows().map((row) => linkOf(row).pathname));
  }
  everything = null;
  select(false);
  showSelection();
  return run(change);
}

/** Ask before messages are deleted forever. */
async function confirmDeletion() {
  const dialog = document.getElementById("delete-forever");
  dialog.returnValue = "";
  dialog.showModal();
  await new Promise((resolve) => dialog.addEventListener("close", resolve, { once: true }));
  return dialog.returnValue === "delete";
}

/** Return the action of a button in a form, or null if it is another button. */
function actionOf(form, { name, value }) {
  if (name === "as") {
    return { action: value };
  }
  if (name === "delete") {
    return { action: "delete" };
  }
  const target = name === "to" ? value : form.elements.other?.value;
  return target ? { action: "move", target } : null;
}

document.addEventListener("submit", async (event) => {
  const form = event.target;
  const isList = form.id === "list";
  const action = event.submitter && actionOf(form, event.submitter);
  if (!action || !(isList || (["changes", "single"].includes(form.id) && isPaneShown()))) {
    return;
  }
  event.preventDefault();
  if (action.action === "delete" && !(await confirmDeletion())) {
    return;
  }
  if (event.submitter.id === "empty") {
    everything = JSON.parse(event.submitter.dataset.selection);
  }
  if (isList) {
    changeSelection(action);
  } else {
    changeMessages(action, [location.pathname], form.id === "single" ? null : form);
  }
});

// "Move to" needs no further button.
document.addEventListener("change", ({ target }) => {
  if (target.name === "other" && target.value) {
    target.form.requestSubmit(target.form.querySelector(".unscripted"));
    target.value = "";
  }
});
