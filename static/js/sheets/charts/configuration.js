// Builds the Chart.js configuration for a spreadsheet chart and its values.

import { tr } from "../../core/i18n.js";
import { automaticColor, isRound } from "./model.js";
import { equationOf, fitTrend } from "./trend.js";

/** @typedef {import("./data.js").ChartData} ChartData */
/** @typedef {import("./data.js").PlottedSeries} PlottedSeries */
/** @typedef {import("./model.js").ChartAxis} ChartAxis */
/** @typedef {(pattern: string, value: number) => string} Format */

// The ratio of the longest to the shortest month. Date steps within this ratio count as evenly spaced.
const EVEN_STEPS = 31 / 28;
const MAX_LABEL_LENGTH = 40;
const TREND_STEPS = 60;
const BARS = ["column", "bar"];

/** @param {string} color */
const cssColor = (color) => (color === "none" ? "transparent" : color);

/** @param {string} text */
const shortened = (text) => (text.length > MAX_LABEL_LENGTH ? `${text.slice(0, MAX_LABEL_LENGTH - 1)}…` : text);

/** @param {(number | null)[]} values */
const sizeOf = (values) => values.reduce((/** @type {number} */ sum, value) => sum + Math.abs(value ?? 0), 0);

/**
 * Return a series' values as numbers, with null for gaps. As in Excel, text counts as 0, and empty cells follow the chart's `blanks`
 * setting.
 * @param {ChartData} chart @param {PlottedSeries} series
 */
function numbersOf({ blanks }, { values }) {
  return values.map(({ value, text }) => {
    const isZero = text ? !text.startsWith("#") : blanks === "zero";
    return value ?? (isZero ? 0 : null);
  });
}

/**
 * Return the plotted values of each series, after stacking and percent scaling. Bars are stacked by Chart.js, which keeps negative values
 * separate.
 * @param {ChartData} chart
 */
function heightsOf(chart) {
  const numbers = chart.series.map((each) => numbersOf(chart, each));
  return chart.series.map(({ kind, stacking, is_secondary: isSecondary }, index) => {
    if (!stacking) {
      return numbers[index];
    }
    const isInStack = (/** @type {unknown} */ _, /** @type {number} */ other) => chart.series[other].kind === kind && chart.series[other].is_secondary === isSecondary;
    const stack = numbers.filter(isInStack);
    const added = BARS.includes(kind) ? [numbers[index]] : numbers.slice(0, index + 1).filter(isInStack);
    return numbers[index].map((_, at) => {
      const height = added.reduce((sum, each) => sum + (each[at] ?? 0), 0);
      return stacking === "percent" ? height / (sizeOf(stack.map((each) => each[at])) || 1) : height;
    });
  });
}

/**
 * Return the chart's categories: those of the first series that has any, or else 1, 2, 3 and so on.
 * @param {ChartData} chart
 */
export function categoriesOf({ series }) {
  const own = series.find(({ categories }) => categories.length)?.categories;
  const length = Math.max(...series.map(({ values }) => values.length));
  return Array.from({ length }, (_, at) => (own ? own[at] ?? { value: null, text: "" } : { value: at + 1, text: String(at + 1) }));
}

/**
 * Return whether the chart needs a time axis, because its categories are dates that are unevenly spaced or out of order.
 * @param {ChartData} chart
 */
function needsTimeAxis(chart) {
  const categories = categoriesOf(chart);
  if (!chart.category_axis?.has_dates || categories.some(({ value, text }) => value === null && text)) {
    return false;
  }
  const days = categories.flatMap(({ value }) => value ?? []);
  const steps = days.slice(1).map((day, at) => day - days[at]);
  return steps.length > 0 && (Math.min(...steps) < 0 || Math.max(...steps) > Math.min(...steps) * EVEN_STEPS + 0.001);
}

/**
 * Return the x values of a scatter series. As in Excel, they are 1, 2, 3 and so on if any of them is text.
 * @param {PlottedSeries} series
 */
function xValuesOf({ categories, values }) {
  const isNumeric = categories.length && categories.every(({ value, text }) => value !== null || !text || text === "#N/A");
  return values.map((_, at) => (isNumeric ? categories[at]?.value ?? null : at + 1));
}

/** @param {ChartData} chart @param {PlottedSeries} series @param {Format} format */
function labelsOf(chart, { labels = [], values, kind }, format) {
  const categories = labels.length ? categoriesOf(chart) : [];
  const total = sizeOf(values.map(({ value }) => value));
  return values.map(({ value, text }, at) => {
    if (value === null || !labels.length) {
      return "";
    }
    /** @type {Record<string, string>} */
    const texts = { category: shortened(categories[at].text), value: text, percent: isRound(kind) && total ? format("0%", Math.abs(value) / total) : "" };
    return labels.map((each) => texts[each]).filter(Boolean).join("; ");
  });
}

/** @param {ChartData} chart @param {Format} format */
function roundConfiguration(chart, format) {
  const { kind } = chart.series[0];
  // A pie shows only its first series, and a doughnut has that one inside.
  const rings = kind === "pie" ? chart.series.slice(0, 1) : chart.series.toReversed();
  const datasets = rings.map((series) => {
    const own = new Map(series.point_colors);
    return {
      data: series.values.map(({ value }) => Math.abs(value ?? 0)),
      backgroundColor: series.values.map((_, at) => cssColor(own.get(at) ?? automaticColor(chart.palette, at))),
      borderWidth: 1,
      texts: labelsOf(chart, series, format),
    };
  });
  return { type: kind, data: { labels: categoriesOf(chart).map(({ text }) => shortened(text)), datasets }, options: {} };
}

/** @param {ChartAxis} axis */
const scaleOf = (axis) => ({ display: !axis.is_hidden, reverse: Boolean(axis.is_reversed), title: { display: Boolean(axis.title), text: axis.title } });

/** @param {ChartAxis} axis @param {import("./data.js").Point[]} points whose format is used if the axis has none @param {Format} format */
function numberScaleOf(axis, points, format) {
  const pattern = axis.format || points.find(({ value }) => value !== null)?.format || "General";
  return {
    ...scaleOf(axis),
    type: axis.is_logarithmic ? "logarithmic" : "linear",
    min: axis.minimum,
    max: axis.maximum,
    ticks: { callback: (/** @type {number} */ value) => format(pattern, Number(value.toPrecision(12))), maxTicksLimit: 9 },
  };
}

/** @param {ChartAxis} axis @param {PlottedSeries[]} series @param {(number | null)[]} heights @param {Format} format */
function valueScaleOf(axis, series, heights, format) {
  const isPercent = series.some(({ stacking }) => stacking === "percent");
  const numbers = heights.flatMap((each) => each ?? []);
  const [least, most] = [Math.min(...numbers), Math.max(...numbers)];
  // Excel leaves out 0 if the values differ by less than a sixth. Bars and areas always need it.
  const isNarrow = most - least < Math.max(most, -least) / 6 && series.every(({ kind }) => kind === "line" || kind === "scatter");
  const shown = isPercent ? { ...axis, format: "0%", maximum: Math.min(1, axis.maximum ?? 1) } : axis;
  return { ...numberScaleOf(shown, series[0].values, format), beginAtZero: !isNarrow && !axis.is_logarithmic, stacked: series.some(isStackedBar) };
}

/** Remove the last tick if it is closer than the others, because its date would overlap. @param {{ticks: {value: number}[]}} scale */
function dropCrowdedTick({ ticks }) {
  const [third, second, last] = ticks.slice(-3).map(({ value }) => value);
  if (last - second < 0.99 * (second - third)) {
    ticks.pop();
  }
}

/** @param {PlottedSeries} series */
const isStackedBar = ({ kind, stacking }) => BARS.includes(kind) && Boolean(stacking);

/** @param {ChartData} chart @param {PlottedSeries} series @param {number} index */
function lookOf(chart, series, index) {
  const { kind, stacking } = series;
  const color = cssColor(series.color || automaticColor(chart.palette, index));
  if (BARS.includes(kind)) {
    const own = new Map(series.point_colors);
    const backgroundColor = own.size ? series.values.map((_, at) => cssColor(own.get(at) ?? color)) : color;
    return { type: "bar", backgroundColor, order: 1, stack: stacking ? `bars ${series.is_secondary}` : `own ${index}` };
  }
  const line = { type: "line", backgroundColor: color, borderColor: color, stack: `own ${index}` };
  if (kind === "area") {
    const below = chart.series.slice(0, index).findLastIndex((each) => stacking && each.kind === kind && each.is_secondary === series.is_secondary);
    // Later areas cover earlier ones, and all are behind bars and lines.
    return { ...line, fill: below < 0 ? "origin" : below, pointRadius: 0, borderWidth: 1, order: 2 + chart.series.length - index };
  }
  // An outline takes longer to draw than the marker itself.
  const markers = { pointRadius: series.has_markers ? 4 : 0, pointBorderWidth: 0 };
  const spanGaps = chart.blanks === "span" || series.values.every(({ value, text }) => value !== null || text);
  return { ...line, ...markers, showLine: Boolean(series.has_line), borderWidth: 2, tension: series.is_smooth ? 0.3 : 0, spanGaps };
}

/**
 * Return the trend line of each series that wants one. Its `fit` is null if the values have none, and `xs` are those of all points.
 * @param {ChartData} chart
 */
function trendsOf(chart) {
  return chart.series.flatMap((series, index) => {
    if (!series.trend || series.trend === "other" || series.stacking || isRound(series.kind)) {
      return [];
    }
    const isNumeric = series.kind === "scatter" || chart.category_axis?.has_dates;
    const xs = xValuesOf({ ...series, categories: isNumeric ? series.categories : [] });
    const points = numbersOf(chart, series).flatMap((y, at) => (y === null || xs[at] === null ? [] : [[xs[at], y]]));
    return [{ series, index, xs, fit: fitTrend(series.trend, points) }];
  });
}

/** Return the equations of a chart's trend lines, and why one is missing. @param {ChartData} chart @param {(value: number) => string} write */
export function trendTexts(chart, write) {
  return trendsOf(chart).flatMap(({ series: { name, shows_equation: showsEquation }, fit }) => {
    if (!fit) {
      return tr("This type of trend line does not fit the values of “{name}”.", { name });
    }
    return showsEquation ? (chart.series.length > 1 ? `${shortened(name)}: ` : "") + equationOf(fit, write) : [];
  });
}

/** @param {ChartData} chart @param {boolean} isNumeric whether the first axis has numbers or dates @param {string} along @param {string} up */
function trendDatasets(chart, isNumeric, along, up) {
  return trendsOf(chart).flatMap(({ series, index, xs, fit }) => {
    if (!fit) {
      return [];
    }
    const known = xs.flatMap((x) => x ?? []);
    const [first, last] = [Math.min(...known), Math.max(...known)];
    const steps = Array.from({ length: TREND_STEPS + 1 }, (_, step) => first + ((last - first) * step) / TREND_STEPS);
    const color = series.color?.startsWith("#") ? series.color : automaticColor(chart.palette, index);
    return {
      type: "line",
      label: shortened(tr("Trend of {name}", { name: series.name })),
      data: isNumeric ? steps.map((x) => ({ [along]: x, [up]: fit.at(x) })) : xs.map((x) => (x === null ? null : fit.at(x))),
      texts: [],
      [`${along}AxisID`]: "categories",
      [`${up}AxisID`]: series.is_secondary ? "second" : "first",
      stack: `trend ${index}`, borderColor: color, backgroundColor: "transparent", borderDash: [6, 4], borderWidth: 2, pointRadius: 0, spanGaps: true,
    };
  });
}

/** @param {ChartData} chart @param {Format} format */
function cartesianConfiguration(chart, format) {
  const { series, category_axis: categoryAxis = {} } = chart;
  const isScatter = series[0].kind === "scatter";
  const isTurned = series[0].kind === "bar";
  const isTimed = !isScatter && needsTimeAxis(chart);
  const [along, up] = isTurned ? "yx" : "xy";
  const categories = categoriesOf(chart);
  const heights = heightsOf(chart);

  const datasets = series.map((each, index) => {
    const texts = labelsOf(chart, each, format);
    const dataset = { ...lookOf(chart, each, index), label: shortened(each.name), [`${along}AxisID`]: "categories", [`${up}AxisID`]: each.is_secondary ? "second" : "first" };
    if (!isScatter && !isTimed) {
      return { ...dataset, data: heights[index], texts };
    }
    const places = isScatter ? xValuesOf(each) : categories.map(({ value }) => value);
    const shown = [...each.values.keys()].filter((at) => places[at] !== null);
    if (isTimed) {
      shown.sort((one, other) => Number(places[one]) - Number(places[other]));
    }
    return { ...dataset, data: shown.map((at) => ({ [along]: places[at], [up]: heights[index][at] })), texts: shown.map((at) => texts[at]) };
  });

  const hasBars = series.some(({ kind }) => BARS.includes(kind));
  /** @type {Record<string, any>} */
  const scales = {
    categories: {
      ...(isScatter || isTimed ? numberScaleOf(categoryAxis, categories, format) : { ...scaleOf(categoryAxis), type: "category" }),
      ...(isTimed && { bounds: "data", afterBuildTicks: dropCrowdedTick }),
      axis: along,
      position: isTurned ? "left" : "bottom",
      // The first bar is at the bottom, where a numeric axis begins too.
      reverse: Boolean(categoryAxis.is_reversed) !== (isTurned && !isTimed),
      offset: hasBars,
      stacked: series.some(isStackedBar),
      grid: { display: isScatter },
    },
  };
  for (const [id, axis = {}, position] of /** @type {const} */ ([["first", chart.value_axis, isTurned ? "bottom" : "left"], ["second", chart.second_axis, isTurned ? "top" : "right"]])) {
    const isOwn = (/** @type {unknown} */ _, /** @type {number} */ index) => Boolean(series[index].is_secondary) === (id === "second");
    if (series.some(isOwn)) {
      scales[id] = { ...valueScaleOf(axis, series.filter(isOwn), heights.filter(isOwn).flat(), format), axis: up, position, grid: { display: id === "first" } };
    }
  }
  const labels = isScatter || isTimed ? [] : categories.map(({ text }) => shortened(text));
  return { type: hasBars ? "bar" : "line", data: { labels, datasets: [...datasets, ...trendDatasets(chart, isScatter || isTimed, along, up)] }, options: { indexAxis: along, scales } };
}

/**
 * Return the Chart.js configuration for a chart. Each dataset also gets `texts`, the data labels of its points.
 * @param {ChartData} chart @param {Format} format @returns {any}
 */
export function configurationOf(chart, format) {
  return isRound(chart.series[0].kind) ? roundConfiguration(chart, format) : cartesianConfiguration(chart, format);
}
