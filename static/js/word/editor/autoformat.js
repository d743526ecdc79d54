// Applies the rules of autoformat-rules.js. Each is a step of its own after the keystroke, so Undo brings back what was typed.

import { region } from "../../core/i18n.js";
import { linkAfter, listAfter, quoteAfter } from "./autoformat-rules.js";
import { asOneStep, isEditable } from "./context.js";

/**
 * @typedef {import("./context.js").Engine} Engine
 * @typedef {{ paragraphId: string, offset: number }} Position
 * @typedef {{ paragraphId: string, start: number, end: number, href: string }} Link
 */

const TRIGGERS = new Set([" ", '"', "'"]);
// For a file without a style for links.
const LINK_FORMAT = [
  { localName: "color", attributes: { val: "0563C1" } },
  { localName: "u", attributes: { val: "single" } },
];

/** Return the cursor, or null if something is selected. @param {Engine} engine @returns {Position | null} */
function cursorOf({ surface }) {
  surface.flushPendingInput();
  const { anchor, head } = surface.state().selection;
  return anchor.paragraphId === head.paragraphId && anchor.offset === head.offset ? head : null;
}

/** @param {Engine} engine @param {string} paragraphId @param {number} start @param {number} end */
function select({ surface }, paragraphId, start, end = start) {
  surface.setSelection({ anchor: { paragraphId, offset: start }, head: { paragraphId, offset: end } }, { preventScroll: true });
}

/** Return the language of the character at a position. @param {any} paragraph the library's `ParagraphText` @param {number} offset @returns {string} */
function languageAt({ acceptedSpans, proofing }, offset) {
  const span = acceptedSpans.findLast((/** @type {any} */ each) => each.start <= offset);
  const acceptedOffset = span ? span.acceptedStart + offset - span.start : 0;
  return proofing.findLast((/** @type {any} */ each) => each.acceptedStart <= acceptedOffset)?.lang ?? region;
}

/** @param {Engine} engine @param {Position} space @param {"bullet" | "ordered"} kind */
function startList(engine, { paragraphId, offset }, kind) {
  const { surface } = engine;
  const isHeading = engine.getOutline().some((/** @type {any} */ each) => each.blockId === paragraphId);
  if (isHeading || surface.isListParagraph() || !engine.can({ type: "toggleList", kind }).ok) {
    return;
  }
  asOneStep(engine, () => {
    surface.toggleList(kind);
    if (surface.listNumberingValue()?.value > 1) {
      surface.restartListNumbering();
    }
    select(engine, paragraphId, 0, offset + 1);
    surface.deleteSelection();
  });
}

/** Return the address that ends at a position in the cursor's paragraph, unless it is a link. @param {Engine} engine @param {Position} position @returns {Link | null} */
function addressBefore(engine, { paragraphId, offset }) {
  const link = linkAfter(engine.getParagraphText(paragraphId)?.text.slice(0, offset) ?? "");
  const isLinked = link && engine.surface.hyperlinks.linksInCaretParagraph().some((/** @type {Link} */ each) => each.start < link.end && each.end > link.start);
  return link && !isLinked ? { ...link, paragraphId } : null;
}

/** @param {Engine} engine @param {Link | null} link */
function makeLink(engine, link) {
  if (!link) {
    return;
  }
  const { surface } = engine;
  const { href, ...range } = link;
  const { selection } = surface.state();
  const styleId = engine.getDocumentStyles().find((/** @type {any} */ each) => /^hyperlink$/i.test(each.name))?.styleId;
  // Unlike the library's command, this needs no selection, which Undo would bring back.
  const addLink = (/** @type {(url: string) => string} */ relate) => [{ op: "insertHyperlink", ...range, relationshipId: relate(href), styleId }];
  asOneStep(engine, () => {
    if (surface.applyAutomationOps(addLink, surface.storyScope()).committed && !styleId) {
      select(engine, link.paragraphId, link.start, link.end);
      surface.setRunProperties(LINK_FORMAT);
      surface.setSelection(selection);
    }
  });
}

/** @param {Engine} engine @param {string} typed */
function formatTyped(engine, typed) {
  const cursor = cursorOf(engine);
  const paragraph = cursor && engine.getParagraphText(cursor.paragraphId);
  if (!cursor || paragraph?.text[cursor.offset - 1] !== typed) {
    return; // The library has refused the character.
  }
  const { paragraphId } = cursor;
  const offset = cursor.offset - 1;
  const before = paragraph.text.slice(0, offset);
  if (typed === " ") {
    const kind = listAfter(before);
    if (kind) {
      startList(engine, { paragraphId, offset }, kind);
    } else {
      makeLink(engine, addressBefore(engine, { paragraphId, offset }));
    }
    return;
  }
  const quote = quoteAfter(before, typed, languageAt(paragraph, offset));
  if (quote !== typed) {
    asOneStep(engine, () => {
      engine.surface.replaceTextInPlace(paragraphId, offset, offset + 1, quote);
      select(engine, paragraphId, offset + quote.length);
    });
  }
}

/** @param {import("./context.js").Context} context */
export function connectAutoformat({ engine, scroller, signal }) {
  /** @type {Link | null} The address after which Enter is being pressed. */
  let address = null;
  /** @param {Event} event */
  const isInText = ({ target }) => target instanceof Element && target.matches(".docx-pages, .docx-pages :not(input)") && isEditable(engine);
  /** A phone's keyboard reports Enter only as input. @param {any} event */
  const isEnter = ({ key, inputType, isComposing }) => (key === "Enter" || inputType === "insertParagraph") && !isComposing;

  // The library's listeners run between those for the two phases.
  for (const type of ["keydown", "beforeinput"]) {
    scroller.addEventListener(type, (event) => {
      const cursor = isEnter(event) && isInText(event) ? cursorOf(engine) : null;
      address = cursor && addressBefore(engine, cursor);
    }, { signal, capture: true });
    scroller.addEventListener(type, () => makeLink(engine, address), { signal });
  }
  scroller.addEventListener("beforeinput", (event) => {
    if (event.inputType === "insertText" && event.data && TRIGGERS.has(event.data) && !event.isComposing && isInText(event)) {
      formatTyped(engine, event.data);
    }
  }, { signal });
}
