// Connects the toolbar to the commands, and lets it show the formats at the cursor.

import { numberText, tr, trc } from "../../core/i18n.js";
import { ToolbarFocus } from "../../core/toolbar.js";
import { COMMANDS } from "./commands.js";
import { followEditor, isEditable, partOf } from "./context.js";

/** @typedef {HTMLButtonElement | HTMLSelectElement | HTMLInputElement} Tool */
/** @typedef {[value: string, label: string]} Choice */

const SIZES_PT = [8, 9, 10, 11, 12, 14, 16, 18, 20, 24, 28, 36, 48, 72];
const UPDATE_MS = 150;
const ZOOMS = [0.5, 0.75, 1, 1.25, 1.5, 2];

/** Return the name of a style. Files have the English names of Word's own styles, in any language. @param {string} name */
function styleLabel(name) {
  const level = name.match(/^heading (\d)$/i)?.[1];
  if (level) {
    return tr("Heading {level}", { level });
  }
  /** @type {Record<string, string>} */
  const labels = { normal: tr("Normal text"), title: tr("Title"), subtitle: tr("Subtitle"), quote: trc("noun", "Quote") };
  return Object.hasOwn(labels, name.toLowerCase()) ? labels[name.toLowerCase()] : name;
}

/** @param {import("./context.js").Engine} engine @param {string | undefined} currentId @returns {Choice[]} */
function styleChoices(engine, currentId) {
  /** @type {{ styleId: string, name: string, type: string, hidden?: boolean, semiHidden?: boolean }[]} */
  const styles = engine.getDocumentStyles();
  return styles
    .filter((style) => style.type === "paragraph" && (style.styleId === currentId || !(style.hidden || style.semiHidden)))
    .map((style) => [style.styleId, styleLabel(style.name)]);
}

/** Show `choices` in a dropdown. It is blank if none has `value`. @param {HTMLSelectElement} select @param {Choice[]} choices @param {string} value */
function fill(select, choices, value) {
  const key = JSON.stringify(choices);
  if (select.dataset.choices !== key) {
    select.dataset.choices = key;
    select.replaceChildren(...choices.map(([each, label]) => new Option(label, each)));
  }
  assign(select, "value", value);
}

/** Setting the same value again would make the browser lay out the page. @param {any} element @param {string} property @param {unknown} value */
function assign(element, property, value) {
  if (element[property] !== value) {
    element[property] = value;
  }
}

export class Toolbar {
  #engine;
  #element;
  #actions;
  #fonts;
  #tools;

  /**
   * @param {import("./context.js").Context} context
   * @param {Record<string, (value: string) => void>} actions for the tools that need more than a command
   * @param {string[]} fonts are offered besides those of the document
   */
  constructor(context, actions, fonts) {
    const { engine, signal } = context;
    this.#engine = engine;
    this.#actions = actions;
    this.#fonts = fonts;
    this.#element = /** @type {HTMLElement} */ (partOf(document, "[data-word-toolbar]"));
    this.#tools = new ToolbarFocus(this.#element, () => engine.focus(), signal);
    this.#element.addEventListener("click", ({ target }) => this.#use(/** @type {Element} */ (target).closest("button[data-command]")), { signal });
    this.#element.addEventListener("change", ({ target }) => this.#use(/** @type {Tool} */ (target)), { signal });
    for (const menu of this.#element.querySelectorAll(".menu")) {
      menu.addEventListener("beforetoggle", () => menu.querySelectorAll("button").forEach((item) => this.#showState(item)), { signal });
    }
    signal.addEventListener("abort", () => this.#outerTools().forEach((tool) => (tool.disabled = true)));
    followEditor(context, () => this.update(), UPDATE_MS);
  }

  focus() {
    this.#tools.focus();
  }

  #outerTools() {
    return /** @type {Tool[]} */ ([...this.#element.querySelectorAll("button:not(.menu *), select")]);
  }

  /** @param {Tool | null} tool */
  #use(tool) {
    const name = tool?.dataset.command;
    if (!tool || !name) {
      return;
    }
    const { value } = tool;
    /** @type {HTMLElement | null} */ (tool.closest(".menu"))?.togglePopover(false);
    // On a phone, the focus would open the keyboard for somebody who only zooms.
    const needsText = tool.closest("[data-editing-tools]") || matchMedia("(pointer: fine)").matches;
    if (needsText && !this.#tools.isStepping) {
      this.#engine.focus();
    }
    if (name in this.#actions) {
      this.#actions[name](value);
    } else {
      this.#engine.exec(COMMANDS[name](value));
    }
    this.update();
  }

  /** @param {Tool} tool */
  #showState(tool) {
    const command = tool.localName === "button" && COMMANDS[tool.dataset.command ?? ""]?.(tool.value);
    assign(tool, "disabled", Boolean(command) && !this.#engine.can(command).ok);
    if (command && tool.hasAttribute("aria-pressed")) {
      assign(tool, "ariaPressed", String(this.#engine.isActive(command)));
    }
  }

  update() {
    const engine = this.#engine;
    const { formatting, scope, zoom, zoomMode } = engine.snapshot();
    const { styleId, fontFamily, fontSizePt } = formatting ?? {};
    /** @param {string} name */
    const tool = (name) => partOf(this.#element, `[data-command=${name}]`);
    /** @param {number} share */
    const percent = (share) => numberText(share, { style: "percent" });

    assign(partOf(this.#element, "[data-editing-tools]"), "hidden", !isEditable(engine));
    assign(tool("backToText"), "hidden", scope.kind === "body");
    assign(partOf(this.#element, "[popovertarget=word-cell-menu]"), "hidden", !engine.getSelectedTable());
    this.#outerTools().forEach((each) => this.#showState(each));
    const fonts = new Set([...this.#fonts, ...engine.getDocumentFonts(), fontFamily ?? this.#fonts[0]]);
    const sizes = new Set([...SIZES_PT, fontSizePt ?? SIZES_PT[0]].sort((a, b) => a - b));
    fill(tool("style"), styleChoices(engine, styleId), styleId ?? "");
    fill(tool("font"), [...fonts].sort().map((font) => [font, font]), fontFamily ?? "");
    fill(tool("size"), [...sizes].map((size) => [String(size), numberText(size)]), String(fontSizePt ?? ""));
    /** @type {Choice[]} */
    const zooms = ZOOMS.map((each) => [String(each), percent(each)]);
    fill(tool("zoom"), [["fit", trc("zoom", "Fit")], ...zooms], zoomMode.type === "fit" ? "fit" : String(zoom));
    this.#tools.update();
  }
}
