// Keyboard shortcuts of the mail pages, the same as in other webmail. "?" lists them.

import { shortcutKey } from "../core/i18n.js";
import { pressButton, toggleStar } from "./changes.js";
import { currentChoice, inTurn, isChoiceKnown } from "./choice.js";
import { checkboxOf, currentRow, cursorRow, focusedRow, isListBusy, linkOf, pathOf, rows } from "./list.js";
import { closeMessage, openRow } from "./navigation.js";
import { printConversation } from "./printing.js";
import { openReply } from "./reply.js";
import { isPlainClick, isTyping } from "../core/navigation.js";
import { isMessageShown, isPaneShown, openPath } from "./reading-pane.js";

const help = document.getElementById("shortcuts");

/** Go to another row. If a message is open, open the one of that row. */
function go(step) {
  const all = rows();
  const index = all.indexOf(openPath() ? currentRow() : focusedRow());
  const next = index < 0 ? cursorRow() ?? all[0] : all[index + step];
  if (next && openPath()) {
    openRow(next);
  } else if (next) {
    linkOf(next).focus();
  }
}

function press(selector) {
  const choice = currentChoice();
  const button = choice?.form?.querySelector(selector);
  if (button) {
    pressButton(button, choice);
  }
}

function select() {
  const row = focusedRow() ?? (isPaneShown() ? currentRow() : null);
  if (row) {
    checkboxOf(row).click();
  }
}

function star() {
  const row = openPath() ? !isMessageShown() && currentRow() : focusedRow();
  if (row || openPath()) {
    toggleStar(row || null);
  }
}

function chooseFolder() {
  const choice = currentChoice();
  const menu = choice?.form?.querySelector('[name="other"]');
  if (menu && choice.form.id === "list" && !choice.isSelection) {
    checkboxOf(choice.rows[0]).click();
  }
  menu?.focus();
  if (navigator.userActivation?.isActive) {
    menu?.showPicker?.();
  }
}

/** Answer the open message, or that of the row with the focus. */
function answer(how) {
  if (document.querySelector("main.read-only")) {
    return;
  }
  if (!openPath() && focusedRow()) {
    const path = pathOf(focusedRow());
    openRow(focusedRow());
    if (openPath() !== path) {
      return; // It is a draft.
    }
  }
  if (openPath()) {
    openReply(`${openPath()}/${how}`);
  }
}

const always = () => true;
const isListed = () => !isListBusy();
const isLoaded = () => isChoiceKnown() && (!openPath() || isMessageShown());
const hasMessage = () => Boolean(openPath()) || isListed();
const isPositionKnown = () => isListed() && (!openPath() || Boolean(currentRow()) || isMessageShown());

// What a key does, and what it has to wait for. By default, that is the choice.
const shortcuts = new Map(Object.entries({
  j: [() => go(1), isPositionKnown],
  k: [() => go(-1), isPositionKnown],
  x: [select],
  s: [star],
  e: [() => press('button[value="archive"]')],
  "#": [() => press('button[value="trash"], button[name="delete"]:not(#empty)')],
  "!": [() => press('button[value="junk"]')],
  v: [chooseFolder, isLoaded],
  U: [() => press('button[value="unread"]')],
  c: [() => document.querySelector(".mail-folders .compose").click(), always],
  r: [() => answer("reply"), hasMessage],
  a: [() => answer("reply-all"), hasMessage],
  f: [() => answer("forward"), hasMessage],
  p: [printConversation, isLoaded],
  u: [() => openPath() && closeMessage(), always],
  "?": [() => help.showModal(), always],
}));

/** Let a key call `action` when the choice is known, and list it under `label`. */
export function addShortcut(key, label, action) {
  shortcuts.set(key, [action]);
  const list = help.querySelector("dl");
  const [term, description] = [...list.children].slice(0, 2).map((each) => each.cloneNode(true));
  term.firstElementChild.textContent = key;
  description.textContent = label;
  list.append(term, description);
}

document.addEventListener("keydown", (event) => {
  if (shortcuts.has(shortcutKey(event)) && !isTyping(event) && !event.ctrlKey && !event.metaKey && !event.altKey) {
    event.preventDefault();
    inTurn(...shortcuts.get(shortcutKey(event)));
  }
});

// The page after sending has its own "Undo". On the window, so that a later action's notice gets the key first.
addEventListener("keydown", (event) => {
  if (shortcutKey(event) === "z" && !event.defaultPrevented && !event.altKey && !isTyping(event)) {
    document.querySelector("#mail-list > .done button")?.click();
  }
});

// Between "Compose" and its page, letters are the beginning of an address and no shortcuts.
let isComposeChosen = false;

document.addEventListener("click", (event) => {
  isComposeChosen = isPlainClick(event) && Boolean(event.target.closest(".mail-folders .compose"));
});
addEventListener("pageshow", () => { isComposeChosen = false; });
addEventListener("keydown", (event) => {
  if (event.key === "Escape") {
    isComposeChosen = false; // This also stops the loading.
  } else if (isComposeChosen && (event.key?.length === 1 || event.key === "Enter") && !event.ctrlKey && !event.metaKey && !isTyping(event)) {
    event.preventDefault();
    event.stopPropagation();
  }
}, { capture: true });
