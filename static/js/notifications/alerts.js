// Notifications on the desktop while a page is open in the background. Users turn them on for each browser.

import { getJson, userName } from "../core/http.js";
import { markRead } from "./requests.js";

// The time of the newest notification that needs no alert, or null if alerts are off. All tabs share it.
const KEY = `announced-mail:${userName}`;
// A smaller stored number is not a time, and only means that alerts are on.
const EARLIEST_TIME = 1e9;
// A tab in the background waits so long for one that the user is looking at.
const HEAD_START_MS = 500;
const CLAIM_MS = 10_000;

const isSupported = "Notification" in globalThis && "locks" in navigator;
const shown = new Map(); // key -> Notification
let current = null;

export const areAlertsOn = () => isSupported && Notification.permission === "granted" && localStorage.getItem(KEY) !== null;

/** Ask for permission. Return whether the user has granted it. */
export async function turnOnAlerts() {
  if (!isSupported || (await Notification.requestPermission()) !== "granted") {
    return false;
  }
  const { newest } = await getJson("/notifications/state");
  localStorage.setItem(KEY, Math.max(newest, EARLIEST_TIME));
  return true;
}

export function turnOffAlerts() {
  localStorage.removeItem(KEY);
}

function openPage(url) {
  if (document.querySelector("#mail-list, #notifications") || location.pathname.startsWith("/chat")) {
    focus();
    location.assign(url);
  } else {
    open(url); // The user may be writing something on this page.
  }
}

/** Return whether this tab is the first to claim an alert. Other tabs can see a change of `KEY` late. */
function claim({ key, time }) {
  return new Promise((resolve, reject) => {
    const hold = (lock) => {
      resolve(lock !== null);
      return lock && new Promise((release) => setTimeout(release, CLAIM_MS));
    };
    navigator.locks.request(`${KEY}:${key}:${time}`, { ifAvailable: true }, hold).catch(reject);
  });
}

/** Return the alerts that no tab has taken yet. */
function takeAlerts() {
  return navigator.locks.request(KEY, async () => {
    if (!areAlertsOn()) {
      return [];
    }
    const after = Number(localStorage.getItem(KEY));
    localStorage.setItem(KEY, Math.max(after, current.newest, EARLIEST_TIME));
    const alerts = after < EARLIEST_TIME ? [] : current.alerts.filter((each) => each.time > after);
    const claimed = await Promise.all(alerts.map(claim));
    return alerts.filter((_, index) => claimed[index]);
  });
}

function showAlert({ key, title, text, url }) {
  const alert = new Notification(title, { body: text, tag: key });
  shown.set(key, alert);
  alert.onclick = () => {
    alert.close();
    markRead(key).catch(() => {});
    openPage(url);
  };
}

function closeCleared(pushed) {
  for (const alert of [...shown.values(), ...pushed]) {
    // The server does not list the test message among the unread ones, but it must stay open.
    if (alert.tag !== "test" && !(alert.tag in current.urls)) {
      alert.close();
      shown.delete(alert.tag);
    }
  }
}

async function follow() {
  const hasFocus = document.hasFocus();
  const registration = await navigator.serviceWorker?.getRegistration();
  closeCleared((await registration?.getNotifications?.()) ?? []);
  if (!areAlertsOn()) {
    return;
  }
  if (!hasFocus) {
    await new Promise((resolve) => setTimeout(resolve, HEAD_START_MS));
  }
  const alerts = await takeAlerts();
  // A push message about the same has the same tag, and so replaces the alert.
  if (!hasFocus) {
    alerts.forEach(showAlert);
  }
}

/** Show alerts for what is new in a state of the topic `notifications`, and close those that are cleared. */
export function announce(state) {
  current = state;
  // Browsers on phones let only a service worker show notifications.
  follow().catch(() => {});
}
