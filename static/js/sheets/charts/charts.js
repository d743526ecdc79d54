// Shows the charts of the active sheet over the grid, and paints them for printing.

import { tr } from "../../core/i18n.js";
import { contains, core, library, sheets, unitId } from "../grid/library.js";
import { ownSelection } from "../grid/selections.js";
import { columnName } from "../references.js";
import { sheetOf } from "../workbook.js";
import { isPending, readChart } from "./data.js";
import { chartOf } from "./operations.js";
import { describeChart, loadLibrary, paintChart } from "./painting.js";
import { boxOf } from "./placement.js";

/** @typedef {import("../grid/view.js").View} View */
/** @typedef {import("../workbook.js").Sheet} Sheet */

const { IRenderManagerService, Rect } = library("engine-render");
const PRINTED_SHARPNESS = 3;
const FADED = 0.12;
const DAYS_BEFORE_1904 = 1462;
// Redrawing is debounced, so that charts do not slow down typing and dragging.
const DELAY_MS = 80;
// A tap selects both a chart and the cell beneath it.
const isTouched = matchMedia("(pointer: coarse)").matches;

/** Return the visible charts of a sheet. @param {View} view @param {Sheet} sheet */
function chartsOf(view, sheet) {
  return (sheet.charts ?? []).flatMap((chart) => {
    const box = boxOf(chart.anchor, view.worksheet(sheet.id));
    return box ? [{ chart, box }] : [];
  });
}

/** Return a function that formats numbers as the cells do. @param {View} view @returns {import("./configuration.js").Format} */
function formatFor(view) {
  const { locale } = view.get(library("sheets-numfmt").SheetsNumfmtCellContentController);
  return (pattern, value) => {
    const isFrom1904 = view.session.workbook.date1904 && core.numfmt.isDateFormat(pattern);
    return core.numfmt.format(pattern, isFrom1904 ? value + DAYS_BEFORE_1904 : value, { locale, throws: false });
  };
}

/** @param {View} view @param {Sheet} sheet @returns {import("../print/table.js").Picture[]} */
export function picturesOf(view, sheet) {
  return chartsOf(view, sheet).map(({ chart, box }) => ({
    ...box,
    draw() {
      const data = readChart(view, sheet.id, chart);
      return Object.assign(paintChart(data, box, PRINTED_SHARPNESS, formatFor(view)), { role: "img", ariaLabel: describeChart(data) });
    },
  }));
}

/** A chart drawn in Univer's scene, so that it scrolls and zooms with the grid. frames.js takes its clicks. */
export class Shape {
  isFaded = false;
  /** Where it is while it is dragged. @type {import("./placement.js").Rectangle | null} */
  preview = null;
  /** The size of the row and column headers. */
  origin = [0, 0];
  /** @type {HTMLCanvasElement | null} */
  #canvas = null;
  #sharpness = 0;

  /** @param {View} view @param {number} sheet @param {import("./data.js").ChartData} data @param {import("./placement.js").Box} box @param {number} index */
  constructor(view, sheet, data, box, index) {
    this.view = view;
    this.sheet = sheet;
    this.id = data.id ?? 0;
    this.data = data;
    this.box = box;
    this.rect = new Rect(`chart-${index}`, { width: box.width, height: box.height, evented: false, zIndex: 100 + index });
    this.rect._draw = (/** @type {CanvasRenderingContext2D} */ context) => this.#draw(context);
  }

  /** The chart as the workbook has it now. Drawing can lag behind. @returns {import("./model.js").Chart} */
  get chart() {
    return chartOf(sheetOf(this.view.session.workbook, this.sheet), this.id) ?? { anchor: this.data.anchor, unsupported: "empty" };
  }

  /** @param {number} sharpness */
  paint(sharpness) {
    return paintChart(this.data, this.box, sharpness, formatFor(this.view));
  }

  /** @param {import("./placement.js").Rectangle | null} preview */
  showAt(preview) {
    this.preview = preview;
    const { x, y, width, height } = preview ?? this.box;
    this.rect.transformByState({ left: this.origin[0] + x, top: this.origin[1] + y, width, height });
    this.rect.makeDirty(true);
  }

  /** @param {CanvasRenderingContext2D} context */
  #draw(context) {
    const sharpness = Math.ceil(devicePixelRatio * this.view.book.getActiveSheet().getZoomRatio() * 2) / 2;
    if (!this.#canvas || sharpness !== this.#sharpness) {
      this.#canvas = this.paint(sharpness);
      this.#sharpness = sharpness;
    }
    context.globalAlpha = this.isFaded ? FADED : 1;
    context.drawImage(this.#canvas, 0, 0, this.rect.width, this.rect.height);
    context.globalAlpha = 1;
  }
}

/**
 * Keep the charts drawn, and return a function that draws them at once.
 * @param {View} view @param {HTMLElement} list gets the text alternatives @param {(shapes: Shape[]) => void} onShow
 */
export async function showCharts(view, list, onShow) {
  const render = view.get(IRenderManagerService).getRenderUnitById(unitId);
  const skeletons = render.with(library("sheets-ui").SheetSkeletonManagerService);
  /** @type {Map<string, Shape>} The drawn charts, keyed by everything that affects their appearance. */
  let shapes = new Map();
  // A sheet can open with its active cell beneath a chart.
  let hasMoved = false;
  let shownSheet = 0;

  function fade() {
    const active = hasMoved && !isTouched && ownSelection(view)?.primary;
    for (const shape of shapes.values()) {
      const isFaded = Boolean(active) && contains(shape.box.range, active.startRow, active.startColumn);
      if (isFaded !== shape.isFaded) {
        shape.isFaded = isFaded;
        shape.rect.makeDirty(true);
      }
    }
  }

  function show() {
    const [sheet, skeleton, old] = [view.sheet(), skeletons.getCurrentSkeleton(), shapes];
    hasMoved &&= sheet?.id === shownSheet;
    const earlier = sheet?.id === shownSheet ? [...old.values()] : [];
    shownSheet = sheet?.id;
    shapes = new Map((sheet && skeleton ? chartsOf(view, sheet) : []).map(({ chart, box }, index) => {
      const current = readChart(view, sheet.id, chart);
      const data = (isPending(current) && earlier.find(({ id }) => id === (chart.id ?? 0))?.data) || current;
      const key = JSON.stringify([sheet.id, index, data, box]);
      return [key, old.get(key) ?? new Shape(view, sheet.id, data, box, index)];
    }));
    [...old].filter(([key]) => !shapes.has(key)).forEach(([, { rect }]) => rect.dispose());
    for (const [key, shape] of shapes) {
      shape.origin = [skeleton.rowHeaderWidthAndMarginLeft, skeleton.columnHeaderHeightAndMarginTop];
      shape.showAt(shape.preview);
      if (!old.has(key)) {
        render.scene.addObject(shape.rect, 1);
      }
    }
    list.replaceChildren(...[...shapes.values()].map(({ data, box: { range: [row, column] } }) => (
      Object.assign(document.createElement("li"), { textContent: tr("At {cell}: {chart}", { cell: columnName(column) + (row + 1), chart: describeChart(data) }) }))));
    list.hidden = !shapes.size;
    fade();
    render.scene.makeDirty();
    onShow([...shapes.values()]);
  }

  await loadLibrary().catch(() => {}); // Each chart then says so.
  const showSoon = core.debounce(show, DELAY_MS);
  view.results.addEventListener("decorations", showSoon);
  skeletons.currentSkeleton$.subscribe(() => (view.sheet()?.id === shownSheet ? showSoon() : show()));
  view.commands.onCommandExecuted((/** @type {any} */ { id, type }) => {
    if (type === core.CommandType.MUTATION && id.startsWith("sheet.")) {
      showSoon();
    } else if (id === sheets.SetSelectionsOperation.id) {
      const { startRow, startColumn } = ownSelection(view)?.primary ?? {};
      hasMoved ||= Boolean(startRow || startColumn);
      fade();
    }
  });
  show();
  return show;
}
