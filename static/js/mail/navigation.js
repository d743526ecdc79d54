// Moves between the folders and messages of a mailbox without loading the page again.
// The entry of a message in the browser's history names the list from which it was opened.

import {
  chooseList, currentRow, cursorRow, focusRow, folderLink, isListBusy, linkOf, listUrl, pathOf, plainListUrl, refresh, showTitle, successorOf,
} from "./list.js";
import { mailUrl, messageAt } from "./place.js";
import { Navigation, loadPage, restoreScroll, saveScroll } from "../core/navigation.js";
import { chooseMessage, isMessageShown, isPaneShown, openPath, showFailure, showMessage } from "./reading-pane.js";

const PREPARED_MS = 60_000;

const section = document.getElementById("mail-list");
const pane = document.getElementById("reading");

// Drafts open in the editor.
const isMessage = (path) => (messageAt(path)?.[0] ?? "drafts") !== "drafts";
const isFolder = (path) => Boolean(folderLink(path)) && (path === mailUrl || (path.startsWith(`${mailUrl}/`) && !path.includes("@", mailUrl.length)));
const isList = (path) => isFolder(path) || path === `${mailUrl}/search`;

// Scroll positions. Without the reading pane, the whole page is scrolled.

const scrollerOf = (element) => (isPaneShown() ? element : document.scrollingElement);
const isListShown = () => isPaneShown() || !openPath();
let isListPlaced = false;
let restoredTop = null; // of the message

function savePositions() {
  if (isListShown() && isListPlaced) {
    saveScroll(listUrl(), scrollerOf(section));
  }
  if (isMessageShown()) {
    saveScroll(openPath(), scrollerOf(pane));
  }
}

function placeList() {
  if (!isListPlaced && isListShown() && !isListBusy()) {
    isListPlaced = true;
    restoreScroll(listUrl(), scrollerOf(section));
    currentRow()?.scrollIntoView({ block: "nearest" });
    if (document.activeElement === section) {
      focusRow(cursorRow());
    }
  }
}

function placeMessage() {
  restoreScroll(openPath(), scrollerOf(pane));
  restoredTop = scrollerOf(pane).scrollTop;
}

// A formatted text gets its height only when its frame is loaded.
pane.addEventListener("load", ({ target }) => {
  if (target.matches("iframe.html") && scrollerOf(pane).scrollTop === restoredTop) {
    requestAnimationFrame(placeMessage);
  }
}, true);

// The next message is loaded in advance. It is valid while its row stays the same.

let prepared = null;

const stateOf = (row) => row && [pathOf(row), row.className, row.textContent, row.querySelector(".star").getAttribute("aria-pressed")].join();

function prepareNext() {
  const row = successorOf(currentRow(), []);
  prepared = row && isMessage(pathOf(row)) ? { state: stateOf(row), time: Date.now(), page: loadPage(pathOf(row)).catch(() => null) } : null;
}

async function loadMessage(url, signal) {
  const isPrepared = prepared && !url.search && prepared.state === stateOf(currentRow()) && Date.now() - prepared.time < PREPARED_MS;
  const page = isPrepared && prepared.page;
  prepared = null;
  return (await page) || loadPage(url, { signal });
}

function choose(url) {
  const path = isMessage(url.pathname) ? url.pathname : "";
  const list = path ? history.state?.list ?? listUrl() : plainListUrl(url);
  const hadMessage = Boolean(openPath());
  savePositions();
  isListPlaced &&= list === listUrl() && (isPaneShown() || !(path || hadMessage));
  history.replaceState({ list }, "");
  chooseList(list);
  chooseMessage(path);
  placeList();
  if (!path) {
    showTitle();
    if (document.activeElement === document.body || pane.contains(document.activeElement)) {
      focusRow(cursorRow());
      (hadMessage ? cursorRow() : null)?.scrollIntoView({ block: "nearest" });
    }
  } else if (isPaneShown() && currentRow() && !pane.contains(document.activeElement)) {
    focusRow(currentRow());
    currentRow().scrollIntoView({ block: "nearest" });
  } else {
    currentRow()?.scrollIntoView({ block: "nearest" });
    if (!document.activeElement.closest("#changes")) {
      pane.focus({ preventScroll: true });
    }
  }
  document.dispatchEvent(new Event("mail-choice"));
}

function show(page) {
  if (page?.getElementById("message")) {
    showMessage(page);
    placeMessage();
    prepareNext();
  } else if (page) {
    closeMessage({ replace: true }); // It was moved or deleted, and the server has responded with the list.
    refresh();
  }
}

export const navigation = new Navigation({
  // A result of the search field opens with the list of its own folder.
  owns: ({ pathname }, link) => (isMessage(pathname) || isList(pathname)) && !link?.closest("[data-suggestions]"),
  choose,
  load: (url, signal) => (isMessage(url.pathname) ? loadMessage(url, signal) : null), // Lists load themselves.
  show,
  fail: showFailure,
});

/** Show only the list. With `replace`, Back does not return to the message. */
export function closeMessage(options) {
  navigation.go(listUrl(), options);
}

/** Open the message of a row. If it is a draft, or there is no row, show only the list. */
export function openRow(row, options) {
  if (row && isMessage(pathOf(row))) {
    navigation.go(linkOf(row).href, options);
  } else {
    closeMessage(options);
    focusRow(row);
  }
}

history.scrollRestoration = "manual";
addEventListener("pagehide", savePositions);
document.addEventListener("mail-list", placeList);
placeList();
if (openPath()) {
  history.replaceState({ list: listUrl() }, "");
  pane.querySelector(".back").href = listUrl();
  if (!location.hash) {
    placeMessage();
  }
} else if (location.search) {
  // A notice such as "Message sent" does not come back with the place.
  navigation.record(listUrl(), { replace: true });
}
