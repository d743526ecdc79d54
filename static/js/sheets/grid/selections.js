// Keeps the user's selection and open editor on their cells when other users move them, and draws the other users' selections.

import { labelOf } from "../../documents/people.js";
import { shiftFormula } from "../references.js";
import { moveCell } from "../transform.js";
import { textOf } from "./comparison.js";
import { core, fromGridRange, library, sheets, toGridRange, unitId } from "./library.js";

/** @typedef {import("./view.js").View} View */

const ui = library("sheets-ui");
const { IRenderManagerService, Rect, DeviceInputEventType } = library("engine-render");
const LABEL_HEIGHT = 14;
// Another user's name label is shown only briefly, because it covers the adjacent cell.
const NAME_SHOWN_MS = 3000;

/** @param {View} view */
export const ownSelection = (view) => view.get(sheets.SheetsSelectionsService).getCurrentLastSelection();

/** @param {View} view @param {number[]} range @param {number} row of the active cell @param {number} column */
function select(view, range, row, column) {
  const worksheet = view.book.getActiveSheet();
  const selections = [{ range: toGridRange(range), primary: worksheet.getCellInfoInMergeData(row, column), style: null }];
  // While a formula is typed, the command for this would select a reference.
  view.get(sheets.SheetsSelectionsService).setSelections(unitId, worksheet.getSheetId(), selections, sheets.SelectionMoveType.ONLY_SET);
}

/**
 * Draw operations, and move the selection and an open editor with their cells.
 * @param {View} view @param {any[]} operations
 * @returns {string} what the user was typing, if its cell is gone
 */
export function drawAndFollow(view, operations) {
  const bridge = view.get(ui.IEditorBridgeService);
  const [selection, sheet] = [ownSelection(view), view.sheet()?.id];
  const edited = bridge.isVisible().visible ? bridge.getEditLocation() : null;
  const editedSheet = edited && view.sheet(edited.sheetId);
  const target = editedSheet && moveCell({ sheet: editedSheet.id, row: edited.row, column: edited.column }, operations);
  const lost = edited && !target ? closeEditor(view) : "";
  view.draw(operations);
  if (!operations.some(({ op }) => ["insert", "delete", "reorder", "remove_sheet"].includes(op))) {
    return lost;
  }
  forgetCut(view);
  if (selection?.primary && sheet) {
    const { actualRow, actualColumn } = selection.primary;
    const [top, left, bottom, right] = fromGridRange(selection.range);
    const moves = top === bottom ? operations : operations.filter(({ op }) => op !== "reorder");
    const [first, last, active] = [[top, left], [bottom, right], [actualRow, actualColumn]].map(([row, column]) => moveCell({ sheet, row, column }, moves));
    if (active) {
      const isWhole = first && last && (top !== bottom || first.row === last.row);
      const range = view.clip(sheet, isWhole ? [first.row, first.column, last.row, last.column] : [active.row, active.column, active.row, active.column]);
      if (String(range) !== String([top, left, bottom, right])) {
        select(view, range, active.row, active.column);
      }
    }
  }
  if (target) {
    bridge.updateEditLocation(target.row, target.column);
    bridge._currentEditCell.primary = view.worksheet(target.sheet).getCellInfoInMergeData(target.row, target.column);
    bridge.refreshEditCellPosition();
    view.get(ui.SheetCellEditorResizeService).fitTextSize();
    shiftTypedFormula(view, operations, target.sheet);
  }
  return lost;
}

/**
 * Cancel a pending cut after cells have moved. Otherwise, pasting would clear the cells that are now at the old position.
 * @param {View} view
 */
export function forgetCut(view) {
  const clipboard = view.get(ui.ISheetClipboardService);
  const copies = clipboard.copyContentCache();
  if (copies.get(copies.getLastCopyId())?.copyType === ui.COPY_TYPE.CUT) {
    copies.clear();
  }
  clipboard.removeMarkSelection();
}

/** @param {View} view @param {any[]} operations @param {number} sheet of the editor */
function shiftTypedFormula(view, operations, sheet) {
  const editors = view.get(library("docs-ui").IEditorService);
  const editor = editors.getFocusEditor() ?? editors.getEditor(core.DOCS_NORMAL_EDITOR_UNIT_ID_KEY);
  const typed = textOf(editor.getDocumentData());
  const shifts = operations.filter(({ op }) => !view.isCsv && typed.startsWith("=") && (op === "insert" || op === "delete"));
  const shifted = shifts.reduce((text, shift) => shiftFormula(text, shift, view.worksheet(shift.sheet)?.getName() ?? "", shift.sheet === sheet), typed);
  if (shifted !== typed) {
    const both = [core.DOCS_NORMAL_EDITOR_UNIT_ID_KEY, core.DOCS_FORMULA_BAR_EDITOR_UNIT_ID_KEY].map((id) => editors.getEditor(id));
    both.find((each) => each !== editor)?.replaceText(shifted, false);
    editor.replaceText(shifted);
  }
}

/**
 * Close the cell editor without saving, and return its text.
 * @param {View} view
 */
export function closeEditor(view) {
  if (!view.get(ui.IEditorBridgeService).isVisible().visible) {
    return "";
  }
  const text = textOf(view.get(core.IUniverInstanceService).getUnit(core.DOCS_NORMAL_EDITOR_UNIT_ID_KEY).getSnapshot());
  const parameters = { unitId, visible: false, eventType: DeviceInputEventType.Keyboard, keycode: library("ui").KeyCode.ESC };
  view.commands.syncExecuteCommand(ui.SetCellEditVisibleOperation.id, parameters);
  return text;
}

/**
 * Enter the text of an open cell editor, as a click on another cell does.
 * @param {View} view
 */
export function finishEditor(view) {
  if (view.get(ui.IEditorBridgeService).isVisible().visible) {
    view.commands.syncExecuteCommand(ui.SetCellEditVisibleOperation.id, { unitId, visible: false, eventType: DeviceInputEventType.PointerDown });
  }
}

/**
 * Serialize the user's selection as "sheet,top,left,bottom,right", for sending to other users.
 * @param {View} view
 */
export const cursorOf = (view) => [view.sheet()?.id, ...fromGridRange(ownSelection(view)?.range ?? {})].join();

/**
 * Parse another user's cursor string into a sheet and range. Return null if it is invalid, since it is untrusted input.
 * @param {View} view @param {{cursor?: string}} person
 */
function placeOf(view, { cursor = "" }) {
  const [sheet, ...range] = /^\d{1,9}(,\d{1,7}){4}$/.test(cursor) ? cursor.split(",").map(Number) : [];
  const worksheet = view.worksheet(sheet);
  return worksheet && range[0] < worksheet.getRowCount() && range[1] < worksheet.getColumnCount() ? { sheet, range: view.clip(sheet, range) } : null;
}

/** @param {View} view @param {{cursor?: string}} person */
export async function goTo(view, person) {
  const place = placeOf(view, person);
  if (place) {
    await view.commands.executeCommand(sheets.SetWorksheetActiveOperation.id, { unitId, subUnitId: view.gridId(place.sheet) });
    await view.commands.executeCommand(ui.ScrollToCellCommand.id, { range: toGridRange(place.range) });
  }
}

/** Return the colour of a person's avatar. @param {number} tone */
function colorOf(tone) {
  const probe = document.body.appendChild(Object.assign(document.createElement("span"), { className: `tone-${tone}`, hidden: true }));
  const color = getComputedStyle(probe).getPropertyValue("--tone");
  probe.remove();
  return color;
}

/**
 * Return the rectangle that outlines another user's selection, with a name label if `isNamed`.
 * @param {string} key @param {any} person @param {any} place in pixels @param {boolean} isNamed
 */
function frameOf(key, person, { startX, startY, endX, endY, startRow }, isNamed) {
  const [color, name, height] = [colorOf(person.tone), labelOf(person), endY - startY];
  const frame = new Rect(`person-${key}`, { left: startX, top: startY, width: endX - startX, height, stroke: color, strokeWidth: 2, evented: false, zIndex: 5 });
  if (!isNamed) {
    return frame;
  }
  const drawFrame = frame._draw.bind(frame);
  frame._draw = (/** @type {CanvasRenderingContext2D} */ context) => {
    const top = startRow ? -LABEL_HEIGHT : height;
    drawFrame(context);
    context.font = "600 10px sans-serif";
    context.fillStyle = color;
    context.fillRect(-1, top, context.measureText(name).width + 8, LABEL_HEIGHT);
    context.fillStyle = "#ffffff";
    context.fillText(name, 3, top + 10);
  };
  return frame;
}

/** @param {View} view @param {any} session */
export function showOthers(view, session) {
  const render = view.get(IRenderManagerService).getRenderUnitById(unitId);
  const skeletons = render.with(ui.SheetSkeletonManagerService);
  /** @type {any[]} */
  let frames = [];
  let naming = 0;
  function show() {
    frames.forEach((frame) => frame.dispose());
    frames = [...session.people].flatMap(([key, person]) => {
      const [place, skeleton] = [placeOf(view, person), skeletons.getCurrentSkeleton()];
      return place && skeleton && place.sheet === view.sheet()?.id ? frameOf(key, person, sheets.attachRangeWithCoord(skeleton, toGridRange(place.range)), naming > 0) : [];
    });
    render.scene.addObjects(frames, 1);
    render.scene.makeDirty();
  }
  session.on("people", () => {
    clearTimeout(naming);
    naming = setTimeout(() => {
      naming = 0;
      show();
    }, NAME_SHOWN_MS);
    show();
  });
  skeletons.currentSkeleton$.subscribe(show);
}
