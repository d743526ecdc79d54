// Underlines misspelled words. It works only in the pauses of typing, and sends only changed paragraphs to the worker.

import { acceptedOffsetFromText, acceptedTextRanges } from "../../../vendor/word/dist/libraries.mjs";
import { region, tr } from "../../core/i18n.js";
import { showNotice } from "../../core/notice.js";
import { Checker } from "./checker.js";
import { wordsOf } from "./words.js";

/**
 * @typedef {any} Paragraph The library's `ParagraphText`. An edit replaces the object.
 * @typedef {import("./proofreader.js").Mistake} Mistake
 * @typedef {{ blockId: string, start: number, length: number, expectedText: string, mistake: Mistake }} Mark
 */

const NAME = "spelling";
const PAUSE_MS = 500;
const RETRY_MS = 30_000;
// The library does some work for each mark at each keystroke.
const MAX_MARKS = 1000;

/** @param {Paragraph} paragraph @returns {import("./proofreader.js").Stretch[]} */
function stretchesOf({ acceptedText, proofing }) {
  return /** @type {any[]} */ (proofing).filter((each) => !each.noProof).map(({ acceptedStart: start, length, lang }) => (
    { text: acceptedText.slice(start, start + length), start, tag: lang || region }
  ));
}

/** The mark also covers hidden or deleted text inside the word. @param {Paragraph} paragraph @param {Mistake} mistake @returns {Mark} */
function markOf(paragraph, mistake) {
  const pieces = acceptedTextRanges(paragraph, mistake.start, mistake.start + mistake.word.length);
  const expectedText = paragraph.text.slice(pieces[0].start, pieces.at(-1).start + pieces.at(-1).length);
  return { blockId: paragraph.blockId, start: pieces[0].start, length: expectedText.length, expectedText, mistake };
}

export class Marks {
  #engine;
  #workerUrl;
  #isAccepted;
  /** @type {Checker | null} */
  #checker = null;
  /** @type {Map<string, { paragraph: Paragraph, marks: Mark[] }>} What the worker has checked, by the paragraph's ID. */
  #checked = new Map();
  /** @type {Mark[]} */
  #shown = [];
  #isOn = false;
  #hasFailed = false;
  #timer = 0;
  #running = Promise.resolve();
  /** Where the last edit has left the cursor. The word that ends there may be unfinished. */
  #typedAt = "";
  #hasEdit = false;
  /** Whether the library may have dropped some of the shown marks. */
  #isStale = false;

  /** @param {import("../editor/context.js").Context} context @param {string} workerUrl @param {(word: string) => boolean} isAccepted */
  constructor({ engine, signal }, workerUrl, isAccepted) {
    this.#engine = engine;
    this.#workerUrl = workerUrl;
    this.#isAccepted = isAccepted;
    engine.on("change", (/** @type {{ source?: string }} */ { source }) => {
      this.#hasEdit = !source;
      this.#dropChangedWords();
      this.#waitForPause();
    });
    engine.on("selectionChange", () => this.#waitForPause());
    addEventListener("online", () => this.#schedule(0), { signal });
    signal.addEventListener("abort", () => this.#stop());
  }

  /** Start or stop checking. Call it again after another file was loaded, or the accepted words have changed. @param {boolean} isOn */
  setOn(isOn) {
    this.#isOn = isOn;
    this.#shown = [];
    this.#engine.clearHighlights(NAME);
    if (isOn) {
      this.update();
    }
  }

  /** Bring the marks up to date. Resolves with whether the check has worked. */
  async update() {
    clearTimeout(this.#timer);
    this.#running = this.#running.then(() => this.#check()).catch(() => this.#fail());
    await this.#running;
    return !this.#hasFailed;
  }

  /** Select the next misspelled word, and return its mark. */
  selectNext() {
    this.#typedAt = "";
    this.#paint();
    return this.#engine.exec({ type: "navigateHighlight", name: NAME, direction: "next" }).ok ? this.atCursor() : undefined;
  }

  /** @param {number} x @param {number} y @returns {Mark | undefined} */
  atPoint(x, y) {
    const hit = /** @type {any[]} */ (this.#engine.getHighlightsAt(x, y)).find(({ name }) => name === NAME);
    return hit && { ...hit.range, start: hit.start };
  }

  atCursor() {
    const { blockId, offset } = this.#engine.getSelectionRange()?.head ?? {};
    return this.#shown.find((each) => each.blockId === blockId && each.start <= offset && offset <= each.start + each.length);
  }

  /** @param {Mark} mark */
  async suggestionsFor({ mistake }) {
    return this.#checker?.suggest(mistake).catch(() => []) ?? [];
  }

  /** Replace a marked word, unless it has changed meanwhile. @param {Mark} mark @param {string} text */
  replace({ blockId, start, mistake: { word } }, text) {
    const paragraph = this.#engine.getParagraphText(blockId);
    const match = paragraph && { blockId, start: acceptedOffsetFromText(paragraph, start), length: word.length, expectedText: word };
    if (!match || !this.#engine.exec({ type: "replaceAcceptedText", match, text }).ok) {
      showNotice(tr("This word cannot be replaced."));
    }
  }

  /** Remove the marks of words that have grown at the cursor. The library notices only changes inside a mark. */
  #dropChangedWords() {
    const { blockId, offset } = this.#engine.getSelectionRange()?.head ?? {};
    const near = this.#shown.filter((each) => each.blockId === blockId && each.start <= offset && offset <= each.start + each.length + 1);
    const text = near.length ? this.#engine.getParagraphText(blockId)?.text ?? "" : "";
    const words = [...wordsOf(text)];
    const changed = near.filter((mark) => !words.some(({ word, start }) => start === mark.start && word === mark.expectedText));
    if (changed.length) {
      const added = text.length - (this.#checked.get(blockId)?.paragraph.text.length ?? 0);
      /** @param {Mark} mark */
      const moved = (mark) => (mark.blockId === blockId && mark.start > offset ? { ...mark, start: mark.start + added } : mark);
      this.#show(this.#shown.filter((each) => !changed.includes(each)).map(moved));
    }
  }

  #waitForPause() {
    if (!this.#hasFailed) {
      this.#schedule(PAUSE_MS);
    }
  }

  /** @param {number} delayMs */
  #schedule(delayMs) {
    clearTimeout(this.#timer);
    if (this.#isOn) {
      this.#timer = setTimeout(() => this.update(), delayMs);
    }
  }

  async #check() {
    if (!this.#isOn) {
      return;
    }
    /** @type {Map<string, Paragraph>} */
    const present = new Map(this.#engine.getParagraphs().map((/** @type {Paragraph} */ each) => [each.blockId, each]));
    /** @type {Map<string, ReturnType<typeof stretchesOf> | null>} */
    const changes = new Map();
    for (const id of new Set([...present.keys(), ...this.#checked.keys()])) {
      if (present.get(id) !== this.#checked.get(id)?.paragraph) {
        changes.set(id, present.has(id) ? stretchesOf(present.get(id)) : null);
      }
    }
    if (this.#hasEdit) {
      this.#hasEdit = false;
      this.#isStale = true;
      const { blockId, offset } = this.#engine.getSelectionRange()?.head ?? {};
      this.#typedAt = `${blockId} ${offset}`;
    }
    if (changes.size) {
      this.#checker ??= new Checker(this.#workerUrl);
      const found = await this.#checker.check(changes);
      changes.forEach((_, id) => this.#checked.delete(id));
      for (const [id, mistakes] of found) {
        const paragraph = present.get(id);
        this.#checked.set(id, { paragraph, marks: mistakes.map((each) => markOf(paragraph, each)) });
      }
      this.#hasFailed = false;
    }
    this.#paint();
  }

  /** Show the marks that are nearest to the cursor. The library omits those whose text has changed since the check. */
  #paint() {
    if (!this.#isOn) {
      return;
    }
    const cursor = this.#engine.getSelectionRange()?.head ?? {};
    if (this.#typedAt !== `${cursor.blockId} ${cursor.offset}`) {
      this.#typedAt = "";
    }
    /** @type {Mark[]} */
    const all = [];
    let cursorIndex = 0;
    for (const { blockId } of this.#engine.getParagraphs()) {
      cursorIndex = blockId === cursor.blockId ? all.length : cursorIndex;
      for (const mark of this.#checked.get(blockId)?.marks ?? []) {
        if (this.#typedAt !== `${blockId} ${mark.start + mark.length}` && !this.#isAccepted(mark.mistake.word)) {
          all.push(mark);
        }
      }
    }
    const first = Math.max(0, Math.min(cursorIndex - MAX_MARKS / 2, all.length - MAX_MARKS));
    const marks = all.slice(first, first + MAX_MARKS);
    if (this.#isStale || marks.length !== this.#shown.length || marks.some((each, index) => each !== this.#shown[index])) {
      this.#isStale = false;
      this.#show(marks);
    }
  }

  /** @param {Mark[]} marks */
  #show(marks) {
    this.#shown = marks;
    // The library's own `kind: "spelling"` makes each keystroke up to 50% slower.
    this.#engine.setHighlights(NAME, marks, { className: "misspelled" });
  }

  #fail() {
    if (this.#isOn && !this.#hasFailed) {
      showNotice(tr("The spell check could not be loaded. It will try again."));
    }
    this.#hasFailed = true;
    this.#checker?.stop();
    this.#checker = null;
    this.#checked.clear();
    this.#schedule(RETRY_MS);
  }

  #stop() {
    this.#isOn = false;
    clearTimeout(this.#timer);
    this.#checker?.stop();
  }
}
