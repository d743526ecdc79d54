// Saves a message while it is written, and sends it without leaving the page, so that it can show progress and errors.

// The first import restores the fields, before the editor reads them.
import { mailUrl } from "./place.js";
import { forgetUnsaved, keepUnsaved, restored } from "./unsaved-message.js";
import { isComposing, tr } from "../core/i18n.js";
import { pickFiles } from "../files/picker.js";
import { RequestFailed, csrf, repeating, sendWatched } from "../core/http.js";
import { connectText, focusText, insertImages, newImages, setStoredImages, textLength } from "./message-text.js";
import "../core/people-field.js";
import { sizeText } from "../core/sizes.js";

// A draft is saved this time after the last change, but at the latest `MAX_DELAY_MS` after the first one. Attachments are
// copied each time, so large ones make it rarer.
const DELAY_MS = 2000;
const MAX_DELAY_MS = 10_000;
const DELAY_MS_PER_MB = 500;
const MAX_RETRY_MS = 30_000;
// Browsers send at most 64 KiB while a page is closed. A character can have three bytes.
const MAX_FINAL_CHARS = 18_000;

const form = document.getElementById("compose");
const problem = document.getElementById("problem");
const progress = document.getElementById("progress");
const status = document.getElementById("status");
const send = document.getElementById("send");
const input = document.getElementById("files");
const attachButton = document.getElementById("attach");
const list = document.getElementById("attachments");
const template = document.getElementById("attachment").content;

// Below a conversation, this page is in a frame of reply.js.
const tellPage = (name, detail) => frameElement?.dispatchEvent(new CustomEvent(name, { detail }));

const files = new Map(); // files that are not stored yet, by their items in the list
let firstChange = 0; // time of the first change that is not saved, or 0
let lastChange = 0; // With this time, the server ignores a save that a later one has overtaken.
let timer = 0;
let retryMs = DELAY_MS;
let saving = null; // promise of the running request
let hasFailed = false; // the last attempt to save
let isStored = false; // Empty messages are not.
let isFinished = false; // the message is being sent or discarded

const fields = ["to", "cc", "bcc", "subject"].map((name) => form.elements[name]);
const recipients = [...form.querySelectorAll("people-field")];
const isLong = () => [...recipients, form.elements.subject].reduce((sum, field) => sum + field.value.length, textLength()) > MAX_FINAL_CHARS;
const hasNewFiles = () => files.size > 0 || newImages().length > 0;

function show(text) {
  problem.textContent = text;
  problem.hidden = !text;
  if (text) {
    problem.scrollIntoView({ block: "nearest" });
  }
}

/** Post the form. Uses XMLHttpRequest, because fetch does not report the progress of an upload. */
function post(path, data) {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    request.open("POST", path);
    request.setRequestHeader("accept", "application/json");
    request.setRequestHeader("x-csrf-token", csrf);
    request.upload.onprogress = (event) => {
      progress.value = event.lengthComputable ? event.loaded / event.total : 0;
    };
    request.onloadend = () => {
      let answer = {};
      try {
        answer = JSON.parse(request.responseText);
      } catch {
        // There was no response, or it is not from the application.
      }
      if (request.status === 200) {
        resolve(answer);
      } else {
        reject(new RequestFailed(request.status, answer.error ?? tr("The server cannot be reached.")));
      }
    };
    sendWatched(request, data);
  });
}

// -- drafts ---------------------------------------------------------------------------------------

function changed() {
  status.textContent = "";
  // If the page is closed before it is saved here, this address finds what `saveFinally` has saved.
  const url = new URL(location.href);
  if (!url.searchParams.has("draft") && url.searchParams.get("saved") !== form.elements.token.value) {
    url.searchParams.set("saved", form.elements.token.value);
    history.replaceState(null, "", url);
  }
  tellPage("compose-changed");
  firstChange ||= Date.now();
  lastChange = Math.max(lastChange + 1, Date.now());
  const delay = DELAY_MS + (attachedBytes() / 1e6) * DELAY_MS_PER_MB;
  const latest = firstChange + Math.max(delay, MAX_DELAY_MS);
  schedule(Math.min(delay, Math.max(0, latest - Date.now())));
}

function schedule(delayMs) {
  clearTimeout(timer);
  if (!isFinished) {
    timer = setTimeout(autosave, delayMs);
  }
}

async function autosave() {
  status.textContent = tr("Saving…");
  try {
    await save();
    retryMs = DELAY_MS;
    status.textContent = isStored ? tr("Draft saved") : "";
  } catch (error) {
    if (error.retryable) {
      status.textContent = tr("Not saved yet. Trying again…");
      schedule(retryMs);
      retryMs = Math.min(2 * retryMs, MAX_RETRY_MS);
    } else {
      status.textContent = tr("Draft not saved");
      show(error.message);
    }
  }
}

/** Save all changes. One request runs at a time, so that an older version cannot replace a newer one. */
function save() {
  saving ??= saveChanges().finally(() => {
    saving = null;
  });
  return saving;
}

function draftData() {
  const data = new FormData(form);
  data.set("changed_ms", lastChange);
  return data;
}

async function saveChanges() {
  while (firstChange) {
    const since = firstChange;
    const data = draftData();
    const images = newImages();
    for (const [name, file] of images) {
      data.append("images", file, name);
    }
    let added = [];
    if (sizeProblem()) {
      data.delete("cloud");
    } else {
      added = [...list.children].filter((item) => item.querySelector("input").name === "cloud");
      added.push(...files.keys());
      for (const file of files.values()) {
        data.append("files", file);
      }
    }
    firstChange = 0;
    progress.hidden = !(added.length || images.length);
    try {
      const answer = await post(`${mailUrl}/save`, data);
      hasFailed = false;
      if (answer.newer_ms) {
        // The open page has what the user wants, also if the clock has been set back.
        lastChange = Math.max(lastChange, answer.newer_ms);
        firstChange = since;
        continue;
      }
      isStored = !answer.is_empty;
      setStoredImages(answer.images ?? {});
      const keys = answer.attachments ?? [];
      added.forEach((item, index) => setValue(item, "keep", keys[keys.length - added.length + index])); // They come last.
    } catch (error) {
      firstChange = since;
      hasFailed = true;
      throw error;
    } finally {
      progress.hidden = true;
    }
    // A reload continues with the draft.
    if (!frameElement) {
      history.replaceState(null, "", isStored ? `${mailUrl}/compose?draft=${form.elements.token.value}` : `${mailUrl}/compose`);
    }
  }
  forgetUnsaved();
}

/** Keep what is not saved for a reload, which can be faster than `saveFinally`. */
function keepForReload() {
  if (!isFinished && (firstChange || saving)) {
    keepUnsaved();
  }
}

/** Save the text once more, because the page may be closed now. If it stays open, `autosave` continues. */
function saveFinally() {
  if (isFinished || hasNewFiles() || !(firstChange || saving)) {
    return;
  }
  const data = draftData();
  const headers = { accept: "application/json" };
  fetch(`${mailUrl}/save`, { method: "POST", body: data, headers, keepalive: !isLong() }).catch(() => {});
}

form.addEventListener("input", changed);
connectText(changed, attach, show);
// Save before a link is followed, so that the next page already shows the new version.
document.addEventListener("click", async (event) => {
  const link = event.target.closest("a[href]");
  const opensHere = link && !link.target && !event.defaultPrevented && !(event.ctrlKey || event.metaKey || event.shiftKey);
  if (opensHere && !isFinished && (firstChange || saving || frameElement)) {
    event.preventDefault();
    await autosave();
    top.location.assign(link.href);
  }
});
document.addEventListener("visibilitychange", () => {
  if (document.visibilityState === "hidden") {
    keepForReload();
    saveFinally();
  }
});
window.addEventListener("pagehide", keepForReload);
window.addEventListener("beforeunload", (event) => {
  if (!isFinished && (firstChange || saving) && (hasNewFiles() || isLong() || hasFailed)) {
    event.preventDefault();
  }
});

// -- attachments ----------------------------------------------------------------------------------

function attach(added) {
  const items = [...added].map(addItem);
  items.forEach((item, index) => files.set(item, added[index]));
  show(sizeProblem());
  changed();
  return items;
}

function addItem({ name, size }) {
  const item = template.firstElementChild.cloneNode(true);
  item.dataset.size = size;
  item.querySelector("bdi").textContent = name;
  item.querySelector("span").textContent = sizeText(size);
  item.querySelector("button").setAttribute("aria-label", tr("Remove {name}", { name }));
  list.append(item);
  return item;
}

/** Send a value with the form instead of the file: its path in the cloud, or its key in the draft. */
function setValue(item, name, value) {
  files.delete(item);
  const box = item.querySelector("input");
  box.name = name;
  box.value = value;
  box.disabled = false;
  box.checked = true;
}

document.getElementById("attach-from-cloud").addEventListener("click", async () => {
  const picked = await pickFiles();
  for (const file of picked) {
    setValue(addItem(file), "cloud", file.path);
  }
  if (picked.length) {
    show(sizeProblem());
    changed();
  }
});

const attachedBytes = () => [...list.children].reduce((sum, item) => sum + Number(item.dataset.size), 0);

function sizeProblem() {
  const size = attachedBytes();
  const limit = Number(form.dataset.maxBytes);
  return size > limit ? tr("Attachments can have up to {limit} in total. These have {size}.", { limit: sizeText(limit), size: sizeText(size) }) : "";
}

list.addEventListener("click", (event) => {
  const item = event.target.closest("button")?.closest("li");
  if (item) {
    files.delete(item);
    item.remove();
    show(sizeProblem());
    changed();
    attachButton.focus();
  }
});

// A button and the list replace the input, which shows only the files selected last.
attachButton.hidden = false;
attachButton.addEventListener("click", () => input.click());
input.addEventListener("change", () => {
  attach(input.files);
  input.value = "";
});

const hasFiles = (event) => event.dataTransfer?.types.includes("Files");
for (const name of ["dragenter", "dragover", "dragleave", "drop"]) {
  form.addEventListener(name, (event) => {
    if (hasFiles(event)) {
      event.preventDefault();
      form.classList.toggle("dropping", name === "dragenter" || name === "dragover");
      if (name === "drop") {
        attach(event.dataTransfer.files);
      }
    }
  });
}
/** Insert or attach files before the editor gets the event. */
function paste(event) {
  const { files: pasted, types } = event.clipboardData;
  // If there is text, the file is only a picture of it, for example from a spreadsheet.
  if (pasted.length && !types.includes("text/plain")) {
    event.preventDefault();
    event.stopPropagation();
    const others = insertImages(pasted, event.target);
    if (others.length) {
      attach(others);
    }
  }
}

form.addEventListener("paste", paste, true);
form.addEventListener("formdata", ({ formData }) => formData.delete("files")); // The files are in `files`.

// -- recipients -----------------------------------------------------------------------------------

const checkRecipients = () => Promise.all(recipients.map((field) => field.check()));

const copiesButton = document.getElementById("add-copies");
copiesButton.addEventListener("click", () => {
  document.getElementById("copies").className = "shown";
  copiesButton.hidden = true;
  form.elements.cc.focus();
});

const unlockButton = document.getElementById("edit-recipients");
unlockButton?.addEventListener("click", (event) => {
  event.preventDefault();
  for (const name of ["to", "cc", "bcc", "subject"]) {
    form.elements[name].readOnly = false;
  }
  copiesButton.hidden = document.getElementById("copies").className === "shown";
  unlockButton.hidden = true;
  form.elements.to.focus();
  checkRecipients();
});

// -- sending --------------------------------------------------------------------------------------

// Enter in a field does not send an unfinished message, but Ctrl+Enter sends it.
form.addEventListener("keydown", (event) => {
  if (isComposing(event)) {
    return;
  }
  if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) {
    event.preventDefault();
    form.requestSubmit(send);
  } else if (event.key === "Enter" && event.target.matches(".field input")) {
    event.preventDefault();
  } else if (event.key === "Escape" && !event.defaultPrevented && !event.target.closest("dialog, :popover-open")) {
    tellPage("compose-left");
  }
});

// A key after Ctrl+Enter, which is meant for the list, must not become part of the message.
form.addEventListener("beforeinput", (event) => isFinished && event.preventDefault(), true);

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const isDiscarded = event.submitter?.id === "discard";
  const tooLarge = isDiscarded ? "" : sizeProblem();
  show(tooLarge);
  if (tooLarge) {
    return;
  }
  send.disabled = true;
  send.setAttribute("aria-busy", "true");
  isFinished = true;
  clearTimeout(timer);
  try {
    // A draft that is saved later would stay. Files are stored with the draft, so that repeating this is cheap.
    await saving?.catch(() => {});
    if (isDiscarded) {
      await save().catch(() => {}); // for the trash
    } else if (hasNewFiles()) {
      firstChange ||= Date.now();
      await repeating(save);
    }
    const data = new FormData(form, event.submitter);
    const { location: next } = await repeating(() => post(event.submitter?.getAttribute("formaction") ?? `${mailUrl}/send`, data));
    forgetUnsaved();
    if (frameElement) {
      tellPage("compose-done", { next, notice: event.submitter?.dataset.noticeText });
    } else {
      location.replace(next);
    }
  } catch (error) {
    isFinished = false;
    send.disabled = false;
    send.removeAttribute("aria-busy");
    // The form keeps its token, so the message cannot be sent twice.
    if (error.status === 422) {
      await checkRecipients(); // Show which address is wrong.
    }
    const rows = [...form.querySelectorAll(".field")];
    const wrong = rows.find((field) => field.querySelector(".field-problem")?.textContent.includes(error.message));
    if (wrong) {
      wrong.querySelector("input").focus();
    } else {
      show(error.status ? error.message : tr("The server cannot be reached. Try again: the message will not be sent twice."));
    }
    tellPage("compose-failed");
    if (firstChange) {
      schedule(retryMs);
    }
  }
});

// -- changes from before this script --------------------------------------------------------------

for (const file of restored?.cloud ?? []) {
  setValue(addItem(file), "cloud", file.path);
}
if (restored || [...fields, form.elements.text].some((field) => field.value !== field.defaultValue)) {
  changed();
}

tellPage("compose-ready", {
  focus: () => (recipients[0].value ? focusText() : form.elements.to.focus()),
  isSettled: () => !firstChange && !saving && !isFinished,
  save: autosave,
  send: () => form.requestSubmit(send),
});
