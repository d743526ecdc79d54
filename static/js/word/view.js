// Shows a Word file's session on its page: whether it is saved, who edits, and its alerts.

import { download } from "../core/download.js";
import { tr } from "../core/i18n.js";
import { showName } from "../documents/file-actions.js";
import { isGuest, root } from "../documents/place.js";

/** @typedef {import("./session.js").Session} Session */

/** @param {string} selector @param {Element} parent */
const find = (selector, parent = root) => /** @type {HTMLElement} */ (parent.querySelector(selector));

/** Screen readers would repeat a text that is set again. @param {Element} element @param {string} text */
function setText(element, text) {
  if (element.textContent !== text) {
    element.textContent = text;
  }
}

/** Show a bar with a text, or hide it if there is none. @param {string} name @param {string | false | null | undefined} text */
function showBar(name, text) {
  const bar = find(`[data-tells="${name}"]`);
  bar.hidden = !text;
  setText(find("span", bar), text || "");
  return bar;
}

/** @param {Element} bar @param {string | undefined} url */
function setLink(bar, url) {
  const link = find("a", bar);
  link.hidden = !url;
  link.setAttribute("href", url ?? "");
}

/** @param {import("./server.js").Lock} lock */
function holderText({ holder, name, is_own: isOwn }) {
  if (holder === "app") {
    return isOwn ? tr("You have this file open in another app. Close it there to edit it here.") : tr("{name} has this file open in another app.", { name: name || tr("Somebody") });
  }
  return isOwn ? tr("You are editing this file in another tab or on another device.") : tr("{name} is editing. You see the changes as they are saved.", { name: name || tr("A visitor") });
}

/** @param {import("./server.js").Waiting | null | undefined} next */
function turnText(next) {
  if (next && !next.is_this) {
    return tr("{name} has asked before you. Your turn comes afterwards.", { name: next.name || tr("A visitor") });
  }
  return tr("You can edit as soon as the typing pauses.");
}

/** @param {Session} session */
function showLock({ file, otherLock, hasLock, hasEnded, hasAsked, readOnlyReason, isEditable }) {
  const waitingText = hasAsked ? ` ${turnText(otherLock?.waiting)}` : "";
  const bar = showBar("locked", otherLock && !hasEnded && holderText(otherLock) + waitingText);
  find('[data-do="unlock"]', bar).hidden = !otherLock?.can_unlock;
  const ask = find('[data-do="ask"]', bar);
  ask.hidden = otherLock?.holder !== "tab" || !file?.can_edit || Boolean(hasAsked || readOnlyReason);
  setText(ask, otherLock?.is_own ? tr("Edit here") : tr("Ask to edit"));
  const waiting = hasLock && isEditable ? file?.lock?.waiting : null;
  showBar("asked", waiting && tr("{name} wants to edit, and takes over when you pause.", { name: waiting.name || tr("A visitor") }));
}

/** @param {Session} session */
function showProblems({ saver, failure, hasEnded, unreadable, status }) {
  const reason = hasEnded ? failure?.message : saver.failure?.message;
  const wouldLose = saver.wouldLose && !hasEnded;
  const summary = wouldLose ? tr("Your last changes are not saved, because the file could lose something that you did not delete.") : tr("Your last changes are not saved.");
  const bar = showBar("unsaved", status === "unsaved" && `${summary} ${reason}`);
  find('[data-do="accept-loss"]', bar).hidden = !wouldLose;
  showBar("ended", hasEnded && status !== "unsaved" && reason);
  showBar("unreadable", unreadable && `${tr("This file cannot be opened in the editor.")} ${unreadable.reason}`);
  showBar("unreachable", status === "connecting" && failure?.message);
  find('[data-tells="unkept"]').hidden = status !== "offline" || saver.fitsStorage;
}

/** @param {Session["alerts"]} alerts */
function showAlerts({ conflict, damage, isReplaced, isUnchecked }) {
  const place = conflict?.receipt.outcome === "copy" ? tr("Your changes are in a copy beside it.") : tr("Your changes are stored as a previous version, which the owner can restore.");
  setLink(showBar("conflict", conflict && `${tr("Somebody else has changed or locked this file meanwhile.")} ${place}`), conflict?.receipt.copy_url);
  const kept = tr("Your changes are saved, and the version before them is kept.");
  setLink(showBar("damage", damage && `${damage.sentences.join(" ")} ${kept}`), damage?.url);
  showBar("replaced", isReplaced && tr("This file was replaced from outside the editor. What you typed is in a previous version."));
  showBar("unchecked", isUnchecked && `${tr("The server could not check that the rest of the document is intact.")} ${kept}`);
}

/** @param {Session} session */
function showRestrictions({ file, inspection, readOnlyReason }) {
  find("button", showBar("read-only", file?.can_edit && readOnlyReason)).hidden = !inspection?.can_override;
  const notices = find('[data-tells="notices"]');
  const text = inspection?.notices.join(" ");
  showBar("notices", notices.dataset.dismissed !== text && text);
}

/** @param {import("./server.js").FileState} file */
function showFile({ name, folder, folder_url: folderUrl, address, can_edit: canEdit }) {
  if (root.dataset.name !== name) {
    showName(name);
  }
  root.dataset.folder = folder;
  if (!isGuest) {
    root.dataset.url = `/f/${address}`;
    find(".document-head > a").setAttribute("href", folderUrl);
    find("[data-rename]").hidden ||= !canEdit;
    for (const link of root.querySelectorAll("[data-versions]")) {
      link.setAttribute("href", `/file/details?${new URLSearchParams({ folder, name })}`);
    }
  }
}

/** @param {Session} session */
export function showSession(session) {
  const { status, file } = session;
  const label = find("[data-save-state]");
  const texts = { ...label.dataset, unsaved: tr("Not saved"), ...(file?.can_edit && { reading: tr("Read-only") }) };
  setText(label, /** @type {Record<string, string>} */ (texts)[status]);
  root.dataset.state = status;
  find("[data-pages]").ariaBusy = String(status === "connecting");
  if (file) {
    showFile(file);
  }
  showLock(session);
  showProblems(session);
  showAlerts(session.alerts);
  showRestrictions(session);
}

/** Connect the buttons in the bars. @param {Session} session @param {import("./unsaved.js").Unsaved} unsaved */
export function connectBars(session, unsaved) {
  /** @type {Record<string, () => unknown>} */
  const actions = {
    ask: () => session.askForLock(),
    unlock: () => confirm(tr("Remove the lock? If the file is still open in the app, saving it there may fail.")) && session.unlock(),
    "hand-over": () => session.handOver(),
    "edit-anyway": () => session.editAnyway(),
    "accept-loss": () => session.saver.acceptLoss(),
    retry: () => session.saver.retry(),
    discard: () => confirm(tr("Discard the changes that are not saved?")) && session.discard(),
    async "download-unsaved"() {
      const { editor, saver } = session;
      const bytes = editor && !saver.isSaved ? await editor.save() : unsaved.all[0].bytes;
      download(root.dataset.name, bytes);
    },
    "download-conflict": () => session.alerts.conflict && download(root.dataset.name, session.alerts.conflict.bytes),
    "dismiss-conflict": () => (session.alerts.conflict = null),
    "dismiss-damage": () => (session.alerts.damage = null),
    "dismiss-replaced": () => (session.alerts.isReplaced = false),
    "dismiss-notices": () => (find('[data-tells="notices"]').dataset.dismissed = session.inspection?.notices.join(" ")),
  };
  for (const button of root.querySelectorAll("[data-tells] [data-do]")) {
    button.addEventListener("click", () => {
      actions[button.dataset.do]();
      showSession(session);
    });
  }
}
