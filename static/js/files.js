// Page of a folder. Other folders are opened without leaving the page, so that uploads continue.

import { subscribe } from "./events.js";
import { getJson, postJson } from "./http.js";
import { showDetails } from "./files/details.js";
import { askName, choose } from "./files/dialogs.js";
import { pickFolder } from "./files/picker.js";
import { acceptDrops } from "./files/drop.js";
import { entryOf, Listing, neighbour } from "./files/listing.js";
import { share } from "./files/share.js";
import { hideNotice, showNotice } from "./notice.js";
import { Uploads } from "./files/uploads.js";

// Entries in one request: few enough to show progress. The server accepts up to 500.
const BATCH = 100;
// Delay after a change, because there are often several.
const REFRESH_MS = 250;

const root = document.querySelector("[data-files]");
const listing = new Listing(root);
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
  hideNotice();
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
  refreshing = setTimeout(() => listing.refresh().catch(refreshFailed), pauseMs);
}

async function refreshFailed(error) {
  if (error.status === 404) {
    await show("root", "/files/");
    showProblem(error.message); // The folder was deleted elsewhere.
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

// Actions on entries

const describe = (entries) => (entries.length === 1 ? `“${entries[0].name}”` : `${entries.length} items`);

let progress = ""; // of an action on many entries

/** Send some entries at a time. Return how many were changed, and the ids of those that are now in the trash. */
async function changeInBatches(url, entries, options, batch = BATCH) {
  const refused = [];
  const trashIds = [];
  let done = 0;
  try {
    for (let start = 0; start < entries.length; start += batch) {
      progress = start ? `${start} of ${entries.length} done…` : "";
      showSelection();
      const items = entries.slice(start, start + batch).map(({ name, version }) => ({ name, version }));
      const answer = await postJson(url, { ...options, items });
      done += answer.done;
      refused.push(...answer.refused);
      trashIds.push(...answer.trash_ids);
    }
  } finally {
    progress = "";
    showSelection();
  }
  await listing.refresh();
  if (refused.length) {
    const shown = refused.slice(0, 5).map((each) => each.error).join(" ");
    const rest = refused.length > 5 ? ` And ${refused.length - 5} more.` : "";
    showProblem(entries.length > 1 ? `${done} of ${entries.length} done. ${shown}${rest}` : shown);
  } else {
    listing.clearSelection();
  }
  return { done, trashIds };
}

/** Return the shared folder or team folder that contains a folder, or "" for the user's own. */
const shareOf = (folderId) => folderId.slice(0, folderId.indexOf(":") + 1);

const changed = (count, entries) => (entries.length === 1 ? `“${entries[0].name}”` : `${count} items`);

async function restore(ids) {
  for (let start = 0; start < ids.length; start += BATCH) {
    const { refused } = await postJson("/file/trash/restore", { ids: ids.slice(start, start + BATCH) });
    if (refused.length) {
      throw new Error(refused[0].error);
    }
  }
  await listing.refresh();
}

const actions = {
  async share([{ name }]) {
    await share(listing.folder, name);
    listing.focus(listing.find(name));
  },
  async rename([{ name, version }]) {
    const entry = await askName({
      title: "Rename", label: `New name for “${name}”`, value: name, action: "Rename",
      act: async (newName) => (await postJson("/file/rename", { folder: listing.folder, name, version, new_name: newName })).entry,
    });
    await listing.refresh();
    listing.focus(listing.find(entry?.name ?? name));
  },
  async move(entries) {
    const folder = listing.folder;
    const without = new Set(entries.map((entry) => entry.id));
    const warning = (id) => (shareOf(id) === shareOf(folder) ? "" : "Files that move to another owner lose their shares and links.");
    const target = await pickFolder({ title: `Move ${describe(entries)} to…`, action: "Move here", start: folder, without, refused: folder, warning });
    if (target && (!warning(target.id) || await acceptsEndings(entries, folder, target))) {
      const { done } = await changeInBatches("/file/move", entries, { folder, target: target.id });
      if (done === entries.length) {
        showNotice(`${changed(done, entries)} moved to “${target.name}”`, () => attempt(async () => {
          const moved = entries.map(({ name }) => ({ name, version: "" }));
          await changeInBatches("/file/move", moved, { folder: target.id, target: folder });
        }));
      }
    }
  },
  async copy(entries) {
    const folder = listing.folder;
    const without = new Set(entries.map((entry) => entry.id).filter(Boolean));
    const target = await pickFolder({ title: `Copy ${describe(entries)} to…`, action: "Copy here", start: folder, without });
    if (target) {
      // One at a time, because large files take a while.
      await changeInBatches("/file/copy", entries, { folder, target: target.id }, 1);
    }
  },
  details([entry]) {
    return showDetails(entry.details);
  },
  async delete(entries) {
    const folder = listing.folder;
    const [first, last] = [listing.find(entries[0].name), listing.find(entries.at(-1).name)];
    const after = (last && neighbour(last, "next")) ?? (first && neighbour(first, "previous"));
    const { done, trashIds } = await changeInBatches("/file/delete", entries, { folder });
    listing.focus(after?.isConnected ? after : listing.rows[0]);
    if (done) {
      // Folders that others share have ids with a colon. Before it, that of a team folder ends with "team".
      const others = folder.includes("team:") ? "the team's trash" : "the owner's trash";
      const trash = folder.includes(":") ? others : "trash";
      showNotice(`${changed(done, entries)} moved to ${trash}`, () => attempt(() => restore(trashIds)));
    }
  },
};

/** Name the shares and links that a move would end, which no undo brings back. Return whether to move. */
async function acceptsEndings(entries, folder, target) {
  const endings = [];
  for (let start = 0; start < entries.length; start += BATCH) {
    const items = entries.slice(start, start + BATCH).map(({ name, version }) => ({ name, version }));
    endings.push(...(await postJson("/file/endings", { folder, target: target.id, items })).would_end);
  }
  if (!endings.length) {
    return true;
  }
  const { value } = await choose({
    title: `Move ${describe(entries)} to “${target.name}”?`,
    text: ["The files get another owner, so these end:", ...endings.map((each) => `• ${each}`)].join("\n"),
    choices: [["", "Cancel", "quiet"], ["move", "Move", "primary"]],
  });
  return value === "move";
}

/** Run an action on the entry of `row`, or on the selection if it is null. */
function act(action, row) {
  attempt(async () => {
    const entries = row ? [entryOf(row)] : await listing.selection();
    if (entries?.length) {
      await actions[action](entries);
    }
  });
}

listing.addEventListener("act", ({ detail }) => act(detail.action, detail.row));

function showSelection() {
  const count = listing.selectedRows.length;
  const { isEverythingSelected, hasMoreToSelect } = listing;
  bar.classList.toggle("idle", !count && !progress);
  let text = count ? `${count} selected` : "";
  if (isEverythingSelected) {
    text = "All items selected";
  } else if (hasMoreToSelect) {
    text = `First ${count} selected`;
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

function openMenu(button) {
  menuRow = button.closest("tr");
  menu.querySelector("a").href = menuRow.querySelector('[data-do="download"]').href;
  menu.querySelector("a").hidden = menuRow.querySelector('[data-do="download"]').hidden;
  menu.showPopover();
  const { bottom, top, right } = button.getBoundingClientRect();
  const isBelow = bottom + menu.offsetHeight < innerHeight;
  menu.style.top = `${isBelow ? bottom : Math.max(0, top - menu.offsetHeight)}px`;
  menu.style.left = `${Math.max(0, right - menu.offsetWidth)}px`;
  menu.querySelector("[data-do]:not([hidden])").focus();
}

menu.addEventListener("click", (event) => {
  const chosen = event.target.closest("[data-do]");
  if (chosen) {
    menu.hidePopover();
    if (chosen.matches("button")) {
      act(chosen.dataset.do, menuRow);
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
  if (button?.dataset.do === "more") {
    openMenu(button);
  } else if (button) {
    act(button.dataset.do, button.closest("tr"));
  } else if (heading) {
    event.preventDefault();
    attempt(() => listing.sort(heading));
  }
});

// Toolbar

root.querySelector('[data-tool="new-folder"]').addEventListener("click", () => attempt(async () => {
  const folder = listing.folder;
  const entry = await askName({
    title: "New folder", label: "Name", action: "Create",
    act: async (name) => (await postJson("/file/folder", { folder, name })).entry,
  });
  if (entry) {
    await listing.refresh();
    listing.focus(listing.find(entry.name));
  }
}));

root.querySelector('[data-tool="new-note"]').addEventListener("click", () => attempt(async () => {
  const folder = listing.folder;
  const created = await askName({
    title: "New note", label: "Name", value: "Note.md", action: "Create",
    act: (name) => postJson("/file/note", { folder, name }),
  });
  if (created) {
    location.assign(created.edit);
  }
}));

const input = root.querySelector("[data-file-input]");
root.querySelector('[data-tool="upload"]').addEventListener("click", () => input.click());
input.addEventListener("change", () => {
  for (const file of input.files) {
    uploads.add(file, listing.folder);
  }
  input.value = "";
});

acceptDrops(root.querySelector("[data-drop-hint]"), (dropped) => attempt(async () => {
  const folders = new Map([["", listing.folder]]); // path -> id
  for (const { file, path } of await dropped) {
    const key = path.join("/");
    if (!folders.has(key)) {
      folders.set(key, await ensureFolder(folders.get(path.slice(0, -1).join("/")), path.at(-1)));
    }
    if (file) {
      uploads.add(file, folders.get(key));
    }
  }
  refreshSoon();
}));

/** Return the id of a folder, which is created if it does not exist. */
async function ensureFolder(parent, name) {
  const { entry } = await getJson(`/file/entry?${new URLSearchParams({ folder: parent, name })}`);
  if (entry?.kind === "folder") {
    return entry.id;
  }
  return (await postJson("/file/folder", { folder: parent, name })).entry.id;
}

// Navigation

const activity = document.querySelector("[data-activity]");
activity.addEventListener("click", (event) => {
  event.preventDefault();
  attempt(() => showDetails(activity.href));
});

async function show(folder, url, { push = true } = {}) {
  await attempt(async () => {
    const page = await listing.open(folder);
    if (page === null) {
      return;
    }
    if (push) {
      history.pushState({ folder }, "", url);
    }
    followShare();
    activity.search = new URLSearchParams({ folder });
    showCrumbs(page.crumbs);
    document.title = `${page.crumbs.at(-1).name} · PennCloud`;
    scrollTo(0, 0);
    listing.focus(listing.rows[0]);
  });
}

function showCrumbs(crumbs) {
  const list = document.createElement("ol");
  for (const [index, { name, url, id }] of crumbs.entries()) {
    const isLast = index === crumbs.length - 1;
    const item = document.createElement("li");
    const place = document.createElement(isLast ? "h1" : "a");
    const text = document.createElement("bdi");
    text.textContent = name;
    place.append(text);
    if (!isLast) {
      place.href = url;
      place.dataset.id = id;
    }
    item.append(place);
    list.append(item);
  }
  root.querySelector("[data-crumbs]").replaceChildren(list);
}

root.addEventListener("click", (event) => {
  if (event.defaultPrevented || event.button || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) {
    return;
  }
  const link = event.target.closest("[data-crumbs] a, .name a");
  const folder = link?.dataset.id ?? link?.closest("tr")?.dataset.id;
  if (folder) {
    event.preventDefault();
    show(folder, link.href);
  }
});

history.replaceState({ folder: listing.folder }, "");
addEventListener("popstate", ({ state }) => {
  if (state?.folder) {
    show(state.folder, location.href, { push: false });
  }
});
