// Keeps the unsaved changes of a message in the tab while the page is reloaded, and puts them back into the form.
// Other ways back to the page show the saved draft, which may have been changed elsewhere meanwhile.

import { userName } from "../core/http.js";

const KEY = `unsaved-message:${userName}`;
const FIELDS = ["token", "sender", "to", "cc", "bcc", "subject"];

const form = document.getElementById("compose");
const attachments = () => [...document.querySelectorAll("#attachments input")];

export function keepUnsaved() {
  const data = new FormData(form);
  const cloud = attachments()
    .filter((box) => box.name === "cloud")
    .map((box) => ({ path: box.value, name: box.nextElementSibling.textContent, size: Number(box.parentElement.dataset.size) }));
  const uploading = attachments()
    .filter((box) => box.disabled)
    .map((box) => box.nextElementSibling.textContent);
  const message = { ...Object.fromEntries(data), csrf: "", keep: data.getAll("keep"), cloud, uploading, url: location.href };
  try {
    sessionStorage.setItem(KEY, JSON.stringify(message));
  } catch {
    // The storage is full or switched off. The draft is still saved on the server.
  }
}

export function forgetUnsaved() {
  try {
    sessionStorage.removeItem(KEY);
  } catch {
    // The storage is switched off.
  }
}

function readUnsaved() {
  const isReload = top.performance.getEntriesByType("navigation")[0]?.type === "reload";
  try {
    const message = JSON.parse(sessionStorage.getItem(KEY));
    return isReload && message?.url === location.href ? message : null;
  } catch {
    return null;
  }
}

function restore(message) {
  for (const name of FIELDS.filter((each) => form.elements[each] && each in message)) {
    form.elements[name].value = message[name];
  }
  if (message.cc || message.bcc) {
    document.getElementById("copies").className = "shown";
    document.getElementById("add-copies").hidden = true;
  }
  const isPlain = !("html" in message);
  document.getElementById(isPlain ? "text" : "html").value = isPlain ? message.text : message.html;
  document.getElementById("convert").setAttribute("aria-pressed", String(isPlain));
  form.classList.toggle("plain", isPlain);
  // Files of the cloud are added again, also if the draft has them by now.
  const isRemoved = (box) => !message.keep.includes(box.value) && !message.uploading.includes(box.nextElementSibling.textContent);
  for (const box of attachments().filter(isRemoved)) {
    box.parentElement.remove();
  }
}

/** The message that was restored, or null. Its `cloud` are the attached files of the cloud: { path, name, size }. */
export const restored = readUnsaved();
if (restored) {
  restore(restored);
} else {
  forgetUnsaved();
}
