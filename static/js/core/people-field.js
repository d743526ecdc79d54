// The field for people, groups and addresses: <people-field> of the macro `people_field` in components.html.
// The server reads what is typed or pasted, and returns chips. Until then the text stays in the input, and the form submits the
// chips and that text under the name of the input. So it is complete at any moment, also if the server does not answer.
// Only full names have to become chips first, because forms take usernames and addresses.

import { isComposing } from "./i18n.js";
import { request } from "./http.js";

const DELAY_MS = 100;
const MAX_PROBLEMS = 3;
const SEPARATED = /[,;，；、]\s*$/;

async function load(url, options) {
  const template = document.createElement("template");
  template.innerHTML = await (await request(url, options)).text();
  return template.content;
}

// New chips and messages move the page. Between pressing and releasing a button, that would lose the click.
let released = Promise.resolve();
addEventListener("mousedown", () => {
  released = new Promise((resolve) => {
    for (const type of ["mouseup", "dragend", "keydown"]) {
      addEventListener(type, () => setTimeout(resolve), { once: true, capture: true });
    }
  });
}, true);

/** Return a text up to the last comma that ends an entry. In `Lee, Kim <kim@example.org>`, the first one does not. */
function completePart(text) {
  let end = 0;
  for (const { 0: piece, index } of text.matchAll(/(?:"(?:[^"\\]|\\.)*"|[^",;，；、])*[,;，；、]\s*/gy)) {
    if (/[@;＠；、]/.test(piece) || !/^\s*\p{Lu}/u.test(piece)) {
      end = index + piece.length;
    }
  }
  return text.slice(0, end);
}

/** Return whether a text may have full names: it has no address, and several words or more than ASCII in an entry. */
const mayHaveFullNames = (text) => !text.includes("@") && /[^\s,;]\s+[^\s,;]|\P{ASCII}/u.test(text);

class PeopleField extends HTMLElement {
  #input;
  #chips;
  #options;
  #problem;
  #isRequired;
  #timer = 0;
  #latest = 0; // number of the latest request for suggestions
  #selected = -1;
  #unclear = ""; // why the text in the input cannot be read
  #checking = Promise.resolve();
  // What the form has submitted, until the user changes it. A repeated request is recognized by its fields.
  #submitted = null;
  #isHolding = false; // whether the form waits for chips
  #passed = null; // a text that has not become chips while the form waited

  connectedCallback() {
    if (this.#input) {
      return;
    }
    const input = this.querySelector("input");
    this.#input = input;
    this.#chips = this.querySelector(".chips");
    this.#options = this.querySelector('[role="listbox"]');
    this.#problem = this.querySelector(".field-problem");
    this.#isRequired = input.required;
    if (this.#chips.children.length && input.value === input.defaultValue) {
      input.value = "";
    } else {
      this.#chips.replaceChildren();
    }
    this.#update();

    input.form?.addEventListener("formdata", ({ formData }) => {
      if (this.isConnected && !input.disabled) {
        this.#submitted ??= this.value;
        formData.set(input.name, this.#submitted);
      }
    });
    input.form?.addEventListener("submit", (event) => this.#hold(event), true);
    input.addEventListener("input", () => this.#typed());
    input.addEventListener("keydown", (event) => this.#pressed(event));
    input.addEventListener("blur", () => {
      this.#close();
      // In another window, the user may be looking up the rest of an address.
      // A script that moves the form gives the focus back at once.
      queueMicrotask(() => document.activeElement !== input && this.check());
    });
    input.addEventListener("paste", (event) => this.#insert(event, event.clipboardData.getData("text/plain")));
    input.addEventListener("drop", (event) => this.#insert(event, event.dataTransfer.getData("text/plain")));
    this.addEventListener("mousedown", (event) => {
      if (event.target !== input && !this.#problem.contains(event.target)) {
        event.preventDefault(); // Keeps the focus in the input.
      }
    });
    this.addEventListener("click", ({ target }) => this.#clicked(target));
    // Only the server's text is complete. The user may be in the middle of a name that was begun while the page loaded.
    if (input.value === input.defaultValue) {
      this.check(() => input.defaultValue);
    } else {
      this.#suggestOrCheck();
    }
  }

  /** The entries as a text. */
  get value() {
    const values = [...this.#chips.children].map((chip) => chip.dataset.text);
    return [...values, this.#input.value].filter((each) => each.trim()).join(", ");
  }

  /** Remove all entries. */
  clear() {
    this.#chips.replaceChildren();
    this.#input.value = "";
    this.#typed();
  }

  /** Turn the text in the input into chips, and show what is wrong. Return a promise. `part` selects the text. */
  check(part = (text) => text) {
    this.#checking = this.#checking.then(() => this.#check(part(this.#input.value)));
    return this.#checking;
  }

  /** Submit the form only after full names have become chips, and not if it is unclear who is meant. */
  async #hold(event) {
    const input = this.#input;
    const isExempt = !this.isConnected || input.readOnly || event.submitter?.formNoValidate;
    if (isExempt || input.value === this.#passed || !mayHaveFullNames(input.value)) {
      return;
    }
    event.preventDefault();
    event.stopImmediatePropagation();
    if (this.#isHolding) {
      return;
    }
    this.#isHolding = true;
    await this.check();
    this.#isHolding = false;
    if (this.#unclear) {
      input.focus();
    } else {
      this.#passed = input.value;
      input.form.requestSubmit(event.submitter);
    }
  }

  async #check(text) {
    const input = this.#input;
    if (!text.trim() || input.readOnly) {
      return;
    }
    let content;
    try {
      const body = new URLSearchParams({ text, kind: this.dataset.kind });
      content = await load(`${this.dataset.url}/chips`, { method: "POST", body });
    } catch {
      return; // The text is checked when the form is submitted.
    }
    await released;
    const rest = input.value.slice(text.length);
    if (!input.value.startsWith(text) || (rest && !SEPARATED.test(text))) {
      if (document.activeElement !== input) {
        this.check();
      }
      return;
    }
    const chips = [...content.querySelectorAll("li")];
    this.#unclear = content.querySelector("p")?.textContent ?? "";
    if (chips.length) {
      input.value = rest.trimStart();
      if (mayHaveFullNames(text)) {
        this.#submitted = null; // A draft may have been saved with the text.
      }
    }
    this.#add(chips);
    if (chips.length && rest.trim()) {
      this.#suggestOrCheck();
    }
  }

  #add(chips) {
    const known = new Set([...this.#chips.children].map((chip) => chip.dataset.key));
    this.#chips.append(...chips.filter((chip) => !known.has(chip.dataset.key)));
    this.#update();
  }

  #update() {
    const chips = [...this.#chips.children];
    const problems = [this.#unclear, ...chips.map((chip) => chip.dataset.problem)].filter(Boolean);
    // The answer to the form may have said the same.
    const told = this.closest("dialog")?.querySelector(".problem:not([hidden])")?.textContent.trim().toLowerCase();
    const untold = [...new Set(problems)].filter((each) => each.toLowerCase() !== told);
    this.#problem.textContent = untold.slice(0, MAX_PROBLEMS).join(" ");
    this.#problem.hidden = !untold.length;
    this.#chips.hidden = !chips.length;
    this.#input.setAttribute("aria-invalid", String(problems.length > 0));
    this.#input.required = this.#isRequired && !chips.length;
  }

  /** Tell the page that the entries have changed. */
  #changed() {
    this.#input.dispatchEvent(new Event("input", { bubbles: true }));
  }

  #typed() {
    this.#submitted = null;
    this.#passed = null;
    this.#unclear = "";
    this.#update();
    this.#suggestOrCheck();
  }

  #suggestOrCheck() {
    const text = this.#input.value;
    const isFocused = document.activeElement === this.#input;
    if (!isFocused) {
      this.check();
    } else if (completePart(text)) {
      this.#close();
      // Not while the user corrects something in the middle.
      this.check((now) => (this.#input.selectionStart === now.length ? completePart(now) : ""));
    } else if (text.trim()) {
      clearTimeout(this.#timer);
      this.#latest += 1;
      this.#select(-1); // Until the new suggestions arrive, Enter takes the text.
      this.#timer = setTimeout(() => this.#suggest(text.trim()), DELAY_MS);
    } else {
      this.#close();
    }
  }

  /** Keep the lines of a pasted list apart, which an input would join. The server reads a semicolon like a line break. */
  #insert(event, pasted) {
    const input = this.#input;
    const lines = pasted.split(/[\n\r\v\f\x85\u2028\u2029]+/).filter((line) => line.trim());
    if (input.readOnly || !(lines.length > 1 || /[@,;\t]/.test(pasted.trim()))) {
      return;
    }
    event.preventDefault();
    input.focus();
    // Addresses that are already there stay apart, too.
    const start = /@[^\s,;]+\s*$/.test(input.value.slice(0, input.selectionStart)) ? ", " : "";
    const end = /^[^,;]+@/.test(input.value.slice(input.selectionEnd)) ? ", " : "";
    input.setRangeText(start + lines.join("; ") + end, input.selectionStart, input.selectionEnd, "end");
    this.#changed();
    this.#close();
    this.check();
  }

  #clicked(target) {
    const option = target.closest('[role="option"]');
    const chip = target.closest(".chip");
    if (option) {
      this.#accept(option);
    } else if (chip && target.closest("button")) {
      chip.remove();
      this.#changed();
    } else if (chip && !this.#input.value.trim()) {
      this.#edit(chip);
    }
    if (!this.#problem.contains(target)) {
      this.#input.focus();
    }
  }

  /** Turn a chip back into text. It is selected, so that typing replaces it. */
  #edit(chip) {
    chip.remove();
    this.#input.value = chip.dataset.text;
    this.#input.focus();
    this.#input.select();
    this.#changed();
    this.#close();
  }

  #pressed(event) {
    if (event.ctrlKey || event.metaKey || isComposing(event)) {
      return;
    }
    const { key } = event;
    const count = this.#options.children.length;
    if (count && (key === "ArrowDown" || key === "ArrowUp")) {
      this.#select(key === "ArrowDown" ? (this.#selected + 1) % count : (Math.max(this.#selected, 0) + count - 1) % count);
    } else if (count && key === "Escape") {
      this.#close();
    } else if ((key === "Enter" || key === "Tab") && this.#selected >= 0 && !event.shiftKey) {
      this.#accept(this.#options.children[this.#selected]);
    } else if (key === "Backspace" && !this.#input.value && !event.repeat && this.#chips.lastElementChild) {
      this.#edit(this.#chips.lastElementChild);
    } else {
      if (key === "Enter" && this.#input.value.trim() && !this.#input.readOnly) {
        // The user may go on typing before the chip is there.
        this.#input.value = `${this.#input.value.replace(SEPARATED, "")}, `;
        this.#close();
        this.check(); // A form that Enter submits has the text.
      }
      return;
    }
    event.preventDefault();
  }

  // -- suggestions ----------------------------------------------------------------------------------

  async #suggest(text) {
    const number = this.#latest;
    // Names can be typed without suggestions.
    const content = await load(`${this.dataset.url}?${new URLSearchParams({ q: text.slice(0, 100) })}`).catch(() => null);
    if (number !== this.#latest) {
      return;
    }
    const known = new Set([...this.#chips.children].map((chip) => chip.dataset.key));
    const options = [...(content?.children ?? [])].filter((option) => chipsOf(option).some((chip) => !known.has(chip.dataset.key)));
    options.forEach((option, index) => {
      option.id = `${this.#options.id}-${index}`;
    });
    this.#show(options);
    // An address that is typed in full is not replaced by a similar one.
    this.#select(text.includes("@") || !options.length ? -1 : 0);
  }

  #show(options) {
    this.#options.replaceChildren(...options);
    this.#options.hidden = !options.length;
    this.#input.setAttribute("aria-expanded", String(options.length > 0));
  }

  #close() {
    clearTimeout(this.#timer);
    this.#latest += 1;
    this.#show([]);
    this.#select(-1);
  }

  #select(index) {
    this.#selected = index;
    [...this.#options.children].forEach((option, at) => option.setAttribute("aria-selected", String(at === index)));
    const option = this.#options.children[index];
    if (option) {
      this.#input.setAttribute("aria-activedescendant", option.id);
      option.scrollIntoView({ block: "nearest" });
    } else {
      this.#input.removeAttribute("aria-activedescendant");
    }
  }

  #accept(option) {
    this.#input.value = "";
    this.#add(chipsOf(option));
    this.#changed();
  }
}

const chipsOf = (option) => [...option.querySelector("template").content.children];

customElements.define("people-field", PeopleField);
