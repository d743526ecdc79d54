// Every page: the counts of notifications in the bar and the title. The topic `notifications` has them, see
// web/notifications/_live.py. At each change, the document gets the event "news" with the keys of all notifications.

import { announce } from "./alerts.js";
import { subscribe } from "../core/events.js";
import { getJson, sessionName } from "../core/http.js";
import { trn } from "../core/i18n.js";
import { markRead } from "./requests.js";

// The counts of the tab's previous page, which are shown until the server has answered.
const KEY = `counts:${sessionName}`;
const MAX_SHOWN = 99;
// An editor changes the page at each key, so the page is searched for subjects at most this often.
const LOOK_MS = 350;
const NOT_SHOWN = "[hidden], dialog:not([open]), details:not([open])";

// The titles with a count, and what they were without. Other scripts keep a title and set it again later.
const ownTitles = new Map();
const requested = new Set(); // keys whose clearing was requested since the last event
let state = null;
let firstKeys = []; // of the notifications that existed when the page was opened
let ringing = null; // the module that shows incoming calls, once one has come
let titleCount = 0;
let lookTimer = 0;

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

/** Clear the notifications that `isSeen(key)` chooses. */
export function clearSeen(isSeen) {
  const keys = Object.keys(state?.urls ?? {}).filter((key) => !requested.has(key) && isSeen(key));
  if (keys.length > 0 && !document.hidden) {
    keys.forEach((key) => requested.add(key));
    markRead(keys.join(" ")).catch(() => {});
  }
}

/** Return whether a visible element names the subject of a notification in an attribute. See `Source.subject_of`. */
function showsSubject(attribute, key) {
  const elements = [...document.querySelectorAll(`[${attribute}]`)].filter((each) => !each.closest(NOT_SHOWN));
  const shown = elements.flatMap((each) => each.getAttribute(attribute).split(" "));
  return shown.some((subject) => `${state.subjects?.[key]}/`.startsWith(`${subject}/`));
}

/**
 * Clear the notifications whose subject the page shows. `data-opened-subject` clears only those that are older than the page,
 * because a reader of a long document does not see a new mention.
 */
function clearShown() {
  clearSeen((key) => showsSubject("data-subject", key) || (firstKeys.includes(key) && showsSubject("data-opened-subject", key)));
}

function clearShownSoon() {
  if (!lookTimer && Object.keys(state?.urls ?? {}).length > 0) {
    lookTimer = setTimeout(() => {
      lookTimer = 0;
      clearShown();
    }, LOOK_MS);
  }
}

function show(received) {
  firstKeys = Object.keys(received.urls).filter((key) => state === null || firstKeys.includes(key));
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
  const ring = state.alerts.findLast((each) => each.kind === "call");
  if (ring) {
    ringing ??= import("../calls/ringing.js");
  }
  ringing?.then(({ showRing }) => showRing(ring));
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
  new MutationObserver(showTitle).observe(document.querySelector("title"), { childList: true });
  new MutationObserver(clearShownSoon).observe(document.body, { subtree: true, childList: true, attributeFilter: ["hidden", "open"] });
  document.addEventListener("visibilitychange", clearShown);
}
