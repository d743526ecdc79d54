// The form that edits a message in its place. Its text survives a reload.

import { userName } from "../http.js";
import { Completion, isSendKey } from "./completion.js";
import { ask, channelUrl } from "./requests.js";

export class MessageEditor {
  #channel;
  #key;
  #onSaved;
  #form = document.importNode(document.querySelector("#message-editor").content.firstElementChild, true);
  #field = this.#form.querySelector("textarea");
  #problem = this.#form.querySelector(".field-problem");
  #opener = null;

  /** `onSaved()` returns a promise that is fulfilled when the page shows the new text. */
  constructor(channel, onSaved) {
    this.#channel = channel;
    this.#key = `chat-edit/${userName}/${channel}`;
    this.#onSaved = onSaved;
    new Completion(this.#field, this.#form.querySelector('[role="listbox"]'), channelUrl(channel, "suggestions"));
    this.#form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.#save();
    });
    this.#form.addEventListener("reset", () => this.#close());
    this.#field.addEventListener("input", () => this.#changed());
    this.#form.addEventListener("keydown", (event) => this.#press(event));
  }

  /** Open the editor again if the last page had it open for a message of this list. */
  resume(list) {
    const message = this.#draft && list.find(this.#draft.id);
    if (message && !this.#form.isConnected) {
      this.#show(message, this.#draft.text);
    }
  }

  /** Throws RequestFailed. */
  async open(message) {
    const { id } = message.dataset;
    const opener = document.activeElement;
    const { text } = this.#draft?.id === id ? this.#draft : await ask(channelUrl(this.#channel, `messages/${id}`));
    this.#opener = opener.matches("textarea") ? opener : message;
    this.#show(message, text);
    this.#field.focus();
    this.#form.scrollIntoView({ block: "nearest" });
  }

  get #draft() {
    return JSON.parse(sessionStorage.getItem(this.#key));
  }

  get #id() {
    return this.#form.closest(".message").dataset.id;
  }

  #show(message, text) {
    message.querySelector(".message-content").after(this.#form);
    this.#field.value = text;
    this.#problem.hidden = true;
    this.#changed();
  }

  #changed() {
    const field = this.#field;
    sessionStorage.setItem(this.#key, JSON.stringify({ id: this.#id, text: field.value }));
    field.rows = 1;
    while (field.rows < 12 && field.scrollHeight > field.clientHeight) {
      field.rows += 1;
    }
  }

  #press(event) {
    if (event.key === "Escape" && !event.defaultPrevented && !event.isComposing && event.keyCode !== 229) {
      event.preventDefault();
      this.#close();
    } else if (event.target === this.#field && isSendKey(event)) {
      event.preventDefault();
      this.#save();
    }
  }

  async #save() {
    const [id, text] = [this.#id, this.#field.value];
    try {
      await ask(channelUrl(this.#channel, `messages/${id}`), { text });
    } catch (error) {
      this.#problem.textContent = error.message;
      this.#problem.hidden = false;
      return;
    }
    await this.#onSaved();
    if (this.#form.isConnected && this.#id === id && this.#field.value === text) {
      this.#close();
    }
  }

  #close() {
    const back = this.#opener?.isConnected ? this.#opener : this.#form.closest(".message");
    const hadFocus = this.#form.contains(document.activeElement);
    sessionStorage.removeItem(this.#key);
    this.#form.remove();
    if (hadFocus) {
      back.focus({ preventScroll: true });
    }
  }
}
