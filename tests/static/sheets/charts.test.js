import assert from "node:assert/strict";
import { test } from "node:test";
import { configurationOf } from "../../../static/js/sheets/charts/configuration.js";
import { readChart } from "../../../static/js/sheets/charts/data.js";
import { describeChart } from "../../../static/js/sheets/charts/painting.js";
import { boxOf } from "../../../static/js/sheets/charts/placement.js";
import { partNames } from "../../../static/js/sheets/damage.js";
import { open } from "./grid-case.js";

const CELLS = [["Month", "In", "Out"], ["Jan", 1, { f: "B2*3", v: 99 }], ["Feb", 2, -2], ["Mar", null, 4]];
const ANCHOR = { start: [5, 1, 0, 0], end: [10, 4, 0, 0] };
const series = (column, fields) => ({ kind: "column", name: `One!$${column}$1`, categories: "One!$A$2:$A$4", values: `One!$${column}$2:$${column}$4`, ...fields });

function openChart(t, chart, cells = CELLS) {
  const grid = open(t, cells, { sheet: { charts: [{ anchor: ANCHOR, ...chart }] }, region: "en-US" });
  const data = () => readChart(grid.view, 1, grid.view.sheet().charts[0]);
  const configuration = () => configurationOf(data(), (_, value) => String(value));
  return { ...grid, data, configuration, drawn: () => configuration().data.datasets.map((each) => each.data) };
}

test("a chart has the current values, without those of hidden rows", (t) => {
  const { drawn, receive, data } = openChart(t, { title: '"Cash"', series: [series("B"), series("C")] });
  assert.deepEqual(drawn(), [[1, 2, null], [3, -2, 4]]);
  receive({ op: "set", sheet: 1, cells: [[1, 1, 5]] }, { op: "resize", sheet: 1, axis: "rows", at: 2, count: 1, hidden: true });
  assert.equal(describeChart(data()), "Column chart: Cash. In: Jan 5; Mar . Out: Jan 15; Mar 4.");
});

test("a chart moves with its cells, and keeps its values", (t) => {
  const { drawn, receive, view } = openChart(t, { series: [series("C")] });
  receive({ op: "insert", sheet: 1, axis: "rows", at: 0, count: 2 }, { op: "rename_sheet", sheet: 1, name: "A b" });
  assert.deepEqual(drawn(), [[3, -2, 4]]);
  assert.deepEqual(boxOf(view.sheet().charts[0].anchor, view.worksheet(1)), { range: [7, 1, 11, 3], top: 0, left: 0, y: 140, x: 64, height: 100, width: 192 });
  assert.deepEqual(boxOf({ start: [0, 0, 30, 70], size: [40, 64] }, view.worksheet(1)).range, [1, 1, 3, 2]);
});

test("stacked lines add up, and percentages are shares of all sizes", (t) => {
  const drawn = (fields) => openChart(t, { series: [series("B", fields), series("C", fields)] }).drawn();
  assert.deepEqual(drawn({ kind: "line", stacking: "stacked" }), [[1, 2, 0], [4, 0, 4]]);
  assert.deepEqual(drawn({ stacking: "percent" }), [[0.25, 0.5, 0], [0.75, -0.5, 1]]);
});

test("uneven dates keep their distances, and texts as x values are numbered", (t) => {
  const line = series("B", { kind: "line" });
  const dated = openChart(t, { series: [line], category_axis: { has_dates: true } }, [[], [46030, 1], [46000, 2], [46001, 3]]);
  assert.deepEqual(dated.drawn(), [[{ x: 46000, y: 2 }, { x: 46001, y: 3 }, { x: 46030, y: 1 }]]);
  for (const [days, labelled] of [[[1, 3, 5, 6], [1, 3, 5]], [[1, 3, 5], [1, 3, 5]], [[1, 2], [1, 2]]]) {
    const scale = { ticks: days.map((value) => ({ value })) };
    dated.configuration().options.scales.categories.afterBuildTicks(scale);
    assert.deepEqual(scale.ticks.map(({ value }) => value), labelled);
  }
  assert.deepEqual(openChart(t, { series: [series("C", { kind: "scatter" })] }).drawn()[0].map(({ x }) => x), [1, 2, 3]);
});

test("fixed values, whole columns and levels of categories are read", (t) => {
  assert.deepEqual(openChart(t, { series: [{ kind: "line", values: "{-1.5,#N/A,1e-07}" }, { kind: "line", values: "One!$C:$C" }] }).drawn(), [[-1.5, null, 1e-7], [0, 3, -2, 4]]);
  assert.deepEqual(openChart(t, { series: [series("C", { categories: "One!$A$2:$B$4" })] }).configuration().data.labels, ["Jan 1", "Feb 2", "Mar"]);
});

test("what cannot be drawn, and values that are no numbers or not certain, are named", (t) => {
  const said = (chart, cells) => describeChart(openChart(t, chart, cells).data());
  assert.match(said({ unsupported: "radar" }), /^Radar chart\. .* not shown here/);
  for (const values of ["#REF!", "[1]Other!$A$1:$A$3"]) {
    assert.match(said({ series: [series("B", { values })] }), /deleted, in another file/);
  }
  assert.match(said({ series: [series("B", { values: "One!$A$1:$Z$999" })] }), /too many values/);
  assert.match(said({ series: [series("B")] }, [[], ["a", { f: "1/0" }], ["b", { f: 'CELL("row")', v: 3 }]]), /b 3.*an error instead.*not calculated here/);
});

test("the line about parts names only the charts that no sheet shows", () => {
  const sheets = [{ parts: [{ kind: "chart" }] }];
  assert.deepEqual([partNames({ sheets }), partNames({ sheets, has_other_charts: true })], [[], ["Charts"]]);
});
