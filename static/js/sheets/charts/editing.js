// The user's actions on charts: insert, edit, move, copy as an image and delete.

import { tr } from "../../core/i18n.js";
import { openerOf } from "../../core/menu.js";
import { showNotice } from "../../core/notice.js";
import { finishEditor } from "../grid/selections.js";
import { showCharts } from "./charts.js";
import { Frames } from "./frames.js";
import { MAX_CHARTS, editBetween } from "./operations.js";
import { Panel, proposalFor } from "./panel.js";
import { anchorAt, boxOf, freePlace } from "./placement.js";
import { withProposal } from "./proposal.js";
import { selectedCells, textOfCells } from "./selection.js";

export { picturesOf } from "./charts.js";

/** @typedef {import("./charts.js").Shape} Shape */

const SIZE = [300, 480];
// The row numbers, and a margin on both sides.
const GRID_MARGIN = 70;
const COPIED_SHARPNESS = 2;
// Other programs number their shapes from 1 on.
const [FIRST_ID, ID_COUNT] = [100_000, 2 ** 30];

/** @param {Shape} shape */
async function copyImage(shape) {
  if (shape.data.problem) {
    showNotice(shape.data.problem);
    return;
  }
  const canvas = shape.paint(COPIED_SHARPNESS);
  try {
    // Safari allows the write only during the click, so it gets a promise.
    await navigator.clipboard.write([new ClipboardItem({ "image/png": new Promise((resolve) => canvas.toBlob((blob) => resolve(/** @type {Blob} */ (blob)))) })]);
    showNotice(tr("The chart is copied as an image."));
  } catch {
    Object.assign(document.createElement("a"), { href: canvas.toDataURL(), download: `${shape.data.title || tr("Chart")}.png` }).click();
    showNotice(tr("This browser does not allow copying here, so the image is downloaded instead."));
  }
}

/** Show the charts, and return the actions for the page's menus. @param {import("../cell-tools/tools.js").Page} page */
export async function connectCharts(page) {
  const { root, view, recorder, focusGrid } = page;
  const menu = /** @type {HTMLElement} */ (root.querySelector("#chart-menu"));
  const canEdit = () => Boolean(view.session.canEdit);
  /** @type {Shape[]} */
  let shapes = [];
  let lastSelected = -1;

  /** @type {import("./frames.js").Actions} */
  const actions = {
    place({ sheet, chart }, box) {
      recorder.edit(editBetween(sheet, chart, { ...chart, anchor: anchorAt(box, chart.anchor, view.worksheet(sheet)) }));
      redraw();
    },
    edit(shape) {
      if (shape.chart.unsupported) {
        showNotice(tr("This chart can only be moved or deleted here."));
      } else if (canEdit()) {
        openPanel(shape);
      }
    },
    copy: copyImage,
    remove({ sheet, id }) {
      recorder.edit([{ op: "remove_chart", sheet, id }]);
      redraw();
    },
  };
  const frames = new Frames(page, actions);
  const panel = new Panel(page, (id) => {
    frames.edited = -1;
    if (!frames.select(id)) {
      focusGrid();
    }
  });
  const redraw = await showCharts(view, /** @type {HTMLElement} */ (root.querySelector("[data-charts]")), (shown) => {
    shapes = shown;
    frames.show(shown);
    panel.follow(shown);
  });

  for (const button of /** @type {NodeListOf<HTMLElement>} */ (menu.querySelectorAll("[data-action]"))) {
    const name = /** @type {"edit" | "copy" | "remove"} */ (button.dataset.action);
    menu.addEventListener("beforetoggle", () => (button.hidden = name !== "copy" && !canEdit()));
    button.addEventListener("click", () => {
      const shape = frames.shapeAround(openerOf(menu));
      menu.hidePopover();
      if (shape) {
        actions[name](shape);
      }
    });
  }

  /** @param {Shape} shape @param {string} [cells] */
  function openPanel(shape, cells) {
    frames.edited = shape.id;
    frames.reveal(shape.id);
    panel.open(shape, cells);
  }

  async function insert() {
    finishEditor(view);
    await view.results.until(() => !view.results.isPending);
    const cells = selectedCells(view);
    const { sheet } = cells;
    const isFull = (sheet.charts?.length ?? 0) >= MAX_CHARTS;
    const proposal = isFull ? tr("A sheet can have up to {limit} charts.", { limit: MAX_CHARTS }) : proposalFor(view, cells);
    if (typeof proposal === "string") {
      showNotice(proposal);
      focusGrid();
      return;
    }
    const worksheet = view.worksheet(sheet.id);
    const room = /** @type {HTMLElement} */ (root.querySelector("[data-grid]")).clientWidth - GRID_MARGIN;
    const taken = (sheet.charts ?? []).flatMap(({ anchor }) => boxOf(anchor, worksheet) ?? []);
    const anchor = freePlace(cells.ranges, [SIZE[0], Math.min(SIZE[1], room)], taken, worksheet);
    const id = FIRST_ID + Math.floor(Math.random() * ID_COUNT);
    recorder.edit([{ op: "add_chart", sheet: sheet.id, id, chart: withProposal({ anchor }, proposal, null) }]);
    redraw();
    const shape = shapes.find((each) => each.id === id);
    if (shape) {
      openPanel(shape, textOfCells(cells, sheet));
    }
  }

  function selectNext() {
    const shape = shapes[(shapes.findIndex(({ id }) => id === lastSelected) + 1) % shapes.length];
    if (shape) {
      lastSelected = shape.id;
      frames.select(shape.id);
    } else {
      showNotice(tr("This sheet has no charts."));
      focusGrid();
    }
  }

  return { insert, selectNext };
}
