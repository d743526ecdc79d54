// Offline sync. Whenever the server is reachable, it checks the login, sends the outbox (actions.js), and updates the offline copy: the
// cached pages and files that can be read without a connection (copy.js).
//
// `window` gets an "offline-copy" event when the copy has changed.

import { COPY, forgetCopy } from "../app/privacy.js";
import { RequestFailed } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { allActions, isOfAccount, isReserved, isWaiting, offlineSettings } from "./actions.js";
import { readIndex, updateCopy } from "./copy.js";
import { inFetchOrder, knownVersions, withChanges } from "./manifest.js";
import { sendWaiting } from "./sending.js";

const ANSWER_MS = 15_000;
const TRANSFER_MS = 300_000;
const MIN_RETRY_MS = 1_000;
const MAX_RETRY_MS = 15_000;
const MAX_SEND_RETRY_MS = 4_000;
const UPDATE_MS = 120_000;

/** @typedef {"online" | "offline" | "ended"} Outcome */

/**
 * Fetch a URL with timeouts. Throws if the server is unreachable or temporarily failing, or if the session has ended.
 * @param {string} url
 */
async function load(url) {
  const controller = new AbortController();
  const unanswered = setTimeout(() => controller.abort(), ANSWER_MS);
  AbortSignal.timeout(TRANSFER_MS).onabort = () => controller.abort();
  const options = { headers: { accept: "application/json" }, signal: controller.signal };
  const response = await fetch(url, { ...options, cache: "no-store", redirect: "error" }).finally(() => clearTimeout(unanswered));
  const error = new RequestFailed(response.status, tr("The server cannot be reached."));
  if (error.retryable || response.status === 401) {
    throw error;
  }
  return response;
}

/** @param {string} url */
async function loadJson(url) {
  const response = await load(url);
  if (!response.ok) {
    throw new RequestFailed(response.status, tr("The server cannot be reached."));
  }
  return response.json();
}

/**
 * Return the Cache of the offline copy, or null if offline use is off. Opening a cache creates it, so it is deleted again after a
 * concurrent logout.
 */
export async function openCopy() {
  const cache = offlineSettings.read() && (await caches.open(COPY));
  if (cache && !offlineSettings.read()) {
    await forgetCopy();
    return null;
  }
  return cache;
}

async function update() {
  const cache = await openCopy();
  if (cache) {
    const old = (await readIndex(cache)).manifest ?? {};
    const query = new URLSearchParams({ known: knownVersions(old), files: offlineSettings.read()?.files.join(" ") ?? "" });
    const answer = await loadJson(`/offline/changes?${query}`);
    followLogin(answer.login);
    const manifest = withChanges(old, answer);
    const whileAllowed = (/** @type {string} */ url) => (offlineSettings.read() ? load(url) : Promise.reject(new RequestFailed(0, "")));
    await updateCopy(cache, inFetchOrder(manifest), whileAllowed, { manifest, onProgress: () => void dispatchEvent(new Event("offline-copy")) });
  }
}

/** Note the server's login with the copy. Throws if it is that of another account. @param {import("./actions.js").Login} login */
function followLogin(login) {
  const allowed = offlineSettings.read();
  if (allowed && !isOfAccount(allowed, login)) {
    throw new RequestFailed(401, "");
  }
  if (allowed) {
    offlineSettings.save("", { ...allowed, identity: login.identity, session: login.session, restore: login.restore });
  }
}

async function send() {
  if (allActions().some((each) => isWaiting(each) && !isReserved(each))) {
    const login = await loadJson("/offline/session");
    followLogin(login);
    await sendWaiting(login);
  }
}

// Firefox freezes a page that was left, together with a lock that it takes at the last moment.
let isLeft = false;
addEventListener("pagehide", () => (isLeft = true));
addEventListener("pageshow", () => (isLeft = false));

/**
 * Run `work` under a Web Lock, so that only one tab runs it at a time. The lock is released on `pagehide`, because Safari 18 would keep it
 * (WebKit bug 283528).
 * @param {string} name @param {() => Promise<void>} work @returns {Promise<unknown>}
 */
function inTurn(name, work) {
  if (isLeft) {
    throw new RequestFailed(0, "");
  }
  if (!navigator.locks) {
    return work(); // Without HTTPS, there is no copy, and the server recognizes an action that two tabs send.
  }
  const leaving = new AbortController();
  const { signal } = leaving;
  const leave = () => leaving.abort();
  const untilLeft = () => new Promise((resolve, reject) => {
    signal.throwIfAborted();
    signal.onabort = () => reject(signal.reason);
    work().then(resolve, reject);
  });
  addEventListener("pagehide", leave);
  return navigator.locks.request(name, { signal }, untilLeft).finally(() => removeEventListener("pagehide", leave));
}

/** @type {Promise<unknown> | null} The update that is queued behind the running one. */
let nextUpdate = null;
addEventListener("pagehide", () => (nextUpdate = null));

/**
 * Sync once: send the outbox, then update the offline copy. Each step has its own cross-tab lock, so sending never waits for a long
 * update.
 * @returns {Promise<Outcome>}
 */
export async function contact() {
  try {
    const sent = inTurn("offline-sending", send);
    // A temporary server error while sending must not block the update, which removes items that the user may no longer see.
    await sent.catch((error) => (error.status && error.retryable ? null : sent));
    nextUpdate ??= inTurn(COPY, () => {
      nextUpdate = null;
      return update();
    });
    await nextUpdate;
    await sent;
    return "online";
  } catch (/** @type {any} */ error) {
    if (error.status !== 401) {
      return "offline";
    }
    await forgetCopy();
    return "ended";
  }
}

/**
 * Sync now, after each new action, and periodically, with backoff while offline. Report each result to `onOutcome`.
 * Return a function that syncs at once.
 * @param {(outcome: Outcome) => void} onOutcome
 */
export function stayInContact(onOutcome) {
  let timer = 0;
  let retryMs = MIN_RETRY_MS;
  let running = 0;
  const waitingIds = () => allActions().filter(isWaiting).map((each) => each.id);
  const dueIds = () => allActions().filter((each) => isWaiting(each) && !isReserved(each)).map((each) => each.id);
  let known = dueIds();

  async function run() {
    const isNeeded = offlineSettings.read() || waitingIds().length;
    // Allow two runs at once, so that the second can send new actions during a long update.
    if (!isNeeded || isLeft || running > 1) {
      return;
    }
    running += 1;
    const before = waitingIds().length;
    const outcome = await contact();
    running -= 1;
    if (isLeft && outcome === "offline") {
      return; // Leaving has ended the sync, which says nothing about the connection.
    }
    onOutcome(outcome);
    const isStuck = outcome === "offline" && waitingIds().length >= before;
    retryMs = isStuck ? Math.min(2 * retryMs, before ? MAX_SEND_RETRY_MS : MAX_RETRY_MS) : MIN_RETRY_MS;
    const isUrgent = outcome === "offline" || (outcome === "online" && waitingIds().length);
    clearTimeout(timer);
    timer = setTimeout(() => (!document.hidden || waitingIds().length) && run(), isUrgent ? retryMs : UPDATE_MS);
  }

  addEventListener("outbox", () => {
    const hasNew = dueIds().some((id) => !known.includes(id));
    known = dueIds();
    if (hasNew) {
      run();
    } else if (allActions().some(isReserved)) {
      // The page that has reserved it may be closed.
      clearTimeout(timer);
      timer = setTimeout(run, MAX_SEND_RETRY_MS);
    }
  });
  addEventListener("pageshow", ({ persisted }) => persisted && run());
  addEventListener("online", run);
  addEventListener("offline", run);
  document.addEventListener("visibilitychange", () => document.hidden || run());
  run();
  return run;
}
