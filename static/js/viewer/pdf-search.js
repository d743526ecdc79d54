// Search in a PDF file. It counts the matches of each page, and marks those of the pages that are drawn.

import { isComposing, numberText, tr } from "../core/i18n.js";

const TYPING_MS = 200;
// Of one page. Further matches are counted, and marked when they are the current one.
const MAX_MARKS = 2000;

/** Return the text content of a page. `getTextContent` iterates over a stream, which Safari cannot do. */
export async function readText(page) {
  const content = { items: [], styles: {} };
  const reader = page.streamTextContent().getReader();
  for (let { value } = await reader.read(); value; { value } = await reader.read()) {
    content.items.push(...value.items);
    Object.assign(content.styles, value.styles);
    content.lang ??= value.lang;
  }
  return content;
}

/** Return a text without case, accents, ligatures and typographic forms. Each character is changed by itself. */
const fold = (text) => text.normalize("NFKD").toLowerCase().replace(/[\u0300-\u036f]/g, "")
  .replace(/[‘’]/g, "'").replace(/[“”„]/g, '"').replace(/[\u00ad\u2010-\u2015\u2212]/g, "-").replaceAll("ß", "ss").replaceAll("ς", "σ");

const foldItem = ({ str, hasEOL }) => fold(str) + (hasEOL ? "\n" : "");

/** Return the pattern for what the user has typed, or null. A line may end within a word, also with a hyphen. */
function patternOf(query) {
  const words = fold(query).split(/\s+/).filter(Boolean);
  const escaped = (character) => character.replace(/[\\^$.*+?()[\]{}|]/, "\\$&");
  return words.length ? new RegExp(words.map((word) => [...word].map(escaped).join("(?:-?\\n)?")).join("\\s+"), "g") : null;
}

/** Return the number of UTF-16 units at the start of `text` that are needed for `length` folded ones. */
function unfoldedLength(text, length) {
  let [units, folded] = [0, 0];
  for (const character of text) {
    if (folded >= length && fold(character)) {
      break;
    }
    units += character.length;
    folded += fold(character).length;
  }
  return units;
}

const sum = (numbers) => numbers.reduce((one, other) => one + other, 0);

export class PdfSearch {
  #form;
  #field;
  #file;
  #pages;
  #pageInView;
  #texts = []; // folded, by the index of the page
  #drawn = new Map(); // element of a page -> its items and spans
  #query = "";
  #pattern = null;
  #counts = []; // of the pages that have been searched
  #current = null; // the index of a page, and that of a match in it
  #isRevealed = true; // whether the current match has been scrolled into view
  #typing = 0;

  /** `pages` are the elements of the pages. `pageInView()` returns the index of the one at which a search begins. */
  constructor(form, file, pages, pageInView) {
    this.#form = form;
    this.#field = form.querySelector("input");
    this.#file = file;
    this.#pages = pages;
    this.#pageInView = pageInView;
    this.#field.addEventListener("input", () => {
      clearTimeout(this.#typing);
      this.#typing = setTimeout(() => this.#search(), TYPING_MS);
    });
    this.#field.addEventListener("keydown", (event) => {
      if (event.key === "Enter" && !isComposing(event)) {
        event.preventDefault();
        this.#step(event.shiftKey ? -1 : 1);
      }
    });
    form.addEventListener("submit", (event) => event.preventDefault());
    for (const button of form.querySelectorAll("button")) {
      button.addEventListener("click", () => this.#step(Number(button.value)));
    }
  }

  clear() {
    this.#field.value = "";
    this.#search();
  }

  /** Mark the matches of a page. Its `spans` show its text `items`. */
  pageDrawn(page, items, spans) {
    this.#drawn.set(page, { items, spans });
    if (this.#pattern) {
      this.#mark(page);
    }
  }

  pageRemoved(page) {
    this.#drawn.delete(page);
  }

  async #search() {
    if (this.#field.value === this.#query) {
      return;
    }
    this.#query = this.#field.value;
    const pattern = patternOf(this.#query);
    const [counts, start] = [[], this.#current?.page ?? this.#pageInView()];
    [this.#pattern, this.#counts] = [pattern, counts];
    this.#choose(null);
    for (let page = 0; pattern && page < this.#pages.length; page += 1) {
      // A damaged page has no text, but one that could not be loaded is tried again by the next search.
      this.#texts[page] ??= await this.#file.getPage(page + 1).then(readText)
        .then(({ items }) => items.map(foldItem).join(""), () => undefined);
      if (pattern !== this.#pattern || !this.#form.isConnected) {
        return;
      }
      counts.push(this.#texts[page]?.match(pattern)?.length ?? 0);
      if (!this.#current && counts[page] && page >= start) {
        this.#choose({ page, match: 0 });
      }
      this.#report();
    }
    if (!this.#current) {
      this.#step(1);
    }
  }

  /** Go to the next (1) or previous (-1) match. After the last comes the first. */
  #step(direction) {
    const counts = this.#counts;
    if (this.#field.value !== this.#query) {
      this.#search();
    } else if (sum(counts)) {
      let match = this.#current ? (this.#position() + direction + sum(counts)) % sum(counts) : 0;
      let page = 0;
      for (; match >= counts[page]; page += 1) {
        match -= counts[page];
      }
      this.#choose({ page, match });
    }
  }

  /** Return the index of the current match among all. */
  #position() {
    return sum(this.#counts.slice(0, this.#current.page)) + this.#current.match;
  }

  #choose(current) {
    this.#current = current;
    this.#isRevealed = !current;
    if (current && !this.#drawn.has(this.#pages[current.page])) {
      this.#pages[current.page].scrollIntoView();
    }
    this.#drawn.forEach((_, page) => this.#mark(page));
    this.#report();
  }

  #report() {
    const isDone = this.#counts.length === this.#pages.length;
    let text = "";
    if (this.#current) {
      text = tr("{number} of {total}", { number: numberText(this.#position() + 1), total: numberText(sum(this.#counts)) }) + (isDone ? "" : "…");
    } else if (this.#pattern && !isDone) {
      text = tr("Searching…");
    } else if (this.#pattern) {
      text = this.#texts.some((each) => each?.trim()) ? tr("No matches") : tr("No text in this file");
    }
    const output = this.#form.querySelector("output");
    output.ariaBusy = String(Boolean(this.#pattern) && !isDone);
    output.value = text;
    this.#form.querySelectorAll("button").forEach((button) => (button.disabled = !this.#current));
  }

  #mark(page) {
    const { items, spans } = this.#drawn.get(page);
    const folded = items.map(foldItem);
    const current = page === this.#pages[this.#current?.page] ? this.#current.match : -1;
    const matches = (this.#pattern ? [...folded.join("").matchAll(this.#pattern)] : [])
      .map(({ index, 0: text }, number) => ({ from: index, to: index + text.length, isCurrent: number === current }))
      .filter(({ isCurrent }, number) => isCurrent || number < MAX_MARKS);
    let offset = 0;
    spans.forEach((span, index) => {
      const end = offset + folded[index].length;
      const within = matches.filter(({ from, to }) => from < end && to > offset);
      if (within.length || span.firstElementChild) {
        span.replaceChildren(...marked(items[index].str, within, offset));
      }
      offset = end;
    });
    const mark = !this.#isRevealed && page.querySelector("mark[aria-current]");
    if (mark) {
      this.#isRevealed = true;
      mark.scrollIntoView({ block: "center", inline: "nearest" });
    }
  }
}

/** Return the pieces of a text, with its matches as <mark>. It begins at `offset` in the folded text of its page. */
function marked(text, matches, offset) {
  const pieces = [];
  let done = 0;
  for (const { from, to, isCurrent } of matches) {
    const [start, end] = [from, to].map((each) => (each > offset ? unfoldedLength(text, each - offset) : 0));
    const mark = document.createElement("mark");
    mark.textContent = text.slice(start, end);
    mark.ariaCurrent = isCurrent ? "true" : null;
    pieces.push(text.slice(done, start), mark);
    done = end;
  }
  return [...pieces, text.slice(done)];
}
