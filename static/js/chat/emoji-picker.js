// The dialog in which one chooses an emoji. Its styles are in css/chat-composer.css.

import { emojiGroups, findEmoji, recentEmoji, rememberEmoji } from "./emoji-data.js";

const COLUMNS = 8;
const MAX_FOUND = 160;
const MARGIN_PX = 8;

function element(tag, properties, ...children) {
  const created = Object.assign(document.createElement(tag), properties);
  created.append(...children);
  return created;
}

class Picker {
  constructor() {
    this.search = element("input", { type: "search", placeholder: "Search emoji", ariaLabel: "Search emoji", autocomplete: "off" });
    this.list = element("div", { className: "emoji-list" });
    this.dialog = element("dialog", { className: "emoji-picker", ariaLabel: "Emoji" }, this.search, this.list);
    this.sections = null; // of all emoji, without the recent ones
    this.search.addEventListener("input", () => this.fill());
    this.dialog.addEventListener("keydown", (event) => this.onKey(event));
    this.dialog.addEventListener("click", ({ target }) => {
      if (target === this.dialog || target.matches("button")) {
        this.dialog.close(target.value ?? "");
      }
    });
    document.body.append(this.dialog);
  }

  async pick(anchor) {
    const { dialog } = this;
    const box = anchor.getBoundingClientRect();
    this.search.value = "";
    dialog.returnValue = "";
    // On a phone, the keyboard would cover the emoji.
    dialog.autofocus = matchMedia("(pointer: coarse)").matches;
    dialog.showModal();
    (dialog.autofocus ? dialog : this.search).focus();
    const { offsetWidth: width, offsetHeight: height } = dialog;
    const within = (position, most) => `${Math.max(MARGIN_PX, Math.min(position, most - MARGIN_PX))}px`;
    dialog.style.left = within(box.right - width, innerWidth - width);
    dialog.style.top = within(box.top > height + 2 * MARGIN_PX ? box.top - height - MARGIN_PX : box.bottom, innerHeight - height);
    this.fill();
    await new Promise((resolve) => { dialog.addEventListener("close", resolve, { once: true }); });
    if (dialog.returnValue) {
      rememberEmoji(dialog.returnValue);
    }
    return dialog.returnValue || null;
  }

  async fill() {
    const text = this.search.value;
    let parts;
    try {
      parts = await (text.trim() ? this.found(text) : this.all());
    } catch (error) {
      parts = [element("p", { role: "alert" }, error.message)];
    }
    if (text === this.search.value) {
      this.list.replaceChildren(...parts);
      this.list.scrollTop = 0;
      this.list.querySelector("button")?.removeAttribute("tabindex");
    }
  }

  async all() {
    const groups = await emojiGroups();
    const named = ({ emoji, names }) => ({ emoji, name: names[0] });
    const all = groups.flatMap((group) => group.emoji);
    this.sections ??= groups.map(({ label, emoji }) => section(label, emoji.map(named)));
    const recent = recentEmoji().flatMap((emoji) => all.find((each) => each.emoji === emoji) ?? []);
    return [section("Often used", recent.map(named)), ...this.sections];
  }

  async found(text) {
    const found = (await findEmoji(text)).slice(0, MAX_FOUND);
    return [found.length ? section("Results", found) : element("p", { role: "status" }, "No emoji found.")];
  }

  async onKey(event) {
    event.stopPropagation(); // The shortcuts of the page do not apply here.
    const buttons = [...this.list.querySelectorAll("button")];
    const index = buttons.indexOf(event.target);
    const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -COLUMNS, ArrowDown: COLUMNS }[event.key];
    if (event.isComposing) {
      return;
    }
    if (event.key === "Escape") {
      event.preventDefault();
      this.dialog.close("");
    } else if (index >= 0 && step) {
      event.preventDefault();
      (index + step < 0 ? this.search : buttons[index + step])?.focus();
    } else if (index >= 0 && /^\S$/.test(event.key)) {
      this.search.focus();
    } else if (index < 0 && event.key === "ArrowDown") {
      event.preventDefault();
      buttons[0]?.focus();
    } else if (index < 0 && event.key === "Enter") {
      event.preventDefault();
      await this.fill();
      this.list.querySelector("button")?.click();
    }
  }
}

function section(label, choices) {
  const buttons = choices.map(({ emoji, name }) => element(
    "button",
    { type: "button", value: emoji, title: `:${name}:`, ariaLabel: name.replaceAll("_", " "), tabIndex: -1 },
    emoji,
  ));
  return element("div", { role: "group", ariaLabel: label }, element("p", { ariaHidden: "true" }, label), ...buttons);
}

let picker = null;

/** Let the user choose an emoji next to an element. Return it, or null. */
export function pickEmoji(anchor) {
  picker ??= new Picker();
  return picker.pick(anchor);
}
