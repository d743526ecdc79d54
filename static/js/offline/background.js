// Sends the outbox and updates the offline copy in the background of every online page, and shows a banner while something is unsent.

import { onConnection } from "../core/events.js";
import { userName } from "../core/http.js";
import { tr, trn } from "../core/i18n.js";
import { withdrawNotice } from "../core/notice.js";
import { unsavedWordFiles } from "../word/storage-keys.js";
import { allActions, isReserved, offlineSettings } from "./actions.js";
import { stayInContact } from "./contact.js";
import { begunMessages } from "./mail.js";

// A banner takes its own room. A floating notice can cover a button.
const banner = Object.assign(document.createElement("div"), { id: "outbox-banner", className: "banner", role: "status", hidden: true });
let isOffline = false;

function show() {
  if (!allActions().length) {
    withdrawNotice(tr("The message is waiting in the outbox."));
  }
  const actions = location.pathname === "/offline/outbox" ? [] : allActions().filter((each) => !isReserved(each));
  const refused = actions.filter((each) => each.problem).length;
  const parts = [];
  if (actions.length) {
    const textContent = refused
      ? trn("{count} item in the outbox could not be sent", "{count} items in the outbox could not be sent", refused)
      : trn("{count} item in the outbox", "{count} items in the outbox", actions.length);
    parts.push(Object.assign(document.createElement("a"), { href: "/offline/outbox", textContent }));
  }
  if (isOffline && offlineSettings.read()) {
    parts.push(Object.assign(document.createElement("a"), { href: "", textContent: tr("Read offline"), onclick: () => location.reload() }));
  }
  if (parts.map((each) => each.textContent).join("") !== banner.textContent) {
    banner.replaceChildren(...parts);
    banner.hidden = !parts.length;
  }
}

function sendWordFiles() {
  if (!document.hidden && navigator.onLine && unsavedWordFiles.names().length) {
    import("../word/background.js").catch(() => {}); // The next page tries again.
  }
}

function start() {
  document.getElementById("main")?.before(banner);
  // This page came from the server, so compose forms restore their own drafts and the offline backups are not needed.
  begunMessages.names().forEach((token) => begunMessages.remove(token));
  sendWordFiles();
  addEventListener("online", sendWordFiles);
  document.addEventListener("visibilitychange", sendWordFiles);
  addEventListener("outbox", show);
  show();
  const syncNow = stayInContact((outcome) => {
    isOffline = outcome === "offline";
    show();
  });
  onConnection((/** @type {boolean} */ isConnected) => isConnected && isOffline && syncNow());
}

if (userName && !frameElement) {
  start();
}
