// Refreshes the elements that have `data-task-part`. The attribute holds the URL to load them from, or is empty for the current page.

import { replacePart } from "../core/live-parts.js";
import { loadPage } from "../core/navigation.js";
import { allAnswered } from "../core/notice.js";

let latest = 0;
/** @type {AbortSignal | undefined} */
let hold;

const parts = () => /** @type {HTMLElement[]} */ ([...document.querySelectorAll("[data-task-part]:not(dialog:not([open]) *)")]);
/** @param {HTMLElement} part */
const sourceOf = (part) => part.dataset.taskPart || location.href;

/** Keep the parts as they are until `signal` is aborted, such as during a drag. @param {AbortSignal} signal */
export function holdParts(signal) {
  hold = signal;
}

/** Wait until no part is held, and none of their menus is open. */
async function untilUnused() {
  const menu = document.querySelector(":is(#task-menu, [data-task-part] .menu):popover-open");
  const [user, end] = menu ? [menu, "toggle"] : [hold?.aborted ? null : hold, "abort"];
  if (user) {
    await new Promise((resolve) => { user.addEventListener(end, resolve, { once: true }); });
    await untilUnused();
  }
}

/** Replace a part, and keep the titles that the user is typing for new tasks. @param {HTMLElement} part @param {Document} page */
function replaceKeepingTitles(part, page) {
  const fields = /** @type {HTMLInputElement[]} */ ([...part.querySelectorAll("[data-adds-to] [name=title]")]);
  replacePart(part, page);
  for (const { id, value, selectionStart, selectionEnd } of fields.filter((each) => each.value && !each.isConnected)) {
    Object.assign(document.getElementById(id) ?? {}, { value, selectionStart, selectionEnd });
  }
}

/** @param {string} url @param {number} turn */
async function replaceFrom(url, turn) {
  // After a failure, the page keeps what it shows until the next change.
  const page = await loadPage(url).catch(() => null);
  await untilUnused();
  const focused = document.activeElement;
  // Ignore an outdated response, which lacks changes that the page already shows.
  if (page && turn === latest) {
    parts().filter((each) => sourceOf(each) === url).forEach((each) => replaceKeepingTitles(each, page));
  }
  if (focused && !focused.isConnected && document.activeElement === document.body) {
    refocus(focused);
  }
}

/**
 * Focus the element that has replaced `element`, or else the task list.
 * @param {Element} element
 */
export function refocus(element) {
  (document.getElementById(element.id) ?? document.querySelector("[data-task-part][tabindex]"))?.focus({ preventScroll: true });
}

/** Reload all task parts, once the server has responded to the user's pending changes. */
export async function refresh() {
  const turn = ++latest;
  await allAnswered();
  if (turn === latest) {
    await Promise.all([...new Set(parts().map(sourceOf))].map((url) => replaceFrom(url, turn)));
  }
}
