// The subscription of this browser to push messages. The server ties it to the session.

import { getJson, postJson, request, sessionName } from "../core/http.js";
import { language } from "../core/i18n.js";

// While push messages are on: the session and the endpoint that the server has got.
const KEY = "push";

const reported = (subscription) => `${sessionName} ${subscription?.endpoint}`;
const present = async () => (await navigator.serviceWorker.getRegistration())?.pushManager.getSubscription();

/** Return "on", "off", or why they cannot be turned on: "insecure", "unsupported" or "denied". */
export async function pushState() {
  if (!("PushManager" in globalThis && "serviceWorker" in navigator && "Notification" in globalThis)) {
    return isSecureContext ? "unsupported" : "insecure";
  }
  if (Notification.permission === "denied") {
    return "denied";
  }
  await renewed;
  const [subscription, { endpoint }] = await Promise.all([present(), getJson("/account/push/state")]);
  if (subscription && subscription.endpoint !== endpoint) {
    // It was removed on another device.
    localStorage.removeItem(KEY);
    await subscription.unsubscribe();
  }
  return subscription?.endpoint === endpoint ? "on" : "off";
}

/** Subscribe. The user must have allowed notifications. */
export async function subscribeToPush() {
  const { key } = await getJson("/account/push/state");
  await navigator.serviceWorker.register(`/service-worker.js?language=${language}`);
  const { pushManager } = await navigator.serviceWorker.ready;
  // An old one can belong to another key, or be unknown to its service by now.
  await (await pushManager.getSubscription())?.unsubscribe();
  const subscription = await pushManager.subscribe({ userVisibleOnly: true, applicationServerKey: key });
  await postJson("/account/push", subscription);
  localStorage.setItem(KEY, reported(subscription));
}

export async function unsubscribeFromPush() {
  const { id, endpoint } = await getJson("/account/push/state");
  if (endpoint) {
    await request("/account/push/remove", { method: "POST", body: new URLSearchParams({ id }) });
  }
  localStorage.removeItem(KEY);
  await (await present())?.unsubscribe();
}

/** A new password starts a new session, and browsers drop or replace subscriptions. */
async function renew() {
  if (sessionName && localStorage.getItem(KEY) !== null && Notification.permission === "granted") {
    await navigator.locks.request(KEY, async () => localStorage.getItem(KEY) === reported(await present()) || subscribeToPush());
  }
}

// If it fails, the next page tries again.
const renewed = renew().catch(() => {});
