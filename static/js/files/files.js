// Page of a folder. Other folders are opened without leaving the page, so that uploads continue.

import { tr, trc, trn } from "../core/i18n.js";
import { subscribe } from "../core/events.js";
import { getJson, postJson } from "../core/http.js";
import { isPlainClick } from "../core/leaving.js";
import { openerOf } from "../core/menu.js";
import { Changes } from "./changes.js";
import { copyLink } from "./copy-link.js";
import { showDetails } from "./details.js";
import { askName, choose } from "./dialogs.js";
import { acceptDrops, acceptMoves, chosenFiles } from "./drop.js";
import { Folders } from "./folders.js";
import { entryOf, Listing } from "./listing.js";
import { hideWarning, showWarningOf } from "./name-warning.js";
import { share } from "./share.js";
import { offerTemplates } from "./templates.js";
import { isChanging, keysOf, whenAnswered } from "./unanswered.js";
import { Uploads } from "./uploads.js";

// Delay after a change, because there are often several.
const REFRESH_MS = 250;

const root = document.querySelector("[data-files]");
// The button "New" of other pages leads here.
const opensNewMenu = location.hash === "#new";
const listing = new Listing(root);
const folders = new Folders(listing, loadFailed);
const changes = new Changes(listing, { showProblem, showProgress });
const uploads = new Uploads(root);
const bar = root.querySelector("[data-selection]");
const problem = root.querySelector("[data-problem]");

function showProblem(text) {
  problem.textContent = text;
  problem.hidden = !text;
}

/** Run an action and show its error above the list. */
async function attempt(action) {
  showProblem("");
  hideWarning();
  try {
    await action();
  } catch (error) {
    showProblem(error.message);
  }
}

// Changes in this tab, other tabs and other devices

let refreshing = 0;

function refreshSoon() {
  clearTimeout(refreshing);
  // Long lists need many requests: add a millisecond for each row.
  const pauseMs = Math.max(REFRESH_MS, listing.count);
  refreshing = setTimeout(refreshNow, pauseMs);
}

function refreshNow() {
  const folder = listing.folder;
  listing.refresh().catch((error) => error.status === 404 && folder === listing.folder && loadFailed(error));
}

async function loadFailed(error) {
  const isGone = error.status === 404 && listing.folder !== "root";
  if (!isGone || await folders.leave()) {
    showProblem(error.message);
  }
}

let followed = { shared: "", stop: () => {} };

/** Also follow the changes of others if the open folder is shared with the user. Its id is then SHARED:ID. */
function followShare() {
  const shared = listing.folder.includes(":") ? listing.folder.split(":")[0] : "";
  if (shared !== followed.shared) {
    followed.stop();
    // If another tab has the topic already, only its position arrives.
    const handlers = { onEvent: refreshSoon, onPosition: refreshSoon, onDenied: refreshSoon };
    followed = { shared, stop: shared ? subscribe(`share:${shared}`, handlers) : () => {} };
  }
}

subscribe("files", { onEvent: refreshSoon });
followShare();
uploads.addEventListener("stored", refreshSoon);
listing.addEventListener("outdated", refreshNow);

// Actions on entries

let progress = ""; // of an action on many entries

function showProgress(text) {
  progress = text;
  showSelection();
}

/** Return the lasting address, given that of a page. */
const linkOf = (page) => `/f/${new URL(page, location.href).searchParams.get("id")}`;

const actions = {
  async share([{ name }], folder) {
    await share(folder, name);
    listing.focus(listing.find(name));
  },
  link: ([{ page }]) => copyLink(linkOf(page)),
  async details([{ name }], folder) {
    await whenAnswered(keysOf(folder, [{ name }]));
    await showDetails(`/file/details?${new URLSearchParams({ folder, name })}`);
  },
  star: (entries, folder) => changes.star(entries, folder),
  rename: ([entry], folder) => changes.rename(entry, folder),
  move: (entries, folder) => changes.askToMove(entries, folder),
  copy: (entries, folder) => changes.askToCopy(entries, folder),
  delete: (entries, folder) => changes.delete(entries, folder),
};

/** Run an action on the entry of `row`, or on the selection if it is null. */
function act(action, row) {
  attempt(async () => {
    const folder = listing.folder;
    const entries = row ? [entryOf(row)] : await listing.selection();
    if (entries?.length) {
      // The dialog for a name must not wait, because the user types on.
      await actions[action](action === "rename" ? entries : await changes.confirmed(entries, folder), folder);
    }
  });
}

listing.addEventListener("act", ({ detail }) => act(detail.action, detail.row));

acceptMoves(listing, (dragged, source, target) => attempt(async () => {
  const entries = (await dragged)?.filter((entry) => entry.id !== target.id);
  if (entries?.length) {
    await changes.move(await changes.confirmed(entries, source), source, target);
  }
}));

function showSelection() {
  const rows = listing.selectedRows;
  const count = rows.length;
  const { isEverythingSelected, hasMoreToSelect } = listing;
  bar.classList.toggle("idle", !count && !progress);
  let text = count ? trn("{count} selected", "{count} selected", count) : "";
  if (isEverythingSelected) {
    text = tr("All items selected");
  } else if (hasMoreToSelect) {
    text = trn("First {count} selected", "First {count} selected", count);
  }
  bar.querySelector("[data-selection-count]").textContent = progress || text;
  bar.querySelector("[data-select-everything]").hidden = !hasMoreToSelect;
  for (const button of bar.querySelectorAll('[value="rename"], [value="share"]')) {
    button.disabled = count !== 1;
  }
  for (const button of bar.querySelectorAll('[value="move"], [value="delete"]')) {
    button.disabled = rows.every((row) => row.dataset.denied.includes(button.value));
  }
}

listing.addEventListener("selection", showSelection);
showSelection();

bar.addEventListener("submit", (event) => {
  if (event.submitter.value !== "download") {
    event.preventDefault();
    act(event.submitter.value, null);
    return;
  }
  const keys = keysOf(listing.folder, listing.selectedRows.map(entryOf));
  if (isChanging(keys)) {
    event.preventDefault();
    whenAnswered(keys).then(() => listing.selectedRows.length && bar.requestSubmit(event.submitter));
    return;
  }
  // In a new tab, because leaving the page would cancel the uploads.
  bar.target = uploads.running ? "_blank" : "";
  if (listing.isEverythingSelected) {
    event.preventDefault();
    open(`/file/zip?${new URLSearchParams({ folder: listing.folder })}`, bar.target || "_self");
  }
});
bar.querySelector("[data-clear-selection]").addEventListener("click", () => listing.clearSelection());
bar.querySelector("[data-select-everything]").addEventListener("click", () => listing.selectEverything());

// Actions of a row: buttons, and a menu with all actions

const menu = root.querySelector("[data-entry-menu]");
let menuRow = null;

/** Download the entry of a row when the server has it under the name that is shown. */
async function download(row) {
  const [folder, entry] = [listing.folder, entryOf(row)];
  await whenAnswered(keysOf(folder, [entry]));
  const [present = row] = listing.rowsOf(folder, [entry]);
  Object.assign(document.createElement("a"), { href: present.dataset.download, download: "" }).click();
}

menu.addEventListener("beforetoggle", ({ newState }) => {
  if (newState === "open") {
    menuRow = openerOf(menu).closest("tr");
    const href = menuRow.dataset.download;
    Object.assign(menu.querySelector("a"), { href, hidden: !href });
    menu.querySelector('[data-do="star"] span').textContent = entryOf(menuRow).isStarred ? tr("Remove star") : trc("verb", "Star");
    menu.querySelector("bdi").textContent = menuRow.dataset.name;
    menu.dataset.denied = menuRow.dataset.denied;
  }
});

root.addEventListener("click", (event) => {
  const chosen = event.target.closest("[data-do]:not([popovertarget])");
  const row = event.target.closest("tr") ?? menuRow;
  if (chosen?.matches("button")) {
    act(chosen.dataset.do, row);
  } else if (chosen?.dataset.do === "download" && isPlainClick(event)) {
    event.preventDefault();
    download(row);
  }
});

listing.table.addEventListener("click", (event) => {
  const heading = event.target.closest("th[data-sort]");
  const documentLink = event.target.closest('[data-kind="file"] .name a:not([data-preview])');
  if (documentLink) {
    documentLink.target = uploads.running ? "_blank" : "";
  } else if (heading) {
    event.preventDefault();
    attempt(() => listing.sort(heading));
  }
});

// Toolbar

/** Create an entry. Its name may be that of one which the user has just deleted, moved or renamed. */
async function create(url, folder, name, template = null) {
  await whenAnswered([folder, ...keysOf(folder, [{ name }, { name: `${name}.md` }, { name: `${name}.xlsx` }])]);
  return postJson(url, template ? { ...template, target: folder, new_name: name } : { folder, name });
}

async function createFolder() {
  const folder = listing.folder;
  const entry = await askName({
    title: tr("New folder"), label: tr("Name"), action: tr("Create"),
    act: async (name) => showWarningOf(await create("/file/folder", folder, name)).entry,
  });
  if (entry) {
    await listing.refresh();
    listing.focus(listing.find(entry.name));
  }
}

async function createAndOpen(url, title, value, template = null) {
  const folder = listing.folder;
  const created = await askName({
    title, label: tr("Name"), value, action: tr("Create"),
    act: (name) => create(url, folder, name, template),
  });
  if (created?.warning) {
    await choose({ title, text: created.warning, choices: [["open", tr("Continue"), "primary"]] });
  }
  if (created) {
    location.assign(created.edit);
  }
}

offerTemplates(
  root.querySelector("#new-menu"),
  (template, name) => attempt(() => createAndOpen("/file/templates", tr("New file from this template"), name, template)),
  showProblem,
);

const newButton = document.querySelector('.sidebar [popovertarget="new-menu"]');

function followRights() {
  newButton.disabled = root.matches('[data-read-only], [data-denied~="add"]');
}

followRights();
listing.addEventListener("loaded", followRights);
folders.addEventListener("chosen", followRights);
if (opensNewMenu) {
  newButton.focus();
  newButton.click();
}

const activityUrl = () => `/file/activity?${new URLSearchParams({ folder: listing.folder })}`;

const tools = {
  "new-folder": createFolder,
  "new-note": () => createAndOpen("/file/note", tr("New document"), `${tr("Document")}.md`),
  "new-word": () => createAndOpen("/file/word", tr("New Word document"), `${tr("Document")}.docx`),
  "new-sheet": () => createAndOpen("/file/sheet", tr("New spreadsheet"), `${tr("Spreadsheet")}.xlsx`),
  upload: () => root.querySelector("[data-file-input]").click(),
  "upload-folder": () => root.querySelector("[data-folder-input]").click(),
  share: () => share(folders.parent.id, folders.current.name),
  link: () => copyLink(linkOf(folders.current.page)),
  activity: () => showDetails(activityUrl()),
};

for (const button of root.querySelectorAll("[data-tool]")) {
  button.addEventListener("click", (event) => {
    event.preventDefault();
    attempt(tools[button.dataset.tool]);
  });
}

for (const input of root.querySelectorAll("[data-file-input], [data-folder-input]")) {
  input.addEventListener("change", () => {
    attempt(() => uploads.add(chosenFiles(input), listing.folder));
    input.value = "";
  });
}

acceptDrops(root.querySelector("[data-drop-hint]"), (dropped, folder = listing.folder) => attempt(async () => uploads.add(await dropped, folder)));

// Navigation

folders.addEventListener("chosen", () => {
  showProblem("");
  hideWarning();
  menu.togglePopover(false);
  followShare();
  root.querySelector('a[data-tool="activity"]').href = activityUrl();
  root.querySelectorAll("[data-below-root]").forEach((button) => (button.hidden = !folders.parent));
});
