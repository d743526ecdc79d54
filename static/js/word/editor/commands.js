// The library's command for each `data-command` of the toolbar. The argument is the tool's value.
// If editor.js has an action of the same name, the command tells only whether the tool is enabled.

/** @param {string} mark */
const toggle = (mark) => () => ({ type: "toggleMark", mark });

/** @type {Record<string, (value: string) => object>} */
export const COMMANDS = {
  undo: () => ({ type: "undo" }),
  redo: () => ({ type: "redo" }),
  style: (styleId) => ({ type: "setParagraphStyle", styleId }),
  font: (value) => ({ type: "setMarkAttr", mark: "fontFamily", attr: "family", value }),
  size: (points) => ({ type: "setMarkAttr", mark: "fontSize", attr: "val", value: 2 * Number(points) }),
  bold: toggle("bold"),
  italic: toggle("italic"),
  underline: toggle("underline"),
  strike: toggle("strike"),
  superscript: toggle("superscript"),
  subscript: toggle("subscript"),
  color: (color) => ({ type: "setMarkAttr", mark: "color", attr: "val", value: color.replace("#", "") }),
  highlight: (value) => ({ type: "setMarkAttr", mark: "highlight", attr: "val", value }),
  clear: () => ({ type: "clearFormatting" }),
  align: (align) => ({ type: "setAlignment", align }),
  direction: (direction) => ({ type: "setParagraphDirection", direction }),
  spacing: (lines) => ({ type: "setLineSpacing", rule: "multiple", value: Number(lines) }),
  bullets: () => ({ type: "toggleList", kind: "bullet" }),
  numbers: () => ({ type: "toggleList", kind: "ordered" }),
  outdent: () => ({ type: "adjustIndent", direction: "decrease" }),
  indent: () => ({ type: "adjustIndent", direction: "increase" }),
  insertTable: () => ({ type: "insertTable", rows: 3, cols: 3 }),
  addRow: (where) => ({ type: "insertRow", where }),
  addColumn: (where) => ({ type: "insertColumn", where }),
  mergeCells: () => ({ type: "mergeCells" }),
  splitCell: () => ({ type: "splitCell", rows: 1, cols: 2 }),
  cellColor: (color) => ({ type: "setCellFill", color: color === "none" ? null : { kind: "hex", value: color.replace("#", "").toUpperCase() } }),
  removeRow: () => ({ type: "deleteRow" }),
  removeColumn: () => ({ type: "deleteColumn" }),
  removeTable: () => ({ type: "deleteTable" }),
  pageBreak: () => ({ type: "insertBreak", kind: "page" }),
  editMargin: (position) => ({ type: "editHeaderFooter", position }),
  pageNumber: () => ({ type: "insertPageField", field: "PAGE" }),
  insertContents: () => ({ type: "insertToc" }),
  updateContents: () => ({ type: "refreshToc", mode: "entire" }),
  removeContents: () => ({ type: "removeToc" }),
  footnote: () => ({ type: "insertNote", noteKind: "footnote" }),
};
