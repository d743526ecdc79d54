// Dragging: rows onto folders, and files and folders of the device onto the page.

import { tr } from "../core/i18n.js";
import { entryOf } from "./listing.js";

const ROWS = "application/x-penncloud-files";

/** Return the folder of the list or the path that an event is over, as { element, id, name }, or null. */
function folderAt({ target }) {
  const element = target.closest?.('[data-listing] tr[data-kind="folder"]:not(.dragged), [data-crumbs] li:has(a)');
  return element ? { element, id: element.dataset.id, name: element.querySelector("bdi").textContent } : null;
}

function mark(folder) {
  document.querySelector(".drop-target")?.classList.remove("drop-target");
  folder?.element.classList.add("drop-target");
}

/** Call `onMove(entries, source, target)` when a row, or the selection with it, is dropped on a folder. `entries` is a promise. */
export function acceptMoves(listing, onMove) {
  let dragged = null;
  const end = () => {
    dragged?.rows.forEach((row) => row.classList.remove("dragged"));
    dragged = null;
    mark(null);
  };
  listing.table.addEventListener("dragstart", (event) => {
    const row = event.target.closest?.("tbody tr");
    // The toolbar of the selection offers to move only if the user may.
    if (!row || row.matches('[data-denied~="move"]') || getComputedStyle(listing.root.querySelector('[value="move"]')).display === "none") {
      return;
    }
    const isSelected = listing.selectedRows.includes(row);
    dragged = { isSelected, rows: isSelected ? listing.selectedRows : [row], source: listing.folder };
    dragged.rows.forEach((each) => each.classList.add("dragged"));
    event.dataTransfer.setData(ROWS, "");
    event.dataTransfer.effectAllowed = "all";
  });
  // On the row, because a refresh can take it out of the page.
  listing.table.addEventListener("dragstart", ({ target }) => target.addEventListener("dragend", end, { once: true }));
  const over = (event) => {
    const folder = dragged && folderAt(event);
    if (dragged) {
      mark(folder);
    }
    if (folder) {
      event.preventDefault();
      event.dataTransfer.dropEffect = "move";
    }
  };
  addEventListener("dragenter", over);
  addEventListener("dragover", over);
  addEventListener("drop", (event) => {
    const folder = dragged && folderAt(event);
    if (folder) {
      event.preventDefault();
      const { isSelected, rows, source } = dragged;
      end();
      onMove(isSelected ? listing.selection() : Promise.resolve(rows.map(entryOf)), source, folder);
    }
  });
}

/** Return the files of an <input>, which may be those of a folder, as `acceptDrops` gives them. */
export const chosenFiles = (input) => [...input.files].map((file) => ({ file, path: file.webkitRelativePath.split("/").slice(0, -1) }));

/**
 * Call `onDrop` for every drop, with a promise of [{ file, path }], and the id of the folder below the pointer, if any. `path` has
 * the names of the file's parent folders. An empty folder is { name, path }, and what cannot be read { name, path, problem }.
 */
export function acceptDrops(hint, onDrop) {
  let depth = 0; // The page gets dragenter and dragleave for each element, also for nested ones.
  const hasFiles = (event) => event.dataTransfer?.types.includes("Files");

  addEventListener("dragenter", (event) => {
    if (hasFiles(event)) {
      depth += 1;
      hint.hidden = false;
    }
  });
  addEventListener("dragleave", (event) => {
    if (hasFiles(event)) {
      depth = Math.max(0, depth - 1);
      hint.hidden = depth === 0;
      if (hint.hidden) {
        mark(null);
      }
    }
  });
  addEventListener("dragover", (event) => {
    if (hasFiles(event)) {
      event.preventDefault();
      event.dataTransfer.dropEffect = "copy";
      const folder = folderAt(event);
      mark(folder);
      hint.querySelector("span").textContent = folder ? tr("Drop to upload to “{folder}”", { folder: folder.name }) : tr("Drop to upload");
    }
  });
  addEventListener("drop", (event) => {
    if (!hasFiles(event)) {
      return;
    }
    event.preventDefault();
    depth = 0;
    hint.hidden = true;
    mark(null);
    // The list is only valid during the event, so it is copied first.
    const entries = [...event.dataTransfer.items].map((item) => item.webkitGetAsEntry?.()).filter(Boolean);
    const files = [...event.dataTransfer.files];
    onDrop(entries.length ? collect(entries) : Promise.resolve(files.map((file) => ({ file, path: [] }))), folderAt(event)?.id);
  });
}

async function collect(entries, path = []) {
  const found = [];
  for (const entry of entries) {
    found.push(await contents(entry, path).catch((error) => [{ name: entry.name, path, problem: error.message || error.name }]));
  }
  return found.flat();
}

async function contents(entry, path) {
  if (entry.isFile) {
    return [{ file: await new Promise((resolve, reject) => entry.file(resolve, reject)), path }];
  }
  const inside = await children(entry);
  return inside.length ? collect(inside, [...path, entry.name]) : [{ name: entry.name, path }];
}

/** Return all entries of a folder. Browsers return them in batches. */
async function children(folder) {
  const reader = folder.createReader();
  const found = [];
  for (;;) {
    const batch = await new Promise((resolve, reject) => reader.readEntries(resolve, reject));
    if (!batch.length) {
      return found;
    }
    found.push(...batch);
  }
}
