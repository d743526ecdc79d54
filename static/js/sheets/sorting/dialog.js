// The dialog that shows which cells will be sorted, and by which columns. The markup is in web/files/templates/sheet.html.

import { tr } from "../../core/i18n.js";
import { columnName, parseRange, rangeName } from "../references.js";

/** @typedef {import("../workbook.js").Range} Range */
/** @typedef {{colIndex: number, type: string}} Key A column, and "asc" or "desc". */
/** @typedef {{range: Range, hasHeader: boolean, keys: Key[]}} Sort `range` is the data, without the header. */
/**
 * @typedef {object} Cells The sheet whose rows are sorted.
 * @property {(row: number, column: number) => string} textAt
 * @property {(range: Range) => Range | null} clip returns the part of a range that is in use
 * @property {(range: Range) => string} problemOf returns why these rows cannot be sorted, or ""
 */

const MAX_SHOWN_CELLS = 6;

export class SortDialog {
  #dialog;
  #form;
  #keys;
  #problem;
  /** @type {Cells | undefined} */
  #cells;

  /** @param {HTMLElement} root @param {() => void} focusGrid */
  constructor(root, focusGrid) {
    this.#dialog = /** @type {HTMLDialogElement} */ (root.querySelector('[data-dialog="sort"]'));
    this.#form = /** @type {HTMLFormElement} */ (this.#dialog.querySelector("form"));
    this.#keys = /** @type {HTMLElement} */ (this.#dialog.querySelector("[data-keys]"));
    this.#problem = /** @type {HTMLElement} */ (this.#dialog.querySelector(".problem"));
    this.#dialog.addEventListener("close", focusGrid);
    this.#dialog.querySelector("[data-cancel]")?.addEventListener("click", () => this.#dialog.close(""));
    this.#dialog.querySelector("[data-add-key]")?.addEventListener("click", () => this.#addKey());
    this.#form.cells.addEventListener("input", () => this.#describe());
    this.#form.header.addEventListener("change", () => this.#describe());
    this.#form.addEventListener("submit", (event) => {
      this.#problem.textContent = this.#problemOfInput();
      this.#problem.hidden = !this.#problem.textContent;
      if (this.#problem.textContent) {
        event.preventDefault();
      }
    });
  }

  /**
   * Show a proposal, and resolve with what the user confirms, or with null.
   * @param {Sort} proposal @param {Cells} cells @returns {Promise<Sort | null>}
   */
  async ask({ range: [top, left, bottom, right], hasHeader, keys }, cells) {
    // Univer takes the focus back after its menu has closed.
    await new Promise((resolve) => setTimeout(resolve));
    this.#cells = cells;
    this.#form.cells.value = rangeName([top - Number(hasHeader), left, bottom, right]);
    this.#form.header.checked = hasHeader;
    this.#keys.replaceChildren();
    keys.forEach((each) => this.#addKey(each));
    this.#dialog.returnValue = "";
    this.#dialog.showModal();
    await new Promise((resolve) => this.#dialog.addEventListener("close", resolve, { once: true }));
    const range = this.#data;
    if (!this.#dialog.returnValue || !range) {
      return null;
    }
    const fields = new FormData(this.#form);
    const types = fields.getAll("direction").map(String);
    return { range, hasHeader: this.#form.header.checked, keys: fields.getAll("column").map((each, index) => ({ colIndex: Number(each), type: types[index] })) };
  }

  /** The typed range, or null if it is invalid or empty. */
  get #typed() {
    const range = parseRange(this.#form.cells.value.trim());
    return (range && this.#cells?.clip(range)) ?? null;
  }

  /** @returns {Range | null} */
  get #data() {
    const range = this.#typed;
    return range && [range[0] + Number(this.#form.header.checked), range[1], range[2], range[3]];
  }

  #problemOfInput() {
    const range = this.#data;
    return range && range[0] < range[2] ? this.#cells?.problemOf(range) ?? "" : tr("Enter a range with at least two rows to sort, such as A2:C9.");
  }

  /** @param {Key} [key] */
  #addKey(key) {
    const template = /** @type {HTMLTemplateElement} */ (this.#dialog.querySelector("template"));
    const fields = /** @type {DocumentFragment} */ (template.content.cloneNode(true));
    const [column, direction] = fields.querySelectorAll("select");
    if (this.#keys.children.length) {
      /** @type {HTMLElement} */ (fields.querySelector("span")).textContent = tr("Then by");
    }
    direction.value = key?.type ?? "asc";
    // The choice outlasts a half-typed range that lacks its column.
    column.dataset.chosen = String(key?.colIndex);
    column.addEventListener("change", () => (column.dataset.chosen = column.value));
    this.#keys.append(fields);
    this.#describe();
  }

  /** Show the first row of the typed range, and offer its columns. */
  #describe() {
    this.#problem.hidden = true;
    const range = this.#typed;
    if (!range) {
      return;
    }
    const [top, left, , right] = range;
    const texts = Array.from({ length: right - left + 1 }, (_, index) => this.#cells?.textAt(top, left + index) ?? "");
    /** @type {HTMLElement} */ (this.#dialog.querySelector("[data-first-row]")).textContent = texts.filter(Boolean).slice(0, MAX_SHOWN_CELLS).join(" | ");
    for (const select of /** @type {NodeListOf<HTMLSelectElement>} */ (this.#keys.querySelectorAll('[name="column"]'))) {
      const { chosen } = select.dataset;
      select.replaceChildren(...texts.map((text, index) => {
        const letter = columnName(left + index);
        const label = this.#form.header.checked && text ? `${text} (${letter})` : tr("Column {letter}", { letter });
        return new Option(label, String(left + index), false, String(left + index) === chosen);
      }));
    }
  }
}
