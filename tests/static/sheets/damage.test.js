import assert from "node:assert/strict";
import { test } from "node:test";

import { damagedParts, questionBefore } from "../../../static/js/sheets/damage.js";
import { MAX_ROWS } from "../../../static/js/sheets/references.js";
import { apply } from "../../../static/js/sheets/workbook.js";

const bookWith = (kind, range) => ({ sheets: [{ id: 1, name: "A", cells: [], parts: [{ kind, range, damaged_by: ["delete", "remove_sheet"], whole: true }] }] });
const deleting = (workbook, ...rows) => damagedParts(workbook, rows.map((at) => ({ op: "delete", sheet: 1, axis: "rows", at, count: 1 }))).join();

test("a part is named if undo would not give it its range back", () => {
  const named = "Charts, if you undo this deletion";
  assert.deepEqual([0, 1, 2, 3, 4].map((at) => deleting(bookWith("chart", [1, 0, 3, 0]), at)), ["", named, "", named, ""]);
  assert.equal(deleting(bookWith("validation", [0, 0, MAX_ROWS - 1, 0]), 0), "");
});

test("a part is named if several deletions remove it together", () => {
  assert.equal(deleting(bookWith("chart", [1, 0, 2, 0]), 2, 1), "Charts");
});

test("the question before the removal of a sheet is about that sheet", () => {
  const [first] = bookWith("chart", [1, 0, 2, 0]).sheets;
  const workbook = { sheets: [first, { ...first, id: 2, name: "B" }, { id: 3, name: "C" }] };
  const ask = (sheet, accepted) => questionBefore(workbook, [{ op: "remove_sheet", sheet }], new Set(accepted));
  const { parts, keys, deletedSheet } = ask(1, ["Charts"]);
  assert.deepEqual([parts, deletedSheet], [["Charts"], "A"]);
  assert.deepEqual([ask(1, keys), ask(2, keys).deletedSheet, ask(3)], [null, "B", null]);
});

test("a comment is found in the row to which a sort has moved it", () => {
  const sorted = apply(bookWith("comment", [1, 0, 1, 0]), [{ op: "reorder", sheet: 1, range: [1, 0, 3, 1], order: [1, 2, 0] }]);
  assert.deepEqual([1, 2, 3].map((at) => deleting(sorted, at)), ["", "", "Comments"]);
});
