// Shows messages next to the list on wide screens. The address bar has the address of the message, so that reloading and
// the browser's back button work. Elsewhere, a message has a page of its own.

import { request } from "./http.js";
import { currentRow, linkOf, listUrl, loadPage, parsePage, rows, setCurrent, showTitle } from "./mail-list.js";
import { mailUrl, messageAt } from "./mail-place.js";
import { fitFrames } from "./message-frame.js";

const MAX_MARKED = 50; // by one request

const isWide = matchMedia("(min-width: 72rem)"); // as in css/mail.css
const pane = document.getElementById("reading");
const list = document.getElementById("mail-list");

let running = new AbortController();
let shownUrl = "";

export const isPaneShown = () => Boolean(pane && list && isWide.matches);

const isMessage = ({ origin, pathname }) => origin === location.origin && (messageAt(pathname)?.[0] ?? "drafts") !== "drafts";

/** Mark the messages that an element names as read. This is a separate request, because GET must not change data. */
export async function markRead(element) {
  const { unread, folder } = element?.dataset ?? {};
  if (!unread) {
    return;
  }
  delete element.dataset.unread;
  try {
    for (const uids = unread.split(" "); uids.length;) {
      const fields = uids.splice(0, MAX_MARKED).map((uid) => ["uid", uid]);
      await request(`${mailUrl}/${folder}/mark`, { method: "POST", body: new URLSearchParams([...fields, ["as", "read"]]) });
    }
  } catch {
    // It stays unread until it is opened again.
  }
}

function show(page) {
  shownUrl = location.href;
  pane.replaceChildren(...page.getElementById("reading").childNodes);
  pane.scrollTop = 0;
  setCurrent(location.pathname);
  document.title = page.title;
  fitFrames(pane);
  markRead(document.getElementById("message"));
}

/** Return an error message for the pane. */
function createProblem(text) {
  const problem = document.createElement("p");
  problem.className = "problem";
  problem.setAttribute("role", "alert");
  problem.textContent = text;
  return problem;
}

/** Show a message next to the list. `isNew`: add it to the browser's history. */
async function openMessage(url, isNew = true) {
  running.abort();
  running = new AbortController();
  setCurrent(new URL(url, location.href).pathname);
  currentRow()?.scrollIntoView({ block: "nearest" });
  try {
    const page = await loadPage(url, { signal: running.signal });
    if (!page.getElementById("message")) {
      leaveMessage(); // It was moved or deleted, and the server responded with the list.
      return;
    }
    if (isNew) {
      history.pushState({ list: listUrl() }, "", url);
    }
    show(page);
  } catch (error) {
    if (error.name !== "AbortError") {
      pane.replaceChildren(createProblem(error.message));
    }
  }
}

function showOnlyList() {
  running.abort();
  shownUrl = location.href;
  pane.replaceChildren();
  setCurrent("");
  showTitle();
}

/** Show only the list. The back button returns to the message. */
export function closeMessage() {
  history.pushState({ list: listUrl() }, "", listUrl());
  showOnlyList();
}

/** Show only the list, because the message is no longer in its folder. The back button does not return to it. */
export function leaveMessage() {
  history.replaceState({ list: listUrl() }, "", listUrl());
  showOnlyList();
}

/** Open the message `step` rows below the current one. Return whether there is one. */
export function openNext(step) {
  const all = rows();
  const index = all.indexOf(currentRow());
  const next = index < 0 ? all[0] : all[index + step];
  if (next) {
    linkOf(next).focus({ preventScroll: true });
    openMessage(linkOf(next).href);
  }
  return Boolean(next);
}

/** Post a form of the message, for example to show its images, and show the result. */
async function submit(form, submitter) {
  const body = new URLSearchParams(new FormData(form, submitter));
  const response = await request(form.action, { method: "POST", headers: { accept: "text/html" }, body });
  const page = parsePage(await response.text());
  if (!page.getElementById("reading")) {
    location.assign(response.url); // The result is no page of the mail, such as a new contact.
    return;
  }
  history.replaceState(history.state, "", response.url);
  show(page);
}

if (pane && list) {
  shownUrl = location.href;

  document.addEventListener("click", (event) => {
    const link = event.target.closest("#mail-list .message-row a, #reading a:not([download], [target])");
    const isPlain = event.button === 0 && !event.ctrlKey && !event.metaKey && !event.shiftKey && !event.altKey;
    if (link && isPlain && isPaneShown() && isMessage(link)) {
      event.preventDefault();
      openMessage(link.href);
    }
  });

  pane.addEventListener("submit", (event) => {
    if (isPaneShown() && !["changes", "single"].includes(event.target.id)) {
      event.preventDefault();
      submit(event.target, event.submitter).catch((error) => event.target.prepend(createProblem(error.message)));
    }
  });

  addEventListener("popstate", () => {
    if (location.href.split("#")[0] === shownUrl.split("#")[0]) {
      return; // Only the fragment has changed.
    }
    if (!isPaneShown()) {
      location.reload();
    } else if (isMessage(location)) {
      openMessage(location.href, false);
    } else {
      showOnlyList();
    }
  });
}
