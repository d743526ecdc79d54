// Page of a folder. Other folders are opened without leaving the page, so that uploads continue.

import { tr, trc, trn } from "../core/i18n.js";
import { subscribe } from "../core/events.js";
import { getJson, postJson } from "../core/http.js";
import { isPlainClick } from "../core/leaving.js";
import { Changes } from "./changes.js";
import { copyLink } from "./copy-link.js";
import { showDetails } from "./details.js";
import { askName, choose } from "./dialogs.js";
import { acceptDrops, acceptMoves, chosenFiles } from "./drop.js";
import { Folders } from "./folders.js";
import { entryOf, Listing } from "./listing.js";
import { hideWarning, showWarningOf } from "./name-warning.js";
import { share } from "./share.js";
import { isChanging, keysOf, whenAnswered } from "./unanswered.js";
import { Uploads } from "./uploads.js";

// Delay after a change, because there are often several.
const REFRESH_MS = 250;

const root = document.querySelector("[data-files]");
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
  const count = listing.selectedRows.length;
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
  Object.assign(document.createElement("a"), { href: present.querySelector('[data-do="download"]').href, download: "" }).click();
}

function openMenu(button) {
  menuRow = button.closest("tr");
  menu.querySelector("a").href = menuRow.querySelector('[data-do="download"]').href;
  menu.querySelector("a").hidden = menuRow.querySelector('[data-do="download"]').hidden;
  menu.querySelector('[data-do="star"] span').textContent = entryOf(menuRow).isStarred ? tr("Remove star") : trc("verb", "Star");
  menu.showPopover();
  const { bottom, top, left, right } = button.getBoundingClientRect();
  const isBelow = bottom + menu.offsetHeight < innerHeight;
  menu.style.top = `${isBelow ? bottom : Math.max(0, top - menu.offsetHeight)}px`;
  const start = document.dir === "rtl" ? Math.min(left, innerWidth - menu.offsetWidth) : right - menu.offsetWidth;
  menu.style.left = `${Math.max(0, start)}px`;
  menu.style.right = "auto";
  menu.querySelector("[data-do]:not([hidden])").focus();
}

menu.addEventListener("click", (event) => {
  const chosen = event.target.closest("[data-do]");
  if (chosen) {
    menu.hidePopover();
    if (chosen.matches("button")) {
      act(chosen.dataset.do, menuRow);
    } else if (isPlainClick(event)) {
      event.preventDefault();
      download(menuRow);
    }
  }
});
menu.addEventListener("keydown", (event) => {
  const side = { ArrowDown: "nextElementSibling", ArrowUp: "previousElementSibling" }[event.key];
  if (side) {
    event.preventDefault();
    document.activeElement[side]?.focus();
  }
});

listing.table.addEventListener("click", (event) => {
  const button = event.target.closest("button.act");
  const heading = event.target.closest("th[data-sort]");
  const downloaded = event.target.closest('[data-do="download"]')?.closest("tr");
  if (downloaded && isPlainClick(event)) {
    event.preventDefault();
    download(downloaded);
  } else if (button?.dataset.do === "more") {
    openMenu(button);
  } else if (button) {
    act(button.dataset.do, button.closest("tr"));
  } else if (heading) {
    event.preventDefault();
    attempt(() => listing.sort(heading));
  }
});

// Toolbar

/** Create an entry. Its name may be that of one which the user has just deleted, moved or renamed. */
async function create(url, folder, name) {
  await whenAnswered([folder, ...keysOf(folder, [{ name }, { name: `${name}.md` }])]);
  return postJson(url, { folder, name });
}

root.querySelector('[data-tool="new-folder"]').addEventListener("click", () => attempt(async () => {
  const folder = listing.folder;
  const entry = await askName({
    title: tr("New folder"), label: tr("Name"), action: tr("Create"),
    act: async (name) => showWarningOf(await create("/file/folder", folder, name)).entry,
  });
  if (entry) {
    await listing.refresh();
    listing.focus(listing.find(entry.name));
  }
}));

root.querySelector('[data-tool="new-note"]').addEventListener("click", () => attempt(async () => {
  const folder = listing.folder;
  const created = await askName({
    title: tr("New document"), label: tr("Name"), value: `${tr("Document")}.md`, action: tr("Create"),
    act: (name) => create("/file/note", folder, name),
  });
  if (created?.warning) {
    await choose({ title: tr("New document"), text: created.warning, choices: [["open", tr("Continue"), "primary"]] });
  }
  if (created) {
    location.assign(created.edit);
  }
}));

const linkButton = root.querySelector('[data-tool="link"]');
linkButton.addEventListener("click", () => copyLink(linkOf(folders.current.page)));

for (const [tool, field] of [["upload", "[data-file-input]"], ["upload-folder", "[data-folder-input]"]]) {
  const input = root.querySelector(field);
  root.querySelector(`[data-tool="${tool}"]`).addEventListener("click", () => input.click());
  input.addEventListener("change", () => {
    attempt(() => upload(chosenFiles(input), listing.folder));
    input.value = "";
  });
}

acceptDrops(root.querySelector("[data-drop-hint]"), (dropped, folder = listing.folder) => attempt(async () => upload(await dropped, folder)));

/** Upload [{ file, path }] to a folder, and create the folders of the paths. */
async function upload(files, folder) {
  const ids = new Map(); // by path
  for (const { file, path } of files) {
    let parent = folder;
    for (const [depth, name] of path.entries()) {
      const key = path.slice(0, depth + 1).join("/");
      if (!ids.has(key)) {
        ids.set(key, await ensureFolder(parent, name));
        refreshSoon();
      }
      parent = ids.get(key);
    }
    if (file) {
      uploads.add(file, parent);
    }
  }
}

/** Return the id of a folder, which is created if it does not exist. */
async function ensureFolder(parent, name) {
  await whenAnswered([parent, ...keysOf(parent, [{ name }])]);
  const { entry } = await getJson(`/file/entry?${new URLSearchParams({ folder: parent, name })}`);
  if (entry?.kind === "folder") {
    return entry.id;
  }
  return showWarningOf(await postJson("/file/folder", { folder: parent, name })).entry.id;
}

// Navigation

const activity = document.querySelector("[data-activity]");
activity.addEventListener("click", (event) => {
  event.preventDefault();
  attempt(() => showDetails(activity.href));
});

folders.addEventListener("chosen", () => {
  showProblem("");
  hideWarning();
  menu.togglePopover(false);
  followShare();
  activity.search = new URLSearchParams({ folder: listing.folder });
  linkButton.hidden = listing.folder === "root";
});
