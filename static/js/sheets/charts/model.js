// The chart types of a sheet (see services/sheets/chart_model.py), and functions that adjust a chart's position and formulas after an
// edit.

import { shiftEdge } from "../references.js";

/**
 * @typedef {{start: number[], end?: number[], size?: number[], moves?: string}} Anchor
 * @typedef {{kind: string, values: string, categories?: string, name?: string, color?: string, point_colors?: [number, string][], stacking?: string,
 *   is_secondary?: boolean, has_line?: boolean, has_markers?: boolean, is_smooth?: boolean, labels?: string[], trend?: string,
 *   shows_equation?: boolean}} Series
 * @typedef {{title?: string, minimum?: number, maximum?: number, format?: string, is_logarithmic?: boolean, is_reversed?: boolean,
 *   is_hidden?: boolean, has_dates?: boolean}} ChartAxis
 * @typedef {{anchor: Anchor, id?: number, has_extras?: boolean, title?: string, description?: string, unsupported?: string, is_incomplete?: boolean, series?: Series[], palette?: string[],
 *   category_axis?: ChartAxis, value_axis?: ChartAxis, second_axis?: ChartAxis, legend?: string, blanks?: string, includes_hidden?: boolean}} Chart
 */

export const AXES = /** @type {const} */ (["category_axis", "value_axis", "second_axis"]);
const OFFICE_COLORS = ["#4472c4", "#ed7d31", "#a5a5a5", "#ffc000", "#5b9bd5", "#70ad47"];
// Variants of the theme colours for further series, as [grey level to mix in, its share].
const MIXTURES = [[0, 0], [0, 0.4], [255, 0.4], [0, 0.2], [255, 0.2]];

/** @param {string} kind */
export const isRound = (kind) => kind === "pie" || kind === "doughnut";

/** Return the formula for a fixed text. @param {string} text */
export const quoted = (text) => text && `"${text.replaceAll('"', '""')}"`;

/** Return the colour of a series or slice that has none of its own. @param {string[] | undefined} palette @param {number} index */
export function automaticColor(palette, index) {
  const colors = palette?.length ? palette : OFFICE_COLORS;
  const color = colors[index % colors.length];
  const [other, share] = MIXTURES[Math.floor(index / colors.length) % MIXTURES.length];
  const channels = [1, 3, 5].map((at) => Math.round(parseInt(color.slice(at, at + 2), 16) * (1 - share) + other * share));
  return `#${channels.map((each) => each.toString(16).padStart(2, "0")).join("")}`;
}

/**
 * Return a chart with its anchor moved for inserted or deleted rows or columns. It mirrors `_shift_anchor` in xlsx/attachments.py.
 * @param {Chart} chart @param {import("../workbook.js").Shift} shift @returns {Chart}
 */
export function shiftChart(chart, shift) {
  const { start, end, moves } = chart.anchor;
  if (moves === "nothing") {
    return chart;
  }
  const along = Number(shift.axis === "columns");
  const first = shiftEdge(start[along], shift);
  const anchor = { ...chart.anchor, start: start.with(along, first) };
  if (end) {
    const last = shiftEdge(end[along], shift);
    const keepsSize = moves === "start" || last === first;
    anchor.end = end.with(along, keepsSize ? end[along] + first - start[along] : last);
  }
  return { ...chart, anchor };
}

/**
 * Return a sheet with `change` applied to every formula in its charts. A sheet without charts is returned as it is.
 * @param {import("../workbook.js").Sheet} sheet @param {(formula: string) => string} change
 */
export function mapChartFormulas(sheet, change) {
  return sheet.charts ? { ...sheet, charts: sheet.charts.map((chart) => mapFormulasOf(chart, change)) } : sheet;
}

/** @template {Partial<Chart>} Fields @param {Fields} chart @param {(formula: string) => string} change @returns {Fields} */
export function mapFormulasOf(chart, change) {
  const changed = (/** @type {string | undefined} */ formula) => formula && change(formula);
  const series = chart.series?.map((each) => ({ ...each, values: change(each.values), categories: changed(each.categories), name: changed(each.name) }));
  const axes = AXES.map((name) => [name, chart[name] && { ...chart[name], title: changed(chart[name].title) }]);
  return { ...chart, ...Object.fromEntries(axes), title: changed(chart.title), series };
}

/**
 * Return the last [row, column] that a chart covers, assuming default row and column sizes.
 * @param {Chart} chart
 */
export function reachOf({ anchor: { start, end, size = [0, 0] } }) {
  const [row, column] = end ?? [start[0] + (start[2] + size[0]) / 20, start[1] + (start[3] + size[1]) / 64];
  return [Math.ceil(row), Math.ceil(column)];
}
