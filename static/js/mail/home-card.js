// Keeps the home page's card of unread mail in step with the count beside "Mail", which is updated live.

import { replacePart } from "../core/live-parts.js";
import { loadPage } from "../core/navigation.js";

const card = () => /** @type {HTMLElement} */ (document.getElementById("unread-mail"));
let loading = Promise.resolve();
/** The count and the notifications about mail at the previous event. @type {string | undefined} */
let previous;

document.addEventListener("news", (event) => {
  const count = document.querySelector("[data-count=mail]")?.textContent ?? "";
  const keys = /** @type {CustomEvent<string[]>} */ (event).detail.filter((key) => key.startsWith("mail/"));
  const state = [count, ...keys].join(" ");
  // The first event repeats what the page was loaded with, unless mail has arrived or been read since.
  const isFirstAndSame = previous === undefined && (count.endsWith("+") || count === card().dataset.unread);
  const isOutdated = !isFirstAndSame && state !== previous;
  previous = state;
  if (isOutdated) {
    // One after the other, so that an older card cannot replace a newer one.
    loading = loading.then(async () => replacePart(card(), await loadPage("/"))).catch(() => {});
  }
});
