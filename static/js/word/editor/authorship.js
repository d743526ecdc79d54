// Keeps what the user adds out of other people's tracked insertions.
//
// The library puts an untracked addition into the insertion around it, which saves it under that author's name. For a tracked
// addition, it splits the insertion. So additions near an insertion are tracked, and accepted at once.

import { newId } from "../../core/ids.js";
import { attributeOf, childrenOf, nodeFinder, replacingRoot } from "./xml-tree.js";

/**
 * @typedef {import("./xml-tree.js").XmlNode} XmlNode
 * @typedef {any} Session The library's `TreeDocxSessionView`. Each loaded content has its own.
 * @typedef {{ op: string, paragraphId?: string }} Operation
 */

const INSERTIONS = new Set(["ins", "moveTo"]);
const TRACKED_TEXTS = new Set([...INSERTIONS, "del", "moveFrom"]);
const ADDITIONS = new Set(["insertText", "insertTab", "insertHardBreak", "insertPageBreak", "insertPageField", "insertNote"]);
const PASTES = new Set(["insertFragment", "pasteTableRows"]);
// What counts as a character besides text, as in services/word/authorship.py.
const SIGNS = new Set(["tab", "br", "drawing", "footnoteReference", "endnoteReference"]);
// The first of as many random IDs. Word counts from 0, and reads 31 bits.
const SPARE_IDS = 2 ** 29;
// No file has this author.
const revision = { author: `Pending ${newId()}` }; // not translated

// An element without children marks a paragraph or a row.
const trackedTextsIn = nodeFinder((node) => TRACKED_TEXTS.has(node.localName ?? "") && Boolean(node.children?.length));
const paragraphsWithInsertions = nodeFinder((node) => node.localName === "p" && trackedTextsIn(node).some((each) => INSERTIONS.has(each.localName ?? "")));
/** @param {XmlNode} node */
const isPending = (node) => node.localName === "ins" && attributeOf(node, "author") === revision.author;
const pendingIn = nodeFinder(isPending);

/** @param {XmlNode} node @returns {number} */
function lengthOf({ localName = "", value, children = [] }) {
  const own = value?.length ?? Number(SIGNS.has(localName));
  return children.reduce((sum, child) => sum + lengthOf(child), own);
}

/** @param {Session} session @returns {{ name: string, root: XmlNode }[]} */
const partsOf = (session) => session.storyParts();

/** @param {Session} session */
const countTrackedCharacters = (session) => partsOf(session).flatMap(({ root }) => trackedTextsIn(root)).reduce((sum, each) => sum + lengthOf(each), 0);

/** @param {Session} session @param {string | undefined} paragraphId */
const hasInsertion = (session, paragraphId) => partsOf(session).some(({ root }) => paragraphsWithInsertions(root).some(({ id }) => id === paragraphId));

/** @param {XmlNode} node */
const formatOf = (node) => JSON.stringify(childrenOf(node, "rPr"), ["localName", "value", "attributes", "children"]);

/** Return one run for two, if both have only text of the same format. @param {XmlNode | undefined} first @param {XmlNode} second */
function joined(first, second) {
  const isText = (/** @type {XmlNode} */ run) => run.localName === "r" && run.children?.every(({ localName }) => localName === "t" || localName === "rPr");
  if (!first || !isText(first) || !isText(second) || formatOf(first) !== formatOf(second)) {
    return null;
  }
  const [text] = childrenOf(second, "t");
  const texts = [first, second].flatMap((run) => childrenOf(run, "t")).flatMap(({ children = [] }) => children);
  const value = { ...texts[0], value: texts.map((each) => each.value).join("") };
  return { ...first, children: [...childrenOf(first, "rPr"), { ...text, children: [value] }] };
}

/** Split moved text around the pending additions. The library splits only ordinary insertions. @param {XmlNode} node @returns {XmlNode[]} */
function withPendingOutside(node) {
  const { children = [] } = node;
  const index = INSERTIONS.has(node.localName ?? "") ? children.findIndex(isPending) : -1;
  if (index < 0) {
    return [node];
  }
  const before = { ...node, children: children.slice(0, index) };
  const after = { ...node, id: `${children[index].id}:${newId()}`, children: children.slice(index + 1) };
  return [before, children[index], ...withPendingOutside(after)].filter((each) => each.children?.length);
}

/** Give each further piece of a split insertion an ID of its own, as ECMA-376 requires. @param {XmlNode[]} siblings */
function withUniqueIds(siblings) {
  const seen = new Set();
  return siblings.map((node) => {
    const id = INSERTIONS.has(node.localName ?? "") && attributeOf(node, "id");
    const isRepeated = id && seen.has(id);
    seen.add(id);
    const renumbered = (/** @type {{ localName: string, value: string }} */ each) => (
      each.localName === "id" ? { ...each, value: String(SPARE_IDS + Math.floor(Math.random() * SPARE_IDS)) } : each);
    return isRepeated ? { ...node, attributes: node.attributes?.map(renumbered) } : node;
  });
}

/** Return a tree in which the pending additions are accepted. Typed letters would otherwise have a run each. @param {XmlNode} node @returns {XmlNode} */
function accepted(node) {
  if (!pendingIn(node).length) {
    return node;
  }
  /** @type {XmlNode[]} */
  const children = [];
  for (const child of (node.children ?? []).flatMap(withPendingOutside)) {
    if (isPending(child)) {
      for (const each of child.children ?? []) {
        const run = joined(children.at(-1), each);
        children.splice(run ? -1 : children.length, 1, run ?? each);
      }
    } else {
      children.push(accepted(child));
    }
  }
  return { ...node, children: withUniqueIds(children) };
}

export class Authorship {
  /** How many tracked characters undo, redo and pasting have brought back so far. The server's check allows as many. */
  restored = 0;

  /** Call this for each loaded content. @param {Session} session */
  guard(session) {
    const { applyTreeOps, insertImage } = session;

    function acceptPending() {
      const packageEdits = partsOf(session).filter(({ root }) => pendingIn(root).length).map((part) => replacingRoot(part, accepted(part.root)));
      if (packageEdits.length) {
        applyTreeOps([], undefined, undefined, undefined, { packageEdits, recordsHistory: false });
      }
    }

    /** @template T @param {() => T} edit */
    const countRestored = (edit) => {
      const before = countTrackedCharacters(session);
      const result = edit();
      acceptPending(); // The history can have the state before an acceptance.
      this.restored += Math.max(countTrackedCharacters(session) - before, 0);
      return result;
    };

    /** @param {Operation} each */
    const needsTracking = (each) => ADDITIONS.has(each.op) && hasInsertion(session, each.paragraphId);

    session.applyTreeOps = (/** @type {Operation[]} */ ops, /** @type {unknown[]} */ ...others) => {
      if (ops.some(({ op }) => PASTES.has(op))) {
        return countRestored(() => applyTreeOps(ops, ...others));
      }
      if (!ops.some(needsTracking)) {
        return applyTreeOps(ops, ...others);
      }
      const result = applyTreeOps(ops.map((each) => (needsTracking(each) ? { ...each, revision } : each)), ...others);
      acceptPending();
      return result;
    };
    session.insertImage = async (/** @type {object} */ scope, /** @type {{ paragraphId: string }} */ input) => {
      const result = await insertImage(scope, hasInsertion(session, input.paragraphId) ? { ...input, revision } : input);
      acceptPending();
      return result;
    };
    for (const name of ["undo", "redo", "applyFragmentPaste"]) {
      const method = session[name];
      session[name] = (/** @type {unknown[]} */ ...values) => countRestored(() => method(...values));
    }
  }
}
