// The dialog with the history of the document (web/files/templates/document-history.html).

import { request } from "../http.js";
import { showNotice } from "../notice.js";
import { localizeTimes } from "../times.js";
import { confirmed, restore } from "./history-restore.js";
import { opened } from "./main.js";
import { documentUrl, root } from "./place.js";

const dialog = root.querySelector("[data-history]");
const [list, changes, status, restoreButton] = ["states", "changes", "status", "restore"].map((name) => dialog.querySelector(`[data-history-${name}]`));
const { shared, view } = await opened;
let running = new AbortController();

const shownText = () => changes.querySelector("[data-history-text]");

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

function show(button, signal) {
  list.querySelector("[aria-current]")?.removeAttribute("aria-current");
  button.setAttribute("aria-current", "true");
  const { segment, number } = button.dataset;
  return load(changes, documentUrl("history/state", { segment, number }), signal);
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
  const copy = shownText().cloneNode(true);
  copy.querySelectorAll("del, summary").forEach((each) => each.remove());
  if (copy.textContent === view.state.doc.toString()) {
    throw new Error(dialog.dataset.same);
  }
  if (!(await confirmed(shared))) {
    throw new Error(dialog.dataset.unsaved);
  }
  await request(documentUrl("history/restore"), { method: "POST", isRepeatable: true });
  signal.throwIfAborted();
  const undo = restore(view, copy.textContent);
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
restoreButton.addEventListener("click", () => run(dialog.dataset.restoring, restoreShown));
dialog.addEventListener("close", () => dialog.open || running.abort());
