// The list of messages. It is loaded again when the mailbox changes, and keeps selection, focus and position.
// After each change of its rows, the document gets the event "mail-list".

import { tr } from "../core/i18n.js";
import { leaveTo } from "../core/leaving.js";
import { mailUrl } from "./place.js";
import { loadPage } from "../core/navigation.js";

const REFRESH_MS = 500; // shortest time between two refreshes
const MAX_KEPT_LISTS = 10;

const main = document.getElementById("main");
const section = document.getElementById("mail-list");
const folders = document.querySelector(".mail-folders");

/** Return the address of a list without the parameters that only show a notice. */
export function plainListUrl({ pathname, search }) {
  const query = new URLSearchParams([...new URLSearchParams(search)].filter(([name]) => name === "q" || name === "before"));
  return query.size ? `${pathname}?${query}` : pathname;
}

// The chosen list. `cursor` is the key or the path of the row that had the focus last.
let list = {
  url: document.getElementById("list")
    ? plainListUrl(location)
    : history.state?.list ?? folders.querySelector("[aria-current]")?.getAttribute("href") ?? mailUrl,
  title: document.title,
  cursor: location.pathname,
};
const kept = new Map(); // earlier lists by address, with their `nodes` and `layout`

export const listUrl = () => list.url;

/** Show the title of the list, and not that of a message. */
export function showTitle() {
  document.title = list.title;
}

export const rows = () => [...section.querySelectorAll(".message-row")];
export const linkOf = (row) => row.querySelector("a");
export const pathOf = (row) => linkOf(row).pathname;
export const checkboxOf = (row) => row.querySelector("input");
export const selectedRows = () => rows().filter((row) => checkboxOf(row).checked);
export const focusedRow = () => document.activeElement?.closest(".message-row");
export const cursorRow = () => rows().find((row) => keyOf(row) === list.cursor || pathOf(row) === list.cursor);
export const folderLink = (path) => [...folders.querySelectorAll("a[data-folder]")].find((link) => link.pathname === path);

/** Return what identifies a row. That of a conversation leads to another message after each reply. */
export const keyOf = (row) => row.dataset.thread ?? pathOf(row);

/** Return the row that takes the place of `row` when it is `removed` with others. */
export function successorOf(row, removed) {
  const all = rows();
  const index = all.indexOf(row);
  return index < 0 ? undefined : [...all.slice(index + 1), ...all.slice(0, index).reverse()].find((each) => !removed.includes(each));
}

/** Move the focus to a row, or without one to the list. */
export function focusRow(row) {
  (row ? linkOf(row) : section).focus({ preventScroll: true });
}

section.addEventListener("focusin", () => {
  list.cursor = focusedRow() ? keyOf(focusedRow()) : list.cursor;
});

let currentPath = location.pathname;

/** Return the row of the open message, or that of its conversation. */
export function currentRow() {
  const thread = document.getElementById("message")?.dataset.thread;
  return rows().find((row) => pathOf(row) === currentPath) ?? rows().find((row) => keyOf(row) === thread);
}

/** Mark the row of the message with this address as the current one. */
export function setCurrent(path) {
  currentPath = path;
  markCurrentRow();
}

function markCurrentRow() {
  const current = currentRow();
  section.querySelector(".message-row [aria-current]")?.removeAttribute("aria-current");
  if (current) {
    linkOf(current).setAttribute("aria-current", "true");
    list.cursor = keyOf(current);
  }
}

// Choosing a list

/** Return whether the rows are missing or have outdated addresses, and are being loaded. */
export const isListBusy = () => section.hasAttribute("aria-busy");

export function setListBusy() {
  section.setAttribute("aria-busy", "true");
}

function announce() {
  markCurrentRow();
  document.dispatchEvent(new Event("mail-list"));
}

/** Show another list at once: its `page`, or what it had the last time, or only its name. */
export function chooseList(url, page = null) {
  if (url !== list.url) {
    keepList();
    const link = folderLink(url.split("?")[0]);
    const name = link?.querySelector("span").textContent ?? tr("Search mail");
    list = kept.get(url) ?? { url, title: `${name} · PennCloud`, cursor: "" };
    kept.delete(url);
    folders.querySelector("[aria-current]")?.removeAttribute("aria-current");
    link?.setAttribute("aria-current", "page");
    section.removeAttribute("aria-busy");
    if (list.nodes) {
      section.replaceChildren(...list.nodes);
      main.className = list.layout;
    } else {
      const above = Object.assign(document.createElement("div"), { className: "above-list" });
      above.append(Object.assign(document.createElement("h1"), { id: "heading", dir: "auto", textContent: name }));
      section.replaceChildren(above);
      setListBusy();
    }
    announce();
    if (!page) {
      refresh();
    }
  }
  if (page) {
    replace(page);
  }
}

/** Do not show the kept rows of a list again, because their addresses are outdated. */
export function forgetList(url) {
  delete kept.get(url)?.nodes;
}

function keepList() {
  if (document.getElementById("list") && !isListBusy()) {
    section.querySelectorAll(":scope > .done").forEach((note) => note.remove());
    kept.set(list.url, Object.assign(list, { nodes: [...section.childNodes], layout: main.className }));
  }
  if (kept.size > MAX_KEPT_LISTS) {
    kept.delete(kept.keys().next().value);
  }
}

// Loading it again

// The list stays unchanged while the mouse button is down. Otherwise a click or drag could hit another message.
let isPressed = false;
let isOutdated = false;
section.addEventListener("pointerdown", (event) => {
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

let holds = 0;
let releases = 0;

/** Leave the rows as they are until `confirmed` resolves, because they show a change that the server does not have yet. */
export async function holdList(confirmed) {
  holds += 1;
  await confirmed;
  holds -= 1;
  releases += 1;
  if (!holds) {
    refresh();
  }
}

/** Load the list and the numbers of unread messages again. */
export async function refresh() {
  const own = list;
  own.isDue = true;
  if (own.isRefreshing) {
    return;
  }
  own.isRefreshing = true;
  try {
    while (own.isDue && own === list) {
      own.isDue = false;
      const earlierReleases = releases;
      const page = await loadPage(own.url);
      const missesChange = document.getElementById("list") && (holds || releases !== earlierReleases);
      isOutdated = isPressed;
      if (own === list && !isPressed && !missesChange) {
        replace(page);
      }
      if (!isListBusy()) {
        await new Promise((resolve) => setTimeout(resolve, REFRESH_MS));
      }
    }
  } catch (error) {
    // Called again by the next event.
    if (own === list && isListBusy()) {
      showFailure(error);
    }
  } finally {
    own.isRefreshing = false;
  }
}

/** Return an element with an error message. */
export function createProblem(text) {
  const problem = document.createElement("p");
  problem.className = "problem";
  problem.setAttribute("role", "alert");
  problem.textContent = text;
  return problem;
}

function showFailure(error) {
  section.removeAttribute("aria-busy");
  if (!document.getElementById("list")) {
    section.append(createProblem(error.message));
  }
  announce();
}

function replace(page) {
  const form = document.getElementById("list");
  const newForm = page.getElementById("list");
  if (!newForm) {
    leaveTo(list.url); // Another kind of page has its link among the folders.
    return;
  }
  replaceFolders(page.querySelector(".mail-folders"));
  main.className = page.getElementById("main").className;
  if (form) {
    replaceRows(form, newForm);
  } else {
    section.replaceChildren(...page.getElementById("mail-list").childNodes);
  }
  section.removeAttribute("aria-busy");
  list.title = page.title;
  if (!main.querySelector(".conversation")) {
    showTitle();
  }
  announce();
}

function replaceRows(form, newForm) {
  const selected = new Set(selectedRows().map(keyOf));
  const focused = document.activeElement;
  const oldRow = focusedRow();
  const position = rows().indexOf(oldRow);
  const focusedPage = form.contains(focused) ? focused.rel : "";
  const head = focused?.closest("#list .head");
  const newHead = newForm.querySelector(".head");
  if (head && newHead) {
    replaceAround(head, newHead, form);
  } else {
    form.replaceChildren(...newForm.childNodes);
  }
  for (const row of rows()) {
    checkboxOf(row).checked = selected.has(keyOf(row));
  }
  if (oldRow) {
    const row = rows().find((each) => keyOf(each) === keyOf(oldRow)) ?? rows()[position] ?? rows().at(-1);
    (row?.querySelector(focused.localName) ?? section).focus({ preventScroll: true });
  }
  if (focusedPage) {
    form.querySelector(`.pages [rel="${focusedPage}"]`)?.focus();
  }
}

/** Replace the contents of `root` except `spared`, which would lose the focus and close its open menu. */
function replaceAround(spared, counterpart, root) {
  for (; spared !== root; spared = spared.parentNode, counterpart = counterpart.parentNode) {
    [...spared.parentNode.childNodes].filter((node) => node !== spared).forEach((node) => node.remove());
    const nodes = [...counterpart.parentNode.childNodes];
    spared.before(...nodes.slice(0, nodes.indexOf(counterpart)));
    spared.after(...nodes.slice(nodes.indexOf(counterpart) + 1));
  }
}

function replaceFolders(newFolders) {
  if (folders.innerHTML !== newFolders.innerHTML) {
    const focused = folders.contains(document.activeElement) && document.activeElement.href;
    folders.replaceChildren(...newFolders.childNodes);
    folders.dataset.groups = newFolders.dataset.groups;
    [...folders.querySelectorAll("a")].find((link) => link.href === focused)?.focus({ preventScroll: true });
  }
}

if (!document.getElementById("list")) {
  setListBusy(); // The page of a message has no list yet.
  refresh();
}
