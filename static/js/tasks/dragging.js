// Drags the cards of a board with a mouse, pen or finger. HTML's drag and drop does not work with touch in all browsers.

import { holdParts } from "./parts.js";

const MIN_DRAG_PX = 6;
// A finger that moves earlier scrolls.
const HOLD_MS = 300;
const EDGE_PX = 48;
const SCROLL_PX_PER_MS = 0.5;

/** @typedef {{ list: Element, next: Element | null }} Slot A card's list, and the card below it. */

/** @param {Element} card @returns {Slot} */
export const slotOf = (card) => ({ list: /** @type {Element} */ (card.parentElement), next: card.nextElementSibling });

/** @param {number} position @param {number} start @param {number} end @returns {number} -1 or 1 near an edge, and otherwise 0 */
const edgeDirection = (position, start, end) => Number(position > end - EDGE_PX) - Number(position < start + EDGE_PX);

/** Return the slot that is nearest to the pointer. The last column has the latest card on top. @param {HTMLElement} card @param {PointerEvent} pointer */
function slotAt(card, { clientX, clientY }) {
  const lists = [...document.querySelectorAll(".board .cards")];
  const distances = lists.map((each) => each.getBoundingClientRect()).map(({ left, right }) => Math.abs((left + right) / 2 - clientX));
  const list = lists[distances.indexOf(Math.min(...distances))];
  const isBelow = (/** @type {DOMRect} */ { top, bottom }) => list === lists.at(-1) || clientY < (top + bottom) / 2;
  return { list, next: [...list.children].find((each) => each !== card && isBelow(each.getBoundingClientRect())) ?? null };
}

/** One press on a card. During a drag, a copy follows the pointer, and the card shows where it would land. */
class Drag {
  #card;
  #down;
  #pointer;
  #origin;
  #onDrop;
  #lifetime = new AbortController();
  #holdTimer = 0;
  /** @type {HTMLElement | null} */
  #copy = null;

  /** @param {HTMLElement} card @param {PointerEvent} down @param {(card: HTMLElement, origin: Slot) => void} onDrop */
  constructor(card, down, onDrop) {
    this.#card = card;
    this.#down = down;
    this.#pointer = down;
    this.#origin = slotOf(card);
    this.#onDrop = onDrop;
    const options = { signal: this.#lifetime.signal, passive: false, capture: true };
    holdParts(this.#lifetime.signal);
    addEventListener("pointermove", (event) => event.isPrimary && this.#follow(event), options);
    addEventListener("pointerup", (event) => event.isPrimary && this.#end(true), options);
    addEventListener("pointercancel", () => this.#end(false), options);
    addEventListener("blur", ({ target }) => target === window && this.#end(false), options);
    addEventListener("keydown", ({ key }) => key === "Escape" && this.#end(false), options);
    addEventListener("dragstart", (event) => event.preventDefault(), options);
    if (down.pointerType !== "mouse") {
      addEventListener("contextmenu", (event) => event.preventDefault(), options);
      this.#holdTimer = setTimeout(() => this.#lift(), HOLD_MS);
    }
  }

  #lift() {
    const { left, top, width } = this.#card.getBoundingClientRect();
    const copy = /** @type {HTMLElement} */ (this.#card.cloneNode(true));
    [copy, ...copy.querySelectorAll("[id]")].forEach((each) => each.removeAttribute("id"));
    Object.assign(copy, { className: "dragged-card", inert: true });
    Object.assign(copy.style, { left: `${left}px`, top: `${top}px`, width: `${width}px` });
    document.body.append(copy);
    this.#copy = copy;
    this.#card.classList.add("is-lifted");
    requestAnimationFrame((now) => this.#scroll(now, now));
  }

  /** @param {PointerEvent} pointer */
  #follow(pointer) {
    this.#pointer = pointer;
    const [x, y] = [pointer.clientX - this.#down.clientX, pointer.clientY - this.#down.clientY];
    if (!this.#copy && Math.hypot(x, y) >= MIN_DRAG_PX) {
      if (pointer.pointerType === "mouse") {
        this.#lift();
      } else {
        this.#end(false);
      }
    }
    if (this.#copy) {
      this.#copy.style.translate = `${x}px ${y}px`;
      this.#put(slotAt(this.#card, pointer));
    }
  }

  /** @param {Slot} slot */
  #put({ list, next }) {
    if (this.#card.parentElement !== list || this.#card.nextElementSibling !== next) {
      list.insertBefore(this.#card, next);
    }
  }

  /** Scroll the board and the column while the pointer is near their edges. @param {number} earlier @param {number} now */
  #scroll(earlier, now) {
    if (this.#lifetime.signal.aborted) {
      return;
    }
    if (this.#pointer !== this.#down) {
      const [board, { list }] = [/** @type {Element} */ (this.#card.closest(".board")), slotOf(this.#card)];
      const [{ left, right }, { top, bottom }] = [board.getBoundingClientRect(), list.getBoundingClientRect()];
      const step = (now - earlier) * SCROLL_PX_PER_MS;
      board.scrollBy(step * edgeDirection(this.#pointer.clientX, left, right), 0);
      list.scrollBy(0, step * edgeDirection(this.#pointer.clientY, top, bottom));
      this.#put(slotAt(this.#card, this.#pointer));
    }
    requestAnimationFrame((later) => this.#scroll(now, later));
  }

  /** @param {boolean} isDropped */
  #end(isDropped) {
    clearTimeout(this.#holdTimer);
    if (this.#copy) {
      this.#copy.remove();
      this.#copy = null;
      this.#card.classList.remove("is-lifted");
      ignoreNextClick();
      if (isDropped) {
        this.#onDrop(this.#card, this.#origin);
      } else {
        this.#put(this.#origin);
      }
    }
    this.#lifetime.abort();
  }
}

/** Keep the release of a drag from opening the task. */
function ignoreNextClick() {
  const until = new AbortController();
  const options = { signal: until.signal, capture: true };
  addEventListener("click", (event) => {
    event.preventDefault();
    event.stopPropagation();
    until.abort();
  }, options);
  ["pointerdown", "keydown"].forEach((name) => addEventListener(name, () => until.abort(), options));
}

/** @param {(card: HTMLElement, origin: Slot) => void} onDrop is called when the card is in its new slot */
export function enableDragging(onDrop) {
  document.addEventListener("pointerdown", (event) => {
    const target = /** @type {Element} */ (event.target);
    const card = /** @type {HTMLElement | null} */ (target.closest("[data-card]"));
    if (card && event.isPrimary && event.button === 0 && !target.closest("input, button")) {
      new Drag(card, event, onDrop);
    }
  });
  // A finger that drags must not scroll. Safari obeys only a listener that exists before the touch.
  document.querySelector("main")?.addEventListener("touchmove", (event) => {
    if (event.cancelable && document.querySelector(".dragged-card")) {
      event.preventDefault();
    }
  }, { passive: false });
}
