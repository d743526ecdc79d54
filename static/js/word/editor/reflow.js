// Breaks lines at the width of a phone, without changing the file.
//
// The library lays out pages from an object for each section, which it never writes back. Here, that object gets a wider right
// margin. The paper keeps its size, so wide tables and pictures can still be scrolled to.

import { followSessions } from "./context.js";
import { childrenOf, nodeFinder } from "./xml-tree.js";

/**
 * @typedef {{ leftTwips: number, rightTwips: number, gutterTwips: number }} Margins
 * @typedef {{ pageSize: { widthTwips: number }, margins: Margins, columns: object }} Section
 */

const ONE_COLUMN = { count: 1, gapTwips: 0, equalWidth: true, separator: false, definitions: [] };

const sectionEndsIn = nodeFinder((node) => node.localName === "p" && childrenOf(childrenOf(node, "pPr")[0], "sectPr").length > 0);

/** Lay out all pages anew. The library has no method for that, but another filter needs it. @param {import("./context.js").Engine} engine */
function layOut({ surface }) {
  surface.setTrackedChangesFilter(() => true);
  surface.setTrackedChangesFilter(null);
}

export class Reflow {
  #engine;
  #scroller;
  /** The width of the lines, or 0 for that on paper. */
  #widthTwips = 0;
  /** @type {WeakMap<Section, Section>} What each changed section is in the file. */
  #originals = new WeakMap();

  /** @param {import("./context.js").Engine} engine @param {HTMLElement} scroller */
  constructor(engine, scroller) {
    this.#engine = engine;
    this.#scroller = scroller;
    followSessions(engine, (session) => this.#keepPageNumbers(session));
    // Loading, Undo and the page setup bring other sections.
    engine.on("change", () => this.#widthTwips && queueMicrotask(() => this.update()));
  }

  /** @param {number} widthTwips */
  setWidth(widthTwips) {
    this.#widthTwips = widthTwips;
    this.#scroller.classList.toggle("reflowed", widthTwips > 0);
    this.update();
  }

  update() {
    if (this.#adjustSections(this.#widthTwips)) {
      layOut(this.#engine);
    }
  }

  /** Call a function while the pages are laid out as on paper. @template T @param {() => T} action @returns {T} */
  onPaper(action) {
    const widthTwips = this.#widthTwips;
    if (!widthTwips) {
      return action();
    }
    const { scrollLeft, scrollTop } = this.#scroller;
    this.setWidth(0);
    try {
      return action();
    } finally {
      this.setWidth(widthTwips);
      this.#scroller.scrollTo(scrollLeft, scrollTop);
    }
  }

  /** Return the library's `PageSetup` of the section with the cursor, as it is in the file. */
  pageSetup() {
    const setup = this.#engine.getPageSetup();
    const { surface } = this.#engine;
    const original = this.#originals.get(surface.sectionPropertiesAt(surface.state().selection.head.paragraphId));
    return original ? { ...setup, marginsTwips: { ...setup.marginsTwips, right: original.margins.rightTwips } } : setup;
  }

  /** @returns {Section[]} */
  sections() {
    const { surface } = this.#engine;
    if (!surface) {
      return []; // A file is loading.
    }
    const ends = sectionEndsIn(surface.session.part().root);
    return [...ends.map(({ id }) => surface.sectionPropertiesAt(id)), surface.sectionProperties()];
  }

  /** Return whether a section has changed. @param {number} widthTwips */
  #adjustSections(widthTwips) {
    let hasChanged = false;
    for (const section of this.sections().filter((each) => !Object.isFrozen(each))) {
      const original = this.#originals.get(section) ?? { ...section };
      const { leftTwips, gutterTwips, rightTwips: ownTwips } = original.margins;
      const spareTwips = original.pageSize.widthTwips - leftTwips - gutterTwips - widthTwips;
      const rightTwips = widthTwips ? Math.max(spareTwips, ownTwips) : ownTwips;
      if (rightTwips !== section.margins.rightTwips) {
        this.#originals.set(section, original);
        section.margins = { ...original.margins, rightTwips };
        section.columns = rightTwips === ownTwips ? original.columns : ONE_COLUMN;
        hasChanged = true;
      }
    }
    return hasChanged;
  }

  /** Before a save, the library updates the page numbers in references. Those of narrow pages are wrong. @param {any} session */
  #keepPageNumbers(session) {
    const { applyTreeOpsAtomic } = session;
    session.applyTreeOpsAtomic = (/** @type {{ ops: { op: string }[] }[]} */ groups, /** @type {object} */ options) => {
      const isRefresh = groups.some(({ ops }) => ops.some(({ op }) => op === "refreshFieldResults"));
      return isRefresh && this.#widthTwips ? { committed: true, rejected: false, opCount: 0 } : applyTreeOpsAtomic(groups, options);
    };
  }
}
