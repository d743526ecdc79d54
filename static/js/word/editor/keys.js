// The shortcuts that the library does not have.

import { isComposing, shortcutKey, useShortcutKeys } from "../../core/i18n.js";
import { isApple } from "../../core/toolbar.js";
import { COMMANDS } from "./commands.js";

/** @type {Record<string, string>} With Ctrl and Shift. The characters of these keys depend on the layout. */
const LIST_KEYS = { Digit7: "numbers", Digit8: "bullets" };

/** @param {import("./context.js").Context} context @param {{ find: () => void, print: () => void, focusToolbar: () => void }} actions */
export function connectKeys({ engine, scroller, signal }, { find, print, focusToolbar }) {
  let followsEscape = false;
  useShortcutKeys(scroller, signal);

  /** @param {KeyboardEvent} event @returns {(() => void) | undefined} */
  function actionOf(event) {
    if (event.altKey) {
      return event.key === "F10" ? focusToolbar : undefined;
    }
    if (!(isApple ? event.metaKey : event.ctrlKey)) {
      return undefined;
    }
    if (event.shiftKey) {
      const list = scroller.contains(/** @type {Node} */ (event.target)) && LIST_KEYS[event.code];
      return list ? () => engine.exec(COMMANDS[list]("")) : undefined;
    }
    /** @type {Record<string, () => void>} */
    const byLetter = { f: find, p: print, ...(!isApple && { h: find }) };
    return byLetter[shortcutKey(event).toLowerCase()];
  }

  addEventListener("keydown", (event) => {
    if (isComposing(event) || document.querySelector(":modal")) {
      return;
    }
    const action = actionOf(event);
    if (action) {
      event.preventDefault();
      event.stopPropagation();
      action();
    } else if (event.key === "Tab" && followsEscape) {
      event.stopPropagation(); // The library would type a tab.
    }
    if (event.key !== "Shift") {
      followsEscape = event.key === "Escape" && scroller.contains(/** @type {Node} */ (event.target));
    }
  }, { signal, capture: true });
  scroller.addEventListener("pointerdown", () => (followsEscape = false), { signal });
}
