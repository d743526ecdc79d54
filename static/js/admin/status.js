// Updates the parts of a console's page that are marked `data-live`, and says so if that fails.

import { tr } from "../core/i18n.js";
import { updateLiveParts } from "../core/live-parts.js";

/** Call `step` again and again, with a pause before each call. @param {number} pauseMs @param {() => Promise<unknown>} step */
export async function repeat(pauseMs, step) {
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
    await step();
  }
}

/** Return whether the page has been updated. @param {(part: Element) => boolean} [isInUse] */
export async function updateStatus(isInUse) {
  try {
    await updateLiveParts(`${location.pathname}?live=1`, isInUse);
    return true;
  } catch (error) {
    if (/** @type {{status?: number}} */ (error).status === 403) {
      location.reload(); // The user is no longer an administrator.
    }
    const freshness = /** @type {HTMLElement} */ (document.getElementById("freshness"));
    freshness.textContent = `${/** @type {Error} */ (error).message} ${tr("Showing the last known status.")}`;
    freshness.className = "problem";
    return false;
  }
}
