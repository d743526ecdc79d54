// Updates the parts of the page that are marked `data-live` every two seconds while the page is visible.

import { request } from "../core/http.js";
import { tr } from "../core/i18n.js";

const INTERVAL_MS = 2000;
const TIMEOUT_MS = 10000;
const CONTROLS = "a[href], button";

async function update() {
  try {
    const response = await request(`${location.pathname}?live=1`, { signal: AbortSignal.timeout(TIMEOUT_MS), redirect: "error" });
    const fresh = new DOMParser().parseFromString(await response.text(), "text/html");
    for (const old of document.querySelectorAll("[data-live]")) {
      replace(old, fresh.getElementById(old.id));
    }
  } catch (error) {
    const freshness = document.getElementById("freshness");
    freshness.textContent = `${error.message} ${tr("Showing the last known states.")}`;
    freshness.className = "problem";
    const summary = document.querySelector("#summary .state");
    if (summary) {
      summary.textContent = tr("The cloud does not answer this page.");
      summary.className = "state bad";
    }
  }
}

function replace(old, fresh) {
  if (old.outerHTML !== fresh.outerHTML) {
    const focused = old.contains(document.activeElement) ? document.activeElement.ariaLabel : null;
    old.replaceWith(fresh);
    if (focused) {
      [...fresh.querySelectorAll(CONTROLS)].find((control) => control.ariaLabel === focused)?.focus();
    }
  }
}

for (;;) {
  await new Promise((resolve) => setTimeout(resolve, INTERVAL_MS));
  if (document.visibilityState === "visible") {
    await update();
  }
}
