// Sorting through Univer's own commands. The oracles are the calculator, and the generator's knowledge of where its lists are.

import assert from "node:assert/strict";
import { test } from "node:test";
import { applyWithInverse } from "../../../static/js/sheets/differences.js";
import { Calculator } from "../../../static/js/sheets/engine/calculator.js";
import { library, toGridRange } from "../../../static/js/sheets/grid/library.js";
import { connectSorting } from "../../../static/js/sheets/grid/sorting.js";
import { parseRange, rangeName } from "../../../static/js/sheets/references.js";
import { apply, cellOf } from "../../../static/js/sheets/workbook.js";
import { open } from "./grid-case.js";
import { seeded } from "./random-edits.js";
import { randomTable } from "./random-tables.js";

const SEEDS = Number(process.env.SORTING_SEEDS ?? 60);
const BUDGET = [["Budget 2027"], ["Item", "Cost"], ["Rent", 500], ["Bus", 40], ["Food", 310], ["Gas", 80], ["All", { f: "SUM(B3:B6)" }]];

/** Open a grid whose dialog records its proposals in `asked`, and changes them by `answer`. */
function openSortable(t, cells, { answer = (proposal) => proposal, ...options } = {}) {
  const grid = open(t, cells, options);
  const asked = [];
  async function ask(proposal) {
    const [top, ...rest] = proposal.range;
    asked.push(rangeName([top - Number(proposal.hasHeader), ...rest]) + (proposal.hasHeader ? " with header" : ""));
    return answer(proposal);
  }
  connectSorting({ view: grid.view, recorder: grid.recorder, tell: (notice) => grid.refusals.push(notice), ask });
  return {
    ...grid,
    asked,
    sort: (selection, command = "asc-ctx") => grid.run(`sort-range-${command}`, parseRange(selection)),
    column: (column) => cells.map((_, row) => grid.shown(row, column) ?? "_").join(" "),
  };
}

/** Return the rows of each sheet as they are shown, calculated afresh. */
function valuesOf(workbook) {
  const calculator = new Calculator(library);
  calculator.calculateAll(workbook);
  const rounded = (value) => (typeof value === "number" ? Number(value.toPrecision(12)) : value?.code ?? value ?? null);
  return workbook.sheets.map(({ id, cells }) => cells.map((contents, row) => Array.from({ length: 14 }, (_, column) => (
    rounded(calculator.resultAt(id, row, column)?.value ?? cellOf(contents[column]).v)))));
}

test("each way to sort keeps the title, the header, the total and whole rows", async (t) => {
  for (const [selection, command] of [["B4", "asc-ctx"], ["B2", "asc"], ["B7", "asc-ext"], ["B3:B6", "asc"], ["B1:B900", "asc"], ["B5", "custom"]]) {
    const grid = openSortable(t, BUDGET);
    await grid.sort(selection, command);
    assert.equal(grid.column(0), "Budget 2027 Item Bus Gas Food Rent All");
    assert.equal(grid.column(1), "_ Cost 40 80 310 500 930");
    assert.deepEqual(grid.asked, command === "custom" ? ["A2:B6 with header"] : []);
  }
});

test("the button of a filter takes along the columns beside it, and leaves a total in its range", async (t) => {
  const grid = openSortable(t, BUDGET, { sheet: { filter: { range: [1, 1, 6, 1] } } });
  await grid.view.get(library("sheets-sort").SheetsSortService).applySort({ range: toGridRange([2, 1, 6, 1]), orderRules: [{ type: "desc", colIndex: 1 }] });
  assert.equal(grid.column(0), "Budget 2027 Item Rent Food Gas Bus All");
  assert.deepEqual(grid.asked, []);
});

test("headings and totals stay in their place, and the dialog appears only if they are unclear", async (t) => {
  const bold = (v) => ({ v, s: 1 });
  for (const [cells, names, asked = "", options = {}] of [
    [[["What", "Price"], ["z", 1], ["b", 2], ["All", { f: "SUM(B2:B3)" }], ["Tax", { f: "B4/5" }]], "What b z All Tax"],
    [[["z", 1], ["b", 2], ["All", { f: 'SUMIF(B1:B2,">0")' }]], "b z All"],
    [[["z", 1], ["b", 2], ["All", { f: "B1+B2" }]], "b z All", "A1:B2"],
    [[["c", 4], ["z", 1], ["b", 2], ["All", { f: "SUM(B2:B3)" }]], "c b z All", "A2:B3"],
    [[["z", 4], ["c", 1], ["b", 2], [], ["All", { f: "SUM(B1:B2)" }]], "c z b _ All", "A1:B2"],
    [[["z"], ["b"], ["All", { f: "COUNTA(A1:A2)" }]], "b z All"],
    [[["z", 0], ["c", 1], ["b", { f: "COUNTA(A1:A2)" }], ["a", { f: "COUNTA(A2:A3)" }]], "a b c z", "A1:B4"],
    [[[bold("Name")], ["z"], ["b"]], "Name b z"],
    [[[bold("Year"), bold(2027)], ["z", 1], ["b", 2]], "Year b z"],
    [[["Year", 2027], ["z", 1], ["b", 2]], "b Year z", "A1:B3"],
    [[["Name"], ["z"], ["b"]], "Name b z", "A1:A3 with header"],
    [[["Name"], ["z"], ["b"]], "Name b z", "", { sheet: { frozen: [1, 0] } }],
    [[["Guests"], ["Name", "City"], ["z", "x"], ["b", "y"]], "Guests Name b z", "A2:B4 with header"],
    [[["What", "Price"], ["z", 1, "All", { f: "SUM(B2:B3)" }], ["b", 2]], "What b z", "A1:D3 with header"],
    [[["What", "Price"], ["z", "n/a"], ["c", 1], ["b", 2]], "What z b c", "A2:B4 with header"],
    [[["What", "Price"], [bold("z"), bold(3)], ["b", 2], ["All", { f: "SUM(B2:B3)" }]], "What b z All"],
    [[["Plan"], ["2027"], [bold("Year"), bold(2027)], ["z", 1], ["b", 2], ["All", { f: "SUM(B4:B5)" }]], "Plan 2027 Year b z All"],
    [[["What", "Price"], ["z"], ["c", 1], ["b", 2]], "What b c z", "A1:B4 with header"],
    [[["What", "Price"], ["z"], ["c", 1], ["b", 2], ["All", { f: "SUM(B2:B4)" }]], "What b c z All"],
    [[["What", "Price"], ["z", 1], ["b", 2], ["All", { f: "SUM(B1:B3)" }]], "What b z All"],
    [[["What", "Price"], ["All", { f: "SUM(B3:B4)" }], ["z", 1], ["b", 2]], "What All b z", "A3:B4"],
    [[["What", "Price"], ["z", 1], [], ["b", 2], ["All", { f: "SUM(B2:B4)" }]], "What b z _ All", "A1:B4 with header"],
    [[["What", "Price", null, "Who"], ["z", 1, null, "x"], ["b", 2, null, "y"]], "What b z", "A1:B3 with header"],
    [[["What", "Price", null, "Day", "Who"], ["z", 1, null, 5, "x"], ["b", 2, null, 6, "y"]], "What b z", "A1:B3 with header"],
    [[["What", "Price"], ["z", "500"], ["c", 1], ["b", 2]], "What b c z", "A1:B4 with header"],
    [[["What", "Price"], ["z", "500"], ["c", 1], ["b", 2], ["All", { f: "SUM(B2:B4)" }]], "What b c z All"],
    [[["What", "Price"], ["Home"], ["z", 1], ["Travel"], ["b", 2], ["All", { f: "SUM(B2:B5)" }]], "What b Home Travel z All", "A1:B5 with header"],
    [[["What", "Price"], ["z", "1,5"], ["b", "2"], ["Total", "3,5"]], "What b z Total", "", { kind: "csv" }],
    [[["1.200"], ["12,5"]], "12,5 1.200", "A1:A2", { kind: "csv" }],
    [[["12.5"], ["1.200"]], "1.200 12.5", "A1:A2", { kind: "csv" }],
    [[["z"], ["c", 1], ["b", 2]], "z b c", "A1:B3 with header"],
    [[["z", 1], ["c", { f: "MAX(B$1:B1)+1" }], ["b", { f: "MAX(B$1:B2)+1" }]], "b c z", "A1:B3"],
  ]) {
    const grid = openSortable(t, cells, options);
    await grid.sort(`A1:A${cells.length}`);
    assert.deepEqual([grid.column(0), grid.asked.join(), ...grid.refusals], [names, asked]);
  }
});

test("amounts stay with their items across an empty column", async (t) => {
  for (const selection of ["A2", "C2", "D3"]) {
    const grid = openSortable(t, [["What", null, "Price", "Count"], ["z", null, 9, 4], ["b", null, 2, 3]]);
    await grid.sort(selection);
    assert.deepEqual([grid.column(0), grid.column(2), grid.asked], ["What b z", "Price 2 9", ["A1:D3 with header"]]);
  }
});

test("the rows of a table stay together, between its headings and totals", async (t) => {
  const tables = [{ name: "Costs", sheet: 1, range: [1, 0, 4, 1], columns: ["Who", "What"], has_headings: true, has_totals: true }];
  const grid = openSortable(t, [["Title"], ["Who", "What"], ["c", "x"], ["b", "y"], ["All", { f: "SUBTOTAL(103,Costs[What])" }]], { tables });
  assert.deepEqual(await grid.sort("A1:A5"), [{ op: "reorder", sheet: 1, range: [2, 0, 3, 1], order: [1, 0] }]);
  assert.deepEqual(grid.asked, []);
});

test("of two blocks, the one with the active cell is sorted, and a selection of both is confirmed", async (t) => {
  const grid = openSortable(t, [...BUDGET, ["Zoo", 9], ["Art", 7], ["More", { f: "SUM(B8:B9)" }]]);
  await grid.sort("A9");
  assert.deepEqual([grid.column(0), grid.asked], ["Budget 2027 Item Rent Bus Food Gas All Art Zoo More", []]);
  await grid.sort("A1:A10");
  assert.deepEqual(grid.asked, ["A2:B6 with header"]);
});

test("a label that is merged across the rows stays beside them", async (t) => {
  const grid = openSortable(t, [["Kind", "What", "Price"], ["Home", "z", 1], [null, "b", 2], ["Trips", "y", 3], [null, "a", 4]], { sheet: { merges: [[1, 0, 2, 0], [3, 0, 4, 0]] } });
  await grid.sort("B4");
  assert.deepEqual([grid.column(0), grid.column(1)], ["Kind Home _ Trips _", "What z b a y"]);
});

test("a corrected header is remembered, and a cancelled dialog sorts nothing", async (t) => {
  const answers = [null, { range: [0, 0, 2, 0], hasHeader: false, keys: [{ colIndex: 0, type: "asc" }] }];
  const grid = openSortable(t, [["c"], ["a"], ["b"]], { answer: () => answers.shift() });
  assert.deepEqual(await grid.sort("A1"), []);
  await grid.sort("A1");
  await grid.sort("A1", "desc");
  assert.deepEqual([grid.column(0), grid.asked.length], ["c b a", 2]);
});

test("a balance is calculated in the new order, below its opening row", async (t) => {
  const rows = [["z", 1], ["b", 2], ["a", 4]].map((each, index) => [...each, { f: `C${index + 2}+B${index + 3}` }]);
  const grid = openSortable(t, [["What", "Amount", "Balance"], ["Start", null, 100], ...rows]);
  await grid.sort("A4");
  assert.deepEqual([grid.column(0), grid.column(2)], ["What Start a b z", "Balance 100 104 106 107"]);
});

test("interest on the balance above stays with that balance", async (t) => {
  const rows = [["z", 100], ["b", 200], ["a", 400]].map((each, index) => (
    [...each, { f: `D${index + 2}/10` }, { f: `D${index + 2}+B${index + 3}+C${index + 3}` }]));
  const grid = openSortable(t, [["What", "Amount", "Interest", "Balance"], ["Start", null, null, 1000], ...rows]);
  await grid.sort("A4");
  assert.equal(grid.column(3), "Balance 1000 1500 1850 2135");
});

test("a range from the dialog is refused if a result cannot be kept", async (t) => {
  const list = [["z", 1], ["c", 2], ["b", 4]];
  const other = (f) => ({ sheets: [{ id: 1, name: "One", cells: list }, { id: 2, name: "Two", cells: [[{ f }]] }] });
  for (const [typed, cell, options] of [
    ["A1:B3", "Two!A1", other("SUM(One!B1:B2)")],
    ["A1:A3", "Two!A1", other('SUMIF(One!A1:A3,"z",One!B1:B3)')],
    ["A1:A3", "Two!A1", other("COUNTA(One!A1:B1)")],
    ["A1:B3", "Two!A1", other("SUM(One:Two!B1)")],
    ["A1:B3", "Rate", { ...other("Rate*2"), names: [{ name: "Rate", formula: "One!$B$1" }] }],
  ]) {
    const grid = openSortable(t, list, { ...options, answer: (proposal) => ({ ...proposal, range: parseRange(typed), hasHeader: false }) });
    assert.deepEqual(await grid.sort("A1", "custom"), []);
    assert.equal(grid.column(0), "z c b");
    assert.match(grid.refusals.join(), new RegExp(`would change the result of ${cell}\\.`));
  }
});

test("random tables keep their totals and whole rows, and only the chosen list is sorted", async (t) => {
  let questions = 0;
  for (let seed = 0; seed < SEEDS; seed++) {
    const draw = seeded(seed);
    const { sheets, lists } = randomTable(draw);
    const { range: [top, left, bottom], running, hasBlank } = lists[draw(lists.length)];
    // The active cell can also be in the row above the list, if that is a heading.
    const isBelowHeading = /^(Item|Group)/.test(cellOf(sheets[0].cells[top - 1][left]).v);
    const first = top - Number(isBelowHeading);
    const row = hasBlank ? first : first + draw(bottom - first + 1);
    const [column, isAscending] = [left + (row < top ? 0 : draw(2)), draw(2) === 0];
    const cleanups = [];
    const grid = openSortable({ after: (each) => cleanups.push(each) }, [], { sheets });
    const original = grid.session.workbook;
    const selection = draw(3) ? [row, column, row, column] : [top, column, bottom, column];
    const operations = await grid.sort(rangeName(selection), isAscending ? "asc" : "desc-ctx");
    cleanups.forEach((each) => each());
    questions += grid.asked.length;

    const [[before, ...othersBefore], [after, ...othersAfter]] = [original, grid.session.workbook].map(valuesOf);
    const compare = (one, other) => (one[column] > other[column]) - (one[column] < other[column]);
    const rows = before.slice(top, bottom + 1);
    const sorted = [...rows.filter((each) => each[left]).sort((one, other) => (isAscending ? compare(one, other) : compare(other, one))), ...rows.filter((each) => !each[left])];
    const withoutRunning = (values) => values.filter((_, at) => !running.includes(at));
    const message = `seed ${seed}: ${grid.asked} ${grid.refusals}`;
    assert.deepEqual(after.slice(top, bottom + 1).map(withoutRunning), sorted.map(withoutRunning), message);
    assert.deepEqual([after.slice(0, top), after.slice(bottom + 1), othersAfter], [before.slice(0, top), before.slice(bottom + 1), othersBefore], message);
    assert.deepEqual(running.map((at) => after[bottom][at]), running.map((at) => before[bottom][at]), message);
    const { after: sortedBook, inverse } = applyWithInverse(original, operations);
    assert.deepEqual(valuesOf(apply(sortedBook, inverse)), [before, ...othersBefore], message);
  }
  t.diagnostic(`${questions} of ${SEEDS} sorts showed the dialog`);
  assert.ok(questions < SEEDS / 2);
});
