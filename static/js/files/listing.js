// List of files in a folder: loads rows while scrolling, and handles selection and keyboard.

import { shortcutKey, tr } from "../core/i18n.js";
import { getJson } from "../core/http.js";
import { showTime } from "../core/times.js";
import { addButtonsOnApproach, hasStar, insertName, showDownload, showStar } from "./row-buttons.js";
import { showView } from "./tiles.js";
import { whenAnswered } from "./unanswered.js";

const PAGE = 200;
// Maximum of the server.
const MAX_PAGE = 500;
// Estimated height of a row, for pages that were not visible yet.
const ROW_REM = 2.85;
// Folders whose rows are kept, to show them at once when the user returns.
const MAX_KEPT = 10;
const KEY_ACTIONS = { F2: "rename", Delete: "delete", s: "star" };

export class Listing extends EventTarget {
  constructor(root) {
    super();
    this.root = root;
    this.folder = root.dataset.folder;
    this.cursor = root.dataset.cursor;
    this.headings = [...root.querySelectorAll("th[data-sort]")];
    this.isOrderChosen = "orderChosen" in root.dataset; // Otherwise the server chooses it for each folder.
    this.table = root.querySelector("[data-listing]");
    this.empty = root.querySelector("[data-empty]");
    this.more = root.querySelector("[data-more]");
    this.selectAllBox = root.querySelector("[data-select-all]");
    this.template = document.querySelector("[data-row-template]").content;
    this.lastClicked = null;
    this.isEverythingSelected = false; // including rows that are not loaded
    this.turn = Promise.resolve(); // the previous action, see inTurn()
    this.generation = 0; // changes with every folder, so that responses for the previous one are ignored
    this.isLoaded = true; // whether the rows of the folder have arrived
    this.kept = new Map(); // by the ids of folders that the user has left
    this.unconfirmed = 0; // changes that the rows show before the server has made them
    this.edits = 0; // counts those changes, so that older responses do not take them back
    this.listen();
    this.watchScrolling();
    this.changed();
  }

  get rows() {
    return [...this.table.querySelectorAll("tbody > tr")];
  }

  get count() {
    return [...this.table.tBodies].reduce((sum, body) => sum + body.rows.length, 0);
  }

  get selectedRows() {
    return [...this.table.querySelectorAll("tbody input:checked")].map((box) => box.closest("tr"));
  }

  /** Whether all loaded rows are selected, and the folder has more. */
  get hasMoreToSelect() {
    return this.selectAllBox.checked && Boolean(this.cursor) && !this.isEverythingSelected;
  }

  selectEverything() {
    this.isEverythingSelected = true;
    this.dispatchEvent(new Event("selection"));
  }

  /** Return the selected entries, or null if another folder was opened meanwhile. */
  async selection() {
    if (!this.isEverythingSelected) {
      return this.selectedRows.map(entryOf);
    }
    const selected = await this.inTurn(async (isCurrent) => {
      const entries = this.selectedRows.map(entryOf);
      let cursor = this.cursor;
      while (cursor && isCurrent()) {
        const page = await this.fetch(this.folder, cursor, MAX_PAGE);
        entries.push(...page.entries.map((entry) => ({ ...entry, isStarred: entry.is_starred })));
        cursor = page.cursor;
      }
      return isCurrent() ? entries : null;
    });
    return selected ?? null;
  }

  /** Return the loaded row of the file or folder with this name, or null. */
  find(name) {
    return this.table.querySelector(`tr[data-name="${CSS.escape(name)}"]`);
  }

  /** The order of the files, as arguments of the server. */
  get order() {
    const current = this.headings.find((heading) => heading.ariaSort);
    return { sort: current.dataset.sort, order: current.ariaSort };
  }

  showOrder({ sort, order = "ascending" }) {
    for (const each of this.headings) {
      each.ariaSort = each.dataset.sort === sort ? order : null;
    }
  }

  /** Sort by a column. If the files are already sorted by it, reverse their order. */
  sort(heading) {
    const { sort, order } = this.order;
    const isDescending = sort === heading.dataset.sort ? order === "ascending" : ["size", "modified"].includes(heading.dataset.sort);
    this.showOrder({ sort: heading.dataset.sort, order: isDescending ? "descending" : "ascending" });
    this.isOrderChosen = true;
    this.kept.clear();
    this.startOver();
    this.isLoaded = false;
    return this.refresh();
  }

  /** Ignore the responses that are still expected. */
  startOver() {
    this.generation += 1;
    this.turn = Promise.resolve();
  }

  /** Change to another folder at once, with the rows that it had at the last visit, or none. Call `refresh` then. */
  choose(folder) {
    this.clearSelection();
    if (this.isLoaded) {
      const bodies = [...this.table.tBodies];
      for (const [body, height] of bodies.map((each) => [each, each.offsetHeight])) {
        body.style.containIntrinsicBlockSize = `auto ${height}px`;
      }
      const rights = { is_read_only: "readOnly" in this.root.dataset, denied: this.root.dataset.denied.split(" ") };
      this.kept.set(this.folder, { bodies, rights, cursor: this.cursor, order: this.order, isGallery: Boolean(this.table.closest(".gallery")) });
    }
    const kept = this.kept.get(folder);
    this.kept.delete(folder);
    this.kept = new Map([...this.kept].slice(-MAX_KEPT));
    this.startOver();
    Object.assign(this, { folder, cursor: kept?.cursor ?? "", isLoaded: Boolean(kept), lastClicked: null });
    // For clearing the folder's notifications. They have its id without the share, see `stored_id`.
    this.root.dataset.subject = `files/${folder.split(":").at(-1)}`;
    this.table.replaceChildren(this.table.tHead, ...(kept?.bodies ?? []));
    if (kept) {
      this.showRights(kept.rights);
      this.showOrder(kept.order);
      showView(kept.isGallery);
    }
    this.changed();
  }

  showRights({ is_read_only: isReadOnly, denied }) {
    this.root.toggleAttribute("data-read-only", isReadOnly);
    this.root.dataset.denied = denied.join(" ");
    this.root.querySelector("[data-no-downloads]").hidden = !denied.includes("download");
  }

  /** Load the rows, and send the event "loaded" with the path. Unchanged rows and their selection are kept. */
  refresh() {
    return this.inTurn(async (isCurrent) => {
      const [wanted, edits] = [this.isLoaded ? Math.max(this.count, PAGE) : PAGE, this.edits];
      const entries = [];
      let page = { cursor: "" };
      do {
        const isOrderOpen = !this.isOrderChosen && !this.count && !page.cursor;
        page = await this.fetch(this.folder, page.cursor, Math.min(wanted - entries.length, MAX_PAGE), isOrderOpen ? {} : this.order);
        if (isOrderOpen && isCurrent()) {
          this.showOrder(page);
        }
        entries.push(...page.entries);
      } while (page.cursor && entries.length < wanted && isCurrent());
      if (isCurrent() && !(this.isLoaded && (this.unconfirmed || edits !== this.edits))) {
        // The view does not change under a user who works in it.
        if (!this.count) {
          showView(page.is_gallery);
        }
        Object.assign(this, { cursor: page.cursor, isLoaded: true });
        this.showRights(page);
        this.update(entries);
        this.changed();
        this.dispatchEvent(new CustomEvent("loaded", { detail: page.crumbs }));
      }
    });
  }

  /** Keep the rows as they are until `promise` has settled. Then send the event "outdated". */
  async hold(promise) {
    this.unconfirmed += 1;
    this.showBusy();
    try {
      return await promise;
    } finally {
      this.unconfirmed -= 1;
      this.edits += 1;
      this.showBusy();
      this.dispatchEvent(new Event("outdated"));
    }
  }

  showBusy() {
    this.table.ariaBusy = this.unconfirmed || !this.isLoaded ? "true" : null;
  }

  /** Return the loaded rows of these entries, if their folder is shown. */
  rowsOf(folder, entries) {
    const names = new Set(entries.map((entry) => entry.name));
    return folder === this.folder ? this.rows.filter((row) => names.has(row.dataset.name)) : [];
  }

  /** Take the rows of entries away. Return a function that puts them back. */
  remove(folder, entries) {
    const [before, removed] = [this.rows, new Set(this.rowsOf(folder, entries))];
    if (!removed.size) {
      return () => {};
    }
    const hasFocus = () => document.activeElement === document.body || this.root.contains(document.activeElement);
    const first = before.findIndex((row) => removed.has(row));
    const hadFocus = hasFocus();
    for (const row of removed) {
      checkboxOf(row).checked = false;
      row.remove();
    }
    this.changed();
    if (hadFocus) {
      this.focus(this.rows[first] ?? before[first - 1]);
    }
    return () => {
      if (folder === this.folder) {
        const present = new Map(this.rows.map((row) => [row.dataset.name, row]));
        const rows = before.map((row) => present.get(row.dataset.name) ?? (removed.has(row) && row)).filter(Boolean);
        const hadFocusAgain = hasFocus();
        this.show([...new Set([...rows, ...present.values()])]);
        this.changed();
        if (hadFocusAgain) {
          this.focus(this.find(before[first].dataset.name));
        }
      }
    };
  }

  /** Show the entry `name` as it is after a change. */
  replace(folder, name, entry) {
    for (const row of this.rowsOf(folder, [{ name }])) {
      this.edits += 1;
      const next = this.row({ ...entry, is_starred: hasStar(row) });
      const hadFocus = row.contains(document.activeElement);
      checkboxOf(next).checked = checkboxOf(row).checked;
      row.replaceWith(next);
      if (hadFocus) {
        this.focus(next, { preventScroll: true });
      }
      this.changed();
    }
  }

  /** Show a name that the server does not have yet. */
  showName(folder, name, newName) {
    for (const row of this.rowsOf(folder, [{ name }])) {
      row.dataset.name = row.querySelector(".name bdi").textContent = newName;
    }
  }

  update(entries) {
    const present = this.rows;
    const known = new Map(present.map((row) => [`${row.dataset.version}:${row.dataset.name}`, row]));
    const rows = entries.map((entry) => {
      const row = known.get(`${entry.version}:${entry.name}`);
      if (row) {
        // The version of an entry does not change with these.
        row.querySelector(".size").textContent = entry.size_text;
        row.querySelector(".name a").href = entry.page;
        showDownload(row, downloadOf(entry));
        showSharing(row, entry);
        showStar(row, entry.is_starred);
      }
      return row ?? this.row(entry);
    });
    if (rows.length === present.length && rows.every((row, index) => row === present[index])) {
      return;
    }
    const focused = document.activeElement?.closest?.("tr")?.dataset.name;
    this.show(rows);
    if (focused !== undefined && !this.table.contains(document.activeElement)) {
      this.focus(this.find(focused) ?? rows[0], { preventScroll: true });
    }
  }

  loadMore() {
    return this.inTurn(async (isCurrent) => {
      if (!this.cursor) {
        return;
      }
      const page = await this.fetch(this.folder, this.cursor);
      if (isCurrent()) {
        const rows = page.entries.map((entry) => this.row(entry));
        for (const row of this.isEverythingSelected ? rows : []) {
          checkboxOf(row).checked = true;
        }
        this.table.append(tableBody(rows));
        this.cursor = page.cursor;
        this.changed();
      }
    });
  }

  /**
   * Run `action` when the previous one has ended, because each depends on the rows that are loaded. It is called with a
   * function that tells whether the folder is still shown.
   */
  inTurn(action) {
    const generation = this.generation;
    const isCurrent = () => generation === this.generation;
    const done = this.turn.then(() => (isCurrent() ? action(isCurrent) : undefined));
    this.turn = done.catch(() => {});
    return done;
  }

  show(rows) {
    const groups = [];
    for (let start = 0; start < rows.length; start += PAGE) {
      groups.push(tableBody(rows.slice(start, start + PAGE)));
    }
    this.table.replaceChildren(this.table.tHead, ...groups);
  }

  clearSelection() {
    for (const row of this.selectedRows) {
      checkboxOf(row).checked = false;
    }
    this.changed();
  }

  focus(row, options) {
    row?.querySelector(".name a").focus(options);
  }

  async fetch(folder, cursor, limit = PAGE, order = this.order) {
    await whenAnswered([folder]); // It may be on its way back from the trash.
    return getJson(`/file/list?${new URLSearchParams({ folder, cursor, limit, ...order })}`);
  }

  row(entry) {
    const row = this.template.firstElementChild.cloneNode(true);
    Object.assign(row.dataset, { name: entry.name, version: entry.version, kind: entry.kind, id: entry.id, denied: entry.denied?.join(" ") ?? "" });
    const box = checkboxOf(row);
    box.value = `${entry.version}:${entry.name}`;
    insertName(box, entry.name);
    const link = row.querySelector(".name a");
    link.href = entry.page;
    if (entry.preview && !entry.is_document) {
      link.dataset.preview = entry.icon;
    }
    link.querySelector(".kind").className = `kind ${entry.icon}`;
    if (entry.thumbnail) {
      link.querySelector(".kind").after(thumbnail(entry.thumbnail));
    }
    link.querySelector("bdi").textContent = entry.name;
    showSharing(row, entry);
    showStar(row, entry.is_starred);
    row.querySelector(".size").textContent = entry.size_text;
    if (entry.author_name) {
      row.querySelector(".author").append(Object.assign(document.createElement("bdi"), { textContent: entry.author_name }));
    }
    showTime(row.querySelector("time"), new Date(entry.modified));
    insertName(row.querySelector('[data-do="more"]'), entry.name);
    showDownload(row, downloadOf(entry));
    return row;
  }

  /** Update the elements that depend on the rows and the selection. */
  changed() {
    // Called for every page that is loaded, so it must not iterate over all rows.
    const count = this.count;
    const selected = this.table.querySelectorAll("tbody input:checked").length;
    const isEmpty = !count && this.isLoaded && !this.cursor;
    this.table.hidden = isEmpty;
    this.empty.hidden = !isEmpty;
    this.showBusy();
    this.more.hidden = !this.cursor;
    this.selectAllBox.checked = count > 0 && selected === count;
    this.selectAllBox.indeterminate = selected > 0 && selected < count;
    this.isEverythingSelected &&= this.selectAllBox.checked;
    this.dispatchEvent(new Event("selection"));
  }

  listen() {
    addButtonsOnApproach(this.table);
    this.table.addEventListener("click", (event) => {
      const box = event.target.closest('tbody input[type="checkbox"]');
      if (box) {
        this.checkboxClicked(box, event.shiftKey);
      }
    });
    this.selectAllBox.addEventListener("change", () => {
      for (const row of this.rows) {
        checkboxOf(row).checked = this.selectAllBox.checked;
      }
      this.changed();
    });
    this.more.querySelector("a").addEventListener("click", (event) => {
      event.preventDefault();
      this.loadMore();
    });
    this.table.addEventListener("keydown", (event) => this.key(event));
  }

  /** Select all rows between the last selected one and this one, when the shift key is pressed. */
  checkboxClicked(box, withShift) {
    const rows = this.rows;
    const here = rows.indexOf(box.closest("tr"));
    const there = rows.indexOf(this.lastClicked);
    if (withShift && there >= 0) {
      for (const row of rows.slice(Math.min(here, there), Math.max(here, there) + 1)) {
        checkboxOf(row).checked = box.checked;
      }
    }
    this.lastClicked = rows[here];
    this.changed();
  }

  key(event) {
    const row = event.target.closest("tbody tr");
    if (event.ctrlKey || event.metaKey) {
      if (shortcutKey(event) === "a") {
        event.preventDefault();
        this.selectAllBox.checked = true;
        this.selectAllBox.dispatchEvent(new Event("change"));
      }
      return;
    }
    if (event.key === "Escape") {
      this.clearSelection();
    } else if (row && !event.altKey && event.key.startsWith("Arrow")) {
      event.preventDefault();
      const rows = this.rows;
      this.focus(rows[rows.indexOf(row) + stepOf(row, event.key)]);
    } else if (row && event.key === " " && event.target.tagName === "A") {
      event.preventDefault();
      checkboxOf(row).checked = !checkboxOf(row).checked;
      this.checkboxClicked(checkboxOf(row), event.shiftKey);
    } else if (row && !event.altKey && Object.hasOwn(KEY_ACTIONS, shortcutKey(event))) {
      event.preventDefault();
      const action = KEY_ACTIONS[shortcutKey(event)];
      const isSelection = this.selectedRows.length > 0;
      this.dispatchEvent(new CustomEvent("act", { detail: { action, row: isSelection ? null : row } }));
    }
  }

  watchScrolling() {
    const observer = new IntersectionObserver(
      (entries) => {
        if (entries.some((entry) => entry.isIntersecting)) {
          this.loadMore().then(
            () => {
              // Observe it again, because the observer reports only changes and it may still be visible.
              observer.unobserve(this.more);
              observer.observe(this.more);
            },
            () => {}, // The link "More files" stays, and scrolling back to it tries again.
          );
        }
      },
      { rootMargin: "800px" },
    );
    observer.observe(this.more);
  }
}

/** Return by how many rows an arrow key moves from this one. */
function stepOf(row, key) {
  const columns = row.closest(".tiles") ? getComputedStyle(row.parentElement).gridTemplateColumns.split(" ").length : 1;
  const right = columns === 1 ? 0 : document.dir === "rtl" ? -1 : 1;
  return { ArrowDown: columns, ArrowUp: -columns, ArrowRight: right, ArrowLeft: -right }[key];
}

/** Return a <tbody> with a page of rows. */
function tableBody(rows) {
  const body = document.createElement("tbody");
  body.setAttribute("role", "rowgroup");
  body.style.containIntrinsicBlockSize = `auto ${rows.length * ROW_REM}rem`;
  body.append(...rows);
  return body;
}

/** Return the entry of a row, with the fields that actions need. */
export function entryOf(row) {
  const { name, version, kind, id } = row.dataset;
  return { name, version, kind, id, isStarred: hasStar(row), page: row.querySelector(".name a").href };
}

const downloadOf = (entry) => (entry.hides_download ? "" : entry.download);

/** Show who shares an entry with the user, or that the user shares it. */
function showSharing(row, entry) {
  const note = row.querySelector(".name small");
  const own = entry.is_shared ? tr("Shared") : "";
  const others = entry.is_team_folder ? tr("Team folder") : tr("shared by {owner}", { owner: entry.owner_name ?? entry.owner });
  note.classList.toggle("is-shared", entry.is_shared || entry.is_team_folder);
  note.textContent = entry.owner ? others : own;
}

function thumbnail(url) {
  const image = new Image();
  image.className = "thumbnail";
  image.alt = "";
  image.loading = "lazy";
  image.src = url;
  return image;
}

function checkboxOf(row) {
  return row.querySelector('input[type="checkbox"]');
}
