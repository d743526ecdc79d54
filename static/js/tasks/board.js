// The board of a list (task_board.html): moves cards by dragging, keyboard and menu, and changes columns.

import { tr } from "../core/i18n.js";
import { newId } from "../core/ids.js";
import { openerOf } from "../core/menu.js";
import { enableDragging, slotOf } from "./dragging.js";
import { refresh } from "./parts.js";
import { change } from "./requests.js";

/** @typedef {import("./dragging.js").Slot} Slot */

const columns = () => /** @type {HTMLElement[]} */ ([...document.querySelectorAll(".board [data-column]")]);
/** @type {(target: EventTarget | null | undefined, selector: string) => any} */
const closest = (target, selector) => (target instanceof Element ? target.closest(selector) : null);
/** @param {Element} column */
const cardsOf = (column) => /** @type {Element} */ (column.querySelector(".cards"));

/** Tell the server where a card is now. @param {HTMLElement} card @param {Slot} origin */
function saveMove(card, origin) {
  const { list, next } = slotOf(card);
  const column = closest(card, "[data-column]");
  const isDone = column === columns().at(-1);
  if (list === origin.list && (next === origin.next || isDone)) {
    list.insertBefore(card, origin.next);
    return;
  }
  const body = new URLSearchParams({
    column: column.dataset.column,
    after: card.previousElementSibling?.getAttribute("data-card") ?? "",
    at: card.querySelector("[name=at]")?.getAttribute("value") ?? "",
  });
  const position = [...list.children].indexOf(card) + 1;
  const text = isDone ? tr("Task done") : tr("Moved to “{name}”, position {position}", { name: column.dataset.name, position });
  change(card.dataset.moveUrl ?? "", body, text, refresh);
}

/** @param {HTMLElement} card @param {Slot} slot */
function move(card, { list, next }) {
  const origin = slotOf(card);
  list.insertBefore(card, next);
  saveMove(card, origin);
  card.querySelector("a")?.focus();
}

/** Return a slot in another column. @param {Element} column @param {number} index @returns {Slot} */
function slotIn(column, index) {
  const list = cardsOf(column);
  return { list, next: list.children[column === columns().at(-1) ? 0 : index] ?? null };
}

/** Return the slot to which an arrow key moves a card, if there is one. @param {HTMLElement} card @param {string} key */
function slotBeside(card, key) {
  const { list, next } = slotOf(card);
  if (key === "ArrowUp") {
    return card.previousElementSibling && { list, next: card.previousElementSibling };
  }
  if (key === "ArrowDown") {
    return next && { list, next: next.nextElementSibling };
  }
  const isForward = (key === "ArrowRight") === (document.dir !== "rtl");
  const column = columns()[columns().indexOf(closest(card, "[data-column]")) + (isForward ? 1 : -1)];
  return column && slotIn(column, [...list.children].indexOf(card));
}

/** Offer the other columns in the menu of a card. @param {HTMLElement} menu */
function offerMoves(menu) {
  const card = closest(openerOf(menu), "[data-card]");
  const buttons = columns().filter((each) => card && !each.contains(card)).map((column) => {
    const button = Object.assign(document.createElement("button"), { type: "button", name: "column" });
    button.textContent = tr("Move to “{name}”", { name: column.dataset.name });
    button.addEventListener("click", () => {
      menu.hidePopover();
      move(card, slotIn(column, Infinity));
    });
    return button;
  });
  menu.querySelector("#card-moves")?.replaceChildren(...buttons, ...(card ? [document.createElement("hr")] : []));
}

/** Ask for the name of a new or existing column. @param {HTMLElement} button */
function askForName(button) {
  const dialog = /** @type {HTMLDialogElement} */ (document.getElementById("column-dialog"));
  const [form, field] = /** @type {[HTMLFormElement, HTMLInputElement]} */ ([dialog.querySelector("form"), dialog.querySelector("input")]);
  field.value = closest(button, "[data-column]")?.dataset.name ?? "";
  form.onreset = () => dialog.close();
  form.onsubmit = (event) => {
    event.preventDefault();
    dialog.close();
    change(button.dataset.namesColumn ?? "", new URLSearchParams({ name: field.value, nonce: newId() }), "", refresh);
  };
  dialog.showModal();
  field.select();
}

/** @param {HTMLElement} menu that of all tasks */
export function connectBoard(menu) {
  enableDragging(saveMove);
  menu.addEventListener("beforetoggle", (event) => event.newState === "open" && offerMoves(menu));
  document.addEventListener("keydown", (event) => {
    const card = closest(event.target, "[data-card]");
    if (card && event.key.startsWith("Arrow") && event.shiftKey && !event.altKey && !event.ctrlKey && !event.metaKey) {
      event.preventDefault();
      const slot = slotBeside(card, event.key);
      if (slot) {
        move(card, slot);
      }
    }
  });
  // This runs after the menu has closed.
  addEventListener("click", ({ target }) => {
    const [button, url] = [closest(target, "button"), closest(target, "[data-column-url]")?.dataset.columnUrl];
    if (button?.dataset.namesColumn) {
      askForName(button);
    } else if (button && url) {
      change(url, new URLSearchParams({ [button.name]: button.value }), "", refresh);
    }
  });
}
