// Paints a chart on a canvas with Chart.js. The background is white even in the dark theme, because the file's colours assume that.

import { tr } from "../../core/i18n.js";
import { categoriesOf, configurationOf, trendTexts } from "./configuration.js";
import { kindNameOf } from "./data.js";

/** @typedef {import("./data.js").ChartData} ChartData */

const MAX_PIXELS = 4_000_000;
const MAX_SPOKEN_POINTS = 24;
const MARGIN = 10;
const LINE_HEIGHT = 18;
const TITLE_FONT = { size: 15, weight: "bold", family: "sans-serif" };
const NOTE_FONT = { size: 11, weight: "normal", family: "sans-serif" };
const TEXT_FONT = { size: 13, weight: "normal", family: "sans-serif" };

/** @type {any} */
let Chart = null;

/** Load Chart.js. Until it has loaded, charts are painted as a placeholder message. */
export async function loadLibrary() {
  await import("../../../vendor/chart/chart.mjs");
  ({ Chart } = /** @type {any} */ (globalThis));
  Chart.defaults.color = "#404040";
  Chart.defaults.font.family = "sans-serif";
}

/** @param {CanvasRenderingContext2D} context @param {string} text @param {typeof TEXT_FONT} font @param {number} width */
function wrap(context, text, { weight, size, family }, width) {
  context.font = `${weight} ${size}px ${family}`;
  const lines = [""];
  for (const { segment } of new Intl.Segmenter(undefined, { granularity: "word" }).segment(text)) {
    const last = lines[lines.length - 1];
    if (last && /\p{L}|\d/u.test(segment) && context.measureText(last + segment).width > width - 2 * MARGIN) {
      lines.push("");
    }
    lines[lines.length - 1] += segment;
  }
  return lines;
}

/** A Chart.js plugin that draws data labels from each dataset's `texts`. A label that would overlap another is skipped. */
const POINT_TEXTS = {
  id: "texts",
  /** @param {any} chart */
  afterDatasetsDraw(chart) {
    const { ctx: context, data, chartArea } = chart;
    /** @type {{x: number, y: number, width: number}[]} */
    const written = [];
    context.save();
    Object.assign(context, { font: "11px sans-serif", textAlign: "center", textBaseline: "middle", fillStyle: "#202020", strokeStyle: "white", lineWidth: 3, lineJoin: "round" });
    for (const { index, type, data: points } of chart.getSortedVisibleDatasetMetas()) {
      data.datasets[index].texts.forEach((/** @type {string} */ text, /** @type {number} */ at) => {
        const { x, y: center } = text ? points[at].getCenterPoint() : { x: NaN, y: NaN };
        const y = type === "line" ? center - 11 : center;
        const { width } = context.measureText(text);
        const isInside = center >= chartArea.top && center <= chartArea.bottom;
        if (isInside && !written.some((other) => Math.abs(other.y - y) < 11 && Math.abs(other.x - x) < (other.width + width) / 2)) {
          written.push({ x, y, width });
          context.strokeText(text, x, y);
          context.fillText(text, x, y);
        }
      });
    }
    context.restore();
  },
};

/** @param {CanvasRenderingContext2D} context @param {ChartData} chart @param {number} width @param {number} height */
function paintNotice(context, chart, width, height) {
  const heading = [kindNameOf(chart), chart.title].filter(Boolean).join(": ");
  const problem = chart.problem || tr("This chart could not be drawn.");
  const lines = [TITLE_FONT, TEXT_FONT].flatMap((font, index) => wrap(context, index ? problem : heading, font, width).map((text) => ({ text, font: context.font })));
  context.fillStyle = "#f4f4f4";
  context.fillRect(0, 0, width, height);
  Object.assign(context, { fillStyle: "#404040", textAlign: "center" });
  lines.forEach(({ text, font }, index) => {
    context.font = font;
    context.fillText(text, width / 2, height / 2 + (index + 1 - lines.length / 2) * LINE_HEIGHT);
  });
}

/**
 * @param {CanvasRenderingContext2D} context @param {ChartData} chart @param {number} width @param {number} height
 * @param {import("./configuration.js").Format} format
 */
function paintPlot(context, chart, width, height, format) {
  const configuration = configurationOf(chart, format);
  const remarks = [...trendTexts(chart, (value) => format("General", value)), chart.notes.join(" ")].filter(Boolean);
  const plugins = {
    title: { display: Boolean(chart.title), text: wrap(context, chart.title, TITLE_FONT, width).slice(0, 3), font: TITLE_FONT, padding: { bottom: MARGIN } },
    subtitle: { display: remarks.length > 0, text: remarks.flatMap((each) => wrap(context, each, NOTE_FONT, width)), font: NOTE_FONT, color: chart.notes.length ? "#8a5a00" : "#404040", position: "bottom" },
    legend: { display: Boolean(chart.legend), position: chart.legend || "right", labels: { boxWidth: 12, sort: (/** @type {any} */ one, /** @type {any} */ other) => one.datasetIndex - other.datasetIndex || 0 } },
  };
  const options = { ...configuration.options, plugins, responsive: false, animation: false, events: [], devicePixelRatio: context.getTransform().a, layout: { padding: MARGIN } };
  const canvas = Object.assign(document.createElement("canvas"), { width, height });
  const plot = new Chart(canvas, { ...configuration, options, plugins: [POINT_TEXTS] });
  context.fillStyle = "white";
  context.fillRect(0, 0, width, height);
  context.drawImage(canvas, 0, 0, width, height);
  plot.destroy();
}

/**
 * @param {ChartData} chart @param {{width: number, height: number}} size @param {number} sharpness pixels of the canvas for each of the page
 * @param {import("./configuration.js").Format} format
 */
export function paintChart(chart, { width, height }, sharpness, format) {
  const ratio = Math.min(sharpness, Math.sqrt(MAX_PIXELS / (width * height)));
  const canvas = Object.assign(document.createElement("canvas"), { width: Math.ceil(width * ratio), height: Math.ceil(height * ratio) });
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
  context.scale(ratio, ratio);
  try {
    (chart.problem || !Chart ? paintNotice : paintPlot)(context, chart, width, height, format);
  } catch (error) {
    // An uncaught error would stop the whole grid from being drawn.
    reportError(error);
    paintNotice(context, chart, width, height);
  }
  context.strokeStyle = "#b0b0b0";
  context.strokeRect(0.5, 0.5, width - 1, height - 1);
  return canvas;
}

/**
 * Return a description of a chart and its values for screen readers.
 * @param {ChartData} chart
 */
export function describeChart(chart) {
  const shared = chart.problem ? [] : categoriesOf(chart);
  const series = (chart.problem ? [] : chart.series).map(({ name, kind, values, categories }) => {
    const points = values.slice(0, MAX_SPOKEN_POINTS).map(({ text }, at) => `${((kind === "scatter" && categories[at]) || shared[at]).text} ${text}`);
    return `${name}: ${points.join("; ")}${values.length > MAX_SPOKEN_POINTS ? "; …" : "."}`;
  });
  const heading = [kindNameOf(chart), chart.title].filter(Boolean).join(": ");
  return [`${heading}.`, chart.description, chart.problem, ...series, ...(chart.problem ? [] : trendTexts(chart, String)), ...chart.notes].filter(Boolean).join(" ");
}
