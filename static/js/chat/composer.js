// The form for a new message. It dispatches "chat-send" with `{text, attachments, thread}`; storing the message is not its job.

import { postJson, request, userName } from "../http.js";
import { AttachedFiles } from "./attached-files.js";
import { Completion, isSendKey, replaceText } from "./completion.js";
import { pickEmoji } from "./emoji-picker.js";

const TYPING_MS = 3000;
const HINT_DELAY_MS = 500;
// The counter appears when so few characters are left.
const FEW_LEFT = 500;

const composers = new WeakMap();
let typedMs = -Infinity;

class Composer {
  #form;
  #field;
  #url;
  #limits;
  #files;
  #draftKey;
  #hintTimer = 0;
  #sendsAfterUploads = false;

  constructor(form) {
    const { channel, limits } = form.dataset;
    this.#form = form;
    this.#field = form.elements.text;
    this.#url = `/chat/c/${channel}`;
    this.#limits = JSON.parse(limits);
    this.#draftKey = `chat-draft-${userName}-${channel}-${form.elements.thread.value}`;
    this.#files = new AttachedFiles(form, `${this.#url}/attachments`, this.#limits);
    new Completion(this.#field, form.querySelector('[role="listbox"]'), `${this.#url}/suggestions`);
    this.#loadDraft();
    this.#listen();
  }

  #listen() {
    const form = this.#form;
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.#send();
    });
    this.#field.addEventListener("keydown", (event) => this.#onKey(event));
    this.#field.addEventListener("input", () => {
      this.#sendsAfterUploads = false;
      this.#showProblem("");
      this.#changed();
      this.#reportTyping();
    });
    this.#files.addEventListener("change", () => {
      this.#changed();
      // If the thread was closed meanwhile, nobody would get the event. The message stays a draft.
      if (this.#sendsAfterUploads && form.isConnected) {
        this.#send();
      }
    });
    this.#files.addEventListener("cancel", ({ detail: problem }) => {
      this.#sendsAfterUploads = false;
      this.#showProblem(problem);
      this.#field.focus();
    });
    form.querySelector('[data-tool="emoji"]').addEventListener("click", async ({ currentTarget }) => {
      const emoji = await pickEmoji(currentTarget);
      if (emoji) {
        replaceText(this.#field, this.#field.selectionStart, this.#field.selectionEnd, emoji);
      }
    });
    // Another tab has the same channel open. A sent draft must not come back from there.
    addEventListener("storage", ({ key }) => {
      if (key === this.#draftKey && form.isConnected) {
        this.#field.value = "";
        this.#loadDraft();
      }
    });
  }

  #onKey(event) {
    if (isSendKey(event)) {
      event.preventDefault();
      this.#send();
    }
  }

  #send() {
    const text = trimmed(this.#field.value);
    const excess = [...text].length - this.#limits.characters;
    this.#sendsAfterUploads = excess <= 0 && this.#files.isUploading;
    if (excess > 0) {
      this.#showProblem(`This message is too long. Remove ${characters(excess)}, or attach the text as a file.`);
    } else if (this.#sendsAfterUploads) {
      this.#showHint("The message is sent when its files are uploaded.");
    } else if (text || this.#files.stored.length) {
      const detail = { text, attachments: this.#files.stored, thread: this.#form.elements.thread.value };
      this.#form.dispatchEvent(new CustomEvent("chat-send", { bubbles: true, detail }));
      this.#field.value = "";
      this.#files.stored = [];
      this.#showProblem("");
      this.#changed();
    }
    this.#field.focus();
  }

  /** Put a text before the present one, and add stored files. */
  restore({ text, attachments = [] }, problem) {
    this.#field.value = [text, this.#field.value].filter(Boolean).join("\n");
    this.#files.stored = [...attachments, ...this.#files.stored];
    this.#showProblem(problem);
    this.#changed();
  }

  async addShared({ text = "", files = [] }) {
    this.#field.value = [this.#field.value, text].filter(Boolean).join("\n");
    this.#changed();
    return this.#files.upload(files);
  }

  #loadDraft() {
    const draft = JSON.parse(localStorage.getItem(this.#draftKey) ?? "{}");
    this.#field.value ||= draft.text ?? "";
    this.#files.stored = draft.attachments ?? [];
    this.#showText();
  }

  #changed() {
    const draft = { text: this.#field.value, attachments: this.#files.stored };
    try {
      if (draft.text || draft.attachments.length) {
        localStorage.setItem(this.#draftKey, JSON.stringify(draft));
      } else {
        localStorage.removeItem(this.#draftKey);
      }
    } catch {
      this.#showProblem("The browser has no space for this draft. A reload would lose it.");
    }
    this.#showText();
  }

  /** Show what follows from the text: the height of the field, the counter and the hint. */
  #showText() {
    const field = this.#field;
    if (!CSS.supports("field-sizing", "content")) {
      field.style.height = "";
      field.style.height = field.value ? `${field.scrollHeight}px` : "";
    }
    const left = this.#limits.characters - [...trimmed(field.value)].length;
    const counter = this.#form.querySelector(".composer-count");
    counter.textContent = left > FEW_LEFT ? "" : `${characters(Math.abs(left))} ${left < 0 ? "too many" : "left"}`;
    counter.classList.toggle("is-over", left < 0);
    clearTimeout(this.#hintTimer);
    if ("isPrivate" in this.#form.dataset && field.value.includes("@")) {
      this.#hintTimer = setTimeout(() => this.#checkMentions(), HINT_DELAY_MS);
    } else {
      this.#showHint("");
    }
  }

  async #checkMentions() {
    const text = this.#field.value;
    const { hint } = await postJson(`${this.#url}/outsiders`, { text: text.slice(0, 2 * this.#limits.characters) })
      .catch(() => ({ hint: "" }));
    if (text === this.#field.value && !this.#sendsAfterUploads) {
      this.#showHint(hint);
    }
  }

  #reportTyping() {
    if (this.#field.value && performance.now() - typedMs >= TYPING_MS) {
      typedMs = performance.now();
      request(`${this.#url}/typing`, { method: "POST" }).catch(() => {});
    }
  }

  #showHint(text) {
    const hint = this.#form.querySelector(".composer-hint");
    if (hint.textContent !== text) {
      hint.textContent = text;
    }
  }

  #showProblem(text) {
    Object.assign(this.#form.querySelector(".field-problem"), { textContent: text, hidden: !text });
  }
}

// As on the server, the first of several lines keeps its indentation.
const trimmed = (text) => (text.trim().includes("\n") ? text.trimEnd().replace(/^\s*\n/, "") : text.trim());
const characters = (count) => `${count.toLocaleString("en")} character${count === 1 ? "" : "s"}`;

function composerOf(form) {
  if (!composers.has(form)) {
    composers.set(form, new Composer(form));
  }
  return composers.get(form);
}

/** Make a form work that was added to the page. Doing it again changes nothing. */
export function activate(form) {
  composerOf(form);
}

/** Give back a message that was refused. What was typed meanwhile stays. */
export function restore(form, message, problem) {
  composerOf(form).restore(message, problem);
}

/** Add `text` and `files` to the draft. Return the files that were stored. */
export function addShared(form, shared) {
  return composerOf(form).addShared(shared);
}

document.querySelectorAll("form.composer").forEach(activate);
