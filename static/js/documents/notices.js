// Tells whether everything is saved, and gives the user the text that cannot be.

import { download } from "../core/download.js";
import { Drafts } from "../core/drafts.js";
import { shortcutKey, trc } from "../core/i18n.js";
import { postJson } from "../core/http.js";
import { newId } from "../core/ids.js";
import { showNotice } from "../core/notice.js";
import { showName } from "./file-actions.js";
import { isGuest, root, storageKey } from "./place.js";
import { unsentNames } from "./unsent.js";

// Most edits are confirmed sooner, and the label would flicker.
const SAVING_SHOWN_MS = 500;
const UNREACHABLE_MS = 10_000;
const refused = new Drafts(`refused:${storageKey}:`);

const notice = (name) => root.querySelector(`[data-tells="${name}"]`);
export const sentence = (text) => text.replace(/^./, (first) => first.toUpperCase()).replace(/[^.。]$/, (last) => last + trc("the end of a sentence", "."));

function setText(element, text) {
  if (element.textContent !== text) {
    element.textContent = text; // Screen readers would repeat an unchanged one.
  }
}

/** Let the question before a logout name this file. */
function keepName(hasUnconfirmed) {
  if (!hasUnconfirmed) {
    unsentNames.remove(storageKey);
  } else if (!isGuest) {
    unsentNames.save(storageKey, root.dataset.name);
  }
}

function followState(shared) {
  const label = root.querySelector("[data-save-state]");
  let timer;
  const showLabel = () => setText(label, label.dataset[shared.state === "saved" && !shared.canEdit ? "reading" : shared.state]);
  shared.on("state", () => {
    const { state } = shared;
    if (state !== "saving") {
      clearTimeout(timer);
      showLabel();
    } else if (root.dataset.state !== state) {
      timer = setTimeout(showLabel, SAVING_SHOWN_MS);
    }
    root.dataset.state = state;
    keepName(shared.hasUnconfirmed);
    notice("unreachable").hidden ||= state !== "connecting";
    notice("unkept").hidden = state !== "offline" || shared.isKept || !shared.hasUnconfirmed;
    notice("ended").hidden = state !== "ended";
    notice("ended").querySelector("button").hidden = !(shared.hasUnconfirmed && shared.text);
    setText(notice("ended").firstElementChild, sentence(shared.ending));
  });
  setTimeout(() => (notice("unreachable").hidden = shared.state !== "connecting"), UNREACHABLE_MS);
  notice("ended").querySelector("button").addEventListener("click", () => download(root.dataset.name, shared.text.toString()));
}

function followStatus(shared, pageUrl) {
  let codec;
  shared.on("status", () => {
    const { status } = shared;
    showName(status.name);
    root.dataset.folder = status.folder;
    notice("space").hidden = !status.lacks_space;
    if (codec && !codec.startsWith("utf-") && status.codec === "utf-8") {
      showNotice(root.dataset.converted);
    }
    ({ codec } = status);
    if (!isGuest) {
      root.querySelector("[data-rename]").hidden = !status.can_edit;
      const { href } = new URL(pageUrl(status.address) + location.hash, location.href);
      // Each call counts as a navigation, and could interrupt one that leaves the page.
      if (href !== location.href) {
        history.replaceState(history.state, "", href);
      }
    }
  });
}

/** Refused texts are shown one at a time. Each stays in the browser until it is in a copy beside the file, or is dismissed. */
function followRefusals(shared) {
  const element = notice("refused");
  const [copy, take, dismiss] = element.querySelectorAll("a, button");
  const waiting = refused.names().map((key) => ({ key, ...refused.read(key) }));

  function show() {
    const { reason = "", text = null, copyUrl = "" } = waiting[0] ?? {};
    element.querySelector("[data-reason]").textContent = sentence(reason);
    [element.hidden, copy.href, copy.hidden, take.hidden] = [!waiting.length, copyUrl, !copyUrl, text === null || Boolean(copyUrl)];
  }

  shared.on("refused", async ({ reason, text }) => {
    const refusal = { key: newId(), reason, text };
    refused.save(refusal.key, { reason, text });
    waiting.push(refusal);
    show();
    if (!isGuest && text !== null && shared.status?.can_edit) {
      const { folder, name } = root.dataset;
      // No content has this ETag, so the server makes a copy. If it cannot, the download remains.
      const saved = await postJson("/file/edit", { folder, name, text, etag: "none", as_utf8: true }, { isRepeatable: true }).catch(() => null);
      if (saved) {
        refusal.copyUrl = saved.edit;
        refused.remove(refusal.key);
        show();
      }
    }
  });
  take.addEventListener("click", () => download(root.dataset.name, waiting[0].text));
  dismiss.addEventListener("click", () => {
    refused.remove(waiting.shift().key);
    show();
  });
  show();
}

/** Let a download wait until the server has the edits that were typed before it. */
function delayDownloads(shared) {
  for (const link of root.querySelectorAll("a[download]")) {
    link.addEventListener("click", (event) => {
      if (shared.state === "saving") {
        event.preventDefault();
        shared.settled().then(() => link.click());
      }
    });
  }
}

export function showNotices(shared) {
  showState(shared, (address) => `/file/edit?id=${address}`);
  followRefusals(shared);
}

/** The part that spreadsheets have, too. `pageUrl` returns the address of the page for that of the file. */
export function showState(shared, pageUrl) {
  followState(shared);
  followStatus(shared, pageUrl);
  delayDownloads(shared);
  // The others would get unconfirmed edits only when this browser opens the document again.
  addEventListener("beforeunload", (event) => shared.hasUnconfirmed && event.preventDefault());
  addEventListener("keydown", (event) => {
    if ((event.ctrlKey || event.metaKey) && !event.altKey && !event.shiftKey && shortcutKey(event) === "s") {
      event.preventDefault();
      showNotice(root.dataset.savesItself);
    }
  });
}
