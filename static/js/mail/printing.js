// Prints the open conversation. The server renders it as one document, because browsers cut frames at the end of a page.

import { shortcutKey } from "../core/i18n.js";

export function printConversation() {
  const link = document.getElementById("print");
  if (!link) {
    return;
  }
  const frame = document.createElement("iframe");
  frame.id = "printed";
  frame.tabIndex = -1;
  frame.setAttribute("aria-hidden", "true");
  frame.src = link.href;
  frame.addEventListener("load", () => {
    if (frame.contentDocument) {
      frame.contentWindow.print();
    } else {
      location.assign(link.href); // Error pages cannot be shown in frames.
    }
  });
  document.getElementById("printed")?.remove();
  document.body.append(frame);
}

document.addEventListener("click", (event) => {
  if (event.target.closest("#print")) {
    event.preventDefault();
    printConversation();
  }
});

document.addEventListener("keydown", (event) => {
  if (shortcutKey(event) === "p" && (event.ctrlKey || event.metaKey) && !event.shiftKey && !document.querySelector("dialog[open]") && document.getElementById("print")) {
    event.preventDefault();
    printConversation();
  }
});
