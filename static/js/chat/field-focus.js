// The field for messages gets the focus when a channel opens, and whenever the user types or pastes outside a field.

import { shortcutKey } from "../core/i18n.js";

// A space scrolls, and the others open the search and the list of keys.
const OTHER_KEYS = [" ", "/", "?"];

/** Return the field of the side panel if `element` is there, or if the panel covers the channel. */
function fieldFor(element) {
  const hasPanel = Boolean(document.querySelector(".side-panel"));
  const fields = [...document.querySelectorAll(".message-writing textarea")]
    .filter((field) => !hasPanel || getComputedStyle(field).visibility === "visible");
  return element.closest(".side-panel") ? fields.at(-1) : fields[0];
}

function isWriting(event) {
  const { key = "", ctrlKey, metaKey, altKey } = event;
  if ((ctrlKey || metaKey) && !event.getModifierState("AltGraph")) {
    return shortcutKey(event) === "v" && !altKey;
  }
  const isUndo = shortcutKey(event) === "z" && document.querySelectorAll("[data-notice] button").length > 1;
  return key === "Dead" || key === "Process" || ([...key].length === 1 && !OTHER_KEYS.includes(key) && !isUndo);
}

/** Give the focus to the field of the open thread, or else of the channel. Return whether it has got it. */
export function focusField() {
  // On a touch screen, the keyboard would cover the messages.
  const field = matchMedia("(pointer: fine)").matches && fieldFor(document.querySelector(".side-panel") ?? document.body);
  if (field) {
    field.focus({ preventScroll: true });
  }
  return field === document.activeElement;
}

document.addEventListener("keydown", (event) => {
  const isElsewhere = event.target.closest("input, textarea, select, video, audio") || document.querySelector("dialog[open], :popover-open");
  if (!event.defaultPrevented && !isElsewhere && isWriting(event)) {
    fieldFor(event.target)?.focus({ preventScroll: true }); // The key then goes there.
  }
});
