// Starts Univer, the grid library, with the plugins that we use. Commands whose results could not be saved in the file are disabled.

import { language, region, tr } from "../../core/i18n.js";
import { core, library, override } from "./library.js";

const LANGUAGES = ["en-US", "de-DE", "es-ES", "fr-FR", "zh-CN"];
const ownLanguage = LANGUAGES.find((each) => each.startsWith(language.slice(0, 2))) ?? LANGUAGES[0];
const texts = await import(`../../../vendor/univer/${ownLanguage}.mjs`);
// These packages run now, while the server reads the file.
["sheets-formula-ui", "sheets-numfmt-ui", "sheets-filter-ui", "sheets-sort-ui", "sheets-find-replace"].forEach(library);

/**
 * Split a list of command ids at whitespace. An id without a dot gets the prefix "sheet.command.".
 * @param {string} text
 */
const ids = (text) => text.trim().split(/\s+/).map((id) => (id.includes(".") ? id : `sheet.command.${id}`));

const NEVER = ids(`
  set-shrink-to-fit set-text-rotation set-tab-color toggle-gridlines set-range-subscript set-range-superscript
  insert-range-move-right-confirm insert-range-move-down-confirm delete-range-move-left-confirm delete-range-move-up-confirm
  add-range-protection-from-toolbar add-range-protection-from-sheet-bar delete-worksheet-protection-from-sheet-bar
  change-sheet-protection-from-sheet-bar view-sheet-permission-from-sheet-bar sheet.contextMenu.permission
  insert-defined-name set-defined-name remove-defined-name sidebar.operation.defined-name sheets-formula-ui.operation.calculation-options`);
const NOT_IN_CSV = ids(`
  set-style set-range-fontsize set-range-bold set-range-italic set-range-underline set-range-stroke
  set-range-text-color set-background-color set-border-basic set-horizontal-text-align set-vertical-text-align set-text-wrap
  add-worksheet-merge set-once-format-painter clear-selection-format paste-format paste-besides-border paste-formula
  ui.operation.activate-format-painter ui.command.clear-formatting sheet.menu.copy-special sheet.contextMenu.text-to-number
  sheet.operation.open.numfmt.panel sheet.menu.mobile.numfmt sheet.command.numfmt.set.percent sheet.command.numfmt.set.currency
  sheet.command.numfmt.add.decimal.command sheet.command.numfmt.subtract.decimal.command formula-ui.operation.insert-function.common
  formula-ui.operation.insert-function formula-ui.operation.more-functions insert-sheet copy-sheet sheet.operation.rename-sheet`);
// Each sort takes whole rows, so these would repeat "Ascending" and "Descending".
const REPEATED = ids("sort-range-asc-ext sort-range-desc-ext sort-range-asc-ext-ctx sort-range-desc-ext-ctx");
// These work, but would push more useful buttons out of the bar.
const RARE = [
  ...ids(`sheet.menu.paste set-range-font-increase set-range-font-decrease sheet.menu.zoom-ratio base-ui.operation.toggle-fullscreen`),
  ...ids(`base-ui.operation.toggle-shortcut-panel ui.operation.open-feature-search ui.command.clear-formatting set-range-font-family`),
  ..."financial logical text date lookup math statistical engineering information database".split(" ").map((kind) => `formula-ui.operation.insert-function.${kind}`),
];

/** Return our labels for the cell context menu. Univer puts a number field between a label and its suffix. */
const menuTexts = () => ({
  insertRowsAbove: tr("Insert rows above:"),
  insertRowsAfter: tr("Insert rows below:"),
  insertColsLeft: tr("Insert columns left:"),
  insertColsRight: tr("Insert columns right:"),
  insertRowsAboveSuffix: " ",
  insertRowsAfterSuffix: " ",
  insertColsLeftSuffix: " ",
  insertColsRightSuffix: " ",
  deleteSelectedRow: tr("Delete rows"),
  deleteSelectedColumn: tr("Delete columns"),
  hideSelectedRow: tr("Hide rows"),
  hideSelectedColumn: tr("Hide columns"),
  showHideRow: tr("Show hidden rows"),
  showHideColumn: tr("Show hidden columns"),
  fitContent: tr("Fit to data"),
  pasteValue: tr("Paste values only"),
  pasteFormat: tr("Paste format only"),
  pasteFormula: tr("Paste formulas only"),
  pasteColWidth: tr("Paste column widths only"),
  pasteBesidesBorder: tr("Paste without borders"),
  cancelFreeze: tr("Unfreeze"),
});

/**
 * Add or correct the ARIA attributes and tooltips of Univer's controls.
 * @param {HTMLElement} container
 */
function nameControls(container) {
  const all = (/** @type {string} */ selector) => container.querySelectorAll(selector);
  all('canvas[tabindex="1"]').forEach((each) => each.setAttribute("tabindex", "0"));
  all(":is(div, a)[aria-expanded]:not([role])").forEach((each) => each.removeAttribute("aria-expanded"));
  all('[data-u-command$="function.common"]').forEach((each) => (each.ariaLabel = each.textContent || each.ariaLabel));
  all('[data-u-comp="sheet-bar-append-button"]').forEach((each, index) => (each.ariaLabel ??= index ? tr("All sheets") : tr("Add a sheet")));
  all('[data-u-comp="defined-name"] input').forEach((each) => (each.ariaLabel = tr("Selected cells")));
  all('[data-u-comp="ribbon-toolbar"]').forEach((each) => (each.ariaLabel = tr("Formatting")));
  // They are live regions, and would be two landmarks with the same name.
  all("section[aria-live][aria-label]").forEach((each) => each.removeAttribute("aria-label"));
  all('[data-u-comp="formula-bar-actions"] > span').forEach((each, index) => each.setAttribute("title", [tr("Cancel"), tr("Apply"), tr("Insert a function")][index]));
  // Univer has tooltips only for the commands in its toolbar.
  all("button[aria-label]:not([title], [data-u-command], [data-u-command] *)").forEach((each) => each.setAttribute("title", each.ariaLabel ?? ""));
}

/**
 * Present the sheet tabs of a touch screen as buttons. The active one contains a menu button, which an ARIA tab must not.
 * @param {HTMLElement} container
 */
function nameTouchTabs(container) {
  container.querySelector('[data-u-comp="app-layout"] header [role="tablist"]')?.setAttribute("role", "toolbar");
  for (const tab of container.querySelectorAll('[data-u-comp="app-layout"] header [role="toolbar"] [aria-selected]')) {
    Object.assign(tab.children[0], { role: "button", ariaCurrent: tab.ariaSelected });
    Object.assign(tab, { role: "group", ariaSelected: null });
    tab.removeAttribute("aria-controls");
  }
}

/** @param {HTMLElement} container @param {boolean} isCsv @param {() => void} onSwitchedOff is called for a key or button that cannot be hidden */
export function startUniver(container, isCsv, onSwitchedOff) {
  const locale = ownLanguage.replace("-", "");
  const dark = matchMedia("(prefers-color-scheme: dark)");
  // Univer's dark mode would invert the colours of cells, which can have a meaning. This class darkens only its bars and dialogs.
  const followTheme = () => document.documentElement.classList.toggle("univer-dark", dark.matches);
  dark.addEventListener("change", followTheme);
  new MutationObserver(() => {
    followTheme();
    nameControls(container);
    nameTouchTabs(container);
  }).observe(container, { childList: true, subtree: true });
  const locales = { [locale]: core.mergeLocales(...texts.names.map(texts.require)) };
  Object.assign(locales[locale]["sheets-ui"].rightClick, menuTexts());
  const univer = new core.Univer({ locale, locales, logLevel: core.LogLevel.ERROR, logCommandExecution: false, undoRedoHistoryLimit: 20 });
  const off = [...NEVER, ...(isCsv ? NOT_IN_CSV : [])];
  const menu = Object.fromEntries([...off, ...REPEATED, ...RARE].map((id) => [id, { hidden: true }]));
  const isTouched = matchMedia("(pointer: coarse)").matches;
  const ui = isTouched ? "MobileUI" : "UI";
  const grid = {
    footer: { sheetBar: !isCsv, menus: false, zoomSlider: false },
    clipboardConfig: { hidePasteOptions: true },
    allowArrowKeyWrapOnSheetBoundary: false,
    selectionAnimation: false,
    protectedRangeShadow: false,
    disableForceStringAlert: true,
    disableForceStringMark: isCsv,
  };
  /** @type {[string, string, object?][]} */
  const plugins = [
    ["docs", "Docs"],
    ["engine-render", "RenderEngine"],
    ["ui", ui, { container, menu, ribbonType: "simple" }],
    ["docs-ui", "DocsUI"],
    ["engine-formula", "FormulaEngine"],
    // Otherwise, the copy of a large sheet would arrive in pieces.
    ["sheets", "Sheets", { isRowStylePrecedeColumnStyle: true, largeSheetOperation: { largeSheetCellCountThreshold: Infinity } }],
    ["sheets-ui", `Sheets${ui}`, grid],
    ["sheets-numfmt", "SheetsNumfmt", { disableTextFormatAlert: true, disableTextFormatMark: true }],
    ["sheets-numfmt-ui", `SheetsNumfmt${ui}`],
    ["sheets-formula", "SheetsFormula", { initialFormulaComputing: library("sheets-formula").CalculationMode.NO_CALCULATION }],
    ["sheets-formula-ui", `SheetsFormula${ui}`],
    ["sheets-filter", "SheetsFilter"],
    ["sheets-filter-ui", `SheetsFilter${ui}`],
    ["sheets-sort", "SheetsSort"],
    ["sheets-sort-ui", `SheetsSort${ui}`],
    ["find-replace", `FindReplace${isTouched ? ui : ""}`],
    ["sheets-find-replace", `SheetsFindReplace${isTouched ? ui : ""}`],
  ];
  plugins.forEach(([name, plugin, options]) => univer.registerPlugin(library(name)[`Univer${plugin}Plugin`], options));

  const injector = univer.__getInjector();
  const { language: spoken, region: country } = new Intl.Locale(region).maximize();
  if (Object.values(core.LocaleType).includes(`${spoken}${country}`)) {
    injector.get(core.RegionService).setRegion(`${spoken}${country}`);
  }
  for (const method of ["executeCommand", "syncExecuteCommand"]) {
    override(injector.get(core.ICommandService), method, (execute, id, ...rest) => {
      // Parts of a cell's text cannot be formatted.
      if (!off.includes(id) && !id.startsWith("doc.command.set-inline-format")) {
        return execute(id, ...rest);
      }
      onSwitchedOff();
      return method === "executeCommand" && Promise.resolve(false);
    });
  }
  return univer;
}

/**
 * Resolve when the grid is ready for input.
 * @param {import("./view.js").View} view
 */
export async function whenUsable(view) {
  const lifecycle = view.get(core.LifecycleService);
  await lifecycle.onStage(core.LifecycleStages.Rendered);
  await new Promise((resolve) => setTimeout(resolve));
  // Univer would offer finding and filling only after three seconds.
  lifecycle.stage = core.LifecycleStages.Steady;
}
