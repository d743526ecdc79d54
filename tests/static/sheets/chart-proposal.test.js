// The oracle is what a person would plot from each table. The trend lines are compared with exact curves, and with Anscombe's first data set.

import assert from "node:assert/strict";
import { test } from "node:test";
import { blockAround, propose, textNumberIn, withProposal } from "../../../static/js/sheets/charts/proposal.js";
import { equationOf, fitTrend } from "../../../static/js/sheets/charts/trend.js";
import { rangesIn } from "../../../static/js/sheets/references.js";
import { seeded } from "./random-edits.js";

const day = (number) => ({ value: 46000 + number, text: `day ${number}`, isDate: true });
const share = (value) => ({ value: value / 100, text: `${value}%` });

function selection(rows, ranges = [[0, 0, rows.length + 1, 9]]) {
  function cellAt(row, column) {
    const content = rows[row]?.[column] ?? "";
    return typeof content === "object" ? content : { value: typeof content === "number" ? content : null, text: String(content) };
  }
  return { sheetName: "S", ranges, cellAt };
}

/** Such as "column A2:A3 | B1=B2:B3": the kind, the labels, and the name and values of each series. */
function summary(rows, wanted, ranges) {
  const proposal = propose(selection(rows, ranges), wanted);
  const series = proposal?.series.map(({ name, values }) => (name && `${name}=`) + values);
  return proposal && `${proposal.kind} ${proposal.series[0].categories} | ${series.join(" ")}`.replaceAll(/S!|\$/g, "");
}

for (const [name, rows, expected] of [
  ["names and amounts", [["Item", "Cost"], ["Tea", 3], ["Ink", 4]], "column A2:A3 | B1=B2:B3"],
  ["no headings", [["Tea", 3], ["Ink", 4]], "column A1:A2 | B1:B2"],
  ["one column", [[3], [4], [5]], "column  | A1:A3"],
  ["one column with a heading", [["Cost"], [3], [4]], "column  | A1=A2:A3"],
  ["one row", [["May", "June", "July"], [3, 4, 5]], "column A1:C1 | A2:C2"],
  ["two number columns", [["Load", "Length"], [1, 2.5], [2, 4], [4, 8]], "scatter A2:A4 | B1=B2:B4"],
  ["two number columns without headings", [[5, 2.5], [2, 4], [4, 8]], "scatter A1:A3 | B1:B3"],
  ["few measurements of many quantities", [["t", "a", "b", "c"], [1, 2, 3, 4], [2, 5, 6, 7]], "scatter A2:A3 | B1=B2:B3 C1=C2:C3 D1=D2:D3"],
  ["units below the headings", [["Time", "Speed"], ["s", "m/s"], [1, 2], [2, 4]], "scatter A3:A4 | B1:B2=B3:B4"],
  ["dates", [["Day", "Rain"], [day(1), 3], [day(2), 4], [day(9), 0]], "line A2:A4 | B1=B2:B4"],
  ["years", [["Year", "Members"], [2020, 30], [2021, 41], [2022, 45]], "line A2:A4 | B1=B2:B4"],
  ["years as headings", [["Club", 2020, 2021, 2022], ["Chess", 3, 4, 5], ["Go", 6, 7, 9]], "line B1:D1 | A2=B2:D2 A3=B3:D3"],
  ["an empty corner", [[null, "In", "Out"], ["May", 1, 2], ["June", 3, 4]], "column A2:A3 | B1=B2:B3 C1=C2:C3"],
  ["gaps", [[], [null, "Item", null, "Cost"], [null, "Tea", null, 3], [], [null, "Ink"], [null, "Bus", null, 4]], "column B3:B6 | D2=D3:D6"],
  ["text among the numbers", [["Item", "Cost"], ["Tea", "n/a"], ["Ink", 4], ["Bus", 5]], "column A2:A4 | B1=B2:B4"],
  ["running numbers and notes", [["No.", "Name", "Score", "Note"], [1, "Ada", 7, "late"], [2, "Bo", 9]], "column B2:B3 | C1=C2:C3"],
  ["notes beside measurements", [["x", "y", "Note"], [1, 7, "odd"], [3, 9]], "scatter A2:A3 | B1=B2:B3"],
  ["a title and totals", [["Budget"], ["Item", "Q1", "Q2", "Total"], ["a", 1, 2, 3], ["b", 1, 2, 3], ["c", 1, 2, 3], ["Total", 3, 6, 9]], "column A3:A5 | B2=B3:B5 C2=C3:C5"],
  ["shares", [["Yes", share(60)], ["No", share(30)], ["Open", share(10)]], "pie A1:A3 | B1:B3"],
  ["statistics below measurements", [["t", "U"], [0, 1], [1, 3], [2, 4], [3, 6], [], ["Mean", 3.5], ["SD", 2], ["Max:", 6]], "scatter A2:A5 | B1=B2:B5"],
  ["names that are also statistics", [["Name", "Score"], ["Ada", 7], ["Max", 9]], "column A2:A3 | B1=B2:B3"],
  ["labels with units", [["Dose", "Growth"], ["10 mg", 3], ["20 mg", 4]], "column A2:A3 | B1=B2:B3"],
  ["measurements with another region's decimals", [["t", "U"], [0, "1,5"], [1, "2,25"], [2, 6]], null],
  ["measurements with units", [["t", "U", "I"], [0, "1.5 mV", 3], [1, "−2 mV", 4], [2, "6 mV", 5]], null],
  ["only text", [["a", "b"], ["c", "d"]], null],
  ["nothing", [], null],
]) {
  test(`a chart is proposed for ${name}`, () => assert.equal(summary(rows), expected));
}

test("a chosen kind, direction or set of columns changes the series", () => {
  const rows = [["Name", "Height", "Weight"], ["Ada", 170, 60], ["Bo", 150, 50], ["Cy", 180, 80]];
  assert.equal(summary(rows, { kind: "scatter" }), "scatter B2:B4 | C1=C2:C4");
  assert.equal(summary(rows, { isAcross: true }), "column B1:C1 | A2=B2:C2 A3=B3:C3 A4=B4:C4");
  assert.equal(summary(rows, { kind: "column" }, [[0, 1, 3, 2]]), "column  | B1=B2:B4 C1=C2:C4");
  assert.equal(summary(rows, {}, [[0, 0, 3, 0], [0, 2, 3, 2]]), "column A2:A4 | C1=C2:C4");
});

test("any cells give no chart, or series of equal length within them", () => {
  const draw = seeded(3);
  for (let round = 0; round < 2000; round++) {
    const [height, width] = [1 + draw(5), 1 + draw(4)];
    const rows = Array.from({ length: height }, () => Array.from({ length: width }, () => [null, "a", "Total", draw(9), 2020 + draw(2), day(draw(9))][draw(6)]));
    const proposal = propose(selection(rows), { kind: ["", "scatter", "pie"][draw(3)] });
    const ranges = proposal?.series.flatMap(({ values, categories }) => rangesIn(`${values},${categories}`, true, "S")) ?? [];
    assert.ok(ranges.every(([, , bottom, right]) => bottom < height && right < width));
    assert.ok(new Set(ranges.map(([top, left, bottom, right]) => bottom - top + right - left)).size <= 1);
  }
});

test("a number that is text is found, so that the message can name it", () => {
  assert.deepEqual(textNumberIn(selection([["Dose", "Length"], ["10 mg", "n/a"], ["20 mg", "1,5 µm"]])), [2, 1]);
  assert.equal(textNumberIn(selection([["a", "b"], ["Room 2", "3 of them are late"]])), undefined);
});

test("a proposal reads each cell once", () => {
  const { cellAt, ...cells } = selection([["t", "U"], [0, 1], [1, 3]], [[0, 0, 2, 1]]);
  let count = 0;
  propose({ ...cells, cellAt: (row, column) => ++count && cellAt(row, column) });
  assert.equal(count, 6);
});

test("a cell stands for the block around it", () => {
  const rows = [[], [0, 1, 1], [0, 1, 0, 1], [], [1]];
  assert.deepEqual(blockAround(1, 1, (row, column) => Boolean(rows[row]?.[column])), [1, 1, 2, 3]);
});

test("automatic titles follow the data, and typed ones stay", () => {
  const cells = selection([["Item", "Cost"], ["Tea", 3], ["Ink", 4]]);
  const [columns, pie] = [propose(cells), propose(cells, { kind: "pie" })];
  const round = withProposal({ ...withProposal({}, columns, null), title: '"Mine"' }, pie, columns);
  assert.deepEqual([round.title, round.legend, round.value_axis], ['"Mine"', "right", {}]);
  const back = withProposal(round, columns, pie);
  assert.deepEqual([back.legend, back.value_axis.title, back.series[0].labels], ["", "S!$B$1", []]);
});

test("trend lines fit by least squares", () => {
  const ys = [8.04, 6.95, 7.58, 8.81, 8.33, 9.96, 7.24, 4.26, 10.84, 4.82, 5.68];
  const equation = (kind, points) => equationOf(fitTrend(kind, points), String);
  assert.equal(equation("linear", [10, 8, 13, 9, 11, 14, 6, 4, 12, 7, 5].map((x, at) => [x, ys[at]])), "y = 0.500091x + 3.00009; R² = 0.6665");
  assert.equal(equation("linear", [[1, 2.1], [3, 6.2], [2, 3.9], [4, 8.1]]), "y = 2.03x + 0; R² = 0.9979");
  assert.equal(equation("linear", [[1, 3e-15], [2, 5e-15]]), "y = 2e-15x + 1e-15; R² = 1");
  const curve = (at) => [1, 2, 5].map((x) => [x, at(x)]);
  assert.equal(equation("exp", curve((x) => 2 * Math.exp(-0.5 * x))), "y = 2 e^(-0.5x); R² = 1");
  assert.equal(equation("log", curve((x) => 3 * Math.log(x) - 1)), "y = 3 ln(x) − 1; R² = 1");
  assert.equal(equation("power", curve((x) => 4 * x ** 3)), "y = 4 x^3; R² = 1");
  assert.deepEqual([fitTrend("exp", [[1, 0], [2, 1]]), fitTrend("linear", [[1, 0], [1, 1]])], [null, null]);
});
