// Keyboard shortcuts of the mail pages, the same as in other webmail. "?" lists them.

import { shortcutKey } from "../core/i18n.js";
import { openMenu } from "../core/menu.js";
import { isTyping } from "../core/navigation.js";
import { pressButton, toggleStar } from "./changes.js";
import { currentChoice, isChoiceKnown, turns } from "./choice.js";
import { typeIntoLabelMenu } from "./labels.js";
import { currentRow, focusedRow, list, rows } from "./list.js";
import { closeMessage, openRow } from "./navigation.js";
import { find, get } from "./page.js";
import { isMessageShown, isPaneShown, openPath } from "./reading-pane.js";
import { answer, openRowMenu } from "./row-actions.js";

/** Go to another row. If a message is open, open the one of that row. @param {number} step */
function go(step) {
  const row = openPath() ? currentRow() : focusedRow();
  const next = row ? rows()[rows().indexOf(row) + step] : list.cursorRow() ?? rows()[0];
  if (next && openPath()) {
    openRow(next);
  } else if (next) {
    get("a", next).focus();
  }
}

/** Press a button for the chosen messages, if they have it. @param {string} selector */
function press(selector) {
  const choice = currentChoice();
  const button = /** @type {HTMLButtonElement | null} */ (choice && find(`${choice.form} button${selector}`));
  if (choice && button?.popoverTargetElement instanceof HTMLElement) {
    openMenu(button.popoverTargetElement, choice.isSelection || openPath() ? button : choice.rows[0]);
  } else {
    pressButton(button, choice);
  }
}

const activeRow = () => focusedRow() ?? (isPaneShown() ? currentRow() : undefined);
const answerChosen = (/** @type {string} */ how) => () => answer(how, openPath() ? undefined : focusedRow());

const always = () => true;
const isLoaded = () => isChoiceKnown() && (!openPath() || isMessageShown());
const hasMessage = () => Boolean(openPath()) || !list.isBusy();
const isPositionKnown = () => !list.isBusy() && (!openPath() || Boolean(currentRow()) || isMessageShown());

/** @type {Record<string, [() => unknown, (() => boolean)?]>} What a key does, and what it waits for. By default, that is the choice. */
const SHORTCUTS = {
  j: [() => go(1), isPositionKnown],
  k: [() => go(-1), isPositionKnown],
  x: [() => activeRow()?.querySelector("input")?.click()],
  s: [() => toggleStar(isMessageShown() ? null : currentRow() ?? focusedRow())],
  e: [() => press("[value=archive]")],
  "#": [() => press(":is([value=trash], [name=delete]):not(#empty)")],
  "!": [() => press("[value=junk]")],
  b: [() => press("[data-snooze]")],
  v: [() => press("[popovertarget=move-menu]"), isLoaded],
  l: [() => press("[popovertarget=label-menu]"), isLoaded],
  U: [() => press("[value=unread]")],
  ".": [() => openRowMenu(activeRow())],
  c: [() => get("a.compose").click(), always],
  r: [answerChosen("reply"), hasMessage],
  a: [answerChosen("reply-all"), hasMessage],
  f: [answerChosen("forward"), hasMessage],
  p: [() => find("#print")?.click(), isLoaded],
  u: [() => openPath() && closeMessage(), always],
  "?": [() => /** @type {HTMLDialogElement} */ (get("#shortcuts")).showModal(), always],
};

document.addEventListener("keydown", (event) => {
  const key = shortcutKey(event);
  const isPrinting = key === "p" && find("#print") && !find("dialog[open]");
  if (Object.hasOwn(SHORTCUTS, key) && !event.altKey && (event.ctrlKey || event.metaKey ? isPrinting : !isTyping(event))) {
    const [action, isReady = isChoiceKnown] = SHORTCUTS[key];
    event.preventDefault();
    turns.add(action, isReady);
  }
});

// While a menu waits for the message, the letters of a name must not archive or delete it.
document.addEventListener("keydown", (event) => {
  const isForMenu = (turns.has(SHORTCUTS.l[0]) || turns.has(SHORTCUTS.v[0])) && !isTyping(event);
  if (isForMenu && event.key === "Escape") {
    turns.interrupt();
  } else if (isForMenu && /^(.|Enter|Backspace)$/u.test(event.key) && !event.ctrlKey && !event.metaKey) {
    event.preventDefault();
    event.stopPropagation();
    turns.add(() => typeIntoLabelMenu(event.key), always);
  }
}, true);
