// The field for messages gets the focus when a channel opens, and whenever the user types or pastes outside a field.

// A space scrolls, and the others open the search and the list of keys.
const OTHER_KEYS = [" ", "/", "?"];

/** Return the field of the side panel if `element` is there, or if the panel covers the channel. */
function fieldFor(timeline, element) {
  const fields = [...timeline.querySelectorAll(".message-writing textarea")]
    .filter((field) => getComputedStyle(field).visibility === "visible");
  return element.closest(".side-panel") ? fields.at(-1) : fields[0];
}

function isWriting(event) {
  const { key = "", ctrlKey, metaKey, altKey } = event;
  if ((ctrlKey || metaKey) && !event.getModifierState("AltGraph")) {
    return key === "v" && !altKey;
  }
  return key === "Dead" || ([...key].length === 1 && !OTHER_KEYS.includes(key));
}

export function keepFieldReady(timeline) {
  // On a touch screen, the keyboard would cover the messages.
  if (document.activeElement === document.body && matchMedia("(pointer: fine)").matches) {
    fieldFor(timeline, timeline.querySelector(".side-panel") ?? timeline)?.focus({ preventScroll: true });
  }
  document.addEventListener("keydown", (event) => {
    const isElsewhere = event.target.closest("input, textarea, select, video, audio") || document.querySelector("dialog[open], :popover-open");
    if (!event.defaultPrevented && !isElsewhere && isWriting(event)) {
      fieldFor(timeline, event.target)?.focus({ preventScroll: true }); // The key then goes there.
    }
  });
}
