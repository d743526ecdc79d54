// The page of the services: keeps the diagram current, and asks about actions in a dialog.

import { focusFirstField } from "../core/dialogs.js";
import { fetchWatched } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { isPlainClick, loadFragment, parsePage } from "../core/navigation.js";
import { hideNotice, showNotice } from "../core/notice.js";
import { repeat, updateStatus } from "./status.js";
import { followTrace } from "./trace.js";

const INTERVAL_MS = 1000;
// A page that comes directly from a frontend then returns to the load balancer.
const MAX_FAILURES = 3;

const dialog = /** @type {HTMLDialogElement} */ (document.getElementById("server-action"));
let failures = 0;
/** The id of the box whose menu was opened last. An update may have replaced the element. */
let boxId = "";

async function update() {
  const isUpdated = await updateStatus((part) => part.querySelector(":popover-open") !== null);
  failures = isUpdated ? 0 : failures + 1;
  if (!isUpdated) {
    document.getElementById("diagram")?.classList.add("stale");
  }
  if (failures >= MAX_FAILURES) {
    failures = 0;
    leaveFrontend();
  }
}

/** Continue at the load balancer, unless the page's requests already pass through it. */
function leaveFrontend() {
  const url = document.getElementById("diagram")?.dataset.fallback;
  if (url && navigator.onLine) {
    location.assign(url);
  }
}

function returnFocus() {
  if (!dialog.open && document.activeElement?.matches("body, .menu *, dialog *")) {
    document.getElementById(boxId)?.focus({ preventScroll: true });
  }
}

/** Show the question of a confirmation page. @param {Document} page */
function ask(page) {
  dialog.replaceChildren(...page.querySelectorAll(".confirm > *"));
  dialog.showModal();
  /** @type {HTMLElement} */ (dialog.querySelector("[type='submit']")).focus();
  focusFirstField(dialog);
}

/** Send the confirmed action. The dialog closes first, so that its effects can be watched. @param {HTMLFormElement} form */
async function act(form) {
  const body = new URLSearchParams([...new FormData(form)].map(([name, value]) => [name, String(value)]));
  dialog.close();
  showNotice(tr("{action}…", { action: form.querySelector("[type='submit']")?.textContent }));
  const response = await fetchWatched(form.action, { method: "POST", body, headers: { accept: "text/html", "x-fragment": "main" }, signal: undefined, isRepeatable: false });
  const page = parsePage(await response.text());
  if (response.status === 422) {
    hideNotice();
    ask(page);
    return;
  }
  // The confirmation, or the text of an error page.
  showNotice((page.querySelector(".done") ?? page.querySelector("main p"))?.textContent ?? response.statusText);
  if (response.headers.has("refresh")) {
    setTimeout(leaveFrontend, INTERVAL_MS); // The action ends this page's frontend.
  } else {
    await update();
  }
}

/** @param {Error} error */
const showError = (error) => showNotice(error.message);

addEventListener("click", (event) => {
  const link = event.target instanceof Element && event.target.closest("a[data-action], dialog a[data-cancel]");
  if (!(link instanceof HTMLAnchorElement) || !isPlainClick(event)) {
    return;
  }
  event.preventDefault();
  if (dialog.open) {
    dialog.close();
  } else {
    loadFragment(link.href).then(ask).catch(showError);
  }
}, true);

dialog.addEventListener("submit", (event) => {
  event.preventDefault();
  act(/** @type {HTMLFormElement} */ (event.target)).catch(showError);
});
dialog.addEventListener("close", returnFocus);

addEventListener("toggle", ({ target }) => {
  if (target instanceof HTMLElement && target.dataset.of) {
    boxId = target.dataset.of;
    if (!target.matches(":popover-open")) {
      returnFocus();
    }
  }
}, true);

repeat(INTERVAL_MS, async () => document.visibilityState === "visible" && update());
if (document.getElementById("trace")) {
  followTrace();
}
