// Gives new tables their cell margins, and has the dialog that splits a cell.

import { showNotice } from "../../core/notice.js";
import { asOneStep, connectDialog, partOf } from "./context.js";
import { reasonText } from "./texts.js";
import { childrenOf, findNode, replacingRoot, withChildren } from "./xml-tree.js";

/** @typedef {import("./xml-tree.js").XmlNode} XmlNode */

// As in Word's own tables. Not every file has the style from which those get them.
const CELL_MARGIN_TWIPS = "108";

/** Return the children of a table's properties, with its direction and cell margins. @param {XmlNode} properties */
function withDirectionAndMargins({ id, children = [] }) {
  // The library's element for the table's width has the right namespace and prefix, and the attributes of a margin.
  const [width] = childrenOf({ id, children }, "tblW");
  const attributes = width.attributes?.map((each) => ({ ...each, value: each.localName === "type" ? "dxa" : CELL_MARGIN_TWIPS }));
  const sides = ["left", "right"].map((localName) => ({ ...width, id: `${id}:${localName}`, localName, attributes }));
  const margins = { ...width, id: `${id}:margins`, localName: "tblCellMar", attributes: [], children: sides };
  // Without it, LibreOffice mirrors a table whose first cell has right-to-left text.
  const direction = { ...width, id: `${id}:direction`, localName: "bidiVisual", attributes: [{ ...attributes?.[0], localName: "val", value: "0" }] };
  // The schema has the margins before `tblLook`, which is the last child.
  return [direction, ...children.toSpliced(-1, 0, margins)];
}

/** Insert a table at the cursor. @param {import("./context.js").Engine} engine @param {object} command */
export function insertTable(engine, command) {
  const { surface } = engine;
  asOneStep(engine, () => {
    const tableId = engine.exec(command).ok && engine.getSelectedTable()?.blockId;
    if (!tableId) {
      return;
    }
    const part = surface.session.partFor(surface.storyScope());
    const [properties] = childrenOf(findNode(part.root, tableId), "tblPr");
    const root = withChildren(part.root, properties.id, withDirectionAndMargins(properties));
    surface.applyAutomationOps(() => [], surface.storyScope(), [replacingRoot(part, root)]);
  });
}

/** @param {import("./context.js").Context} context @returns {() => void} opens the dialog */
export function connectCellSplitting(context) {
  const dialog = partOf(context.tools, "[data-split-dialog]");
  const { rows, columns } = partOf(dialog, "form").elements;
  connectDialog(context, dialog, () => {
    const result = context.engine.exec({ type: "splitCell", rows: rows.valueAsNumber, cols: columns.valueAsNumber });
    if (!result.ok) {
      showNotice(reasonText(result.reason));
    }
    return true;
  });
  return () => {
    rows.form.reset();
    dialog.showModal();
  };
}
