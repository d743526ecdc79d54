// Entry script of the spreadsheet page (web/files/templates/sheet.html). It opens the session and the grid, asks before edits that would
// damage the file, and shows values that could not be saved.

import { Drafts } from "../core/drafts.js";
import { postJson } from "../core/http.js";
import { tr } from "../core/i18n.js";
import { showNotice } from "../core/notice.js";
import { askForEncoding } from "../documents/encoding.js";
import { connectFileActions } from "../documents/file-actions.js";
import { sentence, showState } from "../documents/notices.js";
import { showPeople } from "../documents/people.js";
import { askForName, documentUrl, isGuest, root, storageKey } from "../documents/place.js";
import { partNames, questionBefore } from "./damage.js";
import { SheetSession } from "./session.js";
import { SortDialog } from "./sorting/dialog.js";
import { WorkerTransport } from "./worker/transport.js";

const session = new SheetSession(documentUrl, storageKey);
const returned = new Drafts(`returned:${storageKey}:`);
const closedParts = new Drafts(`closed-parts:${storageKey}:`, { isPerTab: true });
const returnedNotice = root.querySelector('[data-tells="returned"]');
const damageDialog = root.querySelector('[data-dialog="ask"]');
/** The keys of the warnings that the user has already confirmed. See `questionBefore`. */
const accepted = new Set();
/** @type {ReturnType<typeof import("./charts/editing.js").connectCharts> | undefined} */
let chartTools;
/** @type {typeof import("./charts/editing.js") | undefined} */
let charts;
let hasUnknownColors = false;

function focusGrid() {
  getSelection()?.removeAllRanges();
  root.querySelector("[data-grid] canvas[data-u-unit-id]")?.focus();
}

/**
 * Show values that could not be saved, so that the user can copy them. They stay in browser storage until dismissed.
 * @param {string} reason @param {string} values
 */
function giveBack(reason, values) {
  const field = returnedNotice.querySelector("textarea");
  field.value = [field.value, values].filter(Boolean).join("\n");
  field.hidden = !field.value;
  returnedNotice.querySelector("[data-reason]").textContent = sentence(reason);
  returnedNotice.hidden = false;
  returned.save("last", { reason, text: field.value });
}

function followReturns() {
  const earlier = returned.read("last");
  if (earlier) {
    giveBack(earlier.reason, earlier.text);
  }
  session.on("returned", (/** @type {any} */ { reason, text }) => giveBack(reason, text));
  returnedNotice.querySelector("button").addEventListener("click", () => {
    returned.remove("last");
    returnedNotice.querySelector("textarea").value = "";
    returnedNotice.hidden = true;
    focusGrid();
  });
}

/** @param {{currentTarget: HTMLButtonElement}} event */
async function keepCopy({ currentTarget: button }) {
  const { folder, name } = root.dataset;
  button.disabled = true;
  try {
    await session.settled();
    const { refused } = await postJson("/file/copy", { folder, target: folder, items: [{ name }] });
    if (refused.length) {
      throw new Error(refused[0].error);
    }
    showNotice(tr("The copy is in the same folder."));
    damageDialog.close("change");
  } catch (error) {
    Object.assign(damageDialog.querySelector(".problem"), { hidden: false, textContent: /** @type {Error} */ (error).message });
  }
  button.disabled = false;
}

/** @param {import("./damage.js").Question} question @param {any[]} operations */
async function askBeforeDamage({ parts, keys, deletedSheet, deletesChart, lockedSheet }, operations) {
  const asking = new AbortController();
  let isOutdated = false;
  for (const type of ["operations", "workbook"]) {
    session.addEventListener(type, (/** @type {any} */ { detail }) => (isOutdated ||= !detail?.every((/** @type {any} */ { op }) => op === "set" || op === "style")), asking);
  }
  // Wait a moment. Otherwise the keystroke that ended the edit would press a dialog button, and the grid would take the focus back.
  await new Promise((resolve) => setTimeout(resolve, 50));
  let [occasion, title] = ["change", tr("This change can damage the file")];
  if (deletedSheet) {
    [occasion, title] = ["deletion", tr("Delete the sheet “{name}”?", { name: deletedSheet })];
  } else if (deletesChart) {
    [occasion, title] = ["deletion", tr("Delete this chart?")];
  } else if (lockedSheet) {
    [occasion, title] = ["unlocking", tr("Change locked cells of “{name}”?", { name: lockedSheet })];
  }
  damageDialog.querySelector("h2").textContent = title;
  for (const each of damageDialog.querySelectorAll("[data-before]")) {
    each.hidden = !each.dataset.before.split(" ").includes(occasion);
  }
  damageDialog.querySelector("[data-damaged]").textContent = parts.join(", ");
  damageDialog.querySelector(".problem").hidden = true;
  damageDialog.returnValue = "";
  damageDialog.showModal();
  await new Promise((resolve) => damageDialog.addEventListener("close", resolve, asking));
  asking.abort();
  focusGrid();
  if (damageDialog.returnValue) {
    keys.forEach((key) => accepted.add(key));
    if (isOutdated) {
      showNotice(tr("Somebody has changed the spreadsheet in the meantime. Make your change again."));
    } else {
      (await opened).recorder.edit(operations);
    }
  }
}

/** @param {any[]} operations @param {number} [cutFrom] */
function store(operations, cutFrom) {
  const question = questionBefore(session.workbook, operations, accepted, cutFrom);
  if (!session.canEdit) {
    showNotice(tr("You have read-only access to this file."));
  } else if (question) {
    askBeforeDamage(question, operations);
  } else {
    session.edit(operations);
    return true;
  }
  return false;
}

/**
 * After the session has ended, show a notice with the unsaved changes. The grid still shows them, and they are sent if the permission or
 * login returns.
 */
function showUnconfirmed() {
  const notice = root.querySelector('[data-tells="unconfirmed"]');
  notice.hidden = session.state !== "ended" || !session.hasUnconfirmed;
  if (!notice.hidden) {
    const value = session.unconfirmedText;
    Object.assign(notice.querySelector("textarea"), { value, hidden: !value });
  }
}

function showParts() {
  const [line, names] = [root.querySelector("[data-parts]"), partNames(session.workbook, hasUnknownColors ? [{ kind: "conditional_format" }] : [])];
  line.firstElementChild.textContent = tr("Kept in the file, but not shown here: {parts}.", { parts: names.join(", ") });
  line.hidden = !names.length || closedParts.read("")?.text === line.firstElementChild.textContent;
}

function closeParts() {
  closedParts.save("", { text: root.querySelector("[data-parts] span").textContent });
  showParts();
  focusGrid();
}

function onUnknownColor() {
  if (!hasUnknownColors) {
    hasUnknownColors = true;
    showParts();
  }
}

/**
 * Load the scripts of the charts, and show them. Most files have none and do not need those scripts.
 * @param {import("./cell-tools/tools.js").Page} page
 */
function loadCharts(page) {
  chartTools ??= import("./charts/editing.js").then((module) => {
    charts = module;
    return module.connectCharts(page);
  });
  return chartTools;
}

/** @param {import("./cell-tools/tools.js").Page} page */
function followCharts(page) {
  const loadIfNeeded = () => session.workbook?.sheets.some((/** @type {import("./workbook.js").Sheet} */ sheet) => sheet.charts?.length) && loadCharts(page);
  session.on("workbook", loadIfNeeded);
  session.on("operations", loadIfNeeded);
  loadIfNeeded();
}

/** Submit the form that copies a CSV file as xlsx, once the server has all edits. @param {SubmitEvent} event */
async function copyAsXlsx(event) {
  const form = /** @type {HTMLFormElement} */ (event.currentTarget);
  if (!event.submitter?.hasAttribute("formmethod")) {
    event.preventDefault();
    await session.settled();
    for (const name of ["folder", "name"]) {
      /** @type {HTMLInputElement} */ (form.elements.namedItem(name)).value = root.dataset[name];
    }
    form.submit();
  }
}

async function open() {
  // The server reads the file while the browser loads the grid.
  const arrived = new Promise((resolve) => session.addEventListener("workbook", () => resolve(session.workbook), { once: true }));
  const { worker, kind } = root.querySelector("[data-grid]").dataset;
  const transport = new WorkerTransport(worker);
  if (kind !== "csv") {
    transport.preload(import("../../vendor/univer/univer.mjs"));
  }
  const [{ openGrid }, { finishEditor, goTo }, { connectCellTools }, { connectPrinting }, { connectMenus }, calculated] = await Promise.all([
    import("./grid/grid.js"), import("./grid/selections.js"), import("./cell-tools/tools.js"), import("./print/printing.js"), import("./menus.js"), arrived,
  ]);
  const asksBefore = (/** @type {any[]} */ operations) => Boolean(questionBefore(session.workbook, operations, accepted));
  const sortDialog = new SortDialog(root, focusGrid);
  const askHowToSort = sortDialog.ask.bind(sortDialog);
  const { view, recorder } = await openGrid(root, session, { store, giveBack, asksBefore, askHowToSort, onUnknownColor, transport });
  if (session.workbook !== calculated) {
    view.drawAll();
  }
  showPeople(root, session, (/** @type {object} */ person) => goTo(view, person));
  // Downloading, copying, sharing and closing include the cell that is being typed.
  root.querySelector(".document-head").addEventListener("click", () => finishEditor(view), { capture: true });
  const page = { root, view, recorder, focusGrid, giveBack };
  connectCellTools(page);
  connectMenus(page, async (name) => (view.isCsv ? root.querySelector('[data-dialog="xlsx"]').showModal() : (await loadCharts(page))[name]()));
  connectPrinting(root, view, (sheet) => charts?.picturesOf(view, sheet) ?? [], focusGrid);
  followCharts(page);
  root.querySelector("[data-grid]").ariaBusy = "false";
  return { session, view, recorder };
}

/** Resolves when the grid is ready for input. */
export const opened = open();
opened.catch((error) => {
  showNotice(tr("The spreadsheet cannot be shown. Reload the page, or open it in the viewer."));
  throw error;
});

showState(session, (/** @type {string} */ address) => `/f/${address}`);
followReturns();
root.querySelector("[data-parts] button").addEventListener("click", closeParts);
session.on("state", showUnconfirmed);
session.on("workbook", showParts);
session.on("notice", (/** @type {string} */ text) => showNotice(text));
askForName(() => session.reconnect());
damageDialog.querySelector("[data-keep-copy]")?.addEventListener("click", keepCopy);
root.querySelector("#xlsx-copy")?.addEventListener("submit", copyAsXlsx);
// A busy browser handles input before its timers, so one undo would take back several entries.
["keydown", "pointerdown"].forEach((type) => addEventListener(type, () => session.endStep(), { capture: true }));
// Tab moves between cells, so another key has to leave the grid.
addEventListener("keydown", (event) => {
  if (event.key === "F6") {
    event.preventDefault();
    if (document.activeElement?.closest("[data-grid]")) {
      [...root.querySelectorAll('.sheet-menus > button, [popovertarget="document-menu"]')].find((each) => each.checkVisibility()).focus();
    } else {
      focusGrid();
    }
  }
}, { capture: true });
askForEncoding(opened, focusGrid);
if (!isGuest) {
  connectFileActions();
  session.on("status", () => {
    for (const link of root.querySelectorAll("[data-versions]")) {
      link.search = new URLSearchParams({ folder: root.dataset.folder, name: root.dataset.name });
    }
  });
}
