// The pages with messages: keeps the list up to date, marks opened messages as read, and changes stars.

import { subscribe } from "./events.js";
import { request } from "./http.js";
import { refresh } from "./mail-list.js";
import "./mail-changes.js";
import "./mail-drag.js";
import { mailUrl } from "./mail-place.js";
import "./mail-shortcuts.js";
import { markRead } from "./reading-pane.js";

// The tabs of a browser share a limited number of topics.
const MAX_FOLLOWED_GROUPS = 8;
const CONTINUE_MS = 2000;

const message = document.getElementById("message");

markRead(message);

document.addEventListener("toggle", ({ target }) => {
  if (target.matches(".thread details")) {
    markRead(target);
  }
}, { capture: true }); // This event does not bubble.

// Menus close like those of the system.
document.addEventListener("click", ({ target }) => {
  for (const menu of document.querySelectorAll(".dropdown[open]")) {
    menu.open = menu.contains(target) && !target.closest("a");
  }
});

/** Add or remove a star without loading the page again. */
async function toggleStar(button) {
  const isStarred = button.getAttribute("aria-pressed") === "true";
  const isInList = button.form.id === "list";
  const body = new URLSearchParams(
    isInList ? { [button.name]: button.value } : { uid: button.form.elements.uid.value, as: button.value },
  );
  if (isInList && button.form.elements.conversations) {
    body.set("conversations", button.form.elements.conversations.value);
  }
  await request(isInList ? button.formAction : button.form.action, { method: "POST", body, isRepeatable: true });
  button.setAttribute("aria-pressed", String(!isStarred));
  if (isInList) {
    button.name = isStarred ? "star" : "unstar";
  } else {
    button.value = isStarred ? "starred" : "unstarred";
  }
}

document.addEventListener("click", (event) => {
  const button = event.target.closest("button.star");
  if (button) {
    event.preventDefault();
    toggleStar(button).catch(() => location.reload());
  }
});

if (document.getElementById("mail-list") && !document.getElementById("list")) {
  refresh(); // The page of a message has no list yet.
}
subscribe("mail", { onEvent: refresh });

// No event tells that the index of the search, or of the conversations, has become complete.
async function complete() {
  if (!document.hidden && document.querySelector("#list [data-incomplete]")) {
    await refresh();
  }
  setTimeout(complete, CONTINUE_MS);
}
setTimeout(complete, CONTINUE_MS);

const followed = new Set();

/** Follow the open mailbox of a group, and the first of the others. The user can join and leave groups at any time. */
function followGroups() {
  const open = mailUrl.split("@").slice(1);
  const listed = document.querySelector(".mail-folders").dataset.groups.split(" ").filter(Boolean);
  for (const group of [...open, ...listed.slice(0, MAX_FOLLOWED_GROUPS)]) {
    if (!followed.has(group)) {
      followed.add(group);
      const onDenied = () => (open.includes(group) ? location.replace("/mail") : followed.delete(group));
      subscribe(`mailbox:${group}`, { onEvent: refresh, onDenied });
    }
  }
}

followGroups();
document.addEventListener("mail-list", followGroups);
