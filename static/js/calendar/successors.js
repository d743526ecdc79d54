// Leads from an event as the page shows it to its address and ETag after the user's changes (web/calendars/_successors.py).
// A change by somebody else has no successor, so the server still refuses what is based on the event before it.

/** @typedef {{url: string, etag: string, newUrl: string, newEtag: string}} Successor */

const KEPT_CHANGES = 20;

export class Successors {
  /** @type {Successor[][]} */
  #changes = [];
  /** @type {Successor[][]} Those that the loaded view has. “Undo” brings back an event from before them. */
  #shown = [];
  #hasUndo = false;

  /** @param {Successor[]} successors of one change */
  add(successors) {
    this.#changes.push(successors);
  }

  /**
   * @param {Successor[]} successors of the change that was undone
   * @param {string} etag of the restored event
   */
  addUndo(successors, etag) {
    this.#hasUndo = true;
    this.add(successors.map(({ url, newUrl, newEtag }) => ({ url: newUrl, etag: newEtag, newUrl: url, newEtag: etag })));
  }

  /** Call this when a view has all changes. */
  clear() {
    this.#shown = [...this.#shown, ...this.#changes].slice(-KEPT_CHANGES);
    this.#changes = [];
    this.#hasUndo = false;
  }

  /** @param {{url: string, etag?: string}} event Those of the agenda have no ETag. */
  present({ url, etag }) {
    for (const successors of this.#hasUndo && etag ? [...this.#shown, ...this.#changes] : this.#changes) {
      const [path] = url.split("?");
      const found = successors.find((each) => [url, path].includes(each.url) && each.etag === (etag ?? each.etag));
      if (found) {
        [url, etag] = [found.newUrl + url.slice(found.url.length), found.newEtag];
      }
    }
    return { url, etag };
  }
}
