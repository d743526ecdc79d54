// The form that edits a message in its place. Its text survives a reload.

import { Drafts } from "../core/drafts.js";
import { userName } from "../core/http.js";
import { isComposing, tr } from "../core/i18n.js";
import { showNotice } from "../core/notice.js";
import { Completion, isSendKey } from "./completion.js";
import { addFormatting } from "./formatting.js";
import { channelUrl } from "./requests.js";
import { styleField } from "./styled-field.js";

const drafts = new Drafts(`chat-edit/${userName}/`, { isPerTab: true }); // by channels

/** Return a text after a key at its end. */
function typed(text, key) {
  if (key === "Backspace") {
    return text.replace(/.$/su, "");
  }
  return [...key].length === 1 ? text + key : text;
}

function tellUnsaved(source, text) {
  if (text.trimEnd() !== source) {
    showNotice(tr("Your edit was not saved: {text}", { text }));
  }
}

export class MessageEditor {
  #channel;
  #changes;
  #form = document.importNode(document.querySelector("#message-editor").content.firstElementChild, true);
  #field = this.#form.querySelector("textarea");
  #showStyles = styleField(this.#field);
  #opener = null;
  #source = null; // the text before the edit
  #early = []; // the keys that were pressed while it was loaded
  #stored = new WeakMap(); // the element of a waiting message -> the promise of `openWaiting`

  /** `changes` is the channel's MessageChanges. */
  constructor(channel, changes) {
    this.#channel = channel;
    this.#changes = changes;
    addFormatting(this.#field, (tools) => this.#form.querySelector(".buttons").append(tools));
    new Completion(this.#field, this.#form.querySelector('[role="listbox"]'), channelUrl(channel, "suggestions"));
    this.#form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.#save();
    });
    this.#form.addEventListener("reset", () => this.#close());
    this.#form.addEventListener("message-deleted", () => {
      this.#close();
      if (!this.#field.readOnly) {
        tellUnsaved(this.#source, this.#field.value);
      }
    });
    this.#field.addEventListener("input", () => this.#changed());
    this.#form.addEventListener("keydown", (event) => this.#press(event));
  }

  /** Open the editor again if the last page had it open for a message of this list. */
  resume(list) {
    const message = this.#draft && list.find(this.#draft.id);
    if (message && !this.#form.isConnected) {
      this.#show(message, this.#draft);
    }
  }

  /** The form has the focus at once, so that the next keys do not go elsewhere. Throws RequestFailed. */
  async open(message) {
    const { id } = message.dataset;
    const [opener, draft, early] = [document.activeElement, this.#draft?.id === id && this.#draft, []];
    this.#opener = opener.matches("textarea") && opener !== this.#field ? opener : message;
    this.#early = early;
    this.#show(message, draft || null);
    this.#field.focus();
    if (!draft) {
      const isWanted = () => this.#early === early && this.#form.isConnected;
      const text = await this.#changes.source(id).catch((error) => {
        if (isWanted()) {
          this.#close();
        }
        throw error;
      });
      if (isWanted()) {
        this.#fill({ source: text, text: early.reduce(typed, text) });
        if (early.includes("Enter")) {
          this.#save();
        }
      }
    }
    this.#form.scrollIntoView({ block: "nearest" });
  }

  /** Edit a message that is still being sent. `stored` is a promise of its final element, or of null if there is none. */
  async openWaiting(waiting, text, stored) {
    this.#opener = document.activeElement;
    this.#early = [];
    this.#stored.set(waiting, stored);
    this.#show(waiting, { source: text, text });
    this.#field.focus();
    const message = await stored;
    if (!waiting.contains(this.#form)) {
      return;
    }
    const hadFocus = document.activeElement === document.body || this.#form.contains(document.activeElement);
    if (message) {
      message.querySelector(".message-content").after(this.#form);
      this.#changed();
    } else {
      this.#close();
      tellUnsaved(text, this.#field.value);
    }
    if (hadFocus) {
      (message ? this.#field : this.#opener).focus();
    }
  }

  get #draft() {
    return drafts.read(this.#channel);
  }

  get #id() {
    return this.#form.closest(".message").dataset.id;
  }

  /** Without a draft, the field waits for the text. */
  #show(message, draft) {
    message.querySelector(".message-content").after(this.#form);
    Object.assign(this.#field, { value: "", readOnly: true });
    this.#showStyles();
    if (draft) {
      this.#fill(draft);
    }
  }

  #fill({ source = null, text }) {
    this.#source = source;
    Object.assign(this.#field, { value: text, readOnly: false });
    this.#changed();
  }

  #changed() {
    drafts.save(this.#channel, { id: this.#id, source: this.#source, text: this.#field.value });
    this.#showStyles();
  }

  #press(event) {
    if (event.key === "Escape" && !event.defaultPrevented && !isComposing(event)) {
      event.preventDefault();
      this.#close();
    } else if (this.#field.readOnly && event.target === this.#field) {
      if (event.key === "Enter" ? isSendKey(event) : !event.ctrlKey && !event.metaKey) {
        this.#early.push(event.key);
      }
    } else if (event.target === this.#field && isSendKey(event)) {
      event.preventDefault();
      this.#save();
    }
  }

  /** After a refusal, the form returns with the text. */
  async #save() {
    const [shown, source, text] = [this.#form.closest(".message"), this.#source, this.#field.value];
    if (this.#field.readOnly) {
      return;
    }
    this.#close();
    const message = this.#stored.has(shown) ? await this.#stored.get(shown) : shown;
    if (!message) {
      tellUnsaved(source, text);
    } else if (text.trimEnd() !== source && !(await this.#changes.edit(message, source, text)) && !this.#form.isConnected) {
      drafts.save(this.#channel, { id: message.dataset.id, source, text });
      if (message.isConnected) {
        this.#show(message, { source, text });
      } else {
        tellUnsaved(source, text);
      }
    }
  }

  #close() {
    const back = this.#opener?.isConnected ? this.#opener : this.#form.closest(".message");
    const hadFocus = this.#form.contains(document.activeElement);
    drafts.remove(this.#channel);
    this.#form.remove();
    if (hadFocus) {
      back.focus({ preventScroll: true });
    }
  }
}
