// The pages with messages: loads their scripts, and keeps the list up to date.

import { subscribe } from "../core/events.js";
import { refresh } from "./list.js";
import "./changes.js";
import "./drag.js";
import { mailUrl } from "./place.js";
import "./printing.js";
import "./shortcuts.js";

// The tabs of a browser share a limited number of topics.
const MAX_FOLLOWED_GROUPS = 8;
const CONTINUE_MS = 2000;

// Menus close like those of the system.
document.addEventListener("click", ({ target }) => {
  for (const menu of document.querySelectorAll(".dropdown[open]")) {
    menu.open = menu.contains(target) && !target.closest(".menu :is(a, button)");
  }
});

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
