// Shows the entries of the outbox below the stored messages.

import { outbox } from "./outbox.js";

export function waitingElement({ id = "", text, attachments = [], thread = "", createdMs = Date.now() }) {
  const element = document.importNode(document.querySelector("#waiting-message").content.firstElementChild, true);
  Object.assign(element.dataset, { entry: id, sent: createdMs / 1000, thread });
  element.querySelector(".message-content").textContent = [text, ...attachments.map(({ name }) => name)].filter(Boolean).join("\n");
  return element;
}

const storedElement = (list, id) => list.element.querySelector(`.is-own[data-client-id="${id}"]`);

/** Return a promise of the stored message for the entry `id`. It gives null if that is refused, or if `signal` aborts first. */
export function whenStored(list, id, signal) {
  return new Promise((resolve) => {
    function check() {
      if (!list.element.querySelector(`[data-entry="${id}"]`)) {
        outbox.removeEventListener("change", check);
        resolve(storedElement(list, id));
      }
    }
    outbox.addEventListener("change", check, { signal });
    signal.addEventListener("abort", () => resolve(null));
  });
}

/** Keep a list up to date with the outbox, until `signal` aborts. */
export function showWaiting(list, channel, signal) {
  const elements = new Map(); // by the id of the entry

  function render() {
    dropStored();
    const entries = outbox.entriesOf(channel).filter(({ thread }) => thread === list.thread);
    list.change(() => {
      for (const [id, element] of elements) {
        if (!entries.some((entry) => entry.id === id)) {
          element.remove();
          elements.delete(id);
        }
      }
      for (const entry of entries.filter(({ id }) => !elements.has(id))) {
        elements.set(entry.id, list.element.appendChild(waitingElement(entry)));
      }
      list.root.classList.toggle("is-delayed", outbox.isDelayed);
    });
  }

  // A message can arrive before the response to its request, or be on the page after a reload.
  function dropStored() {
    for (const { id } of outbox.entriesOf(channel)) {
      if (storedElement(list, id)) {
        outbox.remove(id);
      }
    }
  }

  outbox.addEventListener("change", render, { signal });
  list.addEventListener("show", dropStored);
  render();
}
