// The header of a reply or forward form: its one-line summary, and switching between reply, reply all and forward.

import { tr } from "../../core/i18n.js";
import { loadFragment } from "../../core/navigation.js";
import { fieldsOf, find, findAll } from "./elements.js";
import { setRecipients } from "./merging.js";

/** @import { ComposeForm } from "./compose.js" */

const RECIPIENTS = ["to", "cc", "bcc"];
export const HEADER_FIELDS = [...RECIPIENTS, "subject"];
export const KIND_FIELDS = ["kind", "in_reply_to", "references", "forwarded"];

const addressOf = (/** @type {string} */ entry) => (/<([^<>]+)>$/.exec(entry)?.[1] ?? entry).toLowerCase();

/**
 * Return the comma-separated recipients in an address field.
 * @param {HTMLInputElement} input
 */
function entriesOf(input) {
  const text = /** @type {Element & { value?: string }} */ (input.closest("people-field")).value ?? input.value;
  return (text.match(/(?:"(?:[^"\\]|\\.)*"|[^,])+/g) ?? []).map((entry) => entry.trim()).filter(Boolean);
}

/**
 * Update the one-line summary of the sender, recipients and subject.
 * @param {HTMLFormElement} form
 */
export function summarize(form) {
  const fields = fieldsOf(form);
  const [people, rest] = find("#summary").children;
  const listed = (/** @type {string[]} */ ...names) => names.flatMap((name) => entriesOf(fields[name])).map(addressOf).join(", ");
  const hidden = listed("bcc") && tr("Bcc: {recipients}", { recipients: listed("bcc") });
  const recipients = [listed("to", "cc"), hidden].filter(Boolean).join("; ");
  people.textContent = fields.sender ? tr("{sender} to {recipients}", { sender: fields.sender.value, recipients }) : recipients;
  people.setAttribute("title", people.textContent);
  rest.textContent = fields.subject.value;
}

/** @param {HTMLFormElement} form @param {boolean} isLocked */
export function setLocked(form, isLocked) {
  form.classList.toggle("locked", isLocked);
  HEADER_FIELDS.forEach((name) => (fieldsOf(form)[name].readOnly = isLocked));
  find("#edit-recipients").hidden = !isLocked;
}

/** @param {string} url @returns {Promise<HTMLFormElement>} */
const loadForm = async (url) => find("#compose", await loadFragment(url));

/**
 * Fetch two unedited compose forms: that for the current kind of reply (null if the original message is gone), and that at `url`.
 * @param {ComposeForm} compose @param {string} url
 */
export function loadKinds({ form, fields }, url) {
  const { answered } = form.dataset;
  const old = answered ? loadForm(`${answered}/${fields.kind.value}`).catch((error) => (error.status === 404 ? null : Promise.reject(error))) : null;
  return Promise.all([old, loadForm(url)]);
}

/** @param {HTMLFormElement} form @param {string} list @returns {import("./merging.js").StoredFile[]} */
const filesOf = (form, list) => findAll(`${list} li`, form).map((item) => ({
  key: find("input", item).getAttribute("value") ?? "",
  name: item.querySelector("bdi")?.textContent ?? "",
  size: Number(item.dataset.size),
  content_id: item.dataset.name ?? "",
  is_in_text: list === "#images",
}));

/**
 * Turn the form into another kind of reply or forward, by replacing the prefilled parts with those of `next`. The user's own text and
 * files stay.
 * @param {ComposeForm} compose @param {HTMLFormElement | null} old @param {HTMLFormElement} next @param {boolean} isToAll
 */
export function changeKind({ form, fields, text, attachments }, old, next, isToAll) {
  const wanted = fieldsOf(next);
  const hasSameQuotation = ["kind", "in_reply_to", "forwarded"].every((name) => fields[name].value === wanted[name].value);
  if (hasSameQuotation && wanted.kind.value === "forward") {
    return;
  }
  setLocked(form, next.matches(".locked"));
  // "Reply all" only adds people.
  const kept = RECIPIENTS.map((name) => (hasSameQuotation && isToAll ? entriesOf(fields[name]) : []));
  const known = kept.flat().map(addressOf);
  for (const [index, name] of RECIPIENTS.entries()) {
    const added = entriesOf(wanted[name]).filter((entry) => !known.includes(addressOf(entry)));
    setRecipients(fields[name], [...kept[index], ...added].join(", "));
  }
  if (hasSameQuotation) {
    return;
  }
  [...KIND_FIELDS, "folder", "uid", "subject"].forEach((name) => (fields[name].value = wanted[name].value));
  form.dataset.answered = next.dataset.answered;
  for (const selector of ["#heading", "#answer-menu"]) {
    find(selector)?.replaceChildren(...find(selector, next).childNodes);
  }
  const files = filesOf(next, "#attachments");
  const replaced = old ? filesOf(old, "#attachments") : [];
  attachments.exchangeStored([...replaced, ...files].map(({ key }) => key), files);
  text.exchangeImages([], filesOf(next, "#images"));
  text.exchangeQuotation(old, next);
}
