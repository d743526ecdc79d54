// Every page: the counts of notifications in the bar and the title. The topic `notifications` has them, see
// web/notifications/_live.py. At each change, the document gets the event "news" with the keys of all notifications.

import { announce } from "./alerts.js";
import { subscribe } from "../core/events.js";
import { getJson, postForm, sessionName } from "../core/http.js";
import { trn } from "../core/i18n.js";

// The counts of the tab's previous page, which are shown until the server has answered.
const KEY = `counts:${sessionName}`;
const MAX_SHOWN = 99;

// The titles with a count, and what they were without. Other scripts keep a title and set it again later.
const ownTitles = new Map();
const requested = new Set(); // keys whose clearing was requested since the last event
let state = null;
let titleCount = 0;

/** Clear notifications on all devices. `keys` are separated by spaces. */
export function markRead(keys) {
  return postForm("/notifications/read", new URLSearchParams({ keys }));
}

const countText = (count) => (count > MAX_SHOWN ? `${MAX_SHOWN}+` : `${count}`);

function showTitle() {
  const own = ownTitles.get(document.title) ?? document.title;
  const title = titleCount ? `(${countText(titleCount)}) ${own}` : own;
  ownTitles.set(title, own);
  if (title !== document.title) {
    document.title = title;
  }
}

function showCounts(counts) {
  for (const badge of document.querySelectorAll(":is(.bar, .apps, .bottom-bar) [data-count]")) {
    const count = counts[badge.dataset.count] ?? 0;
    badge.textContent = countText(count);
    badge.hidden = count === 0;
    badge.parentElement.ariaDescription = count ? trn("{count} new", "{count} new", count) : null;
  }
  // The title has the count of the present part, or outside the parts that of the bell.
  const part = document.querySelector(".apps [aria-current] [data-count]")?.dataset.count;
  titleCount = counts[part ?? "notifications"] ?? 0;
  showTitle();
}

// Servers and browsers escape different characters in an address.
const plain = (url) => url.replace(/%([0-9a-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));

/** Clear the notifications that `isSeen(key, url)` chooses. */
export function clearSeen(isSeen) {
  const keys = Object.keys(state?.urls ?? {}).filter((key) => !requested.has(key) && isSeen(key, state.urls[key]));
  if (keys.length > 0 && !document.hidden) {
    keys.forEach((key) => requested.add(key));
    markRead(keys.join(" ")).catch(() => {});
  }
}

// Whoever looks at the page of a notification has seen it.
function clearShown() {
  const here = plain(location.pathname.replace(/\/$/, "") + location.search);
  clearSeen((_, url) => plain(url) === here);
}

function show(received) {
  state = received;
  requested.clear();
  // Mail has its own count, so the bell leaves it out.
  const keys = Object.keys(state.urls);
  const counts = { ...state.counts, notifications: keys.filter((key) => !key.startsWith("mail/")).length };
  sessionStorage.setItem(KEY, JSON.stringify(counts));
  showCounts(counts);
  navigator.setAppBadge?.(keys.length).catch(() => {});
  clearShown();
  announce(state);
  document.dispatchEvent(new CustomEvent("news", { detail: Object.keys(state.urls) }));
}

// The stream of another tab has already had the last event.
async function catchUp() {
  const before = state;
  const fetched = await getJson("/notifications/state").catch(() => null);
  if (fetched && state === before) {
    show(fetched);
  }
}

// A page in a frame leaves this to the one around it.
if (sessionName && !globalThis.frameElement) {
  showCounts(JSON.parse(sessionStorage.getItem(KEY)) ?? {});
  subscribe("notifications", { onEvent: show, onPosition: catchUp });
  // Scripts change the title when they show another message or folder.
  new MutationObserver(() => {
    showTitle();
    setTimeout(clearShown);
  }).observe(document.querySelector("title"), { childList: true });
  document.addEventListener("visibilitychange", clearShown);
}
