// The templates in the menu "New". They are loaded each time it opens.

import { request } from "../core/http.js";

/**
 * @param {HTMLElement} menu
 * @param {(template: { folder: string, name: string }, newName: string) => void} use
 * @param {(problem: string) => void} showProblem
 */
export function offerTemplates(menu, use, showProblem) {
  const list = /** @type {HTMLElement} */ (menu.querySelector("[data-templates]"));
  let shown = "";
  menu.addEventListener("toggle", async (event) => {
    if (/** @type {ToggleEvent} */ (event).newState !== "open") {
      return;
    }
    try {
      const html = await (await request("/file/templates")).text();
      // Unchanged items stay, so that they keep the focus.
      if (html !== shown) {
        shown = html;
        list.innerHTML = html;
      }
    } catch (error) {
      showProblem(/** @type {Error} */ (error).message);
    }
  });
  list.addEventListener("click", (event) => {
    const item = /** @type {Element} */ (event.target).closest("[data-template]");
    if (item instanceof HTMLElement) {
      const { folder = "", template = "", name = "" } = item.dataset;
      use({ folder, name: template }, name);
    }
  });
}
