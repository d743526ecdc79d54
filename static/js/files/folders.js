// Moves between folders without loading the page again. The path, the address and the list change at once.
//
// A folder is { id, name, page }, and each entry of the browser's history has the path to its folder as `crumbs`.

import { cloudName, getJson } from "../core/http.js";
import { beforeLeavingScrolled, isPlainClick, Navigation, restoreScroll, saveScroll, wasScrolled } from "../core/navigation.js";

const folderOf = (element, page) => ({ id: element.dataset.id, name: element.querySelector("bdi").textContent, page });

/** Sends the event "chosen". `fail(error)` is called if the chosen folder cannot be loaded. */
export class Folders extends EventTarget {
  #listing;
  #navigation;
  #path;
  #crumbs;
  #focused = new Map(); // the name of the row that had the focus last, by the id of its folder

  constructor(listing, fail) {
    super();
    this.#listing = listing;
    this.#path = listing.root.querySelector("[data-crumbs] ol");
    this.#crumbs = [...this.#path.children].map((item) => folderOf(item, item.dataset.page));
    this.#navigation = new Navigation({
      owns: (url, link) => !link && Boolean(history.state?.crumbs),
      choose: () => this.#choose(history.state.crumbs),
      load: () => listing.refresh(),
      show: () => this.#focusRow(),
      fail,
    });
    listing.addEventListener("loaded", ({ detail }) => this.#correct(detail));
    listing.table.addEventListener("focusin", ({ target }) => this.#focused.set(listing.folder, target.closest("tr").dataset.name));
    document.addEventListener("click", (event) => this.#click(event));
    history.scrollRestoration = "manual";
    beforeLeavingScrolled(() => this.#saveScroll());
    // A later part of a long folder has an address of its own.
    if (!new URLSearchParams(location.search).has("from")) {
      this.#record();
      if (wasScrolled(`files:${this.current.id}`)) {
        this.#restoreScroll();
      }
      this.#focusViewed();
    }
  }

  get current() {
    return this.#crumbs.at(-1);
  }

  get parent() {
    return this.#crumbs.at(-2);
  }

  /**
   * Leave a folder that no longer exists, for the one that has its name now, or else the one above. Return whether it was the latter.
   * A folder that comes back from another owner is such a new one.
   */
  async leave() {
    const [gone, above] = [this.current, this.#crumbs.slice(0, -1)];
    const query = new URLSearchParams({ folder: above.at(-1).id, name: gone.name });
    const { entry } = await getJson(`/file/entry?${query}`).catch(() => ({}));
    if (gone !== this.current) {
      return false;
    }
    const successors = entry?.kind === "folder" && entry.id !== gone.id ? [{ id: entry.id, name: entry.name, page: entry.page }] : [];
    this.#open([...above, ...successors], { replace: true });
    return !successors.length;
  }

  #click(event) {
    const link = event.target.closest?.("a");
    const row = link?.matches(".name a") && link.closest('[data-listing] tr[data-kind="folder"]');
    const depth = link?.matches('.sidebar [href="/files/"]') ? 0 : [...this.#path.children].indexOf(link?.parentElement);
    if (!isPlainClick(event) || !(row || depth >= 0)) {
      return;
    }
    event.preventDefault();
    // The second click of a double click would hit a row of the next folder.
    if (event.detail < 2) {
      this.#open(row ? [...this.#crumbs, folderOf(row, link.getAttribute("href"))] : this.#crumbs.slice(0, depth + 1));
    }
  }

  #open(crumbs, options) {
    this.#navigation.go(this.#address(crumbs), { ...options, state: { crumbs } });
  }

  #address(crumbs) {
    const { page } = crumbs.at(-1);
    const { sort, order } = this.#listing.order;
    return this.#listing.isOrderChosen ? `${page}${page.includes("?") ? "&" : "?"}${new URLSearchParams({ sort, order })}` : page;
  }

  #record() {
    this.#navigation.record(this.#address(this.#crumbs), { replace: true, state: { crumbs: this.#crumbs } });
  }

  #choose(crumbs) {
    // Going up, the folder that the user comes from gets the focus.
    const below = this.#crumbs[crumbs.length - 1]?.id === crumbs.at(-1).id && this.#crumbs[crumbs.length];
    if (below) {
      this.#focused.set(crumbs.at(-1).id, below.name);
    }
    this.#saveScroll();
    this.#showPath(crumbs);
    this.#listing.choose(this.current.id);
    this.#restoreScroll();
    document.activeElement.blur();
    this.#focusRow();
    this.dispatchEvent(new Event("chosen"));
  }

  /** Focus a row, unless the user has chosen something else meanwhile. */
  #focusRow() {
    if (document.activeElement === document.body) {
      this.#restoreScroll();
      const name = this.#focused.get(this.current.id) ?? "";
      this.#listing.focus(this.#listing.find(name) ?? this.#listing.rows[0], { preventScroll: true });
    }
  }

  /** Return to the file whose page has led here. */
  #focusViewed() {
    const viewed = new URL(document.referrer, location.href);
    const isViewed = (link) => link.pathname === viewed.pathname || link.search.endsWith(`id=${viewed.searchParams.get("id")}`);
    const isFresh = performance.getEntriesByType("navigation")[0]?.type === "navigate";
    if (isFresh && document.activeElement === document.body) {
      [...this.#listing.table.querySelectorAll('[data-kind="file"] .name a')].find(isViewed)?.focus();
    }
  }

  /** The folder may have been renamed or moved, or the order changed. */
  #correct(crumbs) {
    if (crumbs.at(-1).page !== this.current.page) {
      this.#showPath(crumbs);
    }
    if (!history.state?.isViewer && new URL(this.#address(crumbs), location.href).href !== location.href) {
      this.#record();
    }
  }

  #saveScroll() {
    if (this.#listing.isLoaded) {
      saveScroll(`files:${this.current.id}`, document.scrollingElement);
    }
  }

  #restoreScroll() {
    restoreScroll(`files:${this.current.id}`, document.scrollingElement);
  }

  #showPath(crumbs) {
    this.#crumbs = crumbs;
    document.title = `${this.current.name} · ${cloudName}`;
    this.#path.replaceChildren(...crumbs.map(({ id, name, page }) => {
      const item = document.createElement("li");
      const place = document.createElement(id === this.current.id ? "h1" : "a");
      const text = document.createElement("bdi");
      item.dataset.id = id;
      text.textContent = name;
      if (id !== this.current.id) {
        place.href = page;
      }
      place.append(text);
      item.append(place);
      return item;
    }));
  }
}
