// Every page: the installed app, times in the local time zone, notifications, the shared parts, and a banner while the server
// cannot be reached.

// First, because it deletes the drafts of an earlier user.
import "../app/app.js";
import "../app/mail-windows.js";
import "../app/moving-uploads.js";
import { tr } from "./i18n.js";
import { reportActivity } from "./activity.js";
import "./fields.js";
import "./dialogs.js";
import "./drawer.js";
import { onConnection } from "./events.js";
import { userName } from "./http.js";
import "./menu.js";
import { adoptNotice } from "./notice.js";
import "../notifications/notifications.js";
import "../offline/background.js";
import "./people-field.js";
import { followPlaces } from "./places.js";
import "./restored-forms.js";
import { localizeTimes, reportTimeZone } from "./times.js";

localizeTimes();
// The URL still asks for the confirmation after a reload. It stays, because it can also choose the page's section.
const arrival = /** @type {PerformanceNavigationTiming | undefined} */ (performance.getEntriesByType("navigation")[0]);
if (["reload", "back_forward"].includes(arrival?.type ?? "") && /[?&](done|saved)=/.test(location.search)) {
  document.querySelector("p.done")?.remove();
}
adoptNotice(document.querySelector(".done:not([hidden], [hidden] *, .unscripted)"));
// Already on the login page, so that the first page after it has the right times.
if (userName || document.body.classList.contains("logged-out")) {
  reportTimeZone();
}
if (userName) {
  reportActivity();
  followPlaces();
}

const banner = document.querySelector("[data-connection]");
let isConnected = true;

function showConnection(isOnline) {
  banner.hidden = isOnline && isConnected;
  banner.firstElementChild.textContent = isOnline ? tr("Connection lost. Reconnecting…") : tr("You are offline. Reconnecting…");
}

// A device without a network can still reach a server on itself, so `navigator.onLine` alone shows no banner.
onConnection((connected) => {
  isConnected = connected;
  showConnection(connected || navigator.onLine);
});
addEventListener("offline", () => fetch("/healthz").catch(() => showConnection(navigator.onLine)));
addEventListener("online", () => showConnection(true));
