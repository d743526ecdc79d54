// The spell check of Word files: connects its menus and its dialog (word-spelling.html) to the marks and the personal dictionary.

import { Drafts } from "../../core/drafts.js";
import { region, tr } from "../../core/i18n.js";
import { openMenu } from "../../core/menu.js";
import { showNotice } from "../../core/notice.js";
import { isEditable, partOf } from "../editor/context.js";
import { Marks } from "./marks.js";
import { PersonalDictionary } from "./personal-dictionary.js";

/** @typedef {import("./marks.js").Mark} Mark */

// The menu opens this far below the pointer, so that the word stays visible.
const BELOW_PX = 12;
/** @type {Drafts<boolean>} */
const isOff = new Drafts("word-spelling-off");

/** @param {string} text @param {() => unknown} onClick */
function newButton(text, onClick) {
  return Object.assign(document.createElement("button"), { type: "button", textContent: text, onclick: onClick });
}

/** @param {Error} error */
const showFailure = ({ message }) => showNotice(tr("That did not work. {reason}", { reason: message }));

export class Spelling {
  #engine;
  #marks;
  #dictionary = new PersonalDictionary();
  #button = partOf(document, "[data-spelling-worker]");
  #switch = partOf(document, "[data-spelling=switch]");
  #menu = partOf(document, "#spelling-suggestions");
  /** Visitors of links have no personal dictionary. */
  #dialog = partOf(document, "#spelling-dictionary");
  /** @type {Mark | undefined} The word that the menu is for. */
  #mark;
  #isOn = false;

  /** @param {import("../editor/context.js").Context} context */
  constructor(context) {
    const { engine, signal } = context;
    this.#engine = engine;
    this.#marks = new Marks(context, this.#button.dataset.spellingWorker, (word) => this.#dictionary.accepts(word));
    /** @type {Record<string, () => unknown>} */
    const actions = {
      switch: () => this.#toggle(),
      next: () => this.#showNext(),
      ignore: () => this.#ignore(),
      add: () => this.#add(),
      dictionary: () => this.#showDictionary(),
    };
    addEventListener("click", ({ target }) => {
      const name = target instanceof Element && target.closest("[data-spelling]")?.getAttribute("data-spelling");
      if (name) {
        actions[name]();
      }
    }, { signal });
    addEventListener("keydown", (event) => {
      if (event.key === "F7" && this.#isOn && !document.querySelector(":modal")) {
        event.preventDefault();
        this.#showNext();
      }
    }, { signal, capture: true });
    this.#menu.addEventListener("keydown", (/** @type {KeyboardEvent} */ { key }) => key === "Escape" && engine.focus(), { signal });
    this.#connectContextMenu(context);
    this.update();
  }

  /** Call this after another file was loaded, or the editor has become editable or read-only. Readers download no dictionary. */
  update() {
    const wasOn = this.#isOn;
    this.#isOn = isEditable(this.#engine) && !isOff.read();
    this.#button.hidden = !isEditable(this.#engine);
    this.#switch.textContent = this.#isOn ? tr("Turn off spell check") : tr("Turn on spell check");
    partOf(document, "[data-spelling=next]").hidden = !this.#isOn;
    this.#marks.setOn(this.#isOn);
    if (this.#isOn && !wasOn && this.#dialog) {
      // Without the list, its words are underlined, and adding one of them loads it.
      this.#dictionary.load().then(() => this.#marks.update(), () => {});
    }
  }

  /** @param {import("../editor/context.js").Context} context */
  #connectContextMenu({ scroller, signal }) {
    /** @type {{ isDown: boolean, isTouch: boolean, closesMenu: boolean } | null} The latest press, until a key is used. */
    let press = null;
    const options = { signal, capture: true };
    addEventListener("pointerdown", ({ pointerType }) => {
      press = { isDown: true, isTouch: pointerType === "touch", closesMenu: this.#menu.matches(":popover-open") };
    }, options);
    addEventListener("pointerup", () => press && (press.isDown = false), options);
    addEventListener("keydown", () => (press = null), options);
    scroller.addEventListener("contextmenu", (event) => {
      const mark = press ? this.#marks.atPoint(event.clientX, event.clientY) : this.#marks.atCursor();
      if (!mark || press?.isTouch || (press && event.shiftKey)) {
        return;
      }
      event.preventDefault();
      const box = press ? new DOMRect(event.clientX, event.clientY, 0, BELOW_PX) : selectionBox();
      const show = () => setTimeout(() => this.#showSuggestions(mark, box));
      if (press?.isDown) {
        addEventListener("pointerup", show, { ...options, once: true }); // The release would close the menu.
      } else {
        show();
      }
    }, options);
    // A tap shows the suggestions, and a second one only places the cursor.
    scroller.addEventListener("click", ({ clientX, clientY }) => {
      const mark = press?.isTouch && !press.closesMenu && this.#marks.atPoint(clientX, clientY);
      if (mark) {
        this.#showSuggestions(mark, new DOMRect(clientX, clientY, 0, BELOW_PX));
      }
    }, { signal });
  }

  #toggle() {
    isOff.save("", this.#isOn);
    this.update();
    this.#engine.focus();
  }

  async #showNext() {
    if (!await this.#marks.update()) {
      showNotice(tr("The spell check could not be loaded. It will try again."));
      return;
    }
    this.#engine.focus();
    const mark = this.#marks.selectNext();
    if (mark) {
      requestAnimationFrame(() => this.#showSuggestions(mark, selectionBox()));
    } else {
      showNotice(tr("No spelling mistakes found. Only English, French, German and Spanish are checked."));
    }
  }

  /** @param {Mark} mark @param {DOMRect} box where the word is */
  async #showSuggestions(mark, { left, top, height }) {
    const [anchor, list] = [partOf(document, "#spelling-anchor"), partOf(this.#menu, "[data-suggestions]")];
    /** @param {string} text */
    const remark = (text) => Object.assign(newButton(text, () => {}), { disabled: true });
    this.#mark = mark;
    this.#menu.ariaLabel = tr("Suggestions for “{word}”", { word: mark.mistake.word });
    Object.assign(anchor.style, { left: `${left}px`, top: `${top}px`, height: `${height}px` });
    list.replaceChildren(remark(tr("Loading…")));
    openMenu(this.#menu, anchor);
    const suggestions = await this.#marks.suggestionsFor(mark);
    if (this.#mark === mark && this.#menu.matches(":popover-open")) {
      const buttons = suggestions.map((text) => newButton(text, () => {
        this.#engine.focus();
        this.#marks.replace(mark, text);
      }));
      list.replaceChildren(...(buttons.length ? buttons : [remark(tr("No suggestions"))]));
      openMenu(this.#menu, anchor); // It has grown.
      buttons[0]?.focus();
    }
  }

  #ignore() {
    this.#dictionary.ignore(this.#mark?.mistake.word ?? "");
    this.#engine.focus();
    this.#marks.update();
  }

  async #add() {
    this.#engine.focus();
    await this.#dictionary.set(this.#mark?.mistake.word ?? "", true).catch(showFailure);
    this.#marks.update();
  }

  async #showDictionary() {
    try {
      await this.#dictionary.load();
    } catch (error) {
      showFailure(/** @type {Error} */ (error));
      return;
    }
    this.#listWords();
    this.#dialog.showModal();
  }

  #listWords() {
    const items = this.#dictionary.words.sort(new Intl.Collator(region).compare).map((word) => {
      const [item, button] = [document.createElement("li"), newButton(tr("Remove"), () => this.#remove(word))];
      Object.assign(button, { className: "quiet small", ariaLabel: tr("Remove {name}", { name: word }) });
      item.append(Object.assign(document.createElement("bdi"), { textContent: word }), button);
      return item;
    });
    Object.assign(partOf(this.#dialog, "ul"), { hidden: !items.length }).replaceChildren(...items);
  }

  /** @param {string} word */
  async #remove(word) {
    await this.#dictionary.set(word, false).catch(showFailure);
    this.#listWords();
    partOf(this.#dialog, "form button").focus({ preventScroll: true });
    this.#marks.update();
  }
}

function selectionBox() {
  const selection = getSelection();
  return selection?.rangeCount ? selection.getRangeAt(0).getBoundingClientRect() : new DOMRect();
}
