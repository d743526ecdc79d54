// Fields for dates and times show their value in words of the user's region until they get the focus. They remain the browser's own,
// with its keys and its picker.

import { region, tr } from "./i18n.js";

const FIELDS = "input:is([type='date'], [type='time'], [type='datetime-local'])";
const VALUE = /** @type {PropertyDescriptor} */ (Object.getOwnPropertyDescriptor(HTMLInputElement.prototype, "value"));

/** @param {HTMLInputElement} field */
function textOf({ type, value }) {
  const time = new Date({ date: `${value}T00:00Z`, time: `2000-01-01T${value}Z` }[type] ?? `${value}Z`);
  if (Number.isNaN(time.getTime())) {
    return value || tr("Choose…");
  }
  return time.toLocaleString(region, { timeZone: "UTC", ...(type !== "time" && { dateStyle: "medium" }), ...(type !== "date" && { timeStyle: "short" }) });
}

/** @param {HTMLInputElement} field */
function follow(field) {
  const show = () => (field.dataset.shown = textOf(field));
  // No event tells that a script has set the value.
  Object.defineProperty(field, "value", {
    ...VALUE,
    set(value) {
      VALUE.set?.call(field, value);
      show();
    },
  });
  ["input", "change", "blur"].forEach((type) => field.addEventListener(type, show));
  field.form?.addEventListener("reset", () => setTimeout(show));
  show();
}

/** @param {Node} root */
function followAll(root) {
  for (const field of root instanceof Element ? root.querySelectorAll(FIELDS) : []) {
    if (!Object.hasOwn(field, "value")) {
      follow(/** @type {HTMLInputElement} */ (field));
    }
  }
}

followAll(document.body);
new MutationObserver((changes) => changes.forEach(({ addedNodes }) => addedNodes.forEach(followAll))).observe(document.body, { childList: true, subtree: true });
// After Back, the browser puts in what was typed.
addEventListener("pageshow", () => document.querySelectorAll(FIELDS).forEach((field) => field.dispatchEvent(new Event("blur"))));
