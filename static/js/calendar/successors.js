// Leads from an event as the page shows it to its address and ETag after the user's changes (web/calendars/_successors.py).
// A change by somebody else has no successor, so the server still refuses what is based on the event before it.

/** @typedef {{url: string, etag: string, newUrl: string, newEtag: string}} Successor */

export class Successors {
  /** @type {Successor[][]} */
  #changes = [];

  /** @param {Successor[]} successors of one change */
  add(successors) {
    this.#changes.push(successors);
  }

  /**
   * @param {Successor[]} successors of the change that was undone
   * @param {string} etag of the restored event
   */
  addUndo(successors, etag) {
    this.add(successors.map(({ url, newUrl, newEtag }) => ({ url: newUrl, etag: newEtag, newUrl: url, newEtag: etag })));
  }

  clear() {
    this.#changes = [];
  }

  /** @param {{url: string, etag?: string}} event Those of the agenda have no ETag. */
  present({ url, etag }) {
    for (const successors of this.#changes) {
      const [path] = url.split("?");
      const found = successors.find((each) => [url, path].includes(each.url) && each.etag === (etag ?? each.etag));
      if (found) {
        [url, etag] = [found.newUrl + url.slice(found.url.length), found.newEtag];
      }
    }
    return { url, etag };
  }
}
