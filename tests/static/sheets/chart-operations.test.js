import assert from "node:assert/strict";
import { test } from "node:test";
import { anchorAt, boxOf, dragged } from "../../../static/js/sheets/charts/placement.js";
import { questionBefore } from "../../../static/js/sheets/damage.js";
import { Replica } from "../../../static/js/sheets/replica.js";

const CHART = { id: 7, anchor: { start: [5, 1, 0, 0], size: [100, 200] }, series: [{ kind: "line", values: "One!$B$2:$B$4" }] };
const workbookWith = (...charts) => ({ kind: "xlsx", styles: [{}], sheets: [{ id: 1, name: "One", cells: [], charts }] });
const open = (...charts) => new Replica(workbookWith(...charts), { position: 0, key: "" });
const facts = ({ workbook }) => workbook.sheets[0].charts.map(({ anchor, series, title }) => [anchor.start[0], series[0].values, title || ""]);
const shift = (op, at, count) => ({ op, sheet: 1, axis: "rows", at, count });

test("a new chart follows rows that somebody has inserted meanwhile", () => {
  const replica = open();
  replica.edit([{ op: "add_chart", sheet: 1, id: 7, chart: CHART }]);
  replica.receive({ id: "other", operations: [shift("insert", 0, 2)] });
  assert.deepEqual(facts(replica), [[7, "One!$B$4:$B$6", ""]]);
});

test("undoing a move keeps another user's title", () => {
  const replica = open(CHART);
  replica.edit([{ op: "edit_chart", sheet: 1, id: 7, anchor: { ...CHART.anchor, start: [9, 1, 0, 0] } }]);
  replica.receive({ id: "other", operations: [{ op: "edit_chart", sheet: 1, id: 7, title: '"Theirs"' }] });
  replica.revert("undo");
  assert.deepEqual(facts(replica), [[5, "One!$B$2:$B$4", '"Theirs"']]);
});

test("undo restores a deleted chart, and the ranges of deleted rows", () => {
  for (const operation of [{ op: "remove_chart", sheet: 1, id: 7 }, shift("delete", 1, 6)]) {
    const replica = open(CHART);
    replica.edit([operation]);
    replica.revert("undo");
    assert.deepEqual(facts(replica), [[5, "One!$B$2:$B$4", ""]]);
  }
});

test("deleting a chart needs a confirmation only if undo would lose something", () => {
  const asks = (chart) => Boolean(questionBefore(workbookWith(chart), [{ op: "remove_chart", sheet: 1, id: 7 }], new Set()));
  assert.deepEqual([asks(CHART), asks({ ...CHART, has_extras: true })], [false, true]);
});

test("each kind of anchor gives back the rectangle for which it was made", () => {
  const worksheet = {
    getRowCount: () => 99, getColumnCount: () => 26, getRowHeight: () => 20, getColumnWidth: () => 64, getRowVisible: (row) => row !== 3, getColVisible: () => true,
  };
  const wanted = dragged({ x: 100, y: 70, width: 300, height: 200 }, "top left", -500, 500);
  assert.deepEqual(wanted, { x: 0, y: 190, width: 400, height: 80 });
  for (const old of [{}, { end: [] }, { moves: "nothing" }]) {
    const { x, y, width, height } = boxOf(anchorAt(wanted, old, worksheet), worksheet);
    assert.deepEqual({ x, y, width, height }, wanted);
  }
});
