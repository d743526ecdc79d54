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

// A tap on the dimmed page only closes the drawer or menu.
let isClosing = false;
addEventListener("pointerdown", ({ target, pointerType }) => {
  const front = document.querySelector(".menu:popover-open") ?? document.querySelector("#drawer:popover-open");
  isClosing = pointerType === "touch" && Boolean(front) && !(/** @type {Element} */ (target).closest(`.menu, #${front?.id}`));
}, true);
addEventListener("touchend", (event) => isClosing && event.cancelable && event.preventDefault(), true);
