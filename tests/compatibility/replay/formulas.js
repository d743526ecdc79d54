// Calculates formulas with the engine of any release. The argument is its directory. The input has a formula on each line, and the output
// a result in JSON.

import process from "node:process";
import { text } from "node:stream/consumers";

const root = `${process.argv[2]}/static/js/sheets`;
const { Calculator } = await import(`${root}/engine/calculator.js`);
const { library } = await import(`${root}/grid/library.js`);

const CELLS = [
  [1, 4, "Name", "Due", 45_000, -100],
  [2, 9, "Ann", 10, 45_400, 30],
  [3, 5, "Bo", "12", 46_000, 50],
  [4, 7, "ann", true, null, 60],
];
const ROW = 9;
const shown = (value) => (typeof value === "number" ? Number(value.toPrecision(9)) : (value?.code ?? value));

/** Return the value of a formula in H10, its rows if it spills, or null if it is not calculated. */
function resultOf(f) {
  const calculator = new Calculator(library);
  const cells = [...Array.from({ length: ROW }, (_, row) => CELLS[row] ?? []), [...Array(7).fill(null), { f }]];
  calculator.calculateAll({ kind: "xlsx", styles: [{}], sheets: [{ id: 1, name: "Data", cells }] });
  const { value, formula } = calculator.resultAt(1, ROW, 7);
  if (formula.problem) {
    return null;
  }
  const { height = 1, width = 1 } = formula.filled ?? {};
  const rowAt = (_, row) => Array.from({ length: Math.min(width, 5) }, (__, column) => shown(calculator.resultAt(1, ROW + row, 7 + column)?.value));
  return height * width > 1 ? [`${height}x${width}`, ...Array.from({ length: Math.min(height, 5) }, rowAt)] : shown(value);
}

const formulas = (await text(process.stdin)).split("\n");
process.stdout.write(JSON.stringify(formulas.map(resultOf)));
