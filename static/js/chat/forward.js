// The action "Forward" of a message: one dialog asks where to, and the next one for a note.

import { postJson } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { newId } from "../core/ids.js";
import { showNotice } from "../core/notice.js";
import { channelUrl } from "./requests.js";
import { Switcher } from "./switcher.js";

const picker = document.getElementById("forward-to");
const dialog = document.getElementById("forward");
const form = dialog.querySelector("form");
const problem = form.querySelector('[role="alert"]');
const switcher = new Switcher(picker, {
  get links() {
    return [...document.querySelectorAll("#channels [data-id]")];
  },
});
let chosen = null; // the address to post to, the id that makes a repeated request harmless, and the recipient

document.addEventListener("chat-action", ({ detail: { action, message, channel } }) => {
  if (action === "forward") {
    chosen = { url: channelUrl(channel, `messages/${message.dataset.id}/forward`), id: newId() };
    form.querySelector("[data-author]").textContent = message.querySelector(".author").textContent;
    form.querySelector("[data-text]").textContent = message.querySelector(".message-text").innerText;
    switcher.open();
  }
});

picker.querySelector('[role="listbox"]').addEventListener("click", (event) => {
  const link = event.target.closest("a");
  if (link) {
    event.preventDefault();
    const to = link.dataset.key;
    const name = (to.startsWith("C") ? "#" : "") + link.querySelector(".name").textContent;
    chosen = { ...chosen, to, name };
    picker.close();
    form.reset();
    const [before, after] = tr("Forward to {name}", { name: "\0" }).split("\0");
  form.querySelector("h2").replaceChildren(before, Object.assign(document.createElement("bdi"), { textContent: name }), after);
    problem.hidden = true;
    dialog.showModal();
  }
});

form.addEventListener("reset", () => dialog.close());
form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const sent = chosen;
  if (sent.isSending) {
    return;
  }
  const button = form.querySelector('[type="submit"]');
  sent.isSending = true;
  button.ariaDisabled = "true";
  try {
    await postJson(sent.url, { id: sent.id, to: sent.to, note: form.elements.note.value }, { isRepeatable: true });
    if (chosen === sent) {
      dialog.close();
    }
    showNotice(tr("Forwarded to {name}", { name: sent.name }));
  } catch (error) {
    if (chosen === sent && dialog.open) {
      problem.textContent = error.message;
      problem.hidden = false;
    } else {
      showNotice(tr("The message was not forwarded. {reason}", { reason: error.message }));
    }
  } finally {
    sent.isSending = false;
    button.ariaDisabled = null;
  }
});
