// The card with somebody's profile, which a name or photo in a message opens.

import { request } from "../core/http.js";
import { showNotice } from "../core/notice.js";
import { showTimeOfDay } from "../core/times.js";
import { parse } from "./message-elements.js";

const MARGIN_PX = 8;
// Bots and deleted accounts have no profile.
const HEAD = '.message:not([data-shown-as], [data-former], [data-deleted], [data-author=""]) > .message-head';
const MENTION = '[data-mention]:not([data-mention="channel"], [data-mention="here"], [data-mention="all"], [data-mention="everyone"])';
const NAMES = `${HEAD} > .author, .message ${MENTION}`;

const card = document.getElementById("profile-card");
let opener = null;

function place() {
  const { top, bottom, left, right } = opener.getBoundingClientRect();
  const { offsetWidth: width, offsetHeight: height } = card;
  const within = (position, most) => `${Math.max(MARGIN_PX, Math.min(position, most - MARGIN_PX))}px`;
  card.style.left = within(document.dir === "rtl" ? right - width : left, innerWidth - width);
  card.style.top = within(bottom + height + 2 * MARGIN_PX < innerHeight ? bottom + MARGIN_PX : top - height - MARGIN_PX, innerHeight - height);
}

async function open(element) {
  const name = element.dataset.mention ?? element.closest(".message").dataset.author;
  const label = Object.assign(document.createElement("h2"), { textContent: element.textContent.replace(/^@/, "") });
  opener = element;
  card.replaceChildren(label);
  card.showPopover();
  card.focus({ preventScroll: true });
  place();
  try {
    const profile = parse(await (await request(`/people/${encodeURIComponent(name)}/card`)).text());
    if (label.isConnected) {
      profile.querySelectorAll("time").forEach(showTimeOfDay);
      label.replaceWith(profile);
      place();
    }
  } catch (error) {
    if (label.isConnected) {
      card.hidePopover();
      showNotice(error.message);
    }
  }
}

document.addEventListener("click", ({ target }) => {
  const name = target.closest(`${NAMES}, ${HEAD} > .avatar`);
  if (name && !name.closest("a")) {
    open(name.matches(".avatar") ? name.nextElementSibling : name);
  } else if (target.closest("#profile-card a")) {
    card.hidePopover();
  }
});

document.addEventListener("keydown", (event) => {
  if (["Enter", " "].includes(event.key) && event.target.matches(NAMES)) {
    event.preventDefault();
    open(event.target);
  }
});

card.addEventListener("beforetoggle", ({ newState }) => {
  if (newState === "closed" && card.contains(document.activeElement)) {
    (opener.tabIndex < 0 ? opener.closest(".message") : opener)?.focus({ preventScroll: true });
  }
});

// Tab reaches only the names of the chosen message. All of them would be too many stops.
document.addEventListener("focusin", ({ target }) => {
  const message = target.closest(".message");
  for (const name of card.contains(target) ? [] : document.querySelectorAll(".message [data-is-reachable]")) {
    if (!message?.contains(name)) {
      ["role", "tabindex", "data-is-reachable"].forEach((attribute) => name.removeAttribute(attribute));
    }
  }
  for (const name of message?.querySelectorAll(NAMES) ?? []) {
    if (!name.closest("a, .follows > .message-head")) {
      Object.assign(name, { role: "button", tabIndex: 0 }).toggleAttribute("data-is-reachable", true);
    }
  }
});
