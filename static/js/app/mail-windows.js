// Brings the windows in which the user writes mail to the pages of other parts. A tab without any loads nothing.

import { Drafts } from "../core/drafts.js";
import { request, userName } from "../core/http.js";

/** @type {Drafts<import("../mail/writing/dock.js").State[]>} */
export const storedWindows = new Drafts("docked-messages", { isPerTab: true });

async function loadDock() {
  const response = await request("/mail/compose/windows", { headers: { accept: "text/html" } });
  const { head } = new DOMParser().parseFromString(await response.text(), "text/html");
  const style = /** @type {HTMLLinkElement} */ (head.querySelector("[rel=stylesheet]"));
  // Scripts from a parsed text would not run.
  const scripts = [...head.querySelectorAll("script")].map(({ type, src }) => Object.assign(document.createElement("script"), { type, src }));
  style.onload = () => document.head.append(...scripts);
  document.head.append(...head.querySelectorAll("template"), style);
}

addEventListener("pageshow", () => {
  if (userName && storedWindows.read()?.length && !frameElement && !document.querySelector("#dock, #compose")) {
    loadDock().catch(() => {}); // The next page tries again.
  }
});
