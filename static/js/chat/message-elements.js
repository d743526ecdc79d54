// The elements of messages. The server renders them once for all readers, so what depends on the reader is added here.

import { userName } from "../core/http.js";
import { trc } from "../core/i18n.js";
import { dayText, localizeTimes } from "../core/times.js";

// As in chat/message.html
const GROUP_MS = 5 * 60 * 1000;
// In every time zone, a day begins at a full quarter of an hour.
const QUARTER_MS = 15 * 60 * 1000;
const PARTS = [".message-head", ".message-content", ".message-foot"];

const sources = new WeakMap(); // part of a message -> its HTML when it was last replaced
const days = new WeakMap(); // message -> [the quarter of an hour in which it was computed, the text for its day]

const includesUser = (names = "") => names.split(",").includes(userName);
const sentMs = (message) => Number(message.dataset.sent) * 1000;

export function parse(html) {
  const template = document.createElement("template");
  template.innerHTML = html;
  return document.adoptNode(template.content.firstElementChild);
}

/** Mark what concerns the reader, and show the times in their zone. */
export function personalize(message) {
  const { author, shownAs, mentions } = message.dataset;
  message.classList.toggle("is-own", author === userName && !shownAs);
  message.classList.toggle("mentions-me", includesUser(mentions));
  for (const mention of message.querySelectorAll("[data-mention]")) {
    mention.classList.toggle("is-me", mention.dataset.mention === userName);
  }
  for (const reaction of message.querySelectorAll("[data-people]")) {
    reaction.ariaPressed = includesUser(reaction.dataset.people);
    reaction.disabled = false;
  }
  localizeTimes(message);
  for (const name of PARTS) {
    const part = message.querySelector(name);
    if (!sources.has(part)) {
      sources.set(part, part.innerHTML);
    }
  }
  return message;
}

/** Tell other scripts that a message in the page is new or has changed. */
export function announceShown(message, channel) {
  document.dispatchEvent(new CustomEvent("chat-shown", { detail: { message, channel } }));
}

/** Return a part of a message, for a change that its next update replaces. */
export function partToChange(message, name) {
  const part = message.querySelector(name);
  sources.set(part, null);
  return part;
}

/** Give a message the state of `fresh`. Unchanged parts stay, with their selected text and playing videos. */
export function update(message, fresh) {
  const focused = message.contains(document.activeElement) ? document.activeElement : null;
  for (const key of Object.keys(message.dataset)) {
    delete message.dataset[key];
  }
  Object.assign(message.dataset, fresh.dataset);
  message.classList.toggle("mentions-me", fresh.classList.contains("mentions-me"));
  for (const name of PARTS) {
    const [old, part] = [message.querySelector(name), fresh.querySelector(name)];
    if (sources.get(old) !== sources.get(part)) {
      old.replaceWith(part);
    }
  }
  if (focused && !focused.isConnected) {
    const same = [...message.querySelectorAll("[data-emoji]")].find((each) => each.dataset.emoji === focused.dataset.emoji);
    (same ?? message).focus({ preventScroll: true });
  }
}

/** Separate the days, draw the "new" line before `firstUnread`, and show the author once for messages in quick succession. */
export function arrange(list, firstUnread) {
  const quarter = Math.floor(Date.now() / QUARTER_MS);
  const unused = new Set(list.querySelectorAll(":scope > .separator"));
  let previous = null;
  for (const message of list.querySelectorAll(":scope > .message:not([hidden])")) {
    const day = dayOf(message, quarter);
    const isNewDay = !previous || day !== dayOf(previous, quarter);
    const wanted = [];
    if (message === firstUnread) {
      wanted.push(["p", "separator new-line", trc("unread messages", "New")]);
    }
    if (isNewDay) {
      wanted.push(["h2", "separator", day]);
    }
    let next = message;
    for (const [tag, className, textContent] of wanted) {
      if (!unused.has(next.previousElementSibling) || next.previousElementSibling.textContent !== textContent) {
        next.before(Object.assign(document.createElement(tag), { className, textContent }));
      }
      next = next.previousElementSibling;
      unused.delete(next);
    }
    message.classList.toggle("follows", wanted.length === 0 && continues(previous, message));
    if (message.getAttribute("tabindex") !== "-1") {
      message.tabIndex = -1;
    }
    previous = message;
  }
  for (const separator of unused) {
    separator.remove();
  }
  if (previous) {
    previous.tabIndex = 0; // Shift+Tab leads from the composer to the newest message.
  }
}

function dayOf(message, quarter) {
  if (days.get(message)?.[0] !== quarter) {
    days.set(message, [quarter, dayText(new Date(sentMs(message)))]);
  }
  return days.get(message)[1];
}

function continues(previous, message) {
  const [before, now] = [previous.dataset, message.dataset];
  const isSameAuthor = before.author === now.author && before.shownAs === now.shownAs;
  const isApart = "pinned" in now || "deleted" in now || "deleted" in before || (now.thread && !before.thread);
  return isSameAuthor && !isApart && sentMs(message) - sentMs(previous) < GROUP_MS;
}
