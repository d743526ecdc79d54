// Connects the menus of a spreadsheet (web/files/templates/sheet-menus.html) to the commands of the grid.

import { finishEditor } from "./grid/selections.js";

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
        view.commands.executeCommand(command);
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
