// The dialog with the history of the document (web/files/templates/document-history.html).

import { followHeadingLink } from "../viewer/heading-links.js";
import { request } from "../core/http.js";
import { showNotice } from "../core/notice.js";
import { localizeTimes } from "../core/times.js";
import { formatState, readState } from "./history-formatting.js";
import { confirmed, restore } from "./history-restore.js";
import { opened } from "./main.js";
import { documentUrl, root } from "./place.js";

// The page would not respond while a longer text is formatted.
const MAX_FORMATTED = 200_000;

const dialog = root.querySelector("[data-history]");
const [list, changes, status, restoreButton] = ["states", "changes", "status", "restore"].map((name) => dialog.querySelector(`[data-history-${name}]`));
const sourceButton = dialog.querySelector("[data-history-source]");
const { shared, view } = await opened;
let running = new AbortController();
let source = null; // the element that the server has sent for the shown state
let wantsSource = false;

const shownText = () => changes.querySelector(".history-text");

function showText() {
  sourceButton.disabled = source.textContent.length > MAX_FORMATTED;
  const isSource = wantsSource || sourceButton.hidden || sourceButton.disabled;
  sourceButton.ariaPressed = String(isSource);
  shownText().replaceWith(isSource ? source : formatState(view, source));
}

/** Run `work(signal)` in the place of any earlier work, and show its progress or error. */
async function run(label, work) {
  running.abort();
  running = new AbortController();
  const { signal } = running;
  status.textContent = label;
  status.className = "muted";
  restoreButton.disabled = true;
  const problem = await work(signal).then(() => "", (error) => error.message);
  if (!signal.aborted) {
    status.textContent = problem;
    status.className = problem && "problem";
    restoreButton.disabled = !shownText();
  }
}

async function load(element, url, signal) {
  element.replaceChildren();
  const html = await (await request(url, { signal })).text();
  signal.throwIfAborted();
  element.innerHTML = html;
  localizeTimes(element);
}

async function show(button, signal) {
  list.querySelector("[aria-current]")?.removeAttribute("aria-current");
  button.setAttribute("aria-current", "true");
  const { segment, number } = button.dataset;
  await load(changes, documentUrl("history/state", { segment, number }), signal);
  source = shownText();
  showText();
}

async function showLatest(signal) {
  await confirmed(shared);
  signal.throwIfAborted();
  await load(list, documentUrl("history"), signal);
  if (list.firstElementChild) {
    await show(list.querySelector("button"), signal);
  }
}

async function restoreShown(signal) {
  const text = readState(source).after;
  if (text === view.state.doc.toString()) {
    throw new Error(dialog.dataset.same);
  }
  if (!(await confirmed(shared))) {
    throw new Error(dialog.dataset.unsaved);
  }
  await request(documentUrl("history/restore"), { method: "POST", isRepeatable: true });
  signal.throwIfAborted();
  const undo = restore(view, text);
  if (!undo) {
    throw new Error(dialog.dataset.refused);
  }
  dialog.close();
  view.focus();
  showNotice(dialog.dataset.restored, undo);
}

const opener = root.querySelector("[data-history-open]");
opener.disabled = false;
opener.addEventListener("click", () => {
  list.replaceChildren();
  changes.replaceChildren();
  restoreButton.hidden = !shared.canEdit;
  dialog.showModal();
  run(dialog.dataset.loading, showLatest);
});
list.addEventListener("click", ({ target }) => {
  const button = target.closest("button");
  if (button) {
    run(dialog.dataset.loading, (signal) => show(button, signal));
  }
});
changes.addEventListener("click", (event) => followHeadingLink(event, ".history-text"));
sourceButton.hidden = !("markdown" in root.dataset);
sourceButton.addEventListener("click", () => {
  if (shownText()) {
    wantsSource = !wantsSource;
    showText();
  }
});
restoreButton.addEventListener("click", () => run(dialog.dataset.restoring, restoreShown));
dialog.addEventListener("close", () => dialog.open || running.abort());
