// Replies and forwards below the conversation. Each is the page of compose.js in a frame, which saves its draft.
// A frame stays in the page while the user reads other messages, and comes back after a reload.

import { request } from "../core/http.js";
import { isComposing, tr } from "../core/i18n.js";
import { leaveTo } from "../core/leaving.js";
import { currentRow, focusRow, refresh } from "./list.js";
import { fitFrames } from "./message-frame.js";
import { isPlainClick, loadPage, parsePage } from "../core/navigation.js";
import { hideNotice, showNotice } from "../core/notice.js";
import { isMessageShown, isPaneShown, openPath } from "./reading-pane.js";

const STORED = "open-replies";
const MAX_STORED = 20;
const MAX_HIDDEN = 3;
// A reply joins its conversation when it can no longer be undone.
const SENDING_MS = 60_000;

const pane = document.getElementById("reading");

// Each has the `path` of its conversation, the `url` that has opened it, its `box`, and the `form` of compose.js when that is loaded.
const replies = new Set();
const replyAt = (path) => [...replies].find((reply) => reply.path === path);

const stored = () => new Map(JSON.parse(sessionStorage.getItem(STORED)));

/** Note the addresses of the reply to the conversation at `path`, or without `addresses` that it has none. */
function store(path, addresses) {
  const all = stored();
  all.delete(path);
  sessionStorage.setItem(STORED, JSON.stringify([...all, ...(addresses ? [[path, addresses]] : [])].slice(-MAX_STORED)));
}

function remove(reply) {
  replies.delete(reply);
  reply.box.remove();
}

function leave() {
  if (isPaneShown() && currentRow()) {
    focusRow(currentRow());
  } else {
    pane.focus({ preventScroll: true });
  }
}

function create(url, source = url) {
  const box = document.getElementById("loading-reply").content.firstElementChild.cloneNode(true);
  const [area, frame] = box.children;
  const reply = { path: openPath(), url, box, form: null, isChanged: false };
  const address = new URL(source, location.href);
  address.searchParams.set("inline", "1");
  frame.src = address;
  area.addEventListener("input", () => { reply.isChanged = true; });
  area.addEventListener("keydown", (event) => {
    if (isComposing(event)) {
      return;
    }
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
      area.readOnly = area.value !== ""; // It is sent as soon as the form is there.
    } else if (event.key === "Escape") {
      leave();
    }
  });
  const listeners = {
    "compose-ready": ({ detail }) => {
      const focused = document.activeElement;
      reply.form = detail;
      if (focused === area || area.value) {
        const wasHidden = box.hidden;
        box.hidden = false; // Text can only be inserted where the focus is.
        frame.focus({ preventScroll: true });
        reply.form.focus();
        if (area.value) {
          frame.contentDocument.execCommand("insertText", false, area.value);
        }
        box.hidden = wasHidden;
        if (focused !== area) {
          focused.focus({ preventScroll: true });
        }
      }
      area.remove();
      if (area.readOnly) {
        reply.form.send();
      }
    },
    "compose-changed": () => {
      reply.isChanged = true;
      if (reply.path) {
        store(reply.path, [url, frame.contentWindow.location.href]);
      }
    },
    "compose-left": leave,
    "compose-failed": () => box.hidden && showNotice(tr("Your answer was not sent. It is in the folder Drafts.")),
    "compose-done": ({ detail }) => finish(reply, detail),
    load: () => {
      if (!frame.contentDocument?.getElementById("compose")) {
        store(reply.path);
        reply.url = "";
        area.readOnly = false;
        showNotice(tr("The form cannot be loaded. The message may have been moved, or the server cannot be reached."));
        if (!area.value) {
          remove(reply);
        }
      }
    },
  };
  for (const [name, listener] of Object.entries(listeners)) {
    frame.addEventListener(name, listener);
  }
  replies.add(reply);
  pane.append(box);
  return reply;
}

/** Show the form at `url` below the open conversation. */
export function openReply(url) {
  hideNotice(); // On a phone, it would cover "Send".
  let reply = replyAt(openPath());
  if (reply?.url !== url) {
    const text = reply?.box.querySelector("textarea")?.value ?? "";
    if (reply) {
      store(reply.path);
      reply.path = "";
      if (reply.isChanged && reply.form) {
        showNotice(tr("Your earlier answer is in the folder Drafts."));
      } else {
        remove(reply);
      }
    }
    reply = create(url);
    reply.box.firstElementChild.value = text;
    reply.isChanged = text !== "";
    showReplies();
  }
  reply.box.firstElementChild.focus({ preventScroll: true });
  reply.form?.focus();
  reply.box.scrollIntoView({ block: "nearest" });
}

/** Show the reply to the open conversation, and put the others away. */
function showReplies() {
  const hidden = [];
  for (const reply of replies) {
    const isHidden = !reply.path || reply.path !== openPath();
    if (isHidden && !reply.box.hidden && reply.isChanged) {
      reply.form?.save();
    }
    reply.box.hidden = isHidden;
    if (isHidden && !reply.isChanged && reply.form?.isSettled() !== false) {
      remove(reply);
    } else if (isHidden && reply.form?.isSettled()) {
      hidden.push(reply);
    }
  }
  hidden.slice(0, -MAX_HIDDEN).forEach(remove);
  const addresses = stored().get(openPath());
  if (addresses && !replyAt(openPath())) {
    create(...addresses).isChanged = true;
  }
}

// After sending

let sending = { path: "", until: 0 };

/** Close a reply that was sent or discarded, and show the notice of the page at `next`, or else that of the button. */
async function finish(reply, { next, notice }) {
  const { path } = reply;
  const hadFocus = reply.box.contains(document.activeElement);
  store(path);
  remove(reply);
  if (hadFocus) {
    leave();
  }
  sending = { path, until: Date.now() + SENDING_MS };
  refresh();
  const note = (await loadPage(next).catch(() => null))?.querySelector("#mail-list > .done");
  if (note) {
    const button = note.querySelector("button");
    const body = button && new URLSearchParams(new FormData(note, button));
    button?.remove();
    showNotice(note.textContent.replace(/\s+/g, " ").trim(), body && (() => takeBack(note.getAttribute("action"), body, path)));
  } else if (notice) {
    showNotice(notice);
  }
}

/** Post the form that undoes sending or discarding, and continue with the draft. */
async function takeBack(action, body, path) {
  try {
    const response = await request(action, { method: "POST", body });
    if (!parsePage(await response.text()).getElementById("compose")) {
      sending = { path, until: Date.now() + SENDING_MS };
      refresh();
    } else if (path === openPath()) {
      openReply(response.url);
    } else {
      leaveTo(response.url);
    }
  } catch (error) {
    showNotice(tr("That did not work. {reason}", { reason: error.message }));
  }
}

/** Bring the later messages of the conversation up to date. Those that stay keep their state. */
async function updateThread() {
  const path = openPath();
  const page = await loadPage(path).catch(() => null);
  if (!page?.getElementById("message") || path !== openPath() || !isMessageShown()) {
    return;
  }
  const entries = (root) => new Map([...root.querySelectorAll("#later li")].map((entry) => [entry.dataset.path, entry]));
  const [shown, present] = [entries(pane), entries(page)];
  if (!document.getElementById("later") && present.size) {
    document.getElementById("message").after(page.getElementById("later"));
  }
  for (const [key, entry] of present) {
    if (!shown.has(key)) {
      document.querySelector("#later ul").append(entry);
      fitFrames(entry);
    }
  }
  for (const [key, entry] of shown) {
    if (!present.has(key)) {
      entry.remove();
    }
  }
}

document.addEventListener("mail-list", () => {
  if (sending.path === openPath() && Date.now() < sending.until) {
    updateThread();
  }
});

pane.addEventListener("click", (event) => {
  const link = event.target.closest("a[data-inline]");
  if (link && isPlainClick(event)) {
    event.preventDefault();
    openReply(link.pathname);
  }
});

// The conversation can arrive above a reply that is already being written.
document.addEventListener("mail-message", () => {
  const box = replyAt(openPath())?.box;
  if (box?.contains(document.activeElement)) {
    requestAnimationFrame(() => box.scrollIntoView({ block: "nearest" }));
  }
});

document.addEventListener("mail-choice", showReplies);
showReplies();
