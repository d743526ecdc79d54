// The rich text editor for messages and signatures, built on Squire.

import { newId } from "../../core/ids.js";
import "../../../vendor/dompurify/purify.min.js";
import Squire from "../../../vendor/squire/squire.mjs";
import { findAll } from "./elements.js";
import { applyStyles, parseForeign, withoutStyles } from "./foreign-html.js";
import { connectPasting, copiedText } from "./pasting.js";

export const IMAGE_TYPE = /^image\/(png|jpeg|gif|webp)$/;
/**
 * For each format, its HTML tag and the Squire methods that apply and remove it.
 * @type {Record<string, string[]>}
 */
const FORMATS = {
  bold: ["B", "bold", "removeBold"],
  italic: ["I", "italic", "removeItalic"],
  underline: ["U", "underline", "removeUnderline"],
  bullets: ["UL", "makeUnorderedList", "removeList"],
  numbers: ["OL", "makeOrderedList", "removeList"],
  quote: ["BLOCKQUOTE", "increaseQuoteLevel", "decreaseQuoteLevel"],
  link: ["A"],
  clear: ["", "removeAllFormatting"],
};
const INLINE_TAGS = ["B", "I", "U", "S", "SUB", "SUP", "CODE"];
// The styles that the toolbar sets, with the class of their spans.
const STYLES = { "font-size": "size", color: "color" };
const COLORED = '[color], [bgcolor], [style*="color"]';
const STRUCTURE = "h1, h2, h3, h4, h5, h6, li, blockquote, pre, table, dl";
const LINE = "div, p, h1, h2, h3, h4, h5, h6, li, dt, dd, td, th";

/** @typedef {{ file?: Blob, url?: string, key?: string }} Image An inline image. It has a `key` while the saved draft contains it. */

/**
 * Return the Content-ID in the URL of an inline image (RFC 2392), or "" for any other URL.
 * @param {string} src
 */
function nameIn(src) {
  try {
    return src.startsWith("cid:") ? decodeURIComponent(src.slice(4)) : "";
  } catch {
    return "";
  }
}

/** @param {HTMLElement} image */
const nameOf = (image) => nameIn(image.dataset.src ?? "");

/** @param {Node} node @param {string} selector */
const around = (node, selector) => (node instanceof Element ? node : node.parentElement)?.closest(`.editor :is(${selector})`);

/** @param {Element | DocumentFragment} node */
const isBlank = (node) => !/[^\s\u200b]/.test(node.textContent) && !node.querySelector("img, hr, table");

/** Return whether a node begins or ends with a heading, list or the like. @param {Node} node @param {"firstChild" | "lastChild"} side @returns {boolean} */
const hasStructureAt = (node, side) => node[side] instanceof Element && (node[side].matches(STRUCTURE) || hasStructureAt(node[side], side));

export class Editor extends Squire {
  /** The images of the message, by name. @type {Map<string, Image>} */
  images = new Map();

  /** @param {HTMLElement} root */
  constructor(root) {
    super(root, {
      sanitizeToDOMFragment: (/** @type {string} */ html, /** @type {Editor} */ editor) => editor.parse(html),
      toPlainText: copiedText,
      tagAttributes: { blockquote: { type: "cite", dir: "auto" }, ul: { dir: "auto" }, ol: { dir: "auto" } },
    });
    this.root = root;
    this._imageResizer.destroy(); // Its handles need styles that our content security policy forbids.
    connectPasting(this);
    this.addEventListener("willPaste", (/** @type {CustomEvent} */ { detail }) => this.#keepStructure(detail.fragment));
    this.addEventListener("input", () => this.#followColors());
    // Squire remembers the cursor at "selectionchange", which can come after the toolbar has taken the focus.
    root.addEventListener("input", () => this.getSelection());
  }

  /** @param {string} html */
  parse(html) {
    const fragment = parseForeign(html, /** @type {any} */ (globalThis).DOMPurify);
    this.showImages(fragment);
    // The server removes the class by which the toolbar finds a color again.
    for (const span of findAll("span:not([class])", fragment).filter(({ style }) => style.color && style.length === 1)) {
      span.className = STYLES.color;
    }
    return fragment;
  }

  /** @param {string} html */
  load(html) {
    this.setHTML(html);
    this.#followColors();
  }

  /** Show text that has colors of its own on a white page, also in the dark theme. Its readers see it that way. */
  #followColors() {
    const hasColors = this.root.querySelector(COLORED) !== null;
    if (hasColors !== this.root.classList.contains("light")) {
      this.modifyDocument(() => this.root.classList.toggle("light", hasColors));
    }
  }

  /**
   * Replace the editor's HTML, keeping the cursor at the same paragraph and offset.
   * @param {string} html
   */
  reload(html) {
    const before = this.getSelection().cloneRange();
    const index = Math.max(0, [...this.root.children].findIndex((block) => block.contains(before.endContainer)));
    before.setStart(this.root, index);
    let offset = before.toString().length;
    this.load(html);
    const block = this.root.children[Math.min(index, this.root.children.length - 1)];
    const texts = document.createTreeWalker(block, NodeFilter.SHOW_TEXT);
    const cursor = new Range();
    cursor.setStart(block, 0);
    while (offset > 0 && texts.nextNode()) {
      const { length } = /** @type {Text} */ (texts.currentNode);
      cursor.setStart(texts.currentNode, Math.min(offset, length));
      offset -= length;
    }
    this.setSelection(cursor);
  }

  /** Return the HTML to send. */
  value() {
    // In a document without a window, so that browsers do not load the images.
    const copy = document.implementation.createHTMLDocument("").importNode(this.root, true);
    for (const image of findAll("img[data-src]", copy)) {
      image.setAttribute("src", image.dataset.src ?? "");
      delete image.dataset.src;
    }
    return copy.innerHTML.replace(/\u200b/g, "");
  }

  /**
   * Display inline images from in-memory blobs. Remote images are not loaded, but stay in the message.
   * @param {ParentNode} root
   */
  showImages(root) {
    for (const image of findAll("img:not([src])", root)) {
      const [, type, data] = /^data:([^;]+);base64,(.*)/s.exec(image.dataset.src ?? "") ?? [];
      if (IMAGE_TYPE.test(type)) {
        image.dataset.src = this.#addImage(new Blob([Uint8Array.from(atob(data), (char) => char.charCodeAt(0))], { type }));
      }
      const known = this.images.get(nameOf(image));
      if (known?.file) {
        image.setAttribute("src", (known.url ??= URL.createObjectURL(known.file)));
      }
    }
  }

  /**
   * Register a file as an inline image, and return its `cid:` URL.
   * @param {Blob} file
   */
  #addImage(file) {
    const name = file.type.replace("image/", `${newId()}.`);
    this.images.set(name, { file });
    return `cid:${name}`;
  }

  /** @param {File} file */
  insertImageFile(file) {
    this.insertElement(this.parse(`<img src="${this.#addImage(file)}" alt="" style="max-width: 100%">`).firstChild);
  }

  /**
   * Insert HTML behind the selection, which stays in the text.
   * @param {string} html @param {Map<string, Blob>} images those that the HTML shows, by Content-ID
   */
  insertWithImages(html, images) {
    // New names keep them apart from the images of a quoted message.
    const urls = new Map([...images].map(([name, file]) => [name, this.#addImage(file)]));
    const renamed = html.replace(/(?<= src=")cid:[^"]*/gi, (src) => urls.get(nameIn(src.replaceAll("&amp;", "&"))) ?? src);
    const cursor = this.getSelection().cloneRange();
    cursor.collapse(false);
    this.setSelection(cursor);
    this.insertHTML(renamed, true);
  }

  /**
   * Insert plain text. Outside `pre`, tabs become spaces, because HTML would drop the tabs that indent a line.
   * @param {string} text @param {boolean} isPaste
   */
  insertPlainText(text, isPaste) {
    return super.insertPlainText(this.hasFormat("PRE") ? text : text.replaceAll("\t", "    "), isPaste);
  }

  /** Return the entries of `images` that the message body still contains. */
  usedImages() {
    const names = findAll("img", this.root).map(nameOf);
    return new Map([...this.images].filter(([name]) => names.includes(name)));
  }

  /** @param {string} name @returns {boolean} */
  has(name) {
    return this.hasFormat(FORMATS[name][0]);
  }

  /** Apply a format to the selected text, or remove it. @param {string} name */
  format(name) {
    this[FORMATS[name][this.has(name) ? 2 : 1]]();
  }

  selectedLink() {
    return around(this.getSelection().commonAncestorContainer, "a");
  }

  /**
   * Change the link at the cursor, or else link the selected text, and put the cursor after it. The URL "" removes the link.
   * @param {string} url
   */
  setLink(url) {
    const link = this.selectedLink();
    if (link) {
      const whole = document.createRange();
      whole.selectNode(link);
      this.setSelection(whole);
    }
    if (url) {
      this.makeLink(url);
    } else {
      this.removeLink();
    }
    const end = this.getSelection();
    end.collapse(false);
    this.setSelection(end);
  }

  /**
   * Set the size or color of the selected text. The value "" removes it.
   * @param {keyof typeof STYLES} property @param {string} value
   */
  setStyle(property, value) {
    const attributes = { class: STYLES[property] };
    const added = value && { tag: "SPAN", attributes: { ...attributes, "data-style": `${property}: ${value}` } };
    this.changeFormat(added, { tag: "SPAN", attributes });
    applyStyles(this.root);
  }

  /** Return the size or color that the toolbar has set at the cursor, or "". @param {keyof typeof STYLES} property */
  styleAtCursor(property) {
    const span = /** @type {HTMLElement | null} */ (around(this.getSelection().startContainer, `.${STYLES[property]}`));
    return span?.style.getPropertyValue(property) ?? "";
  }

  /**
   * Split the block at the cursor, keeping the formats that the toolbar shows. By itself, Squire would use those of the last character.
   * @param {boolean} isLineBreak @param {Range} [range]
   */
  splitBlock(isLineBreak, range) {
    const wanted = INLINE_TAGS.filter((tag) => this.hasFormat(tag));
    const properties = /** @type {(keyof typeof STYLES)[]} */ (Object.keys(STYLES));
    const wantedStyles = new Map(properties.map((property) => [property, this.styleAtCursor(property)]));
    super.splitBlock(isLineBreak, range);
    if (isLineBreak && !this.hasFormat("PRE")) {
      this.#anchorCursor();
    }
    // Record no undo steps for these format changes, so that one Undo removes the new line and nothing else.
    this.saveUndoState = () => {};
    for (const tag of INLINE_TAGS.filter((each) => wanted.includes(each) !== this.hasFormat(each))) {
      this.changeFormat(wanted.includes(tag) && { tag }, !wanted.includes(tag) && { tag });
    }
    for (const [property, value] of wantedStyles) {
      if (this.styleAtCursor(property) !== value) {
        this.setStyle(property, value);
      }
    }
    this.saveUndoState = super.saveUndoState;
    return this;
  }

  /**
   * Insert a zero-width space at the cursor after a <br>, and a final <br> if needed. Browsers keep the cursor's formats only within text,
   * and show an empty line only before another <br>.
   */
  #anchorCursor() {
    const [range, anchor] = [this.getSelection(), new Text("\u200b")];
    range.insertNode(anchor);
    range.setStart(anchor, 1);
    range.collapse(true);
    const line = around(anchor, LINE);
    if (line?.lastChild?.nodeName !== "BR" && !anchor.nextElementSibling) {
      line?.append(document.createElement("br"));
    }
    this.setSelection(range);
  }

  /**
   * Pad pasted content with empty blocks so that its headings and lists survive. Squire merges the first and last pasted blocks with the
   * text around the cursor.
   * @param {DocumentFragment} fragment
   */
  #keepStructure(fragment) {
    const { startContainer, startOffset, endContainer, endOffset } = this.getSelection();
    const [first, last] = [around(startContainer, LINE), around(endContainer, LINE)];
    if (!first || !last || around(first, "td, th")) {
      return;
    }
    const [before, after] = [new Range(), new Range()];
    before.selectNodeContents(first);
    before.setEnd(startContainer, startOffset);
    after.selectNodeContents(last);
    after.setStart(endContainer, endOffset);
    const [isAtStart, isAtEnd] = [isBlank(before.cloneContents()), isBlank(after.cloneContents())];
    if (!isAtStart && !isAtEnd && findAll(LINE, fragment).length === 1) {
      return; // Words of a heading become part of a sentence.
    }
    if (hasStructureAt(fragment, "lastChild") && !isAtEnd) {
      fragment.append(this.createDefaultBlock());
    }
    if (hasStructureAt(fragment, "firstChild")) {
      const spacer = fragment.insertBefore(this.createDefaultBlock(), fragment.firstChild);
      queueMicrotask(() => [spacer, first].filter(isBlank).forEach((line) => line.remove()));
    }
  }

  /**
   * Set the HTML in a way that keeps inline styles under our content security policy. Squire calls this to undo and redo.
   * @param {string} html
   */
  _setRawHTML(html) {
    super._setRawHTML(withoutStyles(html));
    applyStyles(this.root);
    return this;
  }
}
