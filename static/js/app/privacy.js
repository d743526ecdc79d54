// Deletes what the browser has of a user, when the session has ended or somebody else has logged in, and closes that user's pages.
//
// It runs before the other scripts of a page. The header Clear-Site-Data cannot do all of this: it would also remove the service
// worker, and a photo that is shared before the login would be lost.

import { hasSessionEnded, sessionName, userName } from "../core/http.js";
import { removeItems, waitingItems } from "./shared-items.js";

const USER = "user"; // whose data a storage has
const LAST_USER = "last-user"; // who has logged in last. It outlasts an expired session, but not a logout.
const UNFINISHED = "unfinished-logout";
/** The time until which shared items belong to the user who is logged in. Later ones wait for the next login. */
export const SHARED_SEEN = "shared-seen";
const SHARED_WAIT_MS = 3600_000;
// The name and the unsent texts of a guest in documents belong to no login.
const OF_GUEST = /^guest-|document:guest\//;
/** The name of the cache for reading offline, and the key of the user's permission for it. */
export const COPY = "device-copy";
/** Followed by the user. If a session ends without a logout, these keys wait for that user's next login, because nobody could be warned. */
export const OUTBOX = "offline-outbox/";
/** The keys of a user's unsent edits of documents, spreadsheets and plain text. They wait for that user too. */
export const UNSENT_EDITS = /^(?:(?:(?:text|refused|sheet|returned|name):)?document|note):(?!guest\/)(?<user>[^:]+):(?<file>[^:]+)/;

// Other pages lack the session also if the server could not look for it.
const isLoggedOut = !sessionName && document.body.classList.contains("logged-out");

/** Return whether another tab has seen that the session of this page's user is over. */
export const hasLoginEnded = () => Boolean(userName) && localStorage.getItem(USER) !== userName;

/** Return whether the session of this page is known to be over, without a logout in this browser. */
export const hasSessionExpired = () => (hasSessionEnded() || hasLoginEnded()) && localStorage.getItem(LAST_USER) !== null;

/** Return whether the user of this page has logged out, or somebody else has logged in. An expired session alone is neither. */
const hasUserLeft = () => hasLoginEnded() && localStorage.getItem(LAST_USER) !== userName;

/** Return whether a key names its user, and stays for that user if the session ends without a logout. @param {string} key */
const waitsForUser = (key) => UNSENT_EDITS.test(key) || key.startsWith(OUTBOX);

/** Return whether this page may still write a key of either storage. @param {string} key */
export function mayStore(key) {
  const wasLogout = localStorage.getItem(LAST_USER) === null;
  return !hasLoginEnded() || (waitsForUser(key) && !wasLogout);
}

/** Tell the other tabs that the session is about to end on purpose. */
export const announceLogout = () => localStorage.removeItem(LAST_USER);

export async function forgetCopy() {
  localStorage.removeItem(COPY);
  await globalThis.caches?.delete(COPY);
}

/** Clear a storage unless it is that of the present user. Return whether it had the data of another. */
function takeOver(storage) {
  const previous = storage.getItem(USER);
  const hasEnded = previous !== null && previous !== userName;
  if (hasEnded || isLoggedOut) {
    const isKept = (/** @type {string} */ key) =>
      [LAST_USER, UNFINISHED, SHARED_SEEN].includes(key) || waitsForUser(key) || (!hasEnded && OF_GUEST.test(key));
    Object.keys(storage).filter((key) => !isKept(key)).forEach((key) => storage.removeItem(key));
  }
  if (userName) {
    storage.setItem(USER, userName);
  }
  return hasEnded;
}

async function forgetShared() {
  const until = Math.max(Number(localStorage.getItem(SHARED_SEEN)), Date.now() - SHARED_WAIT_MS);
  await removeItems((await waitingItems()).filter(({ time }) => time <= until));
}

async function forgetNotifications() {
  await navigator.clearAppBadge?.().catch(() => {});
  const registration = await navigator.serviceWorker?.getRegistration();
  for (const shown of (await registration?.getNotifications?.()) ?? []) {
    shown.close();
  }
  await (await registration?.pushManager?.getSubscription())?.unsubscribe();
}

/** A database stays as long as a key with its name does, see word/stored-saves.js. */
async function forgetDatabases() {
  for (const { name } of await indexedDB.databases()) {
    if (localStorage.getItem(name) === null) {
      indexedDB.deleteDatabase(name);
    }
  }
}

/** Empty this page and load another. It waits neither for the network nor for the user, who may be somebody else by now. */
function closePage() {
  dispatchEvent(new Event("pagehide")); // Scripts store what is unsent.
  // This removes all elements and all listeners, also those that would ask the user to stay.
  document.open();
  document.close();
  if (localStorage.getItem(USER) === null) {
    location.reload();
  } else {
    location.replace("/"); // The address can contain the user's text, too.
  }
}

/** Close this page when its user has left. The server cannot tell it that: its next request has the cookie of the next user. */
function watchLogin() {
  const check = () => hasUserLeft() && closePage();
  addEventListener("storage", check);
  // A frozen tab can miss that event.
  addEventListener("visibilitychange", check, true);
  // Some browsers keep a page for the back button in spite of its header Cache-Control.
  addEventListener("pageshow", ({ persisted }) => persisted && hasLoginEnded() && closePage());
}

async function forget() {
  if (!userName && !isLoggedOut) {
    return;
  }
  takeOver(sessionStorage);
  if (takeOver(localStorage)) {
    localStorage.setItem(UNFINISHED, "");
  }
  if (userName) {
    watchLogin();
    localStorage.setItem(LAST_USER, userName);
  }
  if (localStorage.getItem(UNFINISHED) !== null) {
    const cache = isSecureContext && fetch("/clear-cache");
    await Promise.all([forgetCopy(), forgetShared(), forgetNotifications(), forgetDatabases(), cache]);
    localStorage.removeItem(UNFINISHED);
  } else if (isLoggedOut) {
    await forgetShared();
  }
}

/** Resolves when nothing of an earlier user is left. If a storage is switched off, it has nothing; otherwise the next page goes on. */
export const forgotten = forget().catch(() => {});
