// Moves, marks and deletes messages. The page shows the result at once, and takes it back if the server does not agree.
// Without scripts, the same forms load the list again.

import { requestOnce } from "../core/http.js";
import { tr, trc, trn } from "../core/i18n.js";
import { choiceOfOpenMessage, choiceOfRows, currentChoice, inTurn, keepingTurns } from "./choice.js";
import {
  currentRow, focusRow, focusedRow, folderLink, forgetList, holdList, isListBusy, listUrl, pathOf, rows, selectedRows, setListBusy,
  successorOf,
} from "./list.js";
import { closeMessage, openRow } from "./navigation.js";
import { mailUrl, messageAt } from "./place.js";
import { clearSelection, isEverythingSelected } from "./selection.js";
import { act, allAnswered, hideNotice, showNotice } from "../core/notice.js";
import { isMessageShown, openPath } from "./reading-pane.js";

const NOTICE_MS = 15_000;
const RETRY_MS = 1_000;
const MAX_RETRIES = 30;

const notices = document.getElementById("notices");

// Requests

/** Send a change and return the server's notice. If a server fails, another one continues. */
async function send(change) {
  for (let retries = 0; ; retries += 1) {
    try {
      const response = await requestOnce(`${mailUrl}/change`, { method: "POST", json: change, isRepeatable: true, keepalive: true });
      return new DOMParser().parseFromString(await response.text(), "text/html").body.firstElementChild;
    } catch (error) {
      if (!error.retryable || retries === MAX_RETRIES) {
        throw error;
      }
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
  }
}

/** Run a change to its end, and return the last notice. The server tells after each second how far it is. */
export async function run(change) {
  for (let hasProgress = false; ; hasProgress = true) {
    const notice = await send(change);
    const progress = notice.querySelector("progress");
    change = JSON.parse(notice.dataset.next);
    if (!progress) {
      if (hasProgress) {
        hideNotice();
      }
      return { text: notice.firstChild.textContent.trim(), opposite: change, areGone: "gone" in notice.dataset };
    }
    showNotice(notice.firstElementChild.textContent);
    notices.firstElementChild.after(progress);
  }
}

/** Like `act`. The list is loaded again only when the server has all that it shows. */
function actOnList({ apply, revert, ...others }) {
  const held = (change) => () => {
    holdList(allAnswered());
    change();
  };
  return act({ apply: held(apply), revert: held(revert), ...others });
}

let hideTimer = 0;
new MutationObserver(() => {
  clearTimeout(hideTimer);
  if (notices.hasChildNodes() && !notices.querySelector("progress")) {
    hideTimer = setTimeout(hideNotice, NOTICE_MS);
  }
}).observe(notices, { childList: true });

// Removing rows

// A message that is moved back gets a new UID. When the list has it, the user returns to it, unless they have gone elsewhere.
let returning = null;

document.addEventListener("mail-list", () => {
  if (returning && !isListBusy()) {
    const { id, thread, wasOpen, url } = returning;
    const row = url === location.href && rows().find((each) => each.dataset.id === id || each.dataset.thread === thread);
    returning = null;
    const isAtWork = document.activeElement.matches("#reading :is(textarea, iframe)"); // for example on a reply
    if (row && wasOpen && !isAtWork) {
      keepingTurns(() => openRow(row));
    } else if (row && !openPath()) {
      focusRow(row);
    }
  }
});

/** Return `apply` and `revert` for taking the rows of a choice out of the list. The user goes on with the next row. */
function removalOf({ paths, rows: removed }) {
  const list = listUrl();
  const wasOpen = paths.includes(openPath()) || removed.includes(currentRow());
  const gaps = removed.map(() => document.createComment("")); // They keep the places of the rows.
  const first = wasOpen ? currentRow() : removed[0];
  function apply() {
    const isOpen = paths.includes(openPath()) || removed.includes(currentRow());
    const losesFocus = removed.includes(focusedRow()) || document.activeElement.closest("#list .head, #delete-forever") || document.activeElement === document.body;
    const next = successorOf(isOpen ? currentRow() : focusedRow() ?? removed[0], removed);
    const keepsRow = isOpen && !removed.includes(currentRow());
    returning = null;
    removed.forEach((row, index) => row.replaceWith(gaps[index]));
    if (isOpen) {
      openRow(keepsRow ? null : next, { replace: true });
    } else if (losesFocus) {
      focusRow(next);
    }
  }
  function revert() {
    removed.forEach((row, index) => gaps[index].replaceWith(row));
    if (list !== listUrl()) {
      forgetList(list);
      return;
    }
    setListBusy();
    returning = first && { id: first.dataset.id, thread: first.dataset.thread ?? "", wasOpen, url: location.href };
  }
  return { apply, revert };
}

const fieldsOf = ({ paths, conversations }) => ({ messages: paths.map(messageAt), conversations });

export const hasChoice = () => currentChoice() !== null;

/** Return whether the user has chosen all messages of a folder or search, also those on other pages. */
export const isEverythingChosen = () => isEverythingSelected() && Boolean(currentChoice()?.isSelection);

/**
 * Take the chosen messages out of the list, as `act` does. `send({ messages, conversations })` gets the fields of a BulkChange,
 * and `text(count)` returns the notice. With `keepsRows`, the list stays as it is.
 */
export function removeChosen({ text, send: sendRemoval, undo, keepsRows }) {
  inTurn(() => {
    const choice = currentChoice();
    if (choice) {
      clearSelection();
      const effect = keepsRows ? { apply() {}, revert() {} } : removalOf(choice);
      actOnList({ ...effect, text: text(choice.paths.length), send: () => sendRemoval(fieldsOf(choice)), undo });
    }
  });
}

// Marking rows

const isStarred = (button) => button.getAttribute("aria-pressed") === "true";

// The page of a message can be older than a star that it got while it was loading.
let earlyStar = null;
document.addEventListener("mail-message", () => {
  if (earlyStar?.path === openPath()) {
    document.querySelector("#changes .star")?.setAttribute("aria-pressed", earlyStar.isSet);
  }
  earlyStar = null;
});

/** Return `apply` and `revert` for showing a mark, such as "unread". */
function markingOf({ paths, rows: marked }, mark) {
  const isSet = mark === "unread" || mark === "starred";
  if (mark === "read" || mark === "unread") {
    const changed = marked.filter((row) => row.classList.contains("unread") !== isSet);
    const show = (value) => changed.forEach((row) => row.classList.toggle("unread", value));
    function apply() {
      show(isSet);
      if (isSet && paths.includes(openPath())) {
        closeMessage();
      }
    }
    return { apply, revert: () => show(!isSet) };
  }
  const ofMessage = paths.includes(openPath()) ? [...document.querySelectorAll("#changes .star")] : [];
  const changed = [...marked.map((row) => row.querySelector(".star")), ...ofMessage].filter((star) => isStarred(star) !== isSet);
  function show(value) {
    changed.forEach((star) => star.setAttribute("aria-pressed", value));
    earlyStar = paths.includes(openPath()) && !isMessageShown() ? { path: openPath(), isSet: value } : earlyStar;
  }
  return { apply: () => show(isSet), revert: () => show(!isSet) };
}

/** Add or remove the star of a row, or without one that of the open message. */
export function toggleStar(row) {
  const button = row?.querySelector(".star") ?? document.querySelector("#changes .star");
  if (!button || document.querySelector("main.read-only")) {
    return;
  }
  const choice = row ? choiceOfRows([row]) : { paths: [openPath()], rows: rows().filter((each) => pathOf(each) === openPath()) };
  const action = isStarred(button) ? "unstarred" : "starred";
  actOnList({ ...markingOf(choice, action), send: () => run({ action, ...fieldsOf(choice) }) });
}

// Changes

/** Return the name of the folder to which messages are moved. `target` is OWNER/FOLDER in another mailbox. */
function nameOf(target) {
  if (!target.includes("/")) {
    return folderLink(target === "inbox" ? mailUrl : `${mailUrl}/${target}`)?.querySelector("span").textContent ?? target;
  }
  const option = document.querySelector(`[name="other"] option[value="${CSS.escape(target)}"]`);
  return tr("{folder} of {owner}", { folder: option?.textContent ?? trc("mail folder", "Inbox"), owner: target.split("/")[0] });
}

/** Return the notice of a change, in the words of changed.html. */
function describe({ action, target }, { paths, rows: changed, conversations }) {
  const count = paths.length;
  const folder = action === "move" && nameOf(target);
  if (conversations !== undefined && changed.some((row) => row.querySelector(".counted"))) {
    return {
      move: trn("{count} conversation moved to {folder}.", "{count} conversations moved to {folder}.", count, { folder }),
      delete: trn("{count} conversation deleted.", "{count} conversations deleted.", count),
      read: trn("{count} conversation marked as read.", "{count} conversations marked as read.", count),
      unread: trn("{count} conversation marked as unread.", "{count} conversations marked as unread.", count),
      starred: trn("{count} conversation starred.", "{count} conversations starred.", count),
    }[action];
  }
  return {
    move: trn("{count} message moved to {folder}.", "{count} messages moved to {folder}.", count, { folder }),
    delete: trn("{count} message deleted.", "{count} messages deleted.", count),
    read: trn("{count} message marked as read.", "{count} messages marked as read.", count),
    unread: trn("{count} message marked as unread.", "{count} messages marked as unread.", count),
    starred: trn("{count} message starred.", "{count} messages starred.", count),
  }[action];
}

const effectOf = ({ action }, choice) => (action === "move" || action === "delete" ? removalOf(choice) : markingOf(choice, action));

/** Change everything that matches. Only the server knows how many messages that are. */
async function changeEverything(action, fields) {
  const effect = effectOf(action, choiceOfRows(rows()));
  let result;
  async function undo() {
    showNotice((await run(result.opposite)).text);
  }
  if (await actOnList({ ...effect, send: async () => { result = await run({ ...action, ...fields }); } })) {
    showNotice(result.text, action.action === "delete" ? null : () => actOnList({ apply: effect.revert, revert: effect.apply, send: undo }));
  }
}

/** Change the messages of a choice. `action` is for example {action: "move", target: "archive"}. */
export function changeMessages(action, choice) {
  const everything = choice.isSelection && clearSelection();
  if (everything) {
    changeEverything(action, everything);
    return;
  }
  const text = describe(action, choice);
  async function sendChange() {
    const result = await run({ ...action, ...fieldsOf(choice) });
    const { total, threads } = result.opposite;
    if (result.areGone) {
      showNotice(result.text);
    } else if (action.action === "move" && !total) {
      throw new Error(tr("These messages cannot be moved to that folder."));
    } else if (Math.min(total, threads?.length ?? total) < choice.paths.length && notices.firstElementChild?.textContent === text) {
      // Only some were changed. "Undo" stays.
      notices.firstElementChild.textContent = result.text;
    }
    return result;
  }
  const undo = action.action === "delete" ? null : ({ opposite }) => run(opposite);
  actOnList({ ...effectOf(action, choice), text, send: sendChange, undo });
}

/** Ask before messages are deleted forever. */
async function confirmDeletion() {
  const dialog = document.getElementById("delete-forever");
  dialog.returnValue = "";
  dialog.showModal();
  await new Promise((resolve) => dialog.addEventListener("close", resolve, { once: true }));
  return dialog.returnValue === "delete";
}

/** Return the action of a button, or null if it is another button. */
function actionOf({ name, value }) {
  if (name === "as") {
    return { action: value };
  }
  if (name === "delete") {
    return { action: "delete" };
  }
  return name === "to" ? { action: "move", target: value } : null;
}

/** Do what a button of `choice.form` does. */
export async function pressButton(button, choice) {
  const action = actionOf(button);
  if (action.action !== "delete" || (await confirmDeletion())) {
    changeMessages(action, choice);
  }
}

export const choiceOfSelection = () => ({ ...choiceOfRows(selectedRows()), isSelection: true });

async function changeByForm(form, action, button) {
  if (action.action === "delete" && !(await confirmDeletion())) {
    return;
  }
  if (button?.id === "empty") {
    clearSelection();
    changeEverything(action, JSON.parse(button.dataset.selection));
  } else if (form.id === "list") {
    inTurn(() => selectedRows().length && changeMessages(action, choiceOfSelection()));
  } else {
    inTurn(() => openPath() && changeMessages(action, choiceOfOpenMessage(form.id === "single")));
  }
}

document.addEventListener("submit", (event) => {
  const { target: form, submitter } = event;
  const action = ["list", "changes", "single"].includes(form.id) && submitter && actionOf(submitter);
  if (action) {
    event.preventDefault();
    changeByForm(form, action, submitter);
  }
});

document.addEventListener("click", (event) => {
  const button = event.target.closest("button.star");
  if (button) {
    event.preventDefault();
    toggleStar(button.closest(".message-row"));
  }
});

// "Move to" needs no further button.
document.addEventListener("change", ({ target }) => {
  if (target.name === "other" && target.value) {
    changeByForm(target.form, { action: "move", target: target.value });
    target.value = "";
  }
});
