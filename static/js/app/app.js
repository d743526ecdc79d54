// What every page does for the installed app: the service worker, the push subscription, and the reminder of shared files.

import { userName } from "../http.js";
import { forgotten, SHARED_SEEN } from "./privacy.js";
import { waitingItems } from "./shared-items.js";

async function remindOfShared() {
  await forgotten;
  const items = await waitingItems();
  if (!items.length) {
    return;
  }
  if (userName) {
    localStorage.setItem(SHARED_SEEN, items.at(-1).time);
  }
  const banner = document.querySelector("[data-shared-waiting]");
  banner.hidden = location.pathname === "/share" || new URLSearchParams(location.search).has("shared");
}

remindOfShared().catch(() => {});
if (userName) {
  forgotten.then(() => localStorage.getItem("push") && import("./push.js")).catch(() => {});
  // After the page is loaded, so that the two do not compete. Private windows can refuse it.
  addEventListener("load", () => navigator.serviceWorker?.register("/service-worker.js").catch(() => {}));
}
