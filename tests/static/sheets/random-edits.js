// Seeded edits of a small workbook, and a form in which workbooks can be compared.

import { MAX_ROWS } from "../../../static/js/sheets/references.js";
import { cellOf, spanAt, styleAt } from "../../../static/js/sheets/workbook.js";

/** Return a function that draws whole numbers below its argument. */
export function seeded(seed) {
  let state = Math.imul(seed + 1, 2654435761) >>> 0;
  return (end) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return Math.floor((state / 2 ** 32) * end);
  };
}

export function shuffled(draw, length) {
  const order = [];
  for (let index = 0; index < length; index++) {
    order.splice(draw(index + 1), 0, index);
  }
  return order;
}

export function randomOperation(draw, { sheets }) {
  const pick = (...items) => items[draw(items.length)];
  const [top, left, height] = [draw(6), draw(4), 2 + draw(4)];
  const range = [top, left, top + height - 1, left + draw(2)];
  const span = { axis: pick("rows", "rows", "columns"), at: draw(6), count: 1 + draw(2) };
  const f = pick("SUM(A2:$C$5)", `'${pick(...sheets).name}'!B3&"A1"`, "LOG10(B$4)+D2", "COUNT(B:C,3:4)");
  const name = pick("Costs", "My costs", "Q1");
  const anchor = { start: [top, left, 2, 3], size: [100, 200] };
  const series = [{ kind: pick("column", "pie"), values: `'${pick(...sheets).name}'!$B$2:$B$${2 + height}` }];
  return { sheet: pick(sheets[0], sheets[0], ...sheets).id, ...pick(
    { id: 1 + draw(2), ...pick({ op: "add_chart", chart: { anchor, series } }, { op: "edit_chart", ...pick({ anchor }, { series }) }, { op: "remove_chart" }) },
    { op: "set", cells: [[top, left, `v${draw(1000)}`], [draw(8), draw(5), pick(null, 7, true)]] },
    { op: "set", cells: [[top, left, { f }]] },
    { op: "insert", ...span },
    { op: "delete", ...span },
    { op: "reorder", range: pick(range, [top, 0, range[2], 5]), order: shuffled(draw, height) },
    { op: "style", range: pick(range, range, [0, left, MAX_ROWS - 1, left]), style: pick({ bold: true }, { bold: false }, { italic: true }) },
    pick({ op: "resize", ...span, hidden: true }, { op: "merge", range, merged: true }, { op: "freeze", rows: top, columns: 1 }, { op: "filter", filter: { range } }),
    pick({ op: "rule", rule: { kind: "validation", type: "custom", ranges: [range], formulas: [f] }, removed: !draw(3) }, { op: "comment", row: top, column: left, text: pick("", name) }),
    pick({ op: "add_sheet", sheet: 2 + draw(30_000), name, at: 1 }, { op: "rename_sheet", name }, { op: "move_sheet", at: 0 }, { op: "remove_sheet" }),
  ) };
}

export function described({ sheets, styles }) {
  const indexes = [...Array(24).keys()];
  return JSON.parse(JSON.stringify(sheets.map((sheet) => ({
    name: sheet.name,
    cells: indexes.flatMap((row) => indexes.slice(0, 14).flatMap((column) => {
      const { f, v } = cellOf(sheet.cells[row]?.[column]);
      const { bold, italic } = styles[styleAt(sheet, row, column)];
      return f || v || bold || italic ? `${row},${column}: ${f ?? v ?? ""}${bold ? " bold" : ""}${italic ? " italic" : ""}` : [];
    })),
    hidden: [sheet.rows, sheet.columns].map((spans) => indexes.filter((each) => spanAt(spans, each).hidden)),
    merges: (sheet.merges ?? []).map(String).sort(),
    frozen: sheet.frozen ?? [0, 0],
    filter: sheet.filter?.range,
    rules: (sheet.rules ?? []).map(({ ranges, formulas }) => `${ranges} ${formulas}`).sort(),
    charts: (sheet.charts ?? []).map(({ id, anchor, series: [{ kind, values }] }) => `${id} ${anchor.start}: ${kind} ${values}`).sort(),
    comments: (sheet.comments ?? []).map(({ row, column, text }) => `${row},${column}: ${text}`).sort(),
  }))));
}
