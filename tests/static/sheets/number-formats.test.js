// The text of formatted cells in the grid. tests/services/previews/test_office_numbers.py has the same for the file viewer.

import assert from "node:assert/strict";
import { test } from "node:test";
import { correctNumberFormats } from "../../../static/js/sheets/grid/number-formats.js";
import { open } from "./grid-case.js";

const CASES = [
  [1.96875, "# ??/32", "1 31/32"],
  [47637.999999, "yyyy-mm-dd hh:mm", "2030-06-04 00:00"],
  [1234, "#,##0 [$€-407]", "1,234 €"],
  [1.5, "0 km", "1.5"],
  [1.5, "@", 1.5],
  ["text", "0.00", "text"],
];

test("the grid corrects the errors of Univer's number formats", (t) => {
  t.mock.method(console, "warn", () => {}); // about the invalid format
  const styles = [{}, ...CASES.map(([, format]) => ({ format }))];
  const grid = open(t, CASES.map(([v], row) => [{ v, s: row + 1 }]), { styles, region: "en-US" });
  correctNumberFormats(grid.view);
  const shown = CASES.map((_, row) => grid.view.worksheet(1).getCell(row, 0).v);
  assert.deepEqual(shown, CASES.map(([, , text]) => text));
});
