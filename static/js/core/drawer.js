// The parts and the sidebar, which are a drawer on a narrow screen.

import { restoreScroll, saveScroll } from "./navigation.js";

const drawer = document.getElementById("drawer");
const sidebar = () => drawer?.querySelector(".sidebar");
const scrollKey = () => `sidebar:${sidebar()?.ariaLabel}`;
const close = () => drawer?.togglePopover(false);

// Many links change the page without loading it.
drawer?.addEventListener("click", ({ target }) => /** @type {Element} */ (target).closest("a[href]") && close(), true);
matchMedia("(width > 56rem)").addEventListener("change", close);

if (sidebar()) {
  restoreScroll(scrollKey(), sidebar());
  addEventListener("pagehide", () => sidebar() && saveScroll(scrollKey(), sidebar()));
}

// The open drawer would cover what has the focus.
addEventListener("keyup", ({ key, target }) => key === "Tab" && !(/** @type {Element} */ (target).closest("[popover]")) && close());

// A tap or click on the dimmed page only closes the drawer or menu.
let isClosing = false;
addEventListener("pointerdown", (event) => {
  const menu = event.pointerType === "touch" ? document.querySelector(".menu:popover-open") : null;
  const front = menu ?? document.querySelector("#drawer:popover-open");
  isClosing = Boolean(front) && !(/** @type {Element} */ (event.target).closest(`.menu, #${front?.id}`));
  if (isClosing) {
    event.stopPropagation();
  }
}, true);
addEventListener("touchend", (event) => isClosing && event.cancelable && event.preventDefault(), true);
addEventListener("click", (event) => {
  if (isClosing && event.detail) {
    event.preventDefault();
    event.stopImmediatePropagation();
  }
}, true);
