// What keys and buttons act on: the messages that the user has selected or opened, also while the page does not show them yet.

import { tr, trn } from "../core/i18n.js";
import { openerOf } from "../core/menu.js";
import { Turns, rangeOf } from "./list-logic.js";
import { checkboxOf, currentRow, focusedRow, keyOf, list, pathOf, rowWith, rows, selectedRows } from "./list.js";
import { find, folderOf, get, on } from "./page.js";
import { isMessageShown, isPaneShown, openPath } from "./reading-pane.js";

/** @import { Row } from "./page.js" */
/**
 * `form` has the buttons for the messages. With `conversations`, they stand for their conversations up to that UID.
 * @typedef {{ paths: string[], rows: Row[], form: string, conversations?: number, isSelection?: boolean }} Choice
 */

/** The checkboxes of the list, and the selection of more messages than it shows. */
class Selection {
  /** @type {{ url: string, fields: object } | null} All messages of a folder or search, as the server expects them. */
  everything = null;
  #lastClicked = "";

  constructor() {
    on("click", ".message-row > input", (box, { shiftKey }) => {
      const row = /** @type {Row} */ (box.parentElement);
      this.#check(shiftKey ? rangeOf(rows(), rowWith(this.#lastClicked), row) : [], checkboxOf(row).checked);
      this.#lastClicked = keyOf(row);
    });
    on("change", "#list [type=checkbox]", (box) => {
      this.everything = null;
      this.#check(box.id === "select-all" ? rows() : [], box.matches(":checked"));
    });
    on("click", "#select-everything button", () => {
      this.everything = this.everything ? null : { url: list.url(), fields: JSON.parse(get("#select-everything").dataset.selection ?? "") };
      this.#check(rows(), Boolean(this.everything));
    });
    document.addEventListener("mail-list", () => {
      this.everything = this.everything?.url === list.url() ? this.everything : null;
      this.#check(this.everything ? rows() : [], true);
    });
    this.#show();
  }

  clear() {
    this.everything = null;
    this.#check(rows(), false);
  }

  /** Select exactly the rows that match. @param {(row: Row) => unknown} isWanted */
  choose(isWanted) {
    this.clear();
    this.#check(rows().filter(isWanted), true);
  }

  /** @param {Row[]} changed @param {boolean} isSelected */
  #check(changed, isSelected) {
    changed.forEach((row) => (checkboxOf(row).checked = isSelected));
    this.#show();
  }

  #show() {
    const [label, offer, count] = [find("#select-all + span"), find("#select-everything"), selectedRows().length];
    const checked = count > 0 && count === rows().length;
    if (label) {
      Object.assign(get("#select-all"), { checked, indeterminate: count > 0 && !checked });
      label.textContent = count || tr("Select all");
      // Phones have no room for the words around the number, so the stylesheet adds them.
      [label.dataset.before, label.dataset.after = ""] = trn("{count} selected", "{count} selected", count, { count: "\n" }).split("\n");
      label.toggleAttribute("data-count", count > 0);
    }
    if (offer) {
      offer.hidden = !checked && !this.everything;
      get("[data-page]", offer).hidden = Boolean(this.everything);
      get("[data-everything]", offer).hidden = !this.everything;
    }
  }
}

export const selection = new Selection();

const conversationsOf = (/** @type {string} */ form) => Number(find(`${form} [name=conversations]`)?.getAttribute("value")) || undefined;

/** @type {(chosen: Row[]) => Choice} */
export const choiceOfRows = (chosen) => ({ paths: chosen.map(pathOf), rows: chosen, form: "#list", conversations: conversationsOf("#list") });

const choiceOfSelection = () => (selectedRows().length ? { ...choiceOfRows(selectedRows()), isSelection: true } : null);

/** `isSingle`: without its conversation. @returns {Choice | null} */
function choiceOfOpenMessage(isSingle = false) {
  const [path, current, thread] = [openPath(), currentRow(), find("#message")?.dataset.thread];
  const form = isMessageShown() ? "#changes" : "#list";
  const conversations = isSingle ? undefined : conversationsOf(form);
  const chosen = rows().filter((row) => (conversations
    ? (row === current || (thread && row.dataset.inThread === thread)) && folderOf(pathOf(row)) === folderOf(path)
    : pathOf(row) === path && !find(".counted", row)));
  return path ? { paths: [path], rows: chosen, form, conversations } : null;
}

/** Return what a key acts on: the selected rows, or else the open message, or else the row with the focus. */
export function currentChoice() {
  const row = focusedRow();
  return ((isPaneShown() || !openPath()) && choiceOfSelection()) || choiceOfOpenMessage() || (row ? choiceOfRows([row]) : null);
}

/** Return what a button or a row acts on. A selected row stands for all of them. @param {HTMLElement} [element] @returns {Choice | null} */
export function choiceAt(element) {
  const menu = element?.closest("#row-menu, #move-menu");
  if (menu) {
    return choiceAt(openerOf(menu));
  }
  const clicked = element?.closest(".message-row");
  if (clicked instanceof HTMLElement) {
    const row = rowWith(keyOf(clicked)); // The list can be replaced while a menu is open.
    return row ? (checkboxOf(row).checked && choiceOfSelection()) || choiceOfRows([row]) : null;
  }
  return element?.closest(".conversation") ? choiceOfOpenMessage(Boolean(element.closest("#single"))) : choiceOfSelection();
}

/** Return whether there is a choice, and none of its messages is being moved back. @param {Choice | null} choice */
export const hasAddresses = (choice) => Boolean(choice && ![...choice.paths, ...choice.rows.map(pathOf)].some(list.outdatedRow));

/** Return whether enough is loaded to know the choice of a button, or else of a key. @param {HTMLElement} [button] */
export function isChoiceKnown(button) {
  if (list.isBusy() && !(find("#list") && (button ? [choiceAt(button)] : [choiceOfOpenMessage(), currentChoice()]).every(hasAddresses))) {
    return false;
  }
  // The form of a folder has an action, and the same buttons as its messages.
  return !openPath() || isMessageShown() || Boolean(button?.closest("#list") || (rowWith(openPath()) && find("#list[action]")));
}

export const turns = new Turns();

document.addEventListener("mail-list", () => queueMicrotask(() => turns.run()));
document.addEventListener("mail-message", () => queueMicrotask(() => turns.run()));
document.addEventListener("mail-choice", () => turns.interrupt());
