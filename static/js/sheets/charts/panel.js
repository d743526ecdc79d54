// The panel that edits a chart. Each change is an operation at once, so the chart itself is the preview, and undo takes it back.

import { tr } from "../../core/i18n.js";
import { cellName } from "../references.js";
import { sheetOf } from "../workbook.js";
import { MAX_CHART_CELLS } from "../worker/sources.js";
import { isRound, quoted } from "./model.js";
import { editBetween } from "./operations.js";
import { propose, textNumberIn, withProposal } from "./proposal.js";
import { cellsOfChart, parseCells, readCells, textOfCells } from "./selection.js";

/** @typedef {import("./charts.js").Shape} Shape */
/** @typedef {import("./model.js").Chart} Chart */
/** @typedef {import("./proposal.js").Proposal} Proposal */
/** @typedef {import("../workbook.js").Sheet} Sheet */

/** @param {import("./model.js").Series[]} series */
const dataOf = (series) => JSON.stringify(series.map(({ values, categories }) => [values, categories ?? ""]));

/** Return the text of a title. A fixed one need not wait for the calculation. @param {string} formula @param {string} calculated */
const textOf = (formula = "", calculated = "") => (/^("|$)/.test(formula) ? formula.slice(1, -1).replaceAll('""', '"') : calculated);

/**
 * Return the proposal for some cells, or the reason why there is none.
 * @param {import("../grid/view.js").View} view @param {import("./selection.js").Cells | null} cells @param {Parameters<typeof propose>[1]} wanted
 * @returns {Proposal | string}
 */
export function proposalFor(view, cells, wanted = {}) {
  const selection = cells && readCells(view, cells);
  if (!selection) {
    return cells ? tr("A chart can show up to {limit} cells.", { limit: MAX_CHART_CELLS }) : tr("Enter a range of cells, such as A1:C9.");
  }
  return propose(selection, wanted) ?? whyNoChart(view, selection);
}

/** @param {import("../grid/view.js").View} view @param {import("./proposal.js").Selection} selection */
function whyNoChart(view, selection) {
  const [row, column] = textNumberIn(selection) ?? [];
  if (row === undefined) {
    return tr("A chart needs cells with numbers.");
  }
  return tr("“{text}” in {cell} is text. A chart needs numbers such as {example}, without units. Use “Find and replace” to correct them.", {
    text: selection.cellAt(row, column).text, cell: cellName(row, column), example: view.notation.numberText(1.5),
  });
}

export class Panel {
  /** @type {Shape | undefined} */
  #shape;
  #page;
  #dialog;
  /** @type {Record<string, HTMLInputElement>} */
  #fields;
  /** The fields with input that is not in the chart yet. @type {Set<string>} */
  #typed = new Set();
  /** The cells of the chart. They can be more than it shows, such as names that a scatter chart leaves out. */
  #cells = "";

  /** @param {import("../cell-tools/tools.js").Page} page @param {(id: number) => void} onClose */
  constructor(page, onClose) {
    this.#page = page;
    const dialog = (this.#dialog = /** @type {HTMLDialogElement} */ (page.root.querySelector('[data-dialog="chart"]')));
    this.#fields = /** @type {any} */ (dialog.querySelector("form")?.elements);
    dialog.addEventListener("input", (/** @type {any} */ { target }) => this.#typed.add(target.name));
    dialog.addEventListener("change", (/** @type {any} */ { target }) => this.#change(target));
    dialog.addEventListener("submit", (event) => event.preventDefault());
    dialog.addEventListener("keydown", ({ key }) => key === "Escape" && dialog.close());
    dialog.querySelector("[data-close]")?.addEventListener("click", () => dialog.close());
    dialog.addEventListener("close", () => {
      const { id = -1 } = this.#shape ?? {};
      this.#shape = undefined;
      onClose(id);
    });
  }

  /** @param {Shape} shape @param {string} cells from which the chart was proposed, if they are known */
  open(shape, cells = "") {
    this.#typed.clear();
    this.#cells = cells;
    this.#showProblem("");
    this.#fill(shape);
    this.#dialog.show();
  }

  /** Show the edits of others and the effect of undo, or close the panel if its chart is gone. @param {Shape[]} shapes */
  follow(shapes) {
    const shape = shapes.find(({ id, sheet }) => id === this.#shape?.id && sheet === this.#shape.sheet);
    if (shape && this.#page.view.session.canEdit) {
      this.#fill(shape);
    } else {
      this.#dialog.close();
    }
  }

  /** @param {string} text */
  #showProblem(text) {
    Object.assign(/** @type {HTMLElement} */ (this.#dialog.querySelector(".problem")), { textContent: text, hidden: !text });
    this.#fields.cells.ariaInvalid = String(Boolean(text));
  }

  /** Return the proposal that gives a chart's series, if its cells and kind yield them. @param {Shape} shape @param {string} text */
  #matching({ chart, sheet }, text) {
    const { view } = this.#page;
    const { workbook } = view.session;
    const { series = [] } = chart;
    const cells = parseCells(text, workbook, /** @type {Sheet} */ (sheetOf(workbook, sheet)));
    const proposal = proposalFor(view, cells, { kind: series[0].kind, isAcross: cellsOfChart(workbook, chart)?.isAcross });
    return typeof proposal === "object" && dataOf(proposal.series) === dataOf(series) ? proposal : null;
  }

  /** @param {Shape} shape */
  #fill(shape) {
    const { chart, data } = shape;
    const { series = [] } = chart;
    const { workbook } = this.#page.view.session;
    const cells = cellsOfChart(workbook, chart);
    const derived = cells ? textOfCells(cells, /** @type {Sheet} */ (sheetOf(workbook, shape.sheet))) : "";
    this.#shape = shape;
    this.#cells = this.#cells !== derived && this.#matching(shape, this.#cells) ? this.#cells : derived;
    const isCombined = series.some(({ kind, is_secondary: isSecondary }) => isSecondary || kind !== series[0].kind);
    const values = {
      kind: isCombined ? "" : series[0].kind,
      cells: this.#cells,
      across: Boolean(cells?.isAcross),
      title: textOf(chart.title, data.title),
      category_title: textOf(chart.category_axis?.title, data.category_axis?.title),
      value_title: textOf(chart.value_axis?.title, data.value_axis?.title),
      legend: chart.legend ?? "",
      trend: series.find(({ trend }) => trend)?.trend ?? "",
      equation: series.some((each) => each.trend && each.shows_equation),
    };
    for (const [name, value] of Object.entries(values).filter(([each]) => !this.#typed.has(each))) {
      Object.assign(this.#fields[name], typeof value === "boolean" ? { checked: value } : { value });
    }
    this.#fields.kind.disabled = isCombined;
    this.#fields.across.disabled = !cells;
    const hasAxes = !isRound(series[0].kind);
    const hasTrends = hasAxes && !series.some(({ stacking }) => stacking);
    /** @type {Record<string, boolean>} */
    const shown = { axes: hasAxes, trend: hasTrends, equation: hasTrends && !["", "other"].includes(values.trend) };
    for (const label of /** @type {NodeListOf<HTMLElement>} */ (this.#dialog.querySelectorAll("[data-for]"))) {
      label.hidden = !shown[label.dataset.for ?? ""];
    }
  }

  /** @param {HTMLInputElement} field */
  #change(field) {
    const shape = this.#shape;
    const wanted = shape && this.#changed(shape, field);
    if (typeof wanted === "string") {
      this.#showProblem(wanted);
      this.#typed.delete("across");
    } else if (shape && wanted) {
      this.#typed.delete(field.name);
      this.#showProblem("");
      this.#page.recorder.edit(editBetween(shape.sheet, shape.chart, wanted));
    }
  }

  /** Return the chart with the value of a field, or what is wrong with that. @param {Shape} shape @param {HTMLInputElement} field @returns {Chart | string} */
  #changed(shape, { name, value, checked }) {
    const { chart } = shape;
    const text = quoted(value.trim());
    switch (name) {
      case "title":
        return { ...chart, title: text };
      case "category_title":
        return { ...chart, category_axis: { ...chart.category_axis, title: text } };
      case "value_title":
        return { ...chart, value_axis: { ...chart.value_axis, title: text } };
      case "legend":
        return { ...chart, legend: value };
      case "trend":
        return { ...chart, series: chart.series?.map((each) => ({ ...each, trend: value, shows_equation: Boolean(value) && each.shows_equation })) };
      case "equation":
        return { ...chart, series: chart.series?.map((each) => ({ ...each, shows_equation: checked && Boolean(each.trend) })) };
      default:
        return this.#withData(shape, name === "kind");
    }
  }

  /** @param {Shape} shape @param {boolean} changesKind @returns {Chart | string} */
  #withData(shape, changesKind) {
    const { chart, data } = shape;
    const { series = [] } = chart;
    const { view } = this.#page;
    const { workbook } = view.session;
    const kind = this.#fields.kind.value || series[0].kind;
    const earlier = this.#matching(shape, this.#cells);
    if (changesKind && !earlier) {
      // Somebody has chosen these series, so they stay.
      const hasDates = kind !== "scatter" && Boolean(chart.category_axis?.has_dates);
      const points = data.series[0]?.values.length ?? 0;
      return withProposal(chart, { kind, series, points, hasDates, isAcross: false, title: "", categoryTitle: "", valueTitle: "" }, null);
    }
    const text = changesKind ? this.#cells : this.#fields.cells.value;
    const cells = parseCells(text, workbook, /** @type {Sheet} */ (sheetOf(workbook, shape.sheet)));
    const proposal = proposalFor(view, cells, { kind, isAcross: this.#fields.across.checked });
    if (typeof proposal === "string") {
      return proposal;
    }
    this.#cells = text;
    return withProposal(chart, proposal, earlier);
  }
}
