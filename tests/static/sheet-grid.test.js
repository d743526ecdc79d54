// The adapter between Univer and our operations, with Univer's own commands and without a canvas.

import assert from "node:assert/strict";
import { test } from "node:test";
import { damagedParts, partsLeftByCut } from "../../static/js/sheets/damage.js";
import { applyWithInverse } from "../../static/js/sheets/differences.js";
import { copiedAttributes, pasteReader, readCell, withStyleElements } from "../../static/js/sheets/grid/clipboard.js";
import { ENGLISH_NAMES } from "../../static/js/sheets/grid/function-names.js";
import { connectEditor } from "../../static/js/sheets/grid/input.js";
import { core, library, toGridRange } from "../../static/js/sheets/grid/library.js";
import { Notation, splitCells } from "../../static/js/sheets/grid/notation.js";
import { toGridStyle } from "../../static/js/sheets/grid/styles.js";
import { open } from "./sheets/grid-case.js";

test("formulas, names and tables follow the changes of others, and nothing is sent back", async (t) => {
  const tables = [{ name: "Costs", sheet: 1, range: [0, 0, 2, 0], columns: ["Price"], has_headings: true, has_totals: false }];
  const grid = open(t, [["Price"], [1], [2, { f: "SUM(A2:A3)" }, { f: "Rate*2" }, { f: "SUM(Costs[Price])" }]], { names: [{ name: "Rate", formula: "One!$A$2" }], tables });
  grid.receive({ op: "insert", sheet: 1, axis: "rows", at: 0, count: 1 });
  grid.receive({ op: "set", sheet: 1, cells: [[2, 0, 10]] });
  assert.deepEqual([1, 2, 3].map((column) => grid.shown(3, column)), [12, 20, 12]);
  assert.deepEqual(await grid.run("clear-selection-content", [9, 9, 9, 9]), []);
});

test("the page calculates all formulas itself", async (t) => {
  const grid = open(t, [[1, { f: "A1+1", v: 2 }, { f: "B1+1", v: 3 }, { f: "1+1", v: 99 }]]);
  grid.type(0, 0, "5");
  assert.deepEqual([1, 2, 3].map((column) => grid.shown(0, column)), [6, 7, 2]);
});

test("a formula follows a cell that it reaches only through OFFSET", async (t) => {
  const grid = open(t, [[1, { f: "A1*2", v: 2 }, 0, { f: "OFFSET(C1,0,-1)+1", v: 3 }]]);
  grid.type(0, 0, "5");
  assert.equal(grid.shown(0, 3), 11);
});

test("conditional sums have the results of the server", async (t) => {
  const expected = {
    'SUMIF(A1:A4,">1",C1)': 90,
    'SUMIF(A1:A4,">1", One!$C$1:$C$2)': 90,
    'SUMIF(A1:A2,">1",C:C)': 20,
    'SUMIF(A:A,">1",C1:C2)': 140,
    'SUMIF(OFFSET(A1,0,0,3,1),">1",C1)': 50,
    'AVERAGEIF(A1:A4,">1",C1)': 30,
    'SUM(SUMIF(B1:B4,{"a","b"},C1))': 60,
    "SUMIF(A2,2)+COUNTIF(A2,2)+SUMIFS(C2,A2,2)": 23,
    'SUMIFS(C1:C4,A1:A2,">1")': "#VALUE!",
    '2*SUMIF(B:B,"<>a",C:C)': 220,
    'COUNTIF(B1:B9,"<>"&B1)': 7,
    'COUNTIF(B1:B9,"<>"&B4)': 8,
    'COUNTIF(B1:B9,"<>"&B5)': 4,
    'COUNTIFS(B1:B5,"<>a",B1:B5,"<>b",A1:A5,"<>x")': 2,
    'AVERAGEIF(B1:B9,"<>b",C1:C9)': 32.5,
    'MAXIFS(C:C,B:B,"<>a")&MINIFS(C:C,A:A,"<>a")&MINIFS(C:C,B:B,"<>a",A:A,9)': "50100",
    'COUNTIF(B1:B9,"<>")': 4,
    'COUNTIF(B1:B9,"")': 5,
    'COUNTIF(B1:B9,"A")': 2,
    'COUNTIF(B1:B9,"*")': 3,
    'COUNTIF(B1:B9,"<>a*")': 7,
    'COUNTIF(B1:B9,"<9")': 1,
    'COUNTIF(B1:B9,">1")': 1,
    'COUNTIF(B1:B9,0)': 0,
    'COUNTIF(B1:B9,"<>0")': 9,
    'SUMIF(B1:B5,"",C1:C5)': 50,
    'SUMIFS(C1:C5,B1:B5,"<>")': 100,
    'SUMIFS(C1:C5,B1:B5,"<>7")': 110,
    'SUMIFS(C1:C5,B1:B5,"<>A")': 110,
  };
  const texts = Object.keys(expected);
  const grid = open(t, [[1, "a", 10], [2, "b", 20], [3, "a", 30], [4, 7, 40], [5, null, 50]]);
  grid.receive({ op: "set", sheet: 1, cells: texts.map((f, row) => [row, 4, { f }]) });
  assert.deepEqual(Object.fromEntries(texts.map((text, row) => [text, grid.shown(row, 4)])), expected);
  grid.type(2, 2, "300");
  assert.deepEqual([0, 1, 2, 3, 5, 6].map((row) => grid.shown(row, 4)), [360, 360, 20, 410, 120, 330]);
});

test("functions can be typed in German, French and Spanish", (t) => {
  const grid = open(t, [], { names: [{ name: "Rest", formula: "LAMBDA(x,x)" }] });
  for (const [typed, stored] of Object.entries({
    '=summe(b1:b3)&"SUMME("': 'SUM(B1:B3)&"SUMME("',
    "=zählenwenn(Tag!Y:Y;falsch)+ANZAHL2(O:O)": "COUNTIF(Tag!Y:Y,FALSE)+COUNTA(O:O)",
    "=SI(NB.SI(B:B;1,5);AÑO(B1))": "IF(COUNTIF(B:B,1.5),YEAR(B1))",
    "=REST(1)": "REST(1)",
    "=SUMME(B1*0,19)": "SUM(B1*0.19)",
    "=WENN(B1>1,2,3)": "IF(B1>1,2,3)",
    '=ROUND(B1/3,2)&"SUMME("': 'ROUND(B1/3,2)&"SUMME("',
  })) {
    assert.equal(grid.type(0, 0, typed)[0].cells[0][2].f, stored);
  }
  const { functions } = grid.view.results.calculator;
  assert.deepEqual([...ENGLISH_NAMES].filter(([other, english]) => functions.has(other) || !functions.has(english)), []);
});

test("a sheet that somebody else adds is shown", (t) => {
  const grid = open(t, []);
  grid.receive({ op: "add_sheet", sheet: 2, name: "Two", at: 1 }, { op: "set", sheet: 2, cells: [[0, 0, 5]] });
  assert.equal(grid.view.worksheet(2).getCell(0, 0).v, 5);
});

test("a sheet comes back if its removal is not stored", async (t) => {
  const grid = open(t, [], { canEdit: false, sheets: [{ id: 1, name: "One", cells: [[5]] }, { id: 2, name: "Two", cells: [] }] });
  await grid.run("remove-sheet", [0, 0, 0, 0]);
  assert.equal(grid.shown(0, 0), 5);
});

test("opening calculates names and the date", async (t) => {
  const grid = open(t, [[1, { f: "Rate*2", v: 99 }, { f: "SIGN(TODAY())", v: 0 }]], { names: [{ name: "Rate", formula: "One!$A$1" }] });
  assert.deepEqual([grid.shown(0, 1), grid.shown(0, 2)], [2, 1]);
});

test("the first change after opening reaches names, hidden sheets and the results of arrays", async (t) => {
  const cells = [[2, { f: "SEQUENCE(A1)", v: 1, array: [2, 1], spills: true }, { f: "Total*10", v: 30 }], [null, { v: 2, result: true }]];
  const hidden = { id: 2, name: "Two", hidden: true, cells: [[{ f: "SUM(One!B:B)", v: 3 }]] };
  const grid = open(t, [], { sheets: [{ id: 1, name: "One", cells }, hidden], names: [{ name: "Total", formula: "Two!$A$1" }] });
  assert.deepEqual([grid.shown(1, 1), grid.shown(0, 2)], [2, 30]);
  grid.receive({ op: "set", sheet: 1, cells: [[0, 0, 3]] });
  assert.deepEqual([grid.shown(2, 1), grid.shown(0, 2)], [3, 60]);
});

test("a subtotal follows the filter of somebody else", async (t) => {
  const grid = open(t, [["n"], [1], [2], [{ f: "SUBTOTAL(9,A2:A3)", v: 3 }]]);
  for (const [filter, sum] of [[{ range: [0, 0, 2, 0], columns: [[0, ["2"]]] }, 2], [null, 3]]) {
    grid.receive({ op: "filter", sheet: 1, filter }, { op: "resize", sheet: 1, axis: "rows", at: 1, count: 1, hidden: Boolean(filter) });
    assert.equal(grid.shown(3, 0), sum);
  }
});

test("Univer does not parse the formulas that an insertion or deletion adjusts", async (t) => {
  const grid = open(t, [[1], [2], [{ f: "A1+A2" }]]);
  const parse = t.mock.method(grid.view.get(library("engine-formula").LexerTreeBuilder), "sequenceNodesBuilder");
  await grid.run("insert-row-before", [1, 0, 1, 0], { value: 2 });
  await grid.run("remove-row-by-range", [1, 0, 1, 25]);
  await grid.run("insert-col-before", [0, 0, 0, 0], { value: 2 });
  await grid.run("remove-col-by-range", [0, 0, 999, 0]);
  assert.equal(grid.view.worksheet(1).getCellRaw(3, 1).f, "=B1+B3");
  assert.equal(parse.mock.callCount(), 0);
});

test("an insertion is sent with the style of its neighbour, and without the formulas that it moves", async (t) => {
  const grid = open(t, [[{ v: 1, s: 1 }], [2], [{ f: "A1+A2" }]]);
  assert.deepEqual(await grid.run("insert-row-before", [1, 0, 1, 0], { value: 1 }), [
    { op: "insert", sheet: 1, axis: "rows", at: 1, count: 1 },
    { op: "style", sheet: 1, range: [1, 0, 1, 0], style: { bold: true } },
  ]);
});

test("sorting is sent as an order", async (t) => {
  const grid = open(t, [["a"], ["d", { f: "A2" }], ["b"], ["c"]]);
  const operations = await grid.run("sort-range", [0, 0, 999, 1], { orderRules: [{ type: "asc", colIndex: 0 }] });
  assert.deepEqual(operations, [{ op: "reorder", sheet: 1, range: [1, 0, 3, 1], order: [1, 2, 0] }]);
  assert.equal(grid.shown(3, 0), "d");
});

test("a style is one patch, also for a whole column, and leaves the values alone", async (t) => {
  const grid = open(t, [[{ v: "007", s: 1 }], [true], [{ f: "OWN()", v: 5 }]]);
  const filled = await grid.run("set-style", [0, 0, 999, 0], { style: { type: "bg", value: { rgb: "rgb(255,0,0)" } } });
  assert.deepEqual(filled, [{ op: "style", sheet: 1, range: [0, 0, 1_048_575, 0], style: { fill: "#ff0000" } }]);
  const formatted = await grid.run("numfmt.set.numfmt", [0, 0, 2, 0], { values: [0, 1, 2].map((row) => ({ row, col: 0, pattern: "0.0" })) });
  assert.deepEqual(formatted, [{ op: "style", sheet: 1, range: [0, 0, 2, 0], style: { format: "0.0" } }]);
  assert.deepEqual((await grid.run("clear-selection-format", [0, 0, 2, 0])).filter(({ op }) => op === "set"), []);
});

test("filling sends each formula", async (t) => {
  const grid = open(t, [[1, { f: "A1*2" }]]);
  const [{ cells }] = await grid.run("auto-fill", [0, 1, 0, 1], { sourceRange: toGridRange([0, 1, 0, 1]), targetRange: toGridRange([0, 1, 3, 1]) });
  assert.deepEqual(cells, [1, 2, 3].map((row) => [row, 1, { f: `A${row + 1}*2` }]));
});

test("a filter by a condition is sent with its rows, which come back without it", async (t) => {
  const grid = open(t, [["n"], [1], [2], [3]], { sheet: { filter: { range: [0, 0, 3, 0] } } });
  const criteria = { colId: 0, customFilters: { customFilters: [{ operator: "greaterThan", val: 2 }] } };
  const rows = { op: "resize", sheet: 1, axis: "rows", at: 1, count: 2 };
  assert.deepEqual(await grid.run("set-filter-criteria", [0, 0, 0, 0], { col: 0, criteria }), [
    { op: "filter", sheet: 1, filter: { range: [0, 0, 3, 0], columns: [[0, ["3"]]] } },
    { ...rows, hidden: true },
  ]);
  assert.deepEqual(await grid.run("remove-sheet-filter", [0, 0, 0, 0]), [{ op: "filter", sheet: 1, filter: null }, { ...rows, hidden: false }]);
});

test("the copy of a sheet has its cells and its layout", async (t) => {
  const grid = open(t, [[{ v: "a", s: 1 }, 2]], { sheet: { merges: [[2, 0, 2, 1]], frozen: [1, 0], columns: [{ at: 0, count: 1, size: 99 }] } });
  assert.deepEqual((await grid.run("copy-sheet", [0, 0, 0, 0])).map(({ op }) => op), ["copy_sheet"]);
  assert.deepEqual(grid.session.workbook.sheets[1].cells, [[{ v: "a", s: 1 }, 2]]);
});

test("what is not stored leaves the grid", async (t) => {
  const grid = open(t, [["a"], ["b"]], { canEdit: false });
  await grid.run("remove-row-by-range", [0, 0, 0, 25]);
  await grid.run("set-range-values", [1, 0, 1, 0], { value: { v: "c" } });
  await grid.run("set-tab-color", [0, 0, 0, 0], { value: "#ff0000" });
  assert.deepEqual([grid.shown(0, 0), grid.shown(1, 0), grid.view.worksheet(1).getTabColor()], ["a", "b", ""]);
  assert.deepEqual(grid.refusals, ["This cannot be saved in the file."]);
});

test("cells are moved with the references to them, but not away from their name", async (t) => {
  const grid = open(t, [[1, 2, { f: "B1*Rate" }]], { names: [{ name: "Rate", formula: "One!$A$1" }] });
  const move = (column) => grid.run("move-range", [0, 0, 0, 0], { fromRange: toGridRange([0, column, 0, column]), toRange: toGridRange([1, column, 1, column]) });
  assert.deepEqual(await move(0), []);
  assert.deepEqual(await move(1), [{ op: "set", sheet: 1, cells: [[0, 1, null], [0, 2, { f: "B2*Rate" }], [1, 1, 2]] }]);
});

test("unknown functions keep their values, and none fetches", async (t) => {
  const grid = open(t, [[{ f: "OWN(1)", v: 5 }, { f: "A1+1" }, { f: 'IMAGE("/logo.png")' }, { f: "[1]One!A1", v: 7, kept: true }, { f: "LET(x,2,x*2)", v: 0 }]]);
  grid.view.drawAll();
  assert.deepEqual([0, 1, 2, 3, 4].map((column) => grid.shown(0, column)), [5, 6, undefined, 7, 4]);
  assert.equal(grid.view.results.noteAt(1, 0, 2), "This formula is not calculated here.");
});

test("the results of an array formula change and go with it", async (t) => {
  const grid = open(t, [[1, { f: "A1:A2*2", v: 0, array: [2, 1], spills: true }], [2, { v: 0, result: true }]]);
  assert.equal(grid.shown(1, 1), 4);
  assert.deepEqual(grid.type(1, 1, "x"), []);
  grid.type(0, 1, "x");
  assert.deepEqual([grid.shown(0, 1), grid.shown(1, 1)], ["x", undefined]);
});

test("an array formula with a fixed size does not spill", async (t) => {
  const grid = open(t, [[1, { f: "A1:A3*2", array: [2, 1] }, { f: "A1:A3*3", array: [1, 1] }], [2, { v: 0, result: true }, "x"], [3, "y"]]);
  assert.deepEqual([grid.shown(0, 1), grid.shown(1, 1), grid.shown(0, 2)], [2, 4, 3]);
  assert.deepEqual(await grid.run("insert-row", [1, 0, 1, 25], { direction: core.Direction.UP }), []);
  assert.deepEqual(grid.refusals, ["This would split the results of an array formula."]);
});

test("what depends on a formula that is not calculated has a note", (t) => {
  const grid = open(t, [[{ f: "OWN(1)", v: 5 }, { f: "A1+1" }, { f: "C1" }, { f: "1+1" }, { v: 3, kept: true }, { f: "E1" }]]);
  const notes = () => [0, 1, 2, 3, 5].map((column) => grid.view.results.noteAt(1, 0, column).match(/from the file|depends on \w+|^$/)[0]);
  assert.deepEqual(notes(), ["from the file", "depends on an", "depends on its", "", "depends on an"]);
  grid.type(0, 0, "5");
  assert.equal(notes()[1], "");
});

test("the grid grows with the results of a formula", (t) => {
  const grid = open(t, []);
  grid.type(0, 0, "=SEQUENCE(1500)");
  assert.deepEqual([grid.shown(1499, 0), grid.view.worksheet(1).getRowCount()], [1500, 2000]);
  grid.type(0, 0, "=SEQUENCE(2)");
  assert.equal(grid.shown(2, 0), undefined);
});

test("the cells of a CSV file are texts", async (t) => {
  const grid = open(t, [["007", "=1+1"]], { kind: "csv" });
  for (const text of ["1,50", "'a", "=sum(A1", "true"]) {
    assert.deepEqual(grid.type(1, 0, text), [{ op: "set", sheet: 1, cells: [[1, 0, text]] }]);
  }
  assert.deepEqual([grid.shown(0, 0), grid.shown(0, 1), grid.view.worksheet(1).getCellRaw(0, 1).f], ["007", "=1+1", undefined]);
});

test("a typed formula is stored in English notation", (t) => {
  const grid = open(t, []);
  const cases = { "=a1*1,19": "A1*1.19", '=if(A1>0,5;"a;1,5";2': 'IF(A1>0.5,"a;1,5",2)', "=MAX(1,5)": "MAX(1,5)", "=SUM({1,2;3,4})": "SUM({1,2;3,4})", "＝sum（1，2）": "SUM(1,2)" };
  Object.entries(cases).forEach(([text, f]) => assert.deepEqual(grid.type(5, 5, text)[0].cells, [[5, 5, { f }]]));
});

test("colouring a formula does not drop a key that was typed meanwhile", (t) => {
  const { view } = open(t, []);
  const { EditingRenderController, IEditorBridgeService } = library("sheets-ui");
  const { ReplaceTextRunsCommand } = library("docs-ui");
  // These services need a canvas.
  const injector = view.get(core.Injector);
  injector.add([IEditorBridgeService, { useValue: {} }]);
  injector.add([EditingRenderController, { useValue: { _submitEdit() {} } }]);
  injector.add([library("ui").IShortcutService, { useValue: { registerShortcut() {} } }]);
  const units = view.get(core.IUniverInstanceService);
  units.__addUnit(new core.DocumentDataModel({ id: "editor", body: { dataStream: "=A1+B\r\n" } }));
  const written = [];
  view.commands.registerCommand({ ...ReplaceTextRunsCommand, handler: (_, { body }) => Boolean(written.push(body.dataStream)) });
  connectEditor(view);
  for (const dataStream of ["=A1+", "=A1+B"]) {
    view.commands.syncExecuteCommand(ReplaceTextRunsCommand.id, { unitId: "editor", body: { dataStream } });
  }
  assert.deepEqual(written, ["=A1+B"]);
});

test("numbers and dates are typed as in the region, and are edited as they are typed", () => {
  const cases = {
    "de-DE": { "12,5": 12.5, "1.000,5": 1000.5, "1.5": "1.5", "-3,50 €": -3.5, "19 %": 0.19, "3.2.2026": 46056, "31.2.2026": "31.2.2026", "2026-02-03 12:00": 46056.5 },
    "en-US": { "1,000.5": 1000.5, "1,5": "1,5", "2/3/26": 46056, "1.2.26": "1.2.26", "6:00 pm": 0.75, "36:00": 1.5, "1e21": 1e21, "1e999": "1e999", "-": "-", e5: "e5" },
    "en-GB": { "3/2/2026": 46056, "007": "007", "1234567890123456": "1234567890123456", "'5": "5", "'=A1": "=A1", true: true, 0: 0, ".5": 0.5 },
    "fr-FR": { "1 234,5": 1234.5 },
    "de-CH": { "1'234.5": 1234.5 },
    "zh-CN": { "2026年2月3日": 46056, "１２": 12 },
  };
  for (const [region, values] of Object.entries(cases)) {
    const notation = new Notation(region);
    for (const [text, expected] of Object.entries(values)) {
      const { value, format } = notation.parse(text);
      assert.equal(value, expected, text);
      assert.deepEqual(notation.parse(notation.toText(value, format), format), { value }, text);
    }
  }
  assert.equal(new Notation("en-US", true).parse("2026-02-03").value, 46056 - 1462);
});

test("pasted text is split at tabs and lines, except within quotes", () => {
  assert.deepEqual(splitCells('a\t"b\n""c"""\t\r\n"d"\t5" disk\r\n'), [["a", 'b\n"c"', ""], ['"d"', '5" disk']]);
});

test("a part is named only for the operations that damage it", () => {
  const workbook = { sheets: [{ id: 1, parts: [{ kind: "chart" }, { kind: "pivot_table", damaged_by: ["insert", "set"], range: [2, 0, 4, 1] }] }] };
  const damaged = (operation) => damagedParts(workbook, [{ sheet: 1, ...operation }]).join();
  assert.deepEqual([2, 3, 5].map((at) => damaged({ op: "insert", axis: "rows", at, count: 1 })), ["", "Pivot tables", ""]);
  assert.deepEqual([1, 2].map((column) => damaged({ op: "set", cells: [[2, column, 1]] })), ["Pivot tables", ""]);
  Object.assign(workbook, { charset: "windows-1252", characters: "äé" });
  assert.deepEqual(["Käse", "Łódź"].map((text) => damaged({ op: "set", cells: [[0, 0, text]] })), ["", "The encoding windows-1252, which becomes UTF-8"]);
});

test("formulas are shown with a renamed column, and a heading stays unique", (t) => {
  const tables = [{ name: "Costs", sheet: 1, range: [0, 0, 1, 1], columns: ["Net", "Tax"], has_headings: true, has_totals: false }];
  const grid = open(t, [["Net", "Tax"], [1, 2, { f: "SUM(Costs[Tax])" }]], { tables });
  grid.type(0, 1, "Net");
  const [, name] = grid.session.workbook.tables[0].columns;
  assert.deepEqual([grid.shown(0, 1), grid.view.worksheet(1).getCellRaw(1, 2).f, grid.shown(1, 2)], [name, `=SUM(Costs[${name}])`, 2]);
});

test("a total that is typed after its label is no row of the table", (t) => {
  const tables = [{ name: "Costs", sheet: 1, range: [0, 0, 2, 1], columns: ["What", "Net"], has_headings: true, has_totals: false }];
  for (const total of ["=SUM(B2:B3)", "=SUM(Costs[Net])"]) {
    const grid = open(t, [["What", "Net", null, { f: "SUM(Costs[Net])+SUM(B2:B3)" }], ["a", 1], ["b", 2]], { tables });
    grid.type(3, 0, "Total");
    grid.type(3, 1, total);
    assert.deepEqual([grid.shown(3, 1), grid.shown(0, 3)], [3, 6]);
  }
});

test("an insertion names the formulas other than totals that it extends", async (t) => {
  const grid = open(t, [[1, null, { f: "AVERAGE(A1:A2)" }], [2], [{ f: "SUM(A1:A2)" }]]);
  await grid.run("insert-row", [2, 0, 2, 25], { direction: core.Direction.UP });
  assert.deepEqual(grid.refusals, ["These formulas now include the new cells too: C1"]);
});

test("a row that is typed or inserted at the end of a table gets its formulas", async (t) => {
  const tables = [{ name: "Costs", sheet: 1, range: [0, 0, 1, 1], columns: ["Net", "Gross"], has_headings: true, has_totals: false }];
  const grid = open(t, [["Net", "Gross"], [1, { f: "A2*2", s: 1 }]], { tables });
  grid.type(2, 0, "5");
  await grid.run("insert-row", [3, 0, 3, 25], { direction: core.Direction.DOWN, cellValue: { 3: { 1: { s: grid.view.styleId(1) } } } });
  assert.deepEqual(grid.session.workbook.sheets[0].cells.slice(2).map((row) => row[1]), [{ f: "A3*2", s: 1 }, { f: "A4*2", s: 1 }]);
  assert.deepEqual(grid.session.workbook.tables[0].range, [0, 0, 3, 1]);
});

test("pasted numbers are read as the other program has written them", () => {
  const values = (html, ...texts) => {
    const cells = texts.map((text) => ({ text, isRightAligned: true }));
    return cells.map(pasteReader(new Notation("de-DE"), html, cells)).map(({ value }) => value);
  };
  const excel = (point) => `table {mso-displayed-decimal-separator:"\\${point}";}`;
  assert.deepEqual(values(excel("."), "1,234", "1.125", "2/3/2026"), [1234, 1.125, "2/3/2026"]);
  assert.deepEqual(values(excel(","), "1,234", "-    12,50 €", "-   €", "-  3 chairs", "'t"), [1.234, -12.5, 0, "-  3 chairs", "'t"]);
  assert.deepEqual(values("", "1.125", "2.5"), [1.125, 2.5]);
  assert.deepEqual(values("", "1.125", "2"), [1125, 2]);
});

test("cells of LibreOffice keep their values and formats, whatever its region and ours", () => {
  for (const [text, sdval, sdnum, value, format = ""] of [
    ["1.234,57", "1234,567", "1031;1031;#.##0,00", 1234.567, "#,##0.00"],
    ["1,235", "1234.567", "1033;0;#,##0", 1234.567, "#,##0"],
    ["1\u202f234,5", "1234,5", "1036;0;#\u202f##0,0", 1234.5, "#,##0.0"],
    ["-2,50 €", "-2,5", "1031;1031;0,00 [$€-407];[ROT]-0,00 [$€-407]", -2.5, "0.00 [$€-407];[Red]-0.00 [$€-407]"],
    ["007", "7", "1031;1031;000", 7, "000"],
    ["03.02.26 12:00", "46056,5", "1031;1031;TT.MM.JJ HH:MM", 46056.5, "m/d/yy h:mm"],
    ["WAHR", "1", "1031;1031;LOGISCH", true],
    ["#DIV/0!", "0", "1031;", "#DIV/0!"],
    ["1.5", null, null, "1.5"],
  ]) {
    const cell = readCell(text, (name) => ({ sdval, sdnum })[name] ?? null);
    for (const region of ["de-DE", "en-US"]) {
      const pasted = pasteReader(new Notation(region), "a.comment-indicator {}", [cell])(cell);
      assert.deepEqual([pasted.value, pasted.format ?? ""], [value, format], `${text} in ${region}`);
    }
  }
});

test("the date format of a file has the dots of the region", () => {
  const shown = (format, region) => toGridStyle({ format }, new Notation(region).dateFormat).n.pattern;
  assert.deepEqual([shown("dd/mm/yy", "de-DE"), shown("dd/mm/yy", "en-GB"), shown("m/d/yy", "de-DE")], ["dd.mm.yy", "dd/mm/yy", "m/d/yy"]);
});

test("a copy has exact numbers, and no markup from the workbook", (t) => {
  const { view } = open(t, [[{ v: 0.125, s: 1 }, "007", "1.10"]], { styles: [{}, { format: '0"<b>"' }] });
  assert.deepEqual(copiedAttributes(view, 0, 0), { sdval: "0.125", sdnum: "1033;0;0", "data-number": "0.125", "data-format": "0&#34;&#60;b&#62;&#34;" });
  assert.deepEqual([1, 2].map((column) => copiedAttributes(view, 0, column).sdnum), ["1033;0;@", "1033;0;@"]);
  assert.equal(withStyleElements("5", toGridStyle({ bold: true, color: '#ff0000">' }, "")), '<b><font color="#ff0000">5</font></b>');
  assert.doesNotMatch(core.handleStyleToString(toGridStyle({ font: '"><img src=x>', color: '">', fill: '">', top: 'thin ">' }, "")), /["<>]/);
});

test("a copy has a built-in format for LibreOffice, and its own for another tab", (t) => {
  const cases = [[44594, "d mmm yyyy", "46056", "1033;0;MM/DD/YYYY"], [2.5, "#,##0.00 €", "2.5", "1033;0;#,##0.00"], [0.5, "0.0%", "0.5", "1033;1033;0.00%"], [7, "000", undefined, "1033;0;@"]];
  const { view } = open(t, [cases.map(([v], index) => ({ v, s: index + 1 }))], { date1904: true, styles: [{}, ...cases.map(([, format]) => ({ format }))] });
  cases.forEach(([value, format, sdval, sdnum], column) => {
    const attributes = copiedAttributes(view, 0, column);
    assert.deepEqual([attributes.sdval, attributes.sdnum], [sdval, sdnum]);
    assert.deepEqual(pasteReader(view.notation, "", [])(readCell("?", (name) => attributes[name] ?? null)), { value, format });
  });
});

test("a function in another language is named", (t) => {
  assert.equal(open(t, []).view.unknownFunction('SUM(1)&"no("&ZÄHLENWENN(A1,1)'), "ZÄHLENWENN");
});

test("cutting names the charts of all sheets, and the comments of its own", () => {
  const workbook = { sheets: [{ id: 1, parts: [{ kind: "comment" }, { kind: "picture" }] }, { id: 2, parts: [{ kind: "chart" }, { kind: "link" }] }] };
  assert.deepEqual(partsLeftByCut(workbook, 1), ["Comments, Charts, if they refer to the moved cells"]);
  assert.deepEqual(partsLeftByCut(workbook, undefined), []);
});

test("a number that is typed in groups is shown so, unless its cell has a format", () => {
  const format = (...typed) => new Notation("de-DE").parse(...typed).format;
  assert.deepEqual([format("1.200,50"), format("1.200"), format("1200,50"), format("1.200,50", "0.0")], ["#,##0.00", "#,##0", undefined, undefined]);
});

test("a column becomes wide enough for money", (t) => {
  assert.deepEqual(open(t, []).type(0, 0, "1.234,50 €").map(({ op }) => op), ["set", "style", "resize"]);
});

/** Return the tabs, layouts, contents and styles of a grid, without the results of formulas. */
function drawn({ view }) {
  const lines = [...Array(6).keys()];
  return view.book.getSheets().map((sheet) => ({
    tab: [sheet.getName(), sheet.isSheetHidden()],
    layout: [sheet.getFreeze(), sheet.getMergeData(), view.filter(sheet.getSheetId())?.getRange()],
    lines: lines.map((at) => [sheet.getRowVisible(at), sheet.getRowHeight(at), sheet.getColVisible(at), sheet.getColumnWidth(at)]),
    cells: lines.map((row) => lines.map((column) => {
      const cell = sheet.getCellRaw(row, column);
      return [cell?.f ?? cell?.v ?? null, view.book.getStyles().getStyleByCell(cell) ?? null];
    })),
  }));
}

test("after each operation of somebody else, its undo and its redo, the grid is like a freshly opened one", (t) => {
  const grid = open(t, [[3, "c"], [1, "a"], [2, "b"]]);
  for (const operation of [
    { op: "set", cells: [[0, 2, { f: "SUM(A1:A3)" }], [0, 1, null]] },
    { op: "style", range: [0, 0, 1, 1], style: { bold: true, format: "0.0", top: "thin #000000" } },
    { op: "reorder", range: [0, 0, 2, 1], order: [1, 2, 0] },
    { op: "merge", range: [3, 1, 4, 2], merged: true },
    { op: "freeze", rows: 1, columns: 1 },
    { op: "filter", filter: { range: [0, 0, 2, 1], columns: [[1, ["b"]]] } },
    { op: "resize", axis: "rows", at: 2, count: 1, hidden: true },
    { op: "resize", axis: "columns", at: 1, count: 1, size: 99 },
    { op: "insert", axis: "rows", at: 1, count: 1 },
    { op: "delete", axis: "columns", at: 0, count: 1 },
    { op: "add_sheet", sheet: 2, name: "Two", at: 1 },
    { op: "rename_sheet", name: "First" },
    { op: "move_sheet", at: 1 },
    { op: "hide_sheet", hidden: true },
    { op: "remove_sheet" },
  ]) {
    const operations = [{ sheet: 1, ...operation }];
    const before = drawn(grid);
    const { inverse } = applyWithInverse(grid.session.workbook, operations);
    grid.receive(...operations);
    const fresh = drawn(open(t, [], grid.session.workbook));
    assert.notDeepEqual(fresh, before);
    assert.deepEqual(drawn(grid), fresh);
    grid.receive(...inverse);
    assert.deepEqual(drawn(grid), before);
    grid.receive(...operations);
    assert.deepEqual(drawn(grid), fresh);
  }
});
