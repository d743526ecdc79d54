// Inserts and updates a table of contents.

import { tr } from "../../core/i18n.js";
import { showNotice } from "../../core/notice.js";
import { asOneStep } from "./context.js";
import { childrenOf, nodeFinder } from "./xml-tree.js";

/** @typedef {import("./context.js").Engine} Engine */

const alignmentTabsIn = nodeFinder((node) => node.localName === "ptab");
const entriesIn = nodeFinder((node) => node.localName === "p" && alignmentTabsIn(node).length > 0);

/** Give the entries a tab stop for their page numbers. The library uses alignment tabs, which LibreOffice reads as plain ones. @param {Engine} engine */
function addTabStops({ surface }) {
  const lacksStops = (/** @type {import("./xml-tree.js").XmlNode} */ entry) => !childrenOf(childrenOf(entry, "pPr")[0], "tabs").length;
  const entries = entriesIn(surface.session.part().root).filter((each) => surface.isInsideToc(each.id) && lacksStops(each));
  const ops = entries.map(({ id }) => {
    const { pageSize, margins } = surface.sectionPropertiesAt(id);
    const positionTwips = pageSize.widthTwips - margins.leftTwips - margins.rightTwips - margins.gutterTwips;
    return { op: "setParagraphTabStops", paragraphId: id, stops: [{ positionTwips, alignment: "right", leader: "dot" }] };
  });
  surface.session.applyTreeOps(ops);
}

/** @param {Engine} engine @param {object} command inserts or updates the table */
export function writeTableOfContents(engine, command) {
  if (!engine.getOutline().length) {
    showNotice(tr("A table of contents lists the headings. First give some paragraphs a style such as “Heading 1”."));
    return;
  }
  asOneStep(engine, () => engine.exec(command).ok && addTabStops(engine));
}
