// Notice with the result of an action, and a button that undoes it.

const place = document.querySelector("[data-notice]");
let undo = null;

function createButton(label, action) {
  const made = document.createElement("button");
  made.type = "button";
  made.textContent = label;
  made.addEventListener("click", action);
  return made;
}

export function hideNotice() {
  undo = null;
  place.replaceChildren();
}

/** Show `text`. With an `action`, "Undo" and Ctrl+Z call it. */
export function showNotice(text, action) {
  undo = action && (() => {
    hideNotice();
    action();
  });
  const message = document.createElement("span");
  message.textContent = text;
  const close = createButton("×", hideNotice);
  close.setAttribute("aria-label", "Close");
  place.replaceChildren(message, ...(undo ? [createButton("Undo", undo)] : []), close);
}

addEventListener("keydown", (event) => {
  const isTyping = event.target.closest?.("input:not([type='checkbox']), textarea, dialog[open]");
  if (undo && event.key === "z" && (event.ctrlKey || event.metaKey) && !event.shiftKey && !isTyping) {
    event.preventDefault();
    undo();
  }
});
