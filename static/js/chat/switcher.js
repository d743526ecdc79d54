// The dialog that leads to a channel or person. The user's own channels are found at once; the server adds the others.

import { request } from "../core/http.js";
import { isComposing, tr } from "../core/i18n.js";
import { replaceText } from "./completion.js";

const DELAY_MS = 100;
const MAX_OWN = 12;
// Stands for Enter in the field, which cannot hold a line break.
const SENT = "↵";

const fold = (text) => text.normalize("NFKD").replace(/\p{M}/gu, "").toLowerCase();
const isOfSeveralPeople = ({ dataset }) => dataset.id.startsWith("D") && !dataset.key.startsWith("@");

/** Put a text into the composer. The user could not see the channel yet, so they have to send it with another Enter. */
function typeAhead(text) {
  const field = document.querySelector(".message-writing textarea");
  if (field && text.replaceAll(SENT, "")) {
    replaceText(field, field.value.length, field.value.length, text.replaceAll(SENT, "\n").replace(/^\n+|\n+$/g, ""));
  }
}

export class Switcher {
  #dialog;
  #sidebar;
  #input;
  #options;
  #status;
  #selected = 0;
  #latest = 0; // number of the latest search
  #searching = Promise.resolve();
  #isChosen = false; // whether Enter waits for the results

  constructor(dialog, sidebar) {
    this.#dialog = dialog;
    this.#sidebar = sidebar;
    this.#input = dialog.querySelector("input");
    this.#options = dialog.querySelector('[role="listbox"]');
    this.#status = dialog.querySelector('[role="status"]');
    this.#input.addEventListener("input", () => this.#isChosen || this.#search());
    this.#input.addEventListener("keydown", (event) => this.#onKey(event));
    dialog.addEventListener("click", ({ target }) => (target === dialog || target.closest("a")) && dialog.close());
  }

  open() {
    this.#input.value = "";
    this.#isChosen = false;
    this.#search();
    this.#dialog.showModal();
  }

  async #onKey(event) {
    if (isComposing(event)) {
      return;
    }
    const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    if (step) {
      event.preventDefault();
      this.#select(this.#selected + step);
    } else if (event.key === "Enter") {
      event.preventDefault();
      if (this.#isChosen) {
        this.#input.value += SENT;
      } else {
        await this.#choose();
      }
    }
  }

  /** Open the selected result. What is typed while the results are loaded is meant for that channel. */
  async #choose() {
    const query = this.#input.value;
    if (!this.#options.firstElementChild) {
      this.#isChosen = true;
      await this.#searching;
      this.#isChosen = false;
    }
    const [option, typed] = [this.#options.children[this.#selected], this.#input.value];
    if (option && this.#dialog.open && typed.startsWith(query)) {
      const address = location.href;
      option.click();
      if (location.href !== address || location.href === option.href) {
        typeAhead(typed.slice(query.length));
      }
    } else if (typed !== query) {
      this.#input.value = typed.replaceAll(SENT, " ");
      this.#search();
    }
  }

  #search() {
    const text = this.#input.value.trim().replace(/^[#@＃＠]/, "");
    this.#latest += 1;
    this.#options.replaceChildren();
    this.#status.textContent = "";
    const own = this.#own(fold(text));
    // Enter after a name has to lead to that person, and not to a conversation that others read, too.
    const last = text ? own.filter(isOfSeveralPeople) : [];
    this.#add(own.filter((link) => !last.includes(link)));
    this.#select(0);
    this.#searching = text ? this.#addOthers(text, this.#latest, last) : Promise.resolve();
  }

  /** Return copies of the matching links in the list: first the best matches, and among those the unread ones. */
  #own(text) {
    const words = text.split(/\s+/);
    const found = [];
    for (const link of this.#sidebar.links) {
      const names = fold(link.dataset.names);
      if (text ? words.every((word) => names.includes(word)) : !link.hasAttribute("aria-current")) {
        const match = [names === text, names.startsWith(text), true].indexOf(true);
        found.push({ link, rank: 2 * match + (link.matches(".unread:not(.is-muted)") ? 0 : 1) });
      }
    }
    return found.sort((a, b) => a.rank - b.rank).slice(0, MAX_OWN).map(({ link }) => link.cloneNode(true));
  }

  async #addOthers(text, number, last) {
    await new Promise((resolve) => { setTimeout(resolve, DELAY_MS); });
    if (number !== this.#latest) {
      return;
    }
    const template = document.createElement("template");
    let problem = "";
    try {
      template.innerHTML = await (await request(`/chat/switcher?${new URLSearchParams({ q: text })}`)).text();
    } catch (error) {
      problem = error.message;
    }
    if (number === this.#latest) {
      this.#add([...template.content.children, ...last]);
      this.#select(this.#selected);
      this.#status.textContent = problem || (this.#options.firstElementChild ? "" : tr("No channel or person has this name."));
    }
  }

  #add(links) {
    const shown = new Set([...this.#options.children].map((option) => option.dataset.key));
    for (const link of links.filter((each) => !shown.has(each.dataset.key))) {
      Object.assign(link, { id: `switcher-${this.#options.children.length}`, role: "option", tabIndex: -1, ariaCurrent: null });
      this.#options.append(link);
    }
  }

  #select(index) {
    const options = [...this.#options.children];
    this.#selected = options.length ? (index + options.length) % options.length : 0;
    options.forEach((option, each) => option.setAttribute("aria-selected", each === this.#selected));
    const selected = options[this.#selected];
    this.#options.hidden = !selected;
    this.#input.setAttribute("aria-expanded", Boolean(selected));
    this.#input.setAttribute("aria-activedescendant", selected?.id ?? "");
    selected?.scrollIntoView({ block: "nearest" });
  }
}
