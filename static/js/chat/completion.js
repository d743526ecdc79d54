// Suggestions while somebody types `@name`, `#channel` or `:emoji` in a text field.

import { request } from "../core/http.js";
import { isComposing } from "../core/i18n.js";
import { findEmoji, rememberEmoji } from "./emoji-data.js";

const DELAY_MS = 80;
const MAX_EMOJI = 8;
// An emoji needs two characters, the first of which is no digit unless it is ":100": ":D" and "at 10 :30" are not meant as names.
const EMOJI = /(?<=^|[\s("'*_~（])[:：](?:[\p{L}+-][\p{L}\p{M}\w+-]{1,40}|\p{sc=Han}|100)$/u;
// A name can directly follow a script without spaces. A colon there is punctuation.
const NAME = /(?<=^|[\s("'*_~“„«»¿¡（），：；！？\p{scx=Han}\p{scx=Hira}\p{scx=Kana}\p{sc=Thai}])[@#＠＃][\p{L}\p{M}\p{N}._-]{0,80}$/u;
const WIDE = /[！-～]/g;
const WIDE_OFFSET = 0xfee0;
// These are written faces.
const FACE = /^:-[a-z]$/i;

// "#2" is rather a number than the beginning of a name, so Enter does not complete it unasked.
const NUMBER = /^#\d+\.?$/;

const narrowed = (text) => text.replace(WIDE, (sign) => String.fromCharCode(sign.charCodeAt(0) - WIDE_OFFSET));
const beforeCaret = (field) => field.value.slice(0, field.selectionStart);

/** Return whether the caret is in a block of code that has begun at the start of a line. */
function isInCodeBlock(field) {
  const parts = beforeCaret(field).split(/`{3,}/);
  return parts.length % 2 === 0 && /(^|\n)[ >]*$/.test(parts.at(-2));
}

export const isInCode = (field) => isInCodeBlock(field) || beforeCaret(field).split("\n").at(-1).split("`").length % 2 === 0;

/** Return whether a key in the field of a message sends it. */
export function isSendKey(event) {
  if (event.key !== "Enter" || event.defaultPrevented || isComposing(event)) {
    return false;
  }
  // The keyboard of a phone has no Shift+Enter, so Enter has to begin a new line there.
  const isOnPhone = matchMedia("(pointer: coarse) and (hover: none)").matches;
  return event.ctrlKey || event.metaKey || !(event.shiftKey || event.altKey || isOnPhone || isInCodeBlock(event.target));
}

/** Replace a part of a field's text as if it was typed, so that it can be undone. */
export function replaceText(field, start, end, text) {
  if (!field.isConnected) {
    return; // The command would change the field that has the focus.
  }
  field.focus();
  field.setSelectionRange(start, end);
  if (!document.execCommand("insertText", false, text)) {
    field.setRangeText(text, start, end, "end");
    field.dispatchEvent(new Event("input", { bubbles: true }));
  }
}

export class Completion {
  #field;
  #list;
  #url;
  #timer = 0;
  #shownFor = ""; // the beginning to which the options belong

  /** `list` is the listbox. `url` has the options for people and channels. */
  constructor(field, list, url) {
    this.#field = field;
    this.#list = list;
    this.#url = url;
    field.addEventListener("input", () => this.#update());
    field.addEventListener("keydown", (event) => this.#onKey(event));
    field.addEventListener("blur", () => this.#close());
    field.addEventListener("click", () => this.#close());
    list.addEventListener("mousedown", (event) => event.preventDefault()); // The field keeps the focus.
    list.addEventListener("click", ({ target }) => this.#choose(target.closest('[role="option"]')));
  }

  get #beginning() {
    const text = isInCode(this.#field) ? "" : beforeCaret(this.#field).slice(-100);
    const found = narrowed((NAME.exec(text) ?? EMOJI.exec(text))?.[0] ?? "");
    return FACE.test(found) ? "" : found;
  }

  #update() {
    const beginning = this.#beginning;
    clearTimeout(this.#timer);
    if (beginning) {
      this.#timer = setTimeout(() => this.#load(beginning), DELAY_MS);
    } else {
      this.#close();
    }
  }

  async #load(beginning) {
    const options = await this.#options(beginning).catch(() => []);
    if (beginning === this.#beginning && document.activeElement === this.#field) {
      options.forEach((option, index) => { option.id = `${this.#list.id}-${index}`; });
      this.#list.replaceChildren(...options);
      this.#list.hidden = !options.length;
      this.#shownFor = beginning;
      this.#select(NUMBER.test(beginning) ? null : options[0]);
    }
  }

  async #options(beginning) {
    if (beginning.startsWith(":")) {
      return (await findEmoji(beginning)).slice(0, MAX_EMOJI).map(emojiOption);
    }
    const template = document.createElement("template");
    template.innerHTML = await (await request(`${this.#url}?${new URLSearchParams({ q: beginning })}`)).text();
    return [...template.content.children];
  }

  #select(selected) {
    for (const option of this.#list.children) {
      option.setAttribute("aria-selected", String(option === selected));
    }
    if (selected) {
      this.#field.setAttribute("aria-activedescendant", selected.id);
      selected.scrollIntoView({ block: "nearest" });
    } else {
      this.#field.removeAttribute("aria-activedescendant");
    }
  }

  async #onKey(event) {
    if (this.#list.hidden || isComposing(event)) {
      return;
    }
    const options = [...this.#list.children];
    const index = options.findIndex((option) => option.ariaSelected === "true");
    const isPlain = !(event.shiftKey || event.ctrlKey || event.metaKey || event.altKey);
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step) {
      event.preventDefault();
      this.#select(options.at((index < 0 ? Math.min(step, 0) : index + step) % options.length));
    } else if (event.key === "Escape") {
      event.preventDefault();
      this.#close();
    } else if (isPlain && (event.key === "Tab" || event.key === "Enter")) {
      const beginning = this.#beginning;
      if (event.key === "Enter" && (index < 0 || options[index].dataset.value === beginning.toLowerCase().replace(/\.+$/, ""))) {
        this.#close(); // There is nothing to complete, so Enter has its usual meaning.
        return;
      }
      event.preventDefault();
      if (beginning !== this.#shownFor) {
        await this.#load(beginning); // Typing was faster than the server.
      }
      if (this.#beginning === this.#shownFor) {
        this.#choose(this.#list.querySelector('[aria-selected="true"]') ?? this.#list.firstElementChild);
      }
    } else if (/^(Arrow|Home|End|Page)/.test(event.key)) {
      this.#close();
    }
  }

  #choose(option) {
    const beginning = this.#beginning;
    if (option && beginning) {
      const end = this.#field.selectionStart;
      if (beginning.startsWith(":")) {
        rememberEmoji(option.dataset.value);
      }
      replaceText(this.#field, end - beginning.length, end, `${option.dataset.value} `);
    }
    this.#close();
  }

  #close() {
    clearTimeout(this.#timer);
    this.#list.hidden = true;
    this.#list.replaceChildren();
    this.#select(null);
  }
}

function emojiOption({ emoji, name }) {
  const option = Object.assign(document.createElement("li"), { role: "option" });
  option.dataset.value = emoji;
  option.append(Object.assign(document.createElement("span"), { className: "icon", textContent: emoji }), `:${name}:`);
  return option;
}
