// Keyboard shortcuts of the mail pages, the same as in other webmail. "?" lists them.

import { checkboxOf, linkOf, rows } from "./mail-list.js";
import { closeMessage, isPaneShown, openNext } from "./reading-pane.js";

const help = document.getElementById("shortcuts");

const focusedRow = () => document.activeElement?.closest(".message-row");
const hasMessageInPane = () => isPaneShown() && document.getElementById("message");

/** Go to another message. If one is shown next to the list, show that one instead. */
function go(step) {
  if (hasMessageInPane()) {
    openNext(step);
    return;
  }
  const all = rows();
  const index = all.indexOf(focusedRow());
  const next = index < 0 ? all[0] : all[index + step];
  if (next) {
    linkOf(next).focus();
  }
}

/** Return the form for the selected messages, for the open one, or for the focused row, which is then selected. */
function formOfChanges() {
  const list = document.getElementById("list");
  const changes = document.getElementById("changes");
  if (rows().some((row) => checkboxOf(row).checked)) {
    return list;
  }
  if (changes || !focusedRow()) {
    return changes;
  }
  checkboxOf(focusedRow()).click();
  return list;
}

const click = (selector) => formOfChanges()?.querySelector(selector)?.click();
const open = (selector) => document.querySelector(selector)?.click();

function chooseFolder() {
  const select = formOfChanges()?.querySelector('[name="other"]');
  select?.focus();
  select?.showPicker?.();
}

function goBack() {
  if (hasMessageInPane()) {
    closeMessage();
  } else {
    open('.mail-folders a[aria-current="page"]');
  }
}

const actions = {
  j: () => go(1),
  k: () => go(-1),
  x: () => focusedRow() && checkboxOf(focusedRow()).click(),
  s: () => ((!hasMessageInPane() && focusedRow()) || document.getElementById("changes"))?.querySelector(".star").click(),
  e: () => click('button[value="archive"]'),
  "#": () => click('button[value="trash"], button[name="delete"]'),
  "!": () => click('button[value="junk"]'),
  v: chooseFolder,
  U: () => click('button[value="unread"]'),
  c: () => open(".mail-folders .compose"),
  r: () => open('#message a[href$="/reply"]'),
  f: () => open('#message a[href$="/forward"]'),
  u: goBack,
  "?": () => help.showModal(),
};

document.addEventListener("keydown", (event) => {
  const isTyping = event.target.closest?.("input:not([type='checkbox']), textarea, select, dialog[open]");
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey || !(event.key in actions)) {
    return;
  }
  event.preventDefault();
  actions[event.key]();
});
