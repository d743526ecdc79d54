// Puts an element over each visible chart, with which it is selected, moved and resized. The chart itself is in Univer's canvas.

import { shortcutKey } from "../../core/i18n.js";
import { followGrid } from "../cell-tools/anchors.js";
import { library, toGridRange, unitId } from "../grid/library.js";
import { finishEditor } from "../grid/selections.js";
import { kindNameOf } from "./data.js";
import { dragged } from "./placement.js";

/** @typedef {import("./charts.js").Shape} Shape */
/** @typedef {import("./placement.js").Rectangle} Rectangle */
/**
 * @typedef {{place: (shape: Shape, box: Rectangle) => void, edit: (shape: Shape) => void, copy: (shape: Shape) => void,
 *   remove: (shape: Shape) => void}} Actions
 */

const ui = library("sheets-ui");
const { IRenderManagerService, SHEET_VIEWPORT_KEY } = library("engine-render");
const SCROLL_BAR = 12;
const KEY_STEP = 10;
const MAX_TREMBLE = 4;
/** @type {Record<string, number[]>} */
const ARROWS = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };

export class Frames {
  /** The id of the chart in the panel. It stays in sight when the panel takes room from the grid. */
  edited = -1;
  /** @type {Map<string, {element: HTMLElement, shape: Shape}>} By the ids of sheet and chart. */
  #frames = new Map();
  #page;
  #actions;
  #render;
  #layer;
  #request;

  /** @param {import("../cell-tools/tools.js").Page} page @param {Actions} actions */
  constructor(page, actions) {
    this.#page = page;
    this.#actions = actions;
    this.#layer = /** @type {HTMLElement} */ (page.root.querySelector("[data-chart-frames]"));
    this.#render = page.view.get(IRenderManagerService).getRenderUnitById(unitId);
    this.#request = followGrid(page.view, () => this.#position());
    this.#viewport.onScrollAfter$.subscribeEvent(this.#request);
    new ResizeObserver(() => {
      this.reveal(this.edited);
      this.#request();
    }).observe(this.#canvas);
    this.#selectByTap();
  }

  get #viewport() {
    return this.#render.scene.getViewport(SHEET_VIEWPORT_KEY.VIEW_MAIN);
  }

  /** @returns {HTMLCanvasElement} */
  get #canvas() {
    return this.#render.engine.getCanvasElement();
  }

  get #canEdit() {
    return Boolean(this.#page.view.session.canEdit);
  }

  /** Return the chart whose frame has an element. @param {Element | undefined} inner */
  shapeAround(inner) {
    return [...this.#frames.values()].find(({ element }) => element.contains(inner ?? null))?.shape;
  }

  /** @param {Shape[]} shapes */
  show(shapes) {
    const old = this.#frames;
    this.#frames = new Map(shapes.map((shape) => {
      const key = `${shape.sheet} ${shape.id}`;
      const element = old.get(key)?.element ?? this.#create();
      element.ariaLabel = [kindNameOf(shape.data), shape.data.title].filter(Boolean).join(": ");
      return [key, { element, shape }];
    }));
    for (const [, { element }] of [...old].filter(([key]) => !this.#frames.has(key))) {
      if (element.contains(document.activeElement)) {
        this.#page.focusGrid();
      }
      element.remove();
    }
    this.#position();
  }

  /** Scroll to a chart, and return its frame if the sheet has it. @param {number} id */
  reveal(id) {
    const frame = [...this.#frames.values()].find(({ shape }) => shape.id === id);
    if (frame) {
      const [top, left, bottom, right] = frame.shape.box.range;
      for (const [row, column] of [[bottom, right], [top, left]]) {
        this.#page.view.commands.syncExecuteCommand(ui.ScrollToCellCommand.id, { range: toGridRange([row, column, row, column]) });
      }
    }
    return frame?.element;
  }

  /** Focus a chart. Return whether the sheet has it. @param {number} id */
  select(id) {
    const element = this.reveal(id);
    if (element) {
      element.hidden = false;
      element.focus();
      this.#request();
    }
    return Boolean(element);
  }

  #create() {
    const template = /** @type {HTMLTemplateElement} */ (this.#layer.querySelector("template"));
    const element = /** @type {HTMLElement} */ (template.content.children[0].cloneNode(true));
    /** @param {(shape: Shape, event: any) => void} listener */
    const withShape = (listener) => (/** @type {Event} */ event) => {
      const shape = this.shapeAround(element);
      if (shape && !(/** @type {Element} */ (event.target).closest("button"))) {
        listener(shape, event);
      }
    };
    element.addEventListener("pointerdown", withShape((shape, event) => this.#drag(element, shape, event)));
    element.addEventListener("keydown", withShape((shape, event) => this.#press(shape, event)));
    element.addEventListener("dblclick", withShape(this.#actions.edit));
    element.addEventListener("wheel", (event) => {
      event.preventDefault();
      this.#canvas.dispatchEvent(new WheelEvent("wheel", event));
    }, { passive: false });
    return this.#layer.appendChild(element);
  }

  /** Give each frame the part of its chart that is in sight. Frozen rows and columns do not scroll, and cover the others. */
  #position() {
    const skeleton = this.#render.with(ui.SheetSkeletonManagerService).getCurrentSkeleton();
    if (!skeleton) {
      return;
    }
    const { viewportScrollX, viewportScrollY, left: frozenWidth, top: frozenHeight } = this.#viewport;
    const canvas = this.#canvas.getBoundingClientRect();
    const zoom = this.#render.scene.scaleX;
    /** @type {(position: number, scroll: number, frozen: number, size: number) => number} */
    const shown = (position, scroll, frozen, size) => (
      Math.min(position * zoom < frozen ? position * zoom : Math.max((position - scroll) * zoom, frozen), size - SCROLL_BAR));
    for (const { element, shape } of this.#frames.values()) {
      const { x, y, width, height } = shape.preview ?? shape.box;
      const [left, right] = [x, x + width].map((each) => shown(skeleton.rowHeaderWidthAndMarginLeft + each, viewportScrollX, frozenWidth, canvas.width));
      const [top, bottom] = [y, y + height].map((each) => shown(skeleton.columnHeaderHeightAndMarginTop + each, viewportScrollY, frozenHeight, canvas.height));
      element.hidden = (right <= left || bottom <= top) && element !== document.activeElement;
      element.classList.toggle("faded", shape.isFaded);
      element.classList.toggle("movable", this.#canEdit);
      Object.assign(element.style, { left: `${canvas.left + left}px`, top: `${canvas.top + top}px`, width: `${right - left}px`, height: `${bottom - top}px` });
    }
  }

  /** A finger on a chart scrolls the grid, until a tap has selected the chart. */
  #selectByTap() {
    let start = [0, 0];
    this.#canvas.addEventListener("pointerdown", ({ clientX, clientY }) => (start = [clientX, clientY]));
    this.#canvas.addEventListener("pointerup", ({ clientX: x, clientY: y, pointerType }) => {
      const hit = [...this.#frames.values()].findLast(({ element }) => {
        const { left, top, right, bottom } = element.getBoundingClientRect();
        return x > left && x < right && y > top && y < bottom;
      });
      if (hit && pointerType === "touch" && Math.hypot(x - start[0], y - start[1]) <= 2 * MAX_TREMBLE) {
        // The browser and Univer move the focus at the end of a tap.
        setTimeout(() => hit.element.focus(), 100);
      } else if (this.#layer.contains(document.activeElement)) {
        /** @type {HTMLElement} */ (document.activeElement).blur();
      }
    });
  }

  /** @param {HTMLElement} element @param {Shape} shape @param {PointerEvent} down */
  #drag(element, shape, down) {
    finishEditor(this.#page.view);
    element.focus();
    if (down.button || !this.#canEdit) {
      return;
    }
    const { edges = "" } = /** @type {HTMLElement} */ (down.target).dataset;
    const dragging = new AbortController();
    const zoom = this.#render.scene.scaleX;
    /** @type {Rectangle | null} */
    let box = null;
    // Another user's edit can replace the shape meanwhile.
    const current = () => this.shapeAround(element) ?? shape;
    element.setPointerCapture(down.pointerId);
    element.addEventListener("pointermove", ({ clientX, clientY }) => {
      const [right, below] = [clientX - down.clientX, clientY - down.clientY];
      if (box || Math.hypot(right, below) > MAX_TREMBLE) {
        box = dragged(shape.box, edges, right / zoom, below / zoom);
        current().showAt(box);
        this.#position();
      }
    }, dragging);
    for (const type of ["pointerup", "pointercancel"]) {
      element.addEventListener(type, () => {
        dragging.abort();
        current().showAt(null);
        if (box && type === "pointerup") {
          this.#actions.place(current(), box);
        }
        this.#position();
      }, dragging);
    }
  }

  /** @param {Shape} shape @param {KeyboardEvent} event */
  #press(shape, event) {
    const session = /** @type {any} */ (this.#page.view.session);
    const key = event.ctrlKey || event.metaKey ? `Mod+${event.shiftKey ? "Shift+" : ""}${shortcutKey(event)}` : event.key;
    const [right, below] = ARROWS[key]?.map((each) => each * KEY_STEP) ?? [];
    /** @type {Record<string, () => void>} */
    const commands = {
      ...(key in ARROWS && { [key]: () => this.#actions.place(shape, dragged(shape.box, event.shiftKey ? "bottom right" : "", right, below)) }),
      Enter: () => this.#actions.edit(shape),
      Delete: () => this.#actions.remove(shape),
      Backspace: () => this.#actions.remove(shape),
      Escape: this.#page.focusGrid,
      "Mod+c": () => this.#actions.copy(shape),
      "Mod+z": () => session.undo(),
      "Mod+y": () => session.redo(),
      "Mod+Shift+z": () => session.redo(),
    };
    if (commands[key]) {
      event.preventDefault();
      event.stopPropagation();
      commands[key]();
    }
  }
}
