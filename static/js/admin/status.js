// Updates the parts of a console's page that are marked `data-live`, and says so if that fails.

import { tr } from "../core/i18n.js";
import { updateLiveParts } from "../core/live-parts.js";

const TIMEOUT_MS = 2000;

/** Call `step` again and again, with a pause before each call. @param {number} pauseMs @param {() => Promise<unknown>} step */
export async function repeat(pauseMs, step) {
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
    await step();
  }
}

/** Open the page again if its address now redirects, as after a change of the load balancer's mode. A script cannot follow that. */
async function followRedirect() {
  const url = location.pathname + location.search;
  const response = await fetch(url, { method: "HEAD", redirect: "manual", signal: AbortSignal.timeout(TIMEOUT_MS) }).catch(() => null);
  if (response?.type === "opaqueredirect") {
    location.replace(url);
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
    await followRedirect();
    return false;
  }
}
