// The open message: next to the list on wide screens, and else in its place.
// After a message is put into the page, the document gets the event "mail-message".

import { request } from "../core/http.js";
import { leaveTo } from "../core/leaving.js";
import { createProblem, currentRow, holdList, listUrl, pathOf, setCurrent } from "./list.js";
import { mailUrl, messageAt } from "./place.js";
import { fitFrames } from "./message-frame.js";
import { parsePage } from "../core/navigation.js";
import { afterActions } from "../core/notice.js";

const MAX_MARKED = 50; // by one request
const LAST_OPENED = "last-opened-message";

const isWide = matchMedia("(min-width: 72rem)"); // as in css/mail.css
const pane = document.getElementById("reading");

let chosenPath = messageAt(location.pathname) ? location.pathname : "";

/** Return the path of the message that the user has opened, or "". It may still be loading. */
export const openPath = () => chosenPath;
export const isMessageShown = () => Boolean(document.getElementById("message"));
export const isPaneShown = () => isWide.matches && pane.parentElement.classList.contains("with-reading-pane");

/** Return whether the list has the row of the open message, and the same buttons. */
export function isListedInFolder() {
  const row = currentRow();
  return Boolean(row) && pathOf(row) === chosenPath && !listUrl().startsWith(`${mailUrl}/search`);
}

/** Mark the messages that an element names as read. This is a separate request, because GET must not change data. */
export function markRead(element) {
  const { unread, folder } = element?.dataset ?? {};
  if (!unread) {
    return;
  }
  delete element.dataset.unread;
  if (element.id === "message") {
    currentRow()?.classList.remove("unread");
  }
  async function send() {
    for (const uids = unread.split(" "); uids.length;) {
      const body = new URLSearchParams([...uids.splice(0, MAX_MARKED).map((uid) => ["uid", uid]), ["as", "read"]]);
      await request(`${mailUrl}/${folder}/mark`, { method: "POST", body, isRepeatable: true, keepalive: true });
    }
  }
  // If it fails, the message stays unread until it is opened again.
  holdList(afterActions(send).catch(() => {}));
}

/** Put a conversation, or nothing, into the pane. A control that had the focus passes it to its counterpart. */
function replaceConversation(conversation) {
  const old = pane.querySelector(".conversation");
  const focused = old?.contains(document.activeElement) && document.activeElement;
  old?.remove();
  if (!conversation) {
    return;
  }
  pane.prepend(conversation);
  conversation.querySelector(".back").href = listUrl();
  if (focused) {
    const isSame = (each) => each.name && each.name === focused.name && each.value === focused.value;
    ([...conversation.querySelectorAll("button, select")].find(isSame) ?? pane).focus({ preventScroll: true });
  }
}

/** Take the present message away, and show what the list knows about the one at `path`. "" closes the message. */
export function chooseMessage(path) {
  if (path === chosenPath) {
    return;
  }
  // The buttons stay under the pointer. They act on the chosen message, see choice.js.
  const tools = messageAt(path)?.[0] === messageAt(chosenPath)?.[0] && document.getElementById("changes")?.cloneNode(true);
  const loading = path && document.getElementById("loading-message").content.firstElementChild.cloneNode(true);
  chosenPath = path;
  localStorage.removeItem(LAST_OPENED);
  if (tools) {
    loading.querySelector(".tools").replaceWith(tools);
  }
  replaceConversation(loading);
  setCurrent(path);
  const row = path && currentRow();
  if (row) {
    loading.querySelector(".title").textContent = row.querySelector(".subject").lastChild.textContent;
    loading.querySelector(".star")?.setAttribute("aria-pressed", row.querySelector(".star").getAttribute("aria-pressed"));
  }
}

/** Show the chosen message from its page. */
export function showMessage(page) {
  replaceConversation(document.adoptNode(page.querySelector(".conversation")));
  setCurrent(chosenPath);
  document.title = page.title;
  fitFrames(pane);
  localStorage.setItem(LAST_OPENED, chosenPath);
  markRead(document.getElementById("message"));
  document.dispatchEvent(new Event("mail-message"));
}

/** Show why the chosen message cannot be loaded. */
export function showFailure(error) {
  const conversation = pane.querySelector(".conversation");
  conversation.removeAttribute("aria-busy");
  conversation.querySelector(":scope > .problem")?.remove();
  conversation.querySelector(".tools").after(createProblem(error.message));
}

/** Post a form of the message, for example to show its images, and show the result. */
async function submit(form, submitter) {
  const path = chosenPath;
  const url = submitter?.getAttribute("formaction") ?? form.getAttribute("action");
  const body = new URLSearchParams(new FormData(form, submitter));
  const response = await request(url, { method: "POST", headers: { accept: "text/html" }, body });
  const page = parsePage(await response.text());
  if (path !== chosenPath) {
    return;
  }
  if (page.getElementById("message")) {
    showMessage(page);
  } else {
    leaveTo(response.url); // The result is another page, such as a new contact.
  }
}

// On the window, so that the listeners for single forms come first.
addEventListener("submit", (event) => {
  const form = event.target;
  if (!event.defaultPrevented && pane.contains(form) && form.method === "post") {
    event.preventDefault();
    submit(form, event.submitter).catch((error) => form.prepend(createProblem(error.message)));
  }
});

pane.addEventListener("toggle", ({ target }) => {
  if (target.matches(".thread details")) {
    markRead(target);
  }
}, { capture: true }); // This event does not bubble.

// Mail opens where the user has left it. What has become unread there meanwhile stays so until the user turns to it.
pane.addEventListener("pointerdown", () => markRead(document.getElementById("message")));
if (chosenPath && localStorage.getItem(LAST_OPENED) !== chosenPath) {
  localStorage.setItem(LAST_OPENED, chosenPath);
  markRead(document.getElementById("message"));
} else if (!chosenPath) {
  localStorage.removeItem(LAST_OPENED);
}
