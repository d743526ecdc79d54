// Detects horizontal one-finger swipes. The elements need `touch-action: pan-y pinch-zoom`.

import { gestureOf, sideOf } from "./geometry.js";

/**
 * Listen for swipes on the elements in `container` that match `selector`, or on the container itself if there is no selector.
 * @param {EventTarget} container
 * @param {object} handlers
 * @param {string} [handlers.selector]
 * @param {(element: HTMLElement, offsetPx: number) => void} [handlers.onMove] gets 0 at the end
 * @param {(element: HTMLElement, side: "start" | "end") => void} handlers.onSwipe
 */
export function onSwipe(container, { selector, onMove = () => {}, onSwipe: finish }) {
  container.addEventListener("pointerdown", (event) => {
    const down = /** @type {PointerEvent & { target: Element }} */ (event);
    const element = selector ? down.target.closest(selector) : container;
    if (down.pointerType !== "touch" || !down.isPrimary || !(element instanceof HTMLElement) || down.target.closest(".menu")) {
      return;
    }
    const following = new AbortController();
    const options = { signal: following.signal, capture: true };
    /** @type {ReturnType<typeof gestureOf>} */
    let gesture = null;
    addEventListener("pointermove", ({ clientX, clientY }) => {
      const hasMenu = document.querySelector(".menu:popover-open");
      gesture ??= hasMenu ? "scroll" : gestureOf(clientX - down.clientX, clientY - down.clientY);
      if (gesture === "swipe") {
        onMove(element, clientX - down.clientX);
      }
    }, options);
    // A second finger ends it, too.
    for (const type of /** @type {const} */ (["pointerup", "pointercancel", "pointerdown"])) {
      addEventListener(type, ({ clientX, pointerId }) => {
        if (type === "pointercancel" && pointerId !== down.pointerId) {
          return;
        }
        following.abort();
        if (gesture === "swipe") {
          onMove(element, 0);
          const side = type === "pointerup" && sideOf(clientX - down.clientX, element.offsetWidth, document.dir === "rtl");
          if (side) {
            finish(element, side);
          }
        }
      }, options);
    }
  });
}
