// Chooses the series, labels, titles and kind of a chart for some cells. It reads nothing but its arguments.
//
// A *line* is a column of the cells, or a row if the series run across. Lines are series or labels, and their *places* are the points.

import { columnName, quoteSheet } from "../references.js";
import { TOTAL_LABEL } from "../sorting/lists.js";
import { automaticColor, isRound, quoted } from "./model.js";

/** @typedef {import("../workbook.js").Range} Range */
/** @typedef {import("./model.js").Chart} Chart */
/** @typedef {import("./model.js").Series} Series */
/** @typedef {{value: number | null, text: string, isDate?: boolean}} Cell `value` is null unless the cell has a number. */
/** @typedef {{sheetName: string, ranges: Range[], cellAt: (row: number, column: number) => Cell}} Selection */
/** @typedef {{index: number, cells: Cell[]}} Line */
/**
 * @typedef {{kind: string, isAcross: boolean, points: number, series: Series[], title: string, categoryTitle: string, valueTitle: string,
 *   hasDates: boolean}} Proposal
 */

const MAX_SERIES = 255;
const MAX_COLUMNS_DRAWN = 24;
const MAX_SLICES = 8;
const MAX_MARKED_POINTS = 40;
const MAX_COLORED_SLICES = 30;
const MAX_NAMES_IN_TITLE = 3;
const [FIRST_YEAR, LAST_YEAR] = [1900, 2100];
const STATISTIC = /^\s*(mean|average|avg|median|min(imum)?|max(imum)?|n|sd|sem?|std\.? ?(dev)?|mittel(wert)?|durchschnitt|moyenne|media|promedio|平均值?)[\s.:]*$/i;
// Such as "1,5" in a region with decimal points, or "20 mV".
const TEXT_NUMBER = /^\s*[-−+]?\d[\d.,]*\s?[\p{L}°%/²³]{0,6}\s*$/u;

/** @param {number} first @param {number} last */
const span = (first, last) => Array.from({ length: Math.max(0, last - first + 1) }, (_, index) => first + index);
/** @param {Cell} cell */
const isText = ({ value, text }) => value === null && text.trim() !== "";
/** @param {Cell} cell */
const isFilled = (cell) => cell.value !== null || isText(cell);
/** @param {Cell} cell */
const isAmount = ({ value, isDate }) => value !== null && !isDate;
/** @param {Cell} cell */
const isTextNumber = ({ value, text }) => value === null && TEXT_NUMBER.test(text);
/** @param {Cell[]} cells */
const numbersIn = (cells) => cells.flatMap(({ value }) => value ?? []);
/** @param {Cell[]} cells */
const stepsIn = (cells) => numbersIn(cells).flatMap((each, at, all) => (at ? each - all[at - 1] : []));
/** @param {Cell[]} cells @param {(cell: Cell) => unknown} test */
const areMostly = (cells, test) => cells.some(test) && 2 * cells.filter(test).length >= cells.filter(isFilled).length;
/** @param {Cell[]} cells */
const areOrdered = (cells) => stepsIn(cells).every((step) => step > 0) || stepsIn(cells).every((step) => step < 0);

/** Return whether numbers look like years, which differ from amounts by their regular steps. @param {Cell[]} cells */
function areYears(cells) {
  const steps = new Set(stepsIn(cells).map(Math.abs));
  const isRegular = steps.size === 1 && [1, 2, 5, 10].some((each) => steps.has(each));
  return isRegular && cells.every(({ value, text }) => value === null || (/^\d{4}$/.test(text) && value >= FIRST_YEAR && value <= LAST_YEAR));
}

/**
 * Return the block of filled cells around a cell, as Ctrl+A selects it in Excel.
 * @param {number} row @param {number} column @param {(row: number, column: number) => boolean} hasContent @returns {Range}
 */
export function blockAround(row, column, hasContent) {
  let [top, left, bottom, right] = [row, column, row, column];
  const hasRow = (/** @type {number} */ at) => at >= 0 && span(Math.max(left - 1, 0), right + 1).some((each) => hasContent(at, each));
  const hasColumn = (/** @type {number} */ at) => at >= 0 && span(Math.max(top - 1, 0), bottom + 1).some((each) => hasContent(each, at));
  for (let before = ""; before !== String([top, left, bottom, right]);) {
    before = String([top, left, bottom, right]);
    while (hasRow(top - 1)) {
      top -= 1;
    }
    while (hasRow(bottom + 1)) {
      bottom += 1;
    }
    left -= Number(hasColumn(left - 1));
    right += Number(hasColumn(right + 1));
  }
  return [top, left, bottom, right];
}

/** Return the rows and columns that have content, their cells, and the place of a title above them. @param {Selection} selection */
function tableOf({ ranges, cellAt: read }) {
  const selected = (/** @type {number} */ side) => [...new Set(ranges.flatMap((range) => span(range[side], range[side + 2])))].sort((one, other) => one - other);
  const [allRows, allColumns] = [selected(0), selected(1)];
  const cells = new Map(allRows.map((row) => [row, new Map(allColumns.map((column) => [column, read(row, column)]))]));
  const cellAt = (/** @type {number} */ row, /** @type {number} */ column) => /** @type {Cell} */ (cells.get(row)?.get(column));
  const rows = allRows.filter((row) => allColumns.some((column) => isFilled(cellAt(row, column))));
  const filledIn = (/** @type {number} */ row) => allColumns.filter((column) => isFilled(cellAt(row, column)));
  const first = rows.length > 2 ? filledIn(rows[0]) : [];
  const hasTitle = first.length === 1 && isText(cellAt(rows[0], first[0])) && filledIn(rows[1]).length > 1
    && filledIn(rows[1]).every((column) => isText(cellAt(rows[1], column)));
  const kept = rows.slice(Number(hasTitle));
  const columns = allColumns.filter((column) => kept.some((row) => isFilled(cellAt(row, column))));
  const grid = kept.map((row) => columns.map((column) => cellAt(row, column)));
  return { rows: kept, columns, grid, titleCell: hasTitle ? [rows[0], first[0]] : null };
}

/** Return the row and column of a number that is stored as text. The first column comes last, because it can have labels. @param {Selection} selection */
export function textNumberIn(selection) {
  const { rows, columns, grid } = tableOf(selection);
  const at = columns.findLastIndex((_, each) => grid.some((cells) => isTextNumber(cells[each])));
  return at < 0 ? undefined : [rows[grid.findIndex((cells) => isTextNumber(cells[at]))], columns[at]];
}

/** Return where the points end: before a total, and before statistics that follow x values or dates. @param {Line[]} lines @param {number} start */
function endOfPoints(lines, start) {
  const [{ cells: first }] = lines;
  const isAxis = first.slice(start).some(({ value }) => value !== null);
  const isSummary = (/** @type {number} */ at) => lines.some(({ cells }) => TOTAL_LABEL.test(cells[at].text)) || (isAxis && STATISTIC.test(first[at].text));
  let end = first.length;
  while (end > start + 1 && isSummary(end - 1)) {
    end -= 1;
  }
  return end;
}

/** Return how many places at the start of the lines are headings. A second one can have the units. @param {Line[]} lines */
function countHeadings(lines) {
  const withAmounts = lines.filter(({ cells }) => cells.slice(1).some(isAmount));
  const isHeading = (/** @type {number} */ at) => withAmounts.some(({ cells }) => isText(cells[at])) && lines.every(({ cells }) => cells[at].value === null);
  const [corner, ...others] = lines.map(({ cells }) => cells[0]);
  const isTimeline = others.length > 0 && corner.value === null && (others.every((each) => each.isDate) || areYears(others));
  const hasEmptyCorner = !isFilled(corner) && others.length > 0 && others.every(isFilled) && lines[0].cells.some(isText);
  if (!withAmounts.length || !(isHeading(0) || isTimeline || hasEmptyCorner)) {
    return 0;
  }
  const [label, ...laterLabels] = lines[0].cells.slice(1);
  const isLabelLikeOthers = isText(label) && laterLabels.some(isText);
  return lines.length > 1 && laterLabels.length && isHeading(1) && !isLabelLikeOthers ? 2 : 1;
}

/** Return whether a table has its series in rows: it has more columns than rows of amounts, and no column of notes. @param {Cell[][]} rows */
function runsAcross(rows) {
  const body = rows.length > 1 && !rows[0].some(isAmount) ? rows.slice(1) : rows;
  const height = body.filter((cells) => cells.some(isAmount) && !(isText(cells[0]) && areYears(cells.slice(1)))).length;
  const width = rows[0].filter((_, at) => body.some((cells) => isAmount(cells[at]))).length;
  const hasNotes = rows[0].some((_, at) => at > 0 && body.some((cells) => isText(cells[at])) && !body.some((cells) => isAmount(cells[at])));
  const isListOfNumbers = height > 1 && body !== rows && body.every(([first]) => first.value !== null);
  return width > height && !hasNotes && !isListOfNumbers;
}

/** Return the line with the labels or x values, if there is one, and the lines of the series. @param {Line[]} lines without headings @param {string} kind */
function divide(lines, kind) {
  const amounts = lines.filter(({ cells }) => areMostly(cells, isAmount));
  const last = amounts.at(-1)?.index ?? 0;
  const named = lines.find((each) => !amounts.includes(each) && each.index < last) ?? lines.find((each) => !amounts.includes(each));
  // Such as the running numbers before a list of names.
  const isCounter = (/** @type {Line} */ { index, cells }) => named && index < named.index && index < last && stepsIn(cells).every((step) => step === 1);
  const values = amounts.filter((each) => !isCounter(each));
  const [first, ...others] = values;
  const isNameFirst = named && named.index < last;
  const hasDates = isNameFirst && areMostly(named.cells, (each) => each.isDate);
  const isFirstAnAxis = kind === "scatter" ? !hasDates : !isNameFirst && (!kind || areOrdered(first?.cells ?? []));
  return others.length && isFirstAnAxis ? { labels: first, values: others } : { labels: named, values };
}

/** @param {Line | undefined} labels @param {Line[]} values */
function kindFor(labels, values) {
  const { cells } = values[0];
  if (labels && (areMostly(labels.cells, (each) => each.isDate) || areYears(labels.cells))) {
    return "line";
  }
  if (labels && areMostly(labels.cells, isAmount)) {
    return "scatter";
  }
  const numbers = numbersIn(cells);
  const total = numbers.reduce((sum, each) => sum + each, 0);
  const isWhole = numbers.every((each) => each >= 0) && Math.abs(total - 1) < 0.011 && cells.some(({ text }) => text.includes("%"));
  if (labels && isWhole && values.length === 1 && cells.length <= MAX_SLICES) {
    return "pie";
  }
  return cells.length > MAX_COLUMNS_DRAWN ? "line" : "column";
}

/**
 * Return a chart's data for some cells, or null if they have no numbers to plot. `wanted` overrides the automatic choices.
 * @param {Selection} selection @param {{kind?: string, isAcross?: boolean}} wanted @returns {Proposal | null}
 */
export function propose(selection, wanted = {}) {
  const { rows, columns, grid, titleCell } = tableOf(selection);
  if (!rows.length) {
    return null;
  }
  const isAcross = wanted.isAcross ?? runsAcross(grid);
  const places = isAcross ? columns : rows;
  const lines = (isAcross ? rows : columns).map((index, at) => ({ index, cells: isAcross ? grid[at] : grid.map((cells) => cells[at]) }));
  const start = countHeadings(lines);
  const end = endOfPoints(lines, start);
  const headings = new Map(lines.map(({ index, cells }) => [index, cells.slice(0, start).map(({ text }) => text).join(" ").trim()]));
  const { labels, values: all } = divide(lines.map(({ index, cells }) => ({ index, cells: cells.slice(start, end) })), wanted.kind ?? "");
  const values = all.filter(({ index }) => all.length < 3 || !TOTAL_LABEL.test(headings.get(index) ?? "")).slice(0, MAX_SERIES);
  // Measurements that are text must not become the labels of a chart of their x values.
  const hasTextValues = labels && labels.index > lines[0].index && !areMostly(labels.cells, isAmount) && areMostly(labels.cells, isTextNumber);
  if (!values.length || hasTextValues) {
    return null;
  }

  const cell = (/** @type {number[]} */ [row, column]) => `$${columnName(column)}$${row + 1}`;
  const sheet = `${quoteSheet(selection.sheetName)}!`;
  /** @param {Line} line @param {number} first @param {number} last */
  const reference = ({ index }, first, last) => sheet + [...new Set([first, last])].map((at) => cell(isAcross ? [index, places[at]] : [places[at], index])).join(":");
  const heading = (/** @type {Line | undefined} */ line) => (line && headings.get(line.index) ? reference(line, 0, start - 1) : "");
  const kind = wanted.kind || kindFor(labels, values);
  const categories = labels ? reference(labels, start, end - 1) : "";
  const names = values.map(({ index }) => headings.get(index)).filter(Boolean);
  const ownTitle = values.length === 1 ? heading(values[0]) : quoted(names.length > MAX_NAMES_IN_TITLE ? "" : names.join(", "));
  const hasAxes = !isRound(kind);
  return {
    kind,
    isAcross,
    points: end - start,
    series: values.map((line) => ({ kind, name: heading(line), categories, values: reference(line, start, end - 1) })),
    title: titleCell ? sheet + cell(titleCell) : ownTitle,
    categoryTitle: hasAxes ? heading(labels) : "",
    valueTitle: hasAxes && values.length === 1 ? heading(values[0]) : "",
    hasDates: hasAxes && kind !== "scatter" && Boolean(labels?.cells.every((each) => each.isDate || !isFilled(each))),
  };
}

/**
 * Return a series with the look of a kind. Its colours are explicit, because the page does not know the workbook's theme.
 * @param {Series} series @param {string} kind @param {number} index @param {number} points @param {string[]} [palette] @returns {Series}
 */
function styled(series, kind, index, points, palette) {
  const { name, categories, values, trend, shows_equation: showsEquation } = series;
  if (isRound(kind)) {
    /** @type {[number, string][]} */
    const slices = span(0, Math.min(points, MAX_COLORED_SLICES) - 1).map((at) => [at, automaticColor(palette, at)]);
    return { kind, name, categories, values, point_colors: slices, labels: ["percent"] };
  }
  return {
    kind, name, categories, values, trend,
    shows_equation: showsEquation,
    labels: isRound(series.kind) ? [] : series.labels,
    color: series.color?.startsWith("#") ? series.color : automaticColor(palette, index),
    has_line: kind === "line",
    has_markers: kind === "scatter" || (kind === "line" && points <= MAX_MARKED_POINTS),
  };
}

/**
 * Return a chart with the data of a proposal. Titles and the legend follow only if they were those of the `earlier` proposal.
 * @param {Chart} chart @param {Proposal} proposal @param {Proposal | null} earlier @returns {Chart}
 */
export function withProposal(chart, proposal, earlier) {
  const { kind, points } = proposal;
  const old = chart.series ?? [];
  const isSameKind = old[0]?.kind === kind;
  const series = proposal.series.map(({ name, categories, values }, index) => {
    const data = { name, categories, values };
    if (isSameKind && old[index]) {
      return { ...old[index], ...data };
    }
    const own = styled({ ...old[index] ?? { kind }, ...data }, kind, index, points, chart.palette);
    const last = isSameKind && old.at(-1);
    return last ? { ...own, kind: last.kind, stacking: last.stacking, is_secondary: last.is_secondary, has_line: last.has_line, has_markers: last.has_markers } : own;
  });
  /** @param {string | undefined} current @param {(proposal: Proposal) => string} read */
  const following = (current, read) => ((current ?? "") === (earlier ? read(earlier) : "") ? read(proposal) : current);
  const legendOf = (/** @type {Proposal} */ each) => (isRound(each.kind) && "right") || (each.series.length > 1 ? "bottom" : "");
  const hasAxes = !isRound(kind);
  // The limits of a scatter chart's x axis mean nothing to categories.
  const keepsScale = isSameKind || ![kind, old[0]?.kind].includes("scatter");
  const categoryTitle = following(chart.category_axis?.title, (each) => each.categoryTitle);
  return {
    ...chart,
    series,
    title: following(chart.title, (each) => each.title),
    legend: following(chart.legend, legendOf),
    category_axis: hasAxes ? { ...(keepsScale && chart.category_axis), title: categoryTitle, has_dates: proposal.hasDates } : {},
    value_axis: hasAxes ? { ...chart.value_axis, title: following(chart.value_axis?.title, (each) => each.valueTitle) } : {},
  };
}
