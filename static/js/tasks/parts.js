// Loads the elements with `data-task-part` again. The attribute has the address of their page, unless that is the present one.

import { replacePart } from "../core/live-parts.js";
import { loadPage } from "../core/navigation.js";
import { allAnswered } from "../core/notice.js";

let latest = 0;

const parts = () => /** @type {HTMLElement[]} */ ([...document.querySelectorAll("[data-task-part]:not(dialog:not([open]) *)")]);
/** @param {HTMLElement} part */
const sourceOf = (part) => part.dataset.taskPart || location.href;

/** @param {string} url @param {number} turn */
async function replaceFrom(url, turn) {
  // After a failure, the page keeps what it shows until the next change.
  const page = await loadPage(url).catch(() => null);
  const menu = document.querySelector("#task-menu:popover-open");
  while (menu?.matches(":popover-open")) {
    await new Promise((resolve) => { menu.addEventListener("toggle", resolve, { once: true }); });
  }
  const focused = document.activeElement;
  // An earlier answer lacks changes that the page already shows.
  if (page && turn === latest) {
    parts().filter((each) => sourceOf(each) === url).forEach((each) => replacePart(each, page));
  }
  if (focused && !focused.isConnected && document.activeElement === document.body) {
    refocus(focused);
  }
}

/** Give the focus to what has replaced an element, or else to the list. @param {Element} element */
export function refocus(element) {
  (document.getElementById(element.id) ?? document.querySelector("[data-task-part][tabindex]"))?.focus({ preventScroll: true });
}

/** Show the server's state, as soon as it has all changes of the user. */
export async function refresh() {
  const turn = ++latest;
  await allAnswered();
  if (turn === latest) {
    await Promise.all([...new Set(parts().map(sourceOf))].map((url) => replaceFrom(url, turn)));
  }
}
