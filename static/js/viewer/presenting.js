// Presents the pages of a PDF file one at a time, on the whole screen.

import { tr } from "../core/i18n.js";

const SWIPE_PX = 60;
// By how many pages each key moves. Remote controls send Page Down and Page Up, or arrows.
/** @type {Record<string, number>} */
const STEPS = {
  ArrowRight: 1, ArrowDown: 1, PageDown: 1, " ": 1, Enter: 1,
  ArrowLeft: -1, ArrowUp: -1, PageUp: -1, Backspace: -1,
  Home: -Infinity, End: Infinity,
};

/**
 * Present a file, and return the number of the last page shown.
 * @param {any} file the document of PDF.js @param {number} first @param {HTMLDialogElement} dialog
 * @returns {Promise<number>}
 */
export function present(file, first, dialog) {
  const screen = /** @type {HTMLElement} */ (dialog.firstElementChild);
  const slide = /** @type {HTMLElement} */ (dialog.querySelector("[data-slide]"));
  const status = /** @type {HTMLElement} */ (dialog.querySelector("[role=status]"));
  const ending = new AbortController();
  const { signal } = ending;
  /** The shown page and its neighbors, by number. @type {Map<number, Promise<HTMLCanvasElement>>} */
  let drawn = new Map();
  let number = first;

  async function show() {
    const near = [number, number + 1, number - 1].filter((each) => each >= 1 && each <= file.numPages);
    drawn = new Map(near.map((each) => [each, drawn.get(each) ?? draw(file, each, screen)]));
    const wanted = drawn.get(number);
    const canvas = await wanted;
    if (canvas && wanted === drawn.get(number)) {
      slide.replaceChildren(canvas);
      status.textContent = tr("Page {number} of {count}", { number, count: file.numPages });
    }
  }

  /** @param {number} step */
  function move(step) {
    number = Math.min(Math.max(number + step, 1), file.numPages);
    slide.hidden = false;
    show();
  }

  dialog.addEventListener("keydown", (event) => {
    const isOnButton = event.target instanceof HTMLButtonElement && [" ", "Enter"].includes(event.key);
    if (event.ctrlKey || event.metaKey || event.altKey || isOnButton) {
      return;
    }
    if (event.key in STEPS) {
      event.preventDefault();
      move(STEPS[event.key]);
    } else if (event.code === "KeyB" || event.key === ".") {
      slide.hidden = !slide.hidden;
    } else if (event.key === "F5") {
      event.preventDefault(); // The start button of remote controls would reload the page.
    }
  }, { signal });

  let startX = 0;
  screen.addEventListener("pointerdown", (event) => { startX = event.clientX; }, { signal });
  screen.addEventListener("pointerup", ({ button, clientX, target }) => {
    if (button || /** @type {Element} */ (target).closest("form")) {
      return;
    }
    const isSwipe = Math.abs(clientX - startX) > SWIPE_PX;
    const isBack = isSwipe ? clientX > startX : clientX < innerWidth / 4;
    move(isBack ? -1 : 1);
  }, { signal });
  // In the viewer below, a swipe leads to another file.
  dialog.addEventListener("touchstart", (event) => event.stopPropagation(), { signal, passive: true });
  dialog.addEventListener("touchend", (event) => event.stopPropagation(), { signal });
  screen.addEventListener("fullscreenchange", () => document.fullscreenElement || dialog.close(), { signal });

  const resizing = new ResizeObserver(() => {
    drawn.clear();
    show();
  });
  slide.hidden = false;
  dialog.showModal();
  screen.focus();
  resizing.observe(screen);
  // Without these, the pages still fill the window. An iPhone has no full screen.
  screen.requestFullscreen?.().catch(() => {});
  const awake = navigator.wakeLock?.request("screen").catch(() => null);

  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      ending.abort();
      resizing.disconnect();
      slide.replaceChildren();
      awake?.then((lock) => lock?.release());
      resolve(document.fullscreenElement ? document.exitFullscreen().then(() => number) : number);
    }, { once: true });
  });
}

/** Draw a page as large as it fits into `screen`. A damaged page stays empty. @param {any} file @param {number} number @param {HTMLElement} screen */
async function draw(file, number, screen) {
  const canvas = document.createElement("canvas");
  try {
    const page = await file.getPage(number);
    const { width, height } = page.getViewport({ scale: 1 });
    const scale = Math.min(screen.clientWidth / width, screen.clientHeight / height);
    const viewport = page.getViewport({ scale: scale * devicePixelRatio });
    Object.assign(canvas, { width: viewport.width, height: viewport.height });
    await page.render({ canvas, viewport }).promise;
  } catch {
    canvas.width = 0;
  }
  return canvas;
}
