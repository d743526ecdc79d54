// The operations on charts: their effect, how to derive them for undo, and how they follow other users' edits.
// They mirror services/sheets/xlsx/drawings.py.

import { mapFormulasOf, shiftChart } from "./model.js";

/** @typedef {import("./model.js").Chart} Chart */
/** @typedef {import("../workbook.js").Sheet} Sheet */
/**
 * @typedef {{op: "add_chart", sheet: number, id: number, chart: Chart} | {op: "remove_chart", sheet: number, id: number}
 *   | ({op: "edit_chart", sheet: number, id: number} & Partial<Chart>)} ChartOperation
 */

export const MAX_CHARTS = 100;
export const CHART_OPERATIONS = ["add_chart", "edit_chart", "remove_chart"];
/** The fields that an edit can set, each with its empty value. */
const FIELDS = { anchor: {}, title: "", legend: "", series: [], category_axis: {}, value_axis: {} };

/** @param {{op: string}} operation @returns {operation is ChartOperation} */
export const isChartOperation = (operation) => CHART_OPERATIONS.includes(operation.op);

/** @param {Sheet | undefined} sheet @param {number} id */
export const chartOf = (sheet, id) => sheet?.charts?.find((each) => (each.id ?? 0) === id);

/** Return a text that is equal for equal values. The server omits empty fields. @param {any} value @returns {string} */
export function fingerprint(value) {
  if (Array.isArray(value)) {
    return value.map((each) => `[${fingerprint(each)}]`).join("");
  }
  if (value && typeof value === "object") {
    return Object.keys(value).sort().map((name) => fingerprint(value[name]) && `${name}(${fingerprint(value[name])})`).join("");
  }
  return value || value === 0 ? JSON.stringify(value) : "";
}

/** @param {Sheet} sheet @param {ChartOperation} operation @returns {Chart[]} */
export function chartsAfter(sheet, operation) {
  const { charts = [] } = sheet;
  const old = chartOf(sheet, operation.id);
  if (operation.op === "add_chart") {
    const series = operation.chart.series?.map((each) => (each.trend === "other" ? { ...each, trend: "", shows_equation: false } : each));
    const added = { ...operation.chart, id: operation.id, series, has_extras: false, is_incomplete: false };
    return old || charts.length >= MAX_CHARTS ? charts : [...charts, added];
  }
  if (operation.op === "remove_chart") {
    return charts.filter((each) => each !== old);
  }
  const changes = Object.entries(operation).filter(([name, value]) => name in FIELDS && value !== undefined && (name === "anchor" || !old?.unsupported));
  return charts.map((each) => (each === old ? { ...each, ...Object.fromEntries(changes) } : each));
}

/** Return the operation that sets the fields in which a chart differs, if there are any. @param {number} sheet @param {Chart} old @param {Chart} wanted @returns {ChartOperation[]} */
export function editBetween(sheet, old, wanted) {
  const names = /** @type {(keyof typeof FIELDS)[]} */ (wanted.unsupported ? ["anchor"] : Object.keys(FIELDS));
  const changes = names.filter((name) => fingerprint(old[name]) !== fingerprint(wanted[name])).map((name) => [name, wanted[name] ?? FIELDS[name]]);
  return changes.length ? [{ op: "edit_chart", sheet, id: wanted.id ?? 0, ...Object.fromEntries(changes) }] : [];
}

/** Return the operations that give a sheet the charts of another. An unsupported chart cannot be added. @param {Sheet} from @param {Sheet} to @returns {Generator<ChartOperation>} */
export function* chartDifferences(from, to) {
  for (const { id = 0 } of from.charts ?? []) {
    if (!chartOf(to, id)) {
      yield { op: "remove_chart", sheet: to.id, id };
    }
  }
  for (const chart of from.charts === to.charts ? [] : to.charts ?? []) {
    const old = chartOf(from, chart.id ?? 0);
    if (old) {
      yield* editBetween(to.id, old, chart);
    } else if (!chart.unsupported) {
      yield { op: "add_chart", sheet: to.id, id: chart.id ?? 0, chart };
    }
  }
}

/** @param {ChartOperation} operation @param {(formula: string) => string} change @returns {ChartOperation} */
export const withChartFormulas = (operation, change) => (
  operation.op === "add_chart" ? { ...operation, chart: mapFormulasOf(operation.chart, change) } : mapFormulasOf(operation, change));

/** @param {ChartOperation} operation @param {import("../workbook.js").Shift} shift @returns {ChartOperation} */
export function withShiftedAnchor(operation, shift) {
  if (operation.op === "add_chart") {
    return { ...operation, chart: shiftChart(operation.chart, shift) };
  }
  return operation.op === "edit_chart" && operation.anchor ? { ...operation, anchor: shiftChart({ anchor: operation.anchor }, shift).anchor } : operation;
}
