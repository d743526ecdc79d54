// Reads the current values of a chart from the grid.

import { tr } from "../../core/i18n.js";
import { displayOf, linesBetween } from "../grid/display.js";
import { MAX_CHART_CELLS } from "../worker/sources.js";
import { AXES } from "./model.js";

/** @typedef {import("./model.js").Chart} Chart */
/** @typedef {{value: number | null, text: string, format?: string}} Point A data point. `value` is null unless the cell has a number. */
/** @typedef {Omit<import("./model.js").Series, "values" | "categories"> & {name: string, values: Point[], categories: Point[]}} PlottedSeries */
/**
 * A chart whose formulas are replaced by their current values. If `problem` is set, it is the reason why the chart cannot be drawn.
 * @typedef {Omit<Chart, "series"> & {title: string, series: PlottedSeries[], notes: string[], problem: string}} ChartData
 */

/** @type {Record<string, string>} */
const KIND_NAMES = {
  column: tr("Column chart"),
  bar: tr("Bar chart"),
  line: tr("Line chart"),
  area: tr("Area chart"),
  pie: tr("Pie chart"),
  doughnut: tr("Doughnut chart"),
  scatter: tr("Scatter chart"),
  radar: tr("Radar chart"),
  bubble: tr("Bubble chart"),
  stock: tr("Stock chart"),
  surface: tr("Surface chart"),
  ofPie: tr("Pie chart with a second plot"),
  waterfall: tr("Waterfall chart"),
  treemap: tr("Treemap"),
  sunburst: tr("Sunburst chart"),
  funnel: tr("Funnel chart"),
  boxWhisker: tr("Box plot"),
  clusteredColumn: tr("Histogram"),
  regionMap: tr("Map chart"),
  pivot: tr("Pivot chart"),
  group: tr("Group of charts"),
  combination: tr("Combination chart"),
  second_categories: tr("Chart with two category axes"),
};
/** @type {Record<string, string>} */
const PROBLEMS = {
  pending: tr("Calculating…"),
  size: tr("This chart has too many values to be shown here."),
  empty: tr("This chart has no values."),
  source: tr("The values of this chart are deleted, in another file, or not calculated here."),
};

/**
 * Return whether a chart is still waiting for the calculation worker to resolve its cell references.
 * @param {ChartData} data
 */
export const isPending = (data) => data.problem === PROBLEMS.pending;

/** Thrown when a chart's data cannot be read. The message is a key of `PROBLEMS`. */
class Unreadable extends Error {}

class Reader {
  #cellsLeft = MAX_CHART_CELLS;
  isUncertain = false;

  /** @param {import("../grid/view.js").View} view @param {number} id of the chart's sheet @param {boolean} includesHidden */
  constructor(view, id, includesHidden) {
    this.view = view;
    this.id = id;
    this.includesHidden = includesHidden;
  }

  /** @param {string | undefined} formula */
  text(formula) {
    return this.points(formula, true).map(({ text }) => text).join(" ").trim();
  }

  /**
   * Return the data points that a formula refers to. Categories in several columns are joined into one label per point.
   * @param {string | undefined} formula @returns {Point[]}
   */
  points(formula, includesHidden = this.includesHidden, isAcross = this.isAcross(formula)) {
    const areas = this.view.results.areasOf(this.id, formula);
    if (!formula || !areas.length) {
      return formula ? this.#calculated(formula) : [];
    }
    return areas.flatMap(({ sheet, range }) => {
      const worksheet = this.view.worksheet(sheet);
      const [top, left, bottom, right] = this.view.clip(sheet, range);
      // Of whole columns, only the used rows count.
      const lastRow = bottom < range[2] ? Math.min(bottom, this.view.sheet(worksheet.getSheetId()).cells.length - 1) : bottom;
      this.#count((lastRow - top + 1) * (right - left + 1));
      const rows = linesBetween(top, lastRow).filter((row) => includesHidden || worksheet.getRowVisible(row));
      const columns = linesBetween(left, right).filter((column) => includesHidden || worksheet.getColVisible(column));
      const lines = isAcross
        ? columns.map((column) => rows.map((row) => this.#cell(sheet, row, column)))
        : rows.map((row) => columns.map((column) => this.#cell(sheet, row, column)));
      return lines.filter((levels) => levels.length).map((levels) => (
        levels.length === 1 ? levels[0] : { value: null, text: levels.map(({ text }) => text).join(" ").trim() }));
    });
  }

  /**
   * Return whether the range that a formula refers to is wider than it is tall, so that its points run along a row.
   * @param {string | undefined} formula
   */
  isAcross(formula) {
    const [top, left, bottom, right] = this.view.results.areasOf(this.id, formula)[0]?.range ?? [0, 0, 0, 0];
    return right - left > bottom - top;
  }

  /** @param {number} cells */
  #count(cells) {
    this.#cellsLeft -= Math.max(0, cells);
    if (this.#cellsLeft < 0) {
      throw new Unreadable("size");
    }
  }

  /** @param {number} sheet @param {number} row @param {number} column @returns {Point} */
  #cell(sheet, row, column) {
    const worksheet = this.view.worksheet(sheet);
    const { text, style, kind } = displayOf(worksheet, row, column);
    this.isUncertain ||= Boolean(this.view.results.noteAt(sheet, row, column));
    return { value: kind === "number" ? worksheet.getCellRaw(row, column).v : null, text, format: style.n?.pattern };
  }

  /** @param {string} formula that is no reference @returns {Point[]} */
  #calculated(formula) {
    const source = this.view.results.sourceOf(this.id, formula);
    if (!source?.values) {
      throw new Unreadable(source === undefined ? "pending" : "source");
    }
    this.#count(source.values.length);
    return source.values.map((value) => {
      if (typeof value === "number") {
        return { value, text: this.view.notation.numberText(Number(value.toPrecision(10))) };
      }
      return { value: null, text: String(value ?? "") };
    });
  }
}

/** @param {Reader} reader @param {import("./model.js").Series} series @param {number} index @returns {PlottedSeries} */
function readSeries(reader, series, index) {
  const values = reader.points(series.values);
  if (values.length === 1 && ["#REF!", "#NAME?"].includes(values[0].text)) {
    throw new Unreadable("source");
  }
  const isAcross = reader.isAcross(values.length > 1 ? series.values : series.categories);
  const categories = reader.points(series.categories, reader.includesHidden, isAcross);
  return { ...series, name: reader.text(series.name) || tr("Series {number}", { number: index + 1 }), values, categories };
}

/** @param {Chart | ChartData} chart */
export function kindNameOf({ unsupported, series = [] }) {
  const kinds = new Set(series.map(({ kind }) => kind));
  return KIND_NAMES[unsupported || (kinds.size > 1 ? "combination" : series[0]?.kind)] ?? tr("Chart");
}

/** @param {import("../grid/view.js").View} view @param {number} id of its sheet @param {Chart} chart @returns {ChartData} */
export function readChart(view, id, chart) {
  const reader = new Reader(view, id, Boolean(chart.includes_hidden));
  /** @type {ChartData} */
  const data = { ...chart, title: "", series: [], notes: [], problem: "" };
  try {
    data.title = reader.text(chart.title);
    for (const name of AXES) {
      data[name] = { ...chart[name], title: reader.text(chart[name]?.title) };
    }
    // A series in a hidden column is left out.
    data.series = (chart.series ?? []).map((each, index) => readSeries(reader, each, index)).filter(({ values }) => values.length);
  } catch (error) {
    if (error instanceof Unreadable) {
      return { ...data, problem: PROBLEMS[error.message] };
    }
    throw error;
  }
  if (chart.unsupported || !data.series.length) {
    return { ...data, problem: PROBLEMS[chart.unsupported || "empty"] ?? tr("This type of chart is kept in the file, but not shown here.") };
  }
  // #N/A is the usual way to leave out a point.
  if (data.series.some(({ values }) => values.some(({ value, text }) => value === null && text && text !== "#N/A"))) {
    data.notes.push(tr("Some cells contain text or an error instead of a number."));
  }
  if (reader.isUncertain) {
    data.notes.push(tr("Some values are random, or not calculated here."));
  }
  if (data.series.some(({ kind, categories }) => kind === "scatter" && categories.some(({ value, text }) => value === null && text && text !== "#N/A"))) {
    data.notes.push(tr("Some x values are text, so the points are numbered instead."));
  }
  if (chart.is_incomplete || data.series.some(({ trend }) => trend === "other")) {
    data.notes.push(tr("Error bars, shapes and some trend lines are not shown."));
  }
  return data;
}
