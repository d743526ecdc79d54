// Shows the entries of the outbox below the stored messages.

/** Keep a list up to date with the outbox, until the list leaves the page. */
export function showWaiting(list, outbox) {
  const template = document.querySelector("#waiting-message").content.firstElementChild;
  const elements = new Map(); // by the id of the entry

  function create({ text, attachments, createdMs }) {
    const element = document.importNode(template, true);
    Object.assign(element.dataset, { sent: createdMs / 1000, thread: list.thread });
    element.querySelector(".message-content").textContent = [text, ...attachments.map(({ name }) => name)].filter(Boolean).join("\n");
    return element;
  }

  function render() {
    if (!list.root.isConnected) {
      outbox.removeEventListener("change", render);
      return;
    }
    const entries = outbox.entries.filter(({ thread }) => thread === list.thread);
    list.change(() => {
      for (const [id, element] of elements) {
        if (!entries.some((entry) => entry.id === id)) {
          element.remove();
          elements.delete(id);
        }
      }
      for (const entry of entries.filter(({ id }) => !elements.has(id))) {
        elements.set(entry.id, list.element.appendChild(create(entry)));
      }
      list.root.classList.toggle("is-delayed", outbox.isDelayed);
    });
  }

  // A message can arrive before the response to its request, or be on the page after a reload.
  function dropStored() {
    for (const { id } of outbox.entries) {
      if (list.element.querySelector(`.is-own[data-client-id="${id}"]`)) {
        outbox.remove(id);
      }
    }
  }

  outbox.addEventListener("change", render);
  list.addEventListener("show", dropStored);
  dropStored();
  render();
}
