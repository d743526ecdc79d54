// The editor for Word files. Only this folder and ../spelling/ use the library @docx-editor.dev/core. This one knows nothing of servers.

import { createDocxEditor, initializeHarfBuzz, packagedFonts } from "../../../vendor/word/dist/libraries.mjs";
import { region, tr } from "../../core/i18n.js";
import { Spelling } from "../spelling/spelling.js";
import { Authorship } from "./authorship.js";
import { connectAutoformat } from "./autoformat.js";
import { COMMANDS } from "./commands.js";
import { followSessions, partOf, updateLayout } from "./context.js";
import { Deletions } from "./deletions.js";
import { FindBar } from "./find.js";
import { connectKeys } from "./keys.js";
import { connectLinks } from "./links.js";
import { connectPageSetup } from "./page-setup.js";
import { connectPasting } from "./pasting.js";
import { connectPictures } from "./pictures.js";
import { connectPrinting } from "./printing.js";
import { Reflow } from "./reflow.js";
import { connectRefusals } from "./refusals.js";
import { writeTableOfContents } from "./table-of-contents.js";
import { connectCellSplitting, insertTable } from "./tables.js";
import { translate } from "./texts.js";
import { Toolbar } from "./toolbar.js";
import { connectZoom, FIT } from "./zoom.js";

/**
 * @typedef {import("./context.js").Engine} Engine
 *
 * @typedef {object} WordEditor
 * @property {(isUrgent?: boolean) => Promise<Uint8Array>} save returns the whole file
 * @property {() => number} deletedLetters returns how many letters and digits all edits so far have deleted
 * @property {() => number} restoredCharacters see authorship.js
 * @property {(bytes: Uint8Array) => Promise<void>} load shows another state of the file, with the same scroll position and caret
 * @property {(isReadOnly: boolean) => void} setReadOnly
 * @property {(text: string) => boolean} showPassage selects the first occurrence of a text, and returns whether there is one
 * @property {() => void} focus
 * @property {() => void} print
 * @property {() => void} destroy
 */

// The fonts for which static/vendor/word/assets/ has substitutes.
const FONTS = ["Arial", "Calibri", "Cambria", "Courier New", "Segoe UI", "Times New Roman"];
const POLL_MS = 20;
const MAX_PASSAGE = 200; // characters

// The library would load this after opening, and cannot try again if the network is gone by then. Without it, lines break differently.
const shaping = initializeHarfBuzz().catch(() => {});
const loadFonts = () => packagedFonts({ allow: FONTS, loading: "lazy" });

/** @param {string | undefined} reason */
function openingProblem(reason) {
  if (reason === "too-large") {
    return tr("This document is too large to open here. Download it instead.");
  }
  return tr("This document cannot be opened here. Download it instead.");
}

/** Show a file, and wait for its first pages. Throws an Error with a message for the user. @param {Engine} engine @param {Uint8Array} bytes */
async function open(engine, bytes) {
  engine.load(bytes);
  while (engine.snapshot().isOpening) {
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
  const { parseError, openFailure } = engine.snapshot();
  if (parseError) {
    throw new Error(openingProblem(openFailure?.reason), { cause: parseError });
  }
}

/**
 * Return the whole file. The library spreads this work over several tasks, but a closing tab runs no more tasks. So an urgent call blocks.
 * @param {Engine} engine @param {boolean} isUrgent
 */
async function serialize(engine, isUrgent) {
  if (isUrgent) {
    try {
      return new Uint8Array(engine.surface.save());
    } catch {
      // It refuses during an edit. The other method waits for that, and reports any other error.
    }
  }
  return new Uint8Array(await engine.save());
}

/** Tell screen readers how to leave the text. @param {HTMLElement} element */
function describeKeys(element) {
  partOf(element, ".docx-pages").setAttribute("aria-describedby", "word-keys");
}

/** Let the keyboard scroll the pages. After a click beside them, it types instead. @param {import("./context.js").Context} context */
function makeScrollable({ scroller, signal }) {
  Object.assign(scroller, { tabIndex: 0, role: "group", ariaLabel: translate("editor.documentViewport") });
  scroller.addEventListener("focus", () => {
    if (!scroller.matches(":focus-visible")) {
      partOf(scroller, ".docx-pages").focus({ preventScroll: true });
    }
  }, { signal });
}

/**
 * Show a Word file in `element`. Rejects with a message for the user if the file cannot be opened.
 *
 * `onChange` is called after each edit by the user, including undo and redo.
 * @param {HTMLElement} element
 * @param {{ bytes: Uint8Array, isReadOnly: boolean, onChange: () => void }} options
 * @returns {Promise<WordEditor>}
 */
export async function createEditor(element, { bytes, isReadOnly, onChange }) {
  await shaping;
  const container = document.createElement("div");
  container.className = "docx-paginated-surface";
  element.classList.add("word-editor", "docx-editor", "docx-editor__scroll-container");
  element.replaceChildren(container);
  const engine = createDocxEditor({
    container,
    mode: isReadOnly ? "view" : "edit",
    fonts: loadFonts(),
    zoomMode: FIT,
    locale: region,
    translate,
    tableInteractionLabel: translate,
  });
  try {
    await open(engine, bytes);
  } catch (error) {
    engine.destroy();
    throw error;
  }
  engine.on("change", (/** @type {{ source?: string }} */ { source }) => source || onChange());
  const deletions = new Deletions(engine);
  const authorship = new Authorship();
  followSessions(engine, (session) => authorship.guard(session));

  describeKeys(element);
  const lifetime = new AbortController();
  const reflow = new Reflow(engine, element);
  const context = { engine, scroller: element, reflow, tools: partOf(document, "[data-word-tools]"), signal: lifetime.signal };
  const findBar = new FindBar(context);
  const print = connectPrinting(context);
  const zoom = connectZoom(context);
  const actions = {
    backToText: () => engine.setActiveScope({ kind: "body" }),
    link: connectLinks(context),
    picture: connectPictures(context),
    insertTable: () => reflow.onPaper(() => insertTable(engine, COMMANDS.insertTable(""))),
    splitCell: connectCellSplitting(context),
    insertContents: () => reflow.onPaper(() => writeTableOfContents(engine, COMMANDS.insertContents(""))),
    updateContents: () => reflow.onPaper(() => writeTableOfContents(engine, COMMANDS.updateContents(""))),
    pageSetup: connectPageSetup(context, () => engine.getZoomMode().type === "fit" && zoom("fit")),
    find: () => findBar.toggle(),
    zoom,
    print,
  };
  const toolbar = new Toolbar(context, actions, FONTS);
  makeScrollable(context);
  addEventListener("online", () => engine.fontMeasurement().measurer === "fixed" && engine.setFonts(loadFonts()), { signal: lifetime.signal });
  const spelling = new Spelling(context);
  connectRefusals(context);
  connectPasting(context);
  connectAutoformat(context);
  connectKeys(context, { find: () => findBar.open(), print, focusToolbar: () => toolbar.focus() });

  return {
    save: (isUrgent = false) => serialize(engine, isUrgent),
    deletedLetters: () => deletions.count,
    restoredCharacters: () => authorship.restored,
    async load(newBytes) {
      const { scrollLeft, scrollTop } = element;
      const page = engine.getCurrentPage("viewport");
      const caret = engine.getSelectionRange()?.head;
      await open(engine, newBytes);
      deletions.readAll();
      spelling.update();
      reflow.update();
      if (scrollTop) {
        updateLayout(engine);
      }
      if (caret) {
        engine.exec({ type: "setSelection", range: { anchor: caret, head: caret } });
      }
      element.scrollTo(scrollLeft, scrollTop);
      if (page > engine.getTotalPages()) {
        engine.scrollToPage(page); // The library scrolls once it has laid out that page.
      }
      describeKeys(element);
      toolbar.update();
    },
    setReadOnly(value) {
      engine.setMode(value ? "view" : "edit");
      if (!value) {
        // For some seconds, it would still tell screen readers that the file is read-only.
        element.querySelector(".docx-editor-announcer")?.remove();
      }
      toolbar.update();
      findBar.update();
      spelling.update();
    },
    showPassage(text) {
      // A match cannot span paragraphs.
      const [beginning] = text.trim().split("\n");
      const [match] = engine.findMatches(beginning.slice(0, MAX_PASSAGE), { matchCase: true });
      return Boolean(match && engine.selectMatch(match).ok);
    },
    focus: () => void engine.focus(),
    print,
    destroy() {
      lifetime.abort();
      engine.destroy();
      element.replaceChildren();
    },
  };
}
