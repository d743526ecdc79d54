// Works out which parts of a spreadsheet file (charts, images, pivot tables and so on) an edit would damage, so that the user can be
// warned first.
// The server lists these `parts` with each sheet (services/sheets/model.py).

import { tr, trc } from "../core/i18n.js";
import { chartOf } from "./charts/operations.js";
import { lockedSheets } from "./protection.js";
import { overlap, shiftRange } from "./references.js";
import { shiftTable, survives } from "./tables.js";

/** @type {Record<string, string>} */
const NAMES = {
  chart: tr("Charts"),
  picture: tr("Images"),
  shape: tr("Shapes"),
  comment: tr("Comments"),
  validation: tr("Data validation rules"),
  conditional_format: tr("Conditional formatting"),
  table: tr("Tables"),
  link: tr("Links"),
  pivot_table: tr("Pivot tables"),
  control: tr("Buttons and other controls"),
  sparkline: tr("Sparklines"),
  protection: tr("Protected cells"),
  array_formula: tr("Array formulas"),
  data_table: tr("Data tables"),
  signature: trc("of a file", "Digital signatures"),
  tracked_changes: tr("Tracked changes"),
  name: tr("Named ranges"),
  rich_text: tr("Formatting within a cell"),
  print_setup: tr("Print settings"),
  group: tr("Groups of rows or columns"),
  other: tr("Elements from other apps"),
};

const READING_ANY_SHEET = ["chart", "pivot_table", "sparkline"];
const ON_CELLS = ["comment", "validation", "conditional_format", "link"];

/** @param {{kind: string}[]} parts */
const namesOf = (parts) => [...new Set(parts.map(({ kind }) => NAMES[kind] ?? NAMES.other))];

/** @param {any} operation @param {{range: number[], whole?: boolean}} part */
function isWithin({ op, cells, range, axis, at, count }, { range: [top, left, bottom, right], whole }) {
  if (axis) {
    const [first, last] = axis === "rows" ? [top, bottom] : [left, right];
    if (whole && op === "delete") {
      return false; // See `cutParts`.
    }
    return at <= last && (op === "insert" ? at > first : at + count > first);
  }
  const overlaps = (/** @type {number[]} */ other) => other[0] <= bottom && other[2] >= top && other[1] <= right && other[3] >= left;
  return cells ? cells.some((/** @type {number[]} */ [row, column]) => overlaps([row, column, row, column])) : !range || overlaps(range);
}

/**
 * Return the parts that an edit's row and column deletions would remove, and those that would stay shrunk after an undo.
 * @param {any[]} sheets @param {any[]} operations
 */
function cutParts(sheets, operations) {
  /** @type {(range: any, shifts: any[]) => number[] | null} */
  const moved = (range, shifts) => shifts.reduce((rest, shift) => rest && shiftRange(rest, shift), range);
  const [removed, shrunk] = /** @type {{kind: string}[][]} */ ([[], []]);
  for (const { id, parts = [] } of sheets) {
    const deletions = operations.filter(({ op, sheet }) => op === "delete" && sheet === id);
    const undoing = deletions.map((each) => ({ ...each, op: "insert" })).reverse();
    for (const part of [...parts].filter(({ whole }) => whole && deletions.length)) {
      const restored = moved(part.range, [...deletions, ...undoing]);
      if (String(restored) !== String(part.range)) {
        (restored ? shrunk : removed).push(part);
      }
    }
  }
  return { removed, shrunk };
}

/**
 * Return whether the operations would remove a table, or its header row, its totals row or one of its columns.
 * @param {import("./workbook.js").Table} table @param {any[]} operations
 */
function harmsTable(table, operations) {
  let rest = table;
  for (const operation of operations.filter(({ sheet }) => sheet === table.sheet)) {
    if (operation.op === "merge" && operation.merged && overlap(rest.range, operation.range)) {
      return true;
    }
    if (operation.op === "delete") {
      if (!survives(rest, operation)) {
        return true;
      }
      rest = shiftTable(rest, operation);
    }
  }
  const widthOf = (/** @type {{range: number[]}} */ { range }) => range[3] - range[1];
  return rest.has_totals !== table.has_totals || widthOf(rest) < widthOf(table);
}

/**
 * Return the display names of the parts that the operations would damage.
 * @param {any} workbook @param {any[]} operations @returns {string[]}
 */
export function damagedParts({ sheets, tables = [], charset, characters }, operations) {
  const parts = operations.flatMap((operation) => {
    const sheet = operation.op === "add_sheet" ? sheets[0] : sheets.find((/** @type {any} */ { id }) => id === (operation.source ?? operation.sheet));
    return (sheet?.parts ?? []).filter((/** @type {any} */ part) => part.damaged_by?.includes(operation.op) && (!part.range || isWithin(operation, part)));
  });
  const isForeign = (/** @type {any[]} */ [, , text]) => [...String(text)].some((each) => each > "\x7f" && !characters.includes(each));
  const changesCharset = characters && operations.some(({ cells }) => cells?.some(isForeign));
  const { removed, shrunk } = cutParts(sheets, operations);
  const harmed = [...tables].filter((table) => harmsTable(table, operations)).map(() => ({ kind: "table" }));
  const names = namesOf([...parts, ...removed, ...harmed]);
  const atRisk = namesOf(shrunk).filter((name) => !names.includes(name));
  if (atRisk.length) {
    names.push(tr("{parts}, if you undo this deletion", { parts: atRisk.join(", ") }));
  }
  return changesCharset ? [tr("The encoding {charset}, which becomes UTF-8", { charset })] : names;
}

/**
 * Return a warning that names the parts whose references are not updated when cells are cut from `sheet`, or an empty array.
 * @param {any} workbook @param {number} [sheet] @returns {string[]}
 */
export function partsLeftByCut({ sheets }, sheet) {
  const names = namesOf([...sheets].flatMap(({ id, parts = [], rules = [], comments = [], charts = [] }) => [...parts, ...rules, ...[...charts].map(() => ({ kind: "chart" })), ...[...comments].filter((each) => each.is_thread).map(() => ({ kind: "comment" }))].filter(({ kind }) => READING_ANY_SHEET.includes(kind) || (id === sheet && ON_CELLS.includes(kind)))));
  return sheet !== undefined && names.length ? [tr("{parts}, if they refer to the moved cells", { parts: names.join(", ") })] : [];
}

/** @typedef {{parts: string[], keys: string[], deletedSheet?: string, deletesChart?: boolean, lockedSheet?: string}} Question */

/**
 * Return the confirmation to ask for before an edit, or null if none is needed. `accepted` holds the `keys` of those that the user has
 * already confirmed.
 * @param {any} workbook @param {any[]} operations @param {Set<string>} accepted @param {number} [cutFrom] @returns {Question | null}
 */
export function questionBefore(workbook, operations, accepted, cutFrom) {
  const deleted = [...workbook.sheets].find(({ id }) => operations.some(({ op, sheet }) => op === "remove_sheet" && sheet === id));
  const keyOf = (/** @type {string} */ name) => (deleted ? `${deleted.id}/${name}` : name);
  const parts = [...damagedParts(workbook, operations), ...partsLeftByCut(workbook, cutFrom)].filter((name) => !accepted.has(keyOf(name)));
  if (parts.length) {
    return { parts, keys: parts.map(keyOf), deletedSheet: deleted?.name };
  }
  const removal = operations.find(({ op }) => op === "remove_chart");
  const chart = removal && chartOf([...workbook.sheets].find(({ id }) => id === removal.sheet), removal.id);
  const chartKey = `${removal?.sheet}/chart ${removal?.id}`;
  if (chart?.has_extras && !accepted.has(chartKey)) {
    return { parts: [chart.unsupported ? NAMES.chart : tr("Chart formatting from other apps")], keys: [chartKey], deletesChart: true };
  }
  const locked = lockedSheets(workbook, operations).find(({ id }) => !accepted.has(`${id}/locked`));
  return locked ? { parts, keys: [`${locked.id}/locked`], lockedSheet: locked.name } : null;
}

/**
 * Return the display names of the parts that are kept in the file but not shown in the grid.
 * @param {any} workbook @param {{kind: string}[]} further
 */
export function partNames({ sheets, has_other_charts: hasOtherCharts }, further = []) {
  return namesOf([...[...sheets].flatMap(({ parts = [] }) => parts), ...further].filter(({ kind }) => (kind !== "chart" || hasOtherCharts) && !["array_formula", "comment", "data_table", "name", "print_setup", "protection", "table", "other"].includes(kind)));
}
