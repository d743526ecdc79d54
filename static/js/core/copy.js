// Buttons that copy a text (`data-copy`). They are hidden if the browser does not allow it.

import { tr } from "./i18n.js";

const FEEDBACK_MS = 2000;

/** Make the buttons in `root` work. The script does this for those that are in the page when it is loaded. */
export function activateCopyButtons(root) {
  for (const button of root.querySelectorAll("[data-copy]")) {
    const label = button.textContent;
    button.hidden = !navigator.clipboard;
    button.addEventListener("click", async () => {
      await navigator.clipboard.writeText(button.dataset.copy);
      button.textContent = tr("Copied");
      setTimeout(() => (button.textContent = label), FEEDBACK_MS);
    });
  }
}

activateCopyButtons(document);
