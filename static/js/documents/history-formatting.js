// Renders a version from a document's history with the editor's formatting. The input is the Markdown source, in which the server has
// marked the changes with `ins` and `del` (document-history-state.html).

import { EditorState } from "../../vendor/editor/libraries.mjs";
import { context, isFormatted } from "./editor/context.js";
import { createLine, drawLine } from "./editor/rendering.js";
import { language, linesIn } from "./editor/syntax.js";

/** @import {Draw, Range} from "./editor/rendering.js" */
/** @typedef {Range & {element: Element, old: Range}} Passage An `ins`, `del` or `details`, and its place after and before the changes. */

/**
 * Read the server's diff markup. Return the source `before` and `after` the changes, and the marked `passages`.
 * @param {Element} source
 */
export function readState(source) {
  /** @type {Passage[]} */
  const passages = [];
  let [before, after] = ["", ""];
  for (let node = source.firstChild; node; node = node.nextSibling) {
    const text = [...node.childNodes].reduce((all, child) => all + (child.nodeValue ?? ""), node.nodeValue ?? "");
    const [from, oldFrom] = [after.length, before.length];
    before += node.nodeName === "INS" ? "" : text;
    after += node.nodeName === "DEL" ? "" : text;
    if (node instanceof Element) {
      passages.push({ element: node, from, to: after.length, old: { from: oldFrom, to: before.length } });
    }
  }
  return { before, after, passages };
}

/** @param {any} editor @param {string} doc */
function viewOf(editor, doc) {
  const extensions = [language, isFormatted.of(true), context.of(editor.state.facet(context)), EditorState.readOnly.of(true)];
  return { state: EditorState.create({ doc, extensions }), requestMeasure() {} };
}

/** @param {Passage} passage */
const emptyCopy = ({ element }) => /** @type {Element} */ (element.cloneNode());

/** @param {Range} one @param {Range} other @param {Draw} draw */
function drawOverlap(one, other, draw) {
  const [from, to] = [Math.max(one.from, other.from), Math.min(one.to, other.to)];
  return from < to ? draw({ from, to }) : document.createDocumentFragment();
}

/**
 * Return a `del` element that shows a deleted passage with its former formatting.
 * @param {ReturnType<typeof viewOf>} oldView @param {Passage} passage
 */
function createDeletion(oldView, passage) {
  const { old } = passage;
  const element = emptyCopy(passage);
  for (const line of linesIn(oldView.state, { from: old.from, to: old.to - 1 })) {
    if (old.from <= line.from && line.to <= old.to && line.to - line.from < old.to - old.from) {
      element.append(createLine(oldView, line));
    } else {
      element.append(drawOverlap(old, line, drawLine(oldView, line)), old.to > line.to ? "\n" : "");
    }
  }
  return element;
}

/**
 * Return a formatted rendering of the diff in `source`. A change to Markdown markup alone becomes an empty element.
 * @param {any} editor @param {Element} source
 */
export function formatState(editor, source) {
  const { before, after, passages } = readState(source);
  const [oldView, view] = [viewOf(editor, before), viewOf(editor, after)];
  const changes = passages.filter(({ element }) => element.matches("ins, del"));
  const folds = passages.filter(({ element }) => element.matches("details"));
  /** @type {Passage | undefined} */
  let named;

  /** @param {Range} range @param {Draw} draw */
  function fill(range, draw) {
    const fragment = document.createDocumentFragment();
    let position = range.from;
    while (changes.length && changes[0].from <= range.to) {
      const [change] = changes;
      const element = change.from === change.to ? createDeletion(oldView, change) : emptyCopy(change);
      element.append(drawOverlap(change, range, draw));
      fragment.append(drawOverlap({ from: position, to: change.from }, range, draw));
      if (element.hasChildNodes() || (named !== change && change.to <= range.to)) {
        element.classList.toggle("continued", named === change);
        fragment.append(element);
        named = change;
      }
      position = change.to;
      if (position > range.to) {
        break;
      }
      changes.shift();
    }
    fragment.append(drawOverlap({ from: position, to: range.to }, range, draw));
    return fragment;
  }

  const result = Object.assign(document.createElement("div"), { className: "history-text document-copy" });
  /** Return whether the next change has deleted whole lines before `position`. @param {number} position */
  const hasDeletedLines = (position) =>
    changes[0]?.to <= position && changes[0].element.matches("del") && (changes[0].to < position || before[changes[0].old.to - 1] === "\n");
  for (const line of linesIn(view.state, { from: 0, to: after.length })) {
    for (; hasDeletedLines(line.from); changes.shift()) {
      result.append(createDeletion(oldView, changes[0]));
    }
    const fold = folds.find(({ from, to }) => from <= line.from && line.to <= to);
    if (fold && !result.lastElementChild?.matches("details")) {
      result.appendChild(emptyCopy(fold)).append(fold.element.children[0].cloneNode(true));
    }
    (fold ? result.lastElementChild : result)?.append(createLine(view, line, fill));
  }
  // These follow the last cell of a table.
  changes.filter(({ from, to }) => from === to).forEach((change) => result.append(createDeletion(oldView, change)));
  result.querySelectorAll("a[href]").forEach((link) => {
    Object.assign(link, { tabIndex: 0 }, !link.matches("[href^='#']") && { target: "_blank", rel: "noopener noreferrer" });
  });
  return result;
}
