// After Back, a browser loads a form anew, and puts in what was typed. With the new base, that would overwrite what was saved
// meanwhile. So a form that was sent shows the stored values, and any other one gets its earlier base.

import { Drafts } from "./drafts.js";

const MAX_KEPT = 20;
// The others are not restored, or by their own scripts.
const BASES = "form:not([autocomplete='off'], #form-editor, .conflict) input[name='base']";

/** The latest is first. @type {Drafts<{ key: string, base: string, isSent: boolean }[]>} */
const edits = new Drafts("edited-forms", { isPerTab: true });

const baseFields = () => /** @type {(HTMLInputElement & { form: HTMLFormElement })[]} */ ([...document.querySelectorAll(BASES)]);
/** @param {number} position of a form in the page */
const keyOf = (position) => `${/** @type {any} */ (globalThis).navigation?.currentEntry?.key ?? location.href} ${position}`;

/** @param {Event} event */
function remember({ type, target }) {
  const fields = baseFields();
  const position = fields.findIndex(({ form }) => form.contains(/** @type {Node} */ (target)));
  if (position >= 0) {
    const key = keyOf(position);
    const others = (edits.read() ?? []).filter((each) => each.key !== key);
    edits.save("", [{ key, base: fields[position].value, isSent: type === "submit" }, ...others].slice(0, MAX_KEPT));
  }
}

/** @param {any} field */
function isChanged(field) {
  if (field.localName === "option") {
    return field.defaultSelected ? !field.selected : field.selected && field.index > 0;
  }
  return ["checkbox", "radio"].includes(field.type) ? field.checked !== field.defaultChecked : field.value !== field.defaultValue;
}

function correctForms() {
  const kept = edits.read() ?? [];
  if (kept.length && document.querySelector("form.conflict")) {
    kept[0].isSent = false; // It has led to this question.
    edits.save("", kept);
  }
  if (/** @type {PerformanceNavigationTiming} */ (performance.getEntriesByType("navigation")[0])?.type !== "back_forward") {
    return;
  }
  for (const [position, field] of baseFields().entries()) {
    const edit = kept.find(({ key }) => key === keyOf(position));
    if (edit && edit.base !== field.value && [...field.form.querySelectorAll("input, textarea, option")].some(isChanged)) {
      if (edit.isSent) {
        field.form.reset();
      } else {
        field.value = edit.base;
      }
    }
  }
}

// Restoring a field also sends the event "input".
addEventListener("pageshow", () => {
  correctForms();
  document.addEventListener("input", remember);
  document.addEventListener("submit", remember);
}, { once: true });
