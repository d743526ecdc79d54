// Keeps the list of notifications up to date, on its own page and on the home page.

import { request } from "../core/http.js";
import { replacePart } from "../core/live-parts.js";
import { loadPage } from "../core/navigation.js";
import { showNotice } from "../core/notice.js";
import { markRead } from "./requests.js";

const RIGHT_BUTTON = 2;

const list = () => document.getElementById("notifications");
const controls = () => [...list().querySelectorAll("a, button")];
let loading = Promise.resolve();

async function reload(keys) {
  const { without, keys: listed } = list().dataset;
  if (keys.filter((key) => key.split("/")[0] !== without).sort().join(" ") === listed) {
    return;
  }
  const page = await loadPage(list().dataset.url);
  const position = controls().indexOf(document.activeElement);
  replacePart(list(), page);
  if (position >= 0 && !list().contains(document.activeElement)) {
    (controls()[position] ?? controls().at(-1))?.focus();
  }
}

document.addEventListener("news", ({ detail }) => {
  // One after the other, so that an older list cannot replace a newer one.
  loading = loading.then(() => reload(detail)).catch(() => {});
});

function clearOpened({ target, button }) {
  const link = target.closest("#notifications a[data-key]");
  if (link && button !== RIGHT_BUTTON) {
    markRead(link.dataset.key).catch(() => {});
  }
}

/** Respond to an invitation. That clears its notification, and changes how the home page shows the event. */
async function respond(button) {
  const body = new URLSearchParams({ answer: button.value });
  const response = await request(button.formAction, { method: "POST", body });
  showNotice((await response.json()).message);
  const events = document.getElementById("today-events");
  if (events) {
    replacePart(events, await loadPage("/"));
  }
}

document.addEventListener("click", clearOpened);
document.addEventListener("auxclick", clearOpened);
document.addEventListener("submit", (event) => {
  if (event.target === list() && event.submitter.name === "answer") {
    event.preventDefault();
    respond(event.submitter).catch((error) => showNotice(error.message));
  } else if (event.target === list() && !event.submitter.hasAttribute("formaction")) {
    event.preventDefault();
    // The banner tells of a lost connection, and the notification stays in the list.
    markRead(event.submitter.value).catch(() => {});
  }
});
