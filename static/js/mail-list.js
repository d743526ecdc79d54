// The list of messages. It is loaded again when the mailbox changes, and keeps selection, focus and position.

import { request } from "./http.js";
import { mailUrl } from "./mail-place.js";
import { localizeTimes } from "./times.js";

const REFRESH_MS = 500; // shortest time between two refreshes

const section = document.getElementById("mail-list");
const folders = document.querySelector(".mail-folders");

// A message next to the list has an address of its own.
let url = document.getElementById("list")
  ? location.pathname + location.search
  : history.state?.list ?? folders?.querySelector("[aria-current]")?.getAttribute("href") ?? mailUrl;

let title = document.title;

/** Return the address of the list. */
export const listUrl = () => url;

/** Show the title of the list, and not that of a message. */
export function showTitle() {
  document.title = title;
}

export const rows = () => [...document.querySelectorAll("#list .message-row")];
export const linkOf = (row) => row.querySelector("a");
export const checkboxOf = (row) => row.querySelector("input");

/** Return what identifies a row. That of a conversation leads to another message after each reply. */
export const keyOf = (row) => row.dataset.thread ?? linkOf(row).pathname;

let currentPath = location.pathname;

/** Return the row of the message that is shown next to the list, or that of its conversation. */
export function currentRow() {
  const thread = document.getElementById("message")?.dataset.thread;
  return rows().find((row) => linkOf(row).pathname === currentPath) ?? rows().find((row) => keyOf(row) === thread);
}

/** Mark the row of the message with this address as the current one. */
export function setCurrent(path) {
  currentPath = path;
  markCurrentRow();
}

function markCurrentRow() {
  const current = currentRow();
  for (const row of rows()) {
    if (row === current) {
      linkOf(row).setAttribute("aria-current", "true");
    } else {
      linkOf(row).removeAttribute("aria-current");
    }
  }
}

export function parsePage(text) {
  const page = new DOMParser().parseFromString(text, "text/html");
  localizeTimes(page);
  return page;
}

/** Load a page and return its document. */
export async function loadPage(address, options = {}) {
  const response = await request(address, { ...options, headers: { accept: "text/html" } });
  return parsePage(await response.text());
}

/** Show another list, for example while the user types a search. */
export async function showList(address, options) {
  const page = await loadPage(address, options);
  url = address;
  replace(page);
}

// The list stays unchanged while the mouse button is down. Otherwise a click or drag could hit another message.
let isPressed = false;
let isOutdated = false;
section?.addEventListener("pointerdown", (event) => {
  isPressed = event.pointerType === "mouse" && Boolean(event.target.closest(".message-row"));
});
for (const name of ["pointerup", "drop", "dragend", "contextmenu", "blur"]) {
  addEventListener(name, () => {
    isPressed = false;
    if (isOutdated) {
      refresh();
    }
  });
}

let refreshing = false;
let again = false;

/** Load the list and the numbers of unread messages again. */
export async function refresh() {
  again = true;
  if (refreshing) {
    return;
  }
  refreshing = true;
  try {
    while (again) {
      again = false;
      const address = url;
      const page = await loadPage(address);
      isOutdated = isPressed;
      // The user may have typed another search meanwhile.
      if (!isPressed && address === url) {
        replace(page);
      }
      await new Promise((resolve) => setTimeout(resolve, REFRESH_MS));
    }
  } catch {
    // Called again by the next event.
  } finally {
    refreshing = false;
  }
}

function replace(page) {
  replaceFolders(page);
  const list = document.getElementById("list");
  const newList = page.getElementById("list");
  if (!newList || !section) {
    return;
  }
  if (!list) {
    section.replaceChildren(...page.getElementById("mail-list").childNodes);
  } else {
    replaceRows(list, newList);
  }
  title = page.title;
  if (!document.getElementById("message")) {
    showTitle();
  }
  markCurrentRow();
  document.dispatchEvent(new Event("mail-list"));
}

function replaceRows(list, newList) {
  const selected = new Set(rows().filter((row) => checkboxOf(row).checked).map(keyOf));
  const focused = document.activeElement;
  const focusedRow = focused?.closest(".message-row");
  const focusedPage = list.contains(focused) ? focused.rel : "";
  const head = focused?.closest("#list .head");
  const newHead = newList.querySelector(".head");
  if (head && newHead) {
    replaceAround(head, newHead, list);
  } else {
    list.replaceChildren(...newList.childNodes);
  }
  for (const row of rows()) {
    checkboxOf(row).checked = selected.has(keyOf(row));
    if (focusedRow && keyOf(focusedRow) === keyOf(row)) {
      row.querySelector(focused.tagName.toLowerCase()).focus({ preventScroll: true });
    }
  }
  if (focusedPage) {
    list.querySelector(`.pages [rel="${focusedPage}"]`)?.focus();
  }
}

/** Replace the contents of `root` except `kept`, which would lose the focus and close its open menu. */
function replaceAround(kept, counterpart, root) {
  for (; kept !== root; kept = kept.parentNode, counterpart = counterpart.parentNode) {
    [...kept.parentNode.childNodes].filter((node) => node !== kept).forEach((node) => node.remove());
    const nodes = [...counterpart.parentNode.childNodes];
    kept.before(...nodes.slice(0, nodes.indexOf(counterpart)));
    kept.after(...nodes.slice(nodes.indexOf(counterpart) + 1));
  }
}

function replaceFolders(page) {
  const newFolders = page.querySelector(".mail-folders");
  for (const link of newFolders?.querySelectorAll("a") ?? []) {
    const isHere = folders?.querySelector(`a[href="${link.getAttribute("href")}"][aria-current]`);
    link.toggleAttribute("aria-current", Boolean(isHere));
    if (isHere) {
      link.setAttribute("aria-current", "page");
    }
  }
  if (folders && newFolders && folders.innerHTML !== newFolders.innerHTML) {
    folders.replaceChildren(...newFolders.childNodes);
    folders.dataset.groups = newFolders.dataset.groups;
  }
}
