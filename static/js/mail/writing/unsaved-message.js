// Keeps the unsaved changes of a message in the tab while the page is reloaded, and puts them back into the form.
// Other ways back to the page show the saved draft, which may have been changed elsewhere meanwhile.
//
// The end of the session clears the tab's storage. The changes then wait as a draft in the outbox, which only their author sees, and
// return to the next form that has their token.

import { allActions, enqueue, removeAction } from "../../offline/actions.js";
import { begunMessages, unsavedMessages as messages } from "../../offline/mail.js";
import { KIND_FIELDS } from "./answer.js";
import { fieldsOf, find, findAll } from "./elements.js";
import { setRecipients } from "./merging.js";

/** @import { Attached } from "./attachments.js" */

// For this long, the unsaved changes of a form in an iframe are also restored on the next page.
const FOLLOWING_MS = 30_000;
// The maximum number of consecutive reloads that are remembered.
const MAX_CONTINUED = 10;

// The form changes its address, and a reload at that moment can still load the earlier one.
const firstUrl = location.href;

/** @param {HTMLFormElement} form @param {Attached[]} unsaved @param {number} changedMs */
export function keepUnsaved(form, unsaved, changedMs) {
  const data = new FormData(form);
  const cloud = unsaved.filter(({ path }) => path);
  const uploading = unsaved.filter(({ path }) => !path).map(({ name }) => name);
  // The next page has seen what this one has saved up to now, although its base may be older.
  const continues = `${data.get("continues")} ${data.get("window")}:${changedMs}`.split(" ").slice(-MAX_CONTINUED).join(" ");
  const fields = { ...Object.fromEntries(data), continues, csrf: "", keep: data.getAll("keep") };
  messages.save(`:${fieldsOf(form).token.value}`, { ...fields, cloud, uploading, url: location.href, firstUrl, until: Date.now() + FOLLOWING_MS });
}

/**
 * Keep a message for the user's next login, and return whether the browser has stored it.
 * @param {import("../../offline/actions.js").ActionRequest & { problem: string }} message
 */
export function keepForNextLogin(message) {
  try {
    enqueue({ ...message, id: message.fields.token, isDraft: true });
    return true;
  } catch {
    return false;
  }
}

/** @param {string | null} token */
const keptForLogin = (token) => allActions().find(({ id, isDraft }) => isDraft && id === token);

/** Return what `keepForNextLogin` has of a form, as `keepUnsaved` would have stored it. @param {HTMLFormElement} form */
function fromEarlierLogin(form) {
  // A message that was never saved has its token only in the URL.
  const action = keptForLogin(fieldsOf(form).token.value) ?? keptForLogin(new URLSearchParams(location.search).get("saved"));
  return action && { ...action.fields, keep: [action.fields.keep ?? []].flat(), cloud: [], uploading: [] };
}

/** @param {HTMLFormElement} form */
export function forgetUnsaved(form) {
  const token = fieldsOf(form).token.value;
  if (keptForLogin(token)) {
    removeAction(token);
  }
  messages.remove(`:${token}`);
  begunMessages.remove(token);
}

/**
 * Restore unsaved changes into the form after a reload or a login. Return the attachments from Files that have to be added again, or
 * null if nothing was restored.
 * @param {HTMLFormElement} form @returns {Attached[] | null}
 */
export function restoreUnsaved(form) {
  const isReload = /** @type {PerformanceNavigationTiming} */ (parent.performance.getEntriesByType("navigation")[0])?.type === "reload";
  let message;
  for (const name of messages.names()) {
    const kept = messages.read(name);
    const wasHere = !frameElement && (kept?.firstUrl === location.href || kept?.token === fieldsOf(form).token.value);
    const [isHere, isValid] = [wasHere || kept?.url === location.href, isReload || (frameElement && Date.now() < kept?.until)];
    message = isHere && isValid ? kept : message;
    if (isHere || !isValid) {
      messages.remove(name);
    }
  }
  message ??= fromEarlierLogin(form);
  if (!message) {
    return null;
  }
  for (const name of ["token", "base", "continues", ...KIND_FIELDS, "subject", "text", "html"].filter((each) => each in message)) {
    fieldsOf(form)[name].value = message[name];
  }
  for (const name of ["to", "cc", "bcc"]) {
    setRecipients(fieldsOf(form)[name], message[name]);
  }
  findAll("#sender option").forEach((option) => option.toggleAttribute("selected", option.textContent === message.sender));
  find("#convert").setAttribute("aria-pressed", String(form.classList.toggle("plain", !("html" in message))));
  for (const item of findAll("#attachments li")) {
    if (!message.keep.includes(item.querySelector("input")?.value) && !message.uploading.includes(find("bdi", item).textContent)) {
      item.remove();
    }
  }
  return message.cloud;
}
