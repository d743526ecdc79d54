// Connects the menus of a spreadsheet (web/files/templates/sheet-menus.html) to the commands of the grid.

import { fromGridRange } from "./grid/library.js";
import { finishEditor, ownSelection } from "./grid/selections.js";

/**
 * Return the parameters of a command. An insertion adds as many rows or columns as are selected, or one if that is all of them.
 * @param {import("./grid/view.js").View} view @param {string} command
 */
function parametersOf(view, command) {
  if (!command.startsWith("sheet.command.insert-multi-")) {
    return undefined;
  }
  const worksheet = view.book.getActiveSheet();
  const [top, left, bottom, right] = fromGridRange(ownSelection(view)?.range ?? {});
  const [selected, all] = command.includes("rows") ? [bottom - top + 1, worksheet.getRowCount()] : [right - left + 1, worksheet.getColumnCount()];
  return { value: selected < all ? selected : 1 };
}

/** @param {import("./cell-tools/tools.js").Page} page @param {(name: "insert" | "selectNext") => void} useChartTool */
export function connectMenus({ root, view, focusGrid }, useChartTool) {
  const session = /** @type {any} */ (view.session);
  const all = (/** @type {string} */ selector) => /** @type {NodeListOf<HTMLButtonElement>} */ (root.querySelectorAll(selector));
  for (const button of all("[data-command], [data-chart-tool]")) {
    const { command, chartTool } = /** @type {any} */ (button.dataset);
    // A closing menu gives the focus back to its button.
    button.addEventListener("click", () => setTimeout(() => {
      finishEditor(view);
      focusGrid();
      if (command) {
        view.commands.executeCommand(command, parametersOf(view, command));
      } else {
        useChartTool(chartTool);
      }
    }));
  }

  function follow() {
    all("[data-edits]").forEach((each) => (each.hidden = !session.canEdit));
    all('[data-command="univer.command.undo"]').forEach((each) => (each.disabled = !session.canUndo));
    all('[data-command="univer.command.redo"]').forEach((each) => (each.disabled = !session.canRedo));
  }
  session.on("state", follow);
  follow();
  all("[data-sheet-menu]").forEach((each) => (each.disabled = false));
}
