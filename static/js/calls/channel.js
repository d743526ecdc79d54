// The call button in a channel's header, which also shows who is in the call. It opens the call in a window of its own.

import { subscribe } from "../core/events.js";
import { tr } from "../core/i18n.js";
import { openCall } from "./window.js";

let watching = new AbortController();

function watchChannel() {
  watching.abort();
  watching = new AbortController();
  const button = /** @type {HTMLElement | null} */ (document.querySelector("[data-call-room]"));
  const note = /** @type {HTMLElement | null} */ (document.querySelector("[data-call-people]"));
  if (!button || !note) {
    return;
  }
  /** @param {{ people: string[] }} call */
  const onEvent = ({ people }) => {
    const names = new Intl.ListFormat(document.documentElement.lang).format(people);
    const label = people.length ? tr("Join the call") : tr("Start a call");
    Object.assign(button, { ariaLabel: label, title: label, className: `scripted ${people.length ? "primary" : "quiet"}` });
    Object.assign(button.querySelector("span") ?? {}, { textContent: label, hidden: !people.length });
    note.hidden = !people.length;
    note.textContent = tr("In the call: {names}", { names });
  };
  subscribe(`call:${button.dataset.callRoom}`, { onEvent, signal: watching.signal });
}

document.addEventListener("click", ({ target }) => {
  const room = /** @type {HTMLElement | null} */ (/** @type {Element} */ (target).closest("[data-call-room]"))?.dataset.callRoom;
  if (room) {
    openCall(`/call/${room}`);
  }
});
document.addEventListener("chat-pane", watchChannel);
watchChannel();
