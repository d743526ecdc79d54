// The rows of a list as the server has sent them. When the list is loaded again, the server only names those that are the same.

import { localizeTimes } from "../core/times.js";
import { all, copyOf } from "./page.js";

export class KnownRows {
  /** @type {Map<string | undefined, HTMLElement>} Copies by digest. The rows on the page can show unconfirmed changes. */
  #rows = new Map();

  headers = () => ({ "x-known-rows": [...this.#rows.keys()].join(" ") });

  /** Fill in the rows that a page only names, and remember all of its rows. @param {Document} page */
  complete(page) {
    for (const named of all("[data-known]", page)) {
      named.replaceWith(this.#rows.get(named.dataset.known) ?? "");
    }
    localizeTimes(page); // A new day may have begun.
    this.remember(page);
  }

  /** @param {ParentNode} page */
  remember(page) {
    this.#rows = new Map(all(".message-row", page).map((row) => [row.dataset.digest, copyOf(row)]));
  }
}
