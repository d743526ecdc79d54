// Tells whether everything is saved, and gives the user the text that cannot be.

import { trc } from "../i18n.js";
import { postJson } from "../http.js";
import { showNotice } from "../notice.js";
import { keep, kept } from "./outbox.js";
import { isGuest, root, storageKey } from "./place.js";

// Most edits are confirmed sooner, and the label would flicker.
const SAVING_SHOWN_MS = 500;
const UNREACHABLE_MS = 10_000;
const REFUSED_KEY = `refused:${storageKey}`;

const notice = (name) => root.querySelector(`[data-tells="${name}"]`);
const sentence = (text) => text.replace(/^./, (first) => first.toUpperCase()).replace(/[^.。]$/, (last) => last + trc("the end of a sentence", "."));

function setText(element, text) {
  if (element.textContent !== text) {
    element.textContent = text; // Screen readers would repeat an unchanged one.
  }
}

function download(text) {
  const href = URL.createObjectURL(new Blob([text]));
  Object.assign(document.createElement("a"), { href, download: root.dataset.name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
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
    notice("unreachable").hidden ||= state !== "connecting";
    notice("unkept").hidden = state !== "offline" || shared.isKept || !shared.hasUnconfirmed;
    notice("ended").hidden = state !== "ended";
    notice("ended").querySelector("button").hidden = !(shared.hasUnconfirmed && shared.text);
    setText(notice("ended").firstElementChild, sentence(shared.ending));
  });
  setTimeout(() => (notice("unreachable").hidden = shared.state !== "connecting"), UNREACHABLE_MS);
  notice("ended").querySelector("button").addEventListener("click", () => download(shared.text.toString()));
}

function followStatus(shared) {
  let codec;
  shared.on("status", () => {
    const { status } = shared;
    root.dataset.name = root.querySelector("h1 bdi").textContent = status.name;
    root.dataset.folder = status.folder;
    document.title = `${status.name} · PennCloud`;
    notice("space").hidden = !status.lacks_space;
    if (codec && !codec.startsWith("utf-") && status.codec === "utf-8") {
      showNotice(root.dataset.converted);
    }
    ({ codec } = status);
    if (!isGuest) {
      history.replaceState(history.state, "", `/file/edit?id=${status.address}${location.hash}`);
    }
  });
}

/** The text stays in the browser until it is in a copy beside the file, or the user has taken it. */
async function giveBack({ reason, text }, canCopy) {
  const element = notice("refused");
  const forget = () => keep(REFUSED_KEY, null);
  const [copy, take, discard] = element.querySelectorAll("a, button");
  keep(REFUSED_KEY, JSON.stringify({ reason, text }));
  element.querySelector("[data-reason]").textContent = sentence(reason);
  [element.hidden, copy.hidden, take.hidden] = [false, true, text === null];
  take.onclick = () => download(text);
  discard.onclick = () => {
    forget();
    element.hidden = true;
  };
  if (!isGuest && text !== null && canCopy) {
    const { folder, name } = root.dataset;
    // No content has this ETag, so the server makes a copy. If it cannot, the download remains.
    const saved = await postJson("/file/edit", { folder, name, text, etag: "none", as_utf8: true }, { isRepeatable: true }).catch(() => null);
    if (saved) {
      [copy.href, copy.hidden, take.hidden] = [saved.edit, false, true];
      forget();
    }
  }
}

export function showNotices(shared) {
  followState(shared);
  followStatus(shared);
  shared.on("refused", (refused) => giveBack(refused, shared.status?.can_edit));
  if (kept(REFUSED_KEY)) {
    giveBack(JSON.parse(kept(REFUSED_KEY)), false);
  }
  // The others would get unconfirmed edits only when this browser opens the document again.
  addEventListener("beforeunload", (event) => shared.hasUnconfirmed && event.preventDefault());
  addEventListener("keydown", (event) => {
    if ((event.ctrlKey || event.metaKey) && !event.altKey && !event.shiftKey && event.key === "s") {
      event.preventDefault();
      showNotice(root.dataset.savesItself);
    }
  });
}
