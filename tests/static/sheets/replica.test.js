// Edits that cross, and undo, with a log in memory.

import assert from "node:assert/strict";
import { test } from "node:test";
import { textOf } from "../../../static/js/sheets/pending.js";
import { Replica } from "../../../static/js/sheets/replica.js";
import { moveCell, movesCells } from "../../../static/js/sheets/transform.js";
import { apply } from "../../../static/js/sheets/workbook.js";
import { described, randomOperation, seeded, shuffled } from "./random-edits.js";

const newWorkbook = () => ({ kind: "xlsx", styles: [{}], sheets: [{ id: 1, name: "One", cells: [..."abcdef"].map((each) => [each]) }] });
const set = (row, column, content) => ({ op: "set", sheet: 1, cells: [[row, column, content]] });
const shift = (op, at, count = 1) => ({ op, sheet: 1, axis: "rows", at, count });
const sort = (order, top = 0, right = 99) => ({ op: "reorder", sheet: 1, range: [top, 0, top + order.length - 1, right], order });

/** `grid` gets only what a page is told. */
class Editor {
  replica = new Replica(newWorkbook(), { position: 0, key: "" });
  grid = this.replica.workbook;
  returned = [];

  constructor(log) {
    this.log = log;
  }

  get rows() {
    return this.grid.sheets[0].cells;
  }

  get text() {
    return this.rows.map((row) => row.map((each) => each?.f ?? each).join("") || "-").join(" ");
  }

  edit(...operations) {
    this.replica.edit(operations);
    this.grid = apply(this.grid, operations);
  }

  revert(direction) {
    this.grid = apply(this.grid, this.replica.revert(direction));
  }

  send() {
    const { tip, changes: [change] } = this.replica.pending;
    const isSort = change?.operations.some(({ op }) => op === "reorder");
    if (change && !this.log.slice(tip.position).some((each) => isSort || each.id === change.id || each.operations.some(movesCells))) {
      this.log.push(structuredClone(change));
    }
  }

  receive() {
    const entry = this.log[this.replica.pending.tip.position];
    if (entry) {
      const { operations, lost } = this.replica.receive(entry);
      this.grid = operations ? apply(this.grid, operations) : this.replica.workbook;
      this.returned.push(...lost ?? []);
    }
    return entry;
  }
}

const threeEditors = (log = []) => [new Editor(log), new Editor(log), new Editor(log)];

function settle(...editors) {
  do {
    editors.forEach((each) => each.send());
  } while (editors.filter((each) => each.receive()).length);
}

function play(seed, act) {
  const [draw, editors] = [seeded(seed), threeEditors()];
  for (let step = 1; step < 70; step++) {
    const editor = editors[draw(3)];
    [() => act(editor, draw, step), () => editor.send(), () => editor.receive()][draw(3)]();
  }
  settle(...editors);
  return editors;
}

test("the grids of three editors end with the state of the log", () => {
  for (let seed = 0; seed < 50; seed++) {
    const editors = play(seed, (editor, draw) => (draw(5) ? editor.edit(randomOperation(draw, editor.grid)) : editor.revert(draw(3) ? "undo" : "redo")));
    const stored = described(apply(newWorkbook(), editors[0].log.flatMap((each) => each.operations)));
    assert.deepEqual(editors.map(({ grid }) => described(grid)), [stored, stored, stored], `seed ${seed}`);
  }
});

test("each value ends in the row that its author saw, and only the rows that somebody has deleted are gone", () => {
  for (let seed = 0; seed < 80; seed++) {
    const expected = new Map([..."abcdef"].map((name) => [name, [name]]));
    const [{ rows }] = play(seed, (editor, draw, step) => {
      const [at, kind] = [draw(editor.rows.length), draw(6)];
      if (kind < 2 || editor.rows.length < 3) {
        expected.set(`r${step}`, [`r${step}`]);
        editor.edit(shift("insert", at), set(at, 0, `r${step}`));
      } else if (kind === 2) {
        const names = editor.rows.slice(at, at + 1 + draw(2)).map(([name]) => name);
        names.forEach((name) => expected.delete(name));
        editor.edit(shift("delete", at, names.length));
      } else if (kind === 3) {
        editor.edit(sort(shuffled(draw, editor.rows.length - at), at, Math.max(...editor.rows.map((row) => row.length - 1))));
      } else {
        expected.get(editor.rows[at][0])?.push(step);
        editor.edit(set(at, step, step));
      }
    });
    assert.deepEqual(rows.map((row) => row.filter(Boolean)).sort(), [...expected.values()].sort(), `seed ${seed}`);
  }
});

test("undo and redo pass through the same states", () => {
  for (let seed = 0; seed < 25; seed++) {
    const [draw, editor, states] = [seeded(seed), new Editor([]), []];
    for (let step = 0; step < 12; step++) {
      const before = described(editor.grid);
      editor.edit(randomOperation(draw, editor.grid));
      states.unshift(...(editor.replica.steps.undo[0].length ? [before] : []));
    }
    const last = described(editor.grid);
    for (const state of states) {
      editor.revert("undo");
      assert.deepEqual(described(editor.grid), state, `seed ${seed}`);
    }
    states.forEach(() => editor.revert("redo"));
    assert.deepEqual(described(editor.grid), last, `seed ${seed}`);
  }
});

for (const [name, first, second, text, returned = ""] of [
  ["references follow an insertion", [shift("insert", 1)], [set(2, 1, { f: "SUM(A1:A3)" })], "a - b cSUM(A1:A4) d e f"],
  ["references follow a new name", [{ op: "rename_sheet", sheet: 1, name: "Q 1" }, shift("delete", 0)], [set(1, 0, { f: "one!A3" })], "'Q 1'!A2 c d e f"],
  ["a formula stays with its row in a sort", [sort([2, 1, 0])], [set(0, 1, { f: "A1*2" })], "c b aA3*2 d e f"],
  ["a value for a deleted row is returned", [shift("delete", 1)], [set(1, 1, "x"), set(2, 1, "y")], "a cy d e f", "x"],
  ["a row is not deleted after a sort has moved half of it", [set(2, 1, "x"), sort([2, 1, 0], 0, 0)], [shift("delete", 0)], "c b ax d e f"],
  ["a value in a new column follows its sorted row", [sort([1, 0], 0, 0)], [set(0, 1, "x")], "b ax c d e f"],
  ["formulas that rely on a replaced sort are returned", [sort([2, 1, 0])], [sort([1, 0]), set(5, 1, { f: "A2" })], "c b a d e f", "=A2"],
  ["values after a sort of other columns are returned", [set(0, 1, "y"), sort([1, 0], 0, 0)], [sort([2, 1, 0]), set(0, 1, "x")], "by a c d e f", "x"],
]) {
  test(name, () => {
    const [ann, bob] = threeEditors();
    ann.edit(...first);
    bob.edit(...second);
    settle(ann, bob);
    assert.deepEqual([ann.text, bob.text, textOf(bob.returned)], [text, text, returned]);
  });
}

test("undo follows its cells, and spares what others have written", () => {
  const [ann, bob] = threeEditors();
  ann.edit(shift("insert", 0));
  ann.edit(set(1, 0, "x"), set(2, 0, "y"));
  settle(ann, bob);
  bob.edit(set(0, 0, "new"), set(2, 0, "z"), shift("insert", 0));
  settle(ann, bob);
  ann.revert("undo");
  ann.revert("undo");
  assert.equal(ann.text, "- new a z c d e f");
});

test("undoing bold keeps the format that somebody else has given the cells", () => {
  for (const range of [[0, 0, 2, 0], [0, 0, 1_048_575, 0]]) {
    const [ann, bob] = threeEditors();
    ann.edit({ op: "style", sheet: 1, range, style: { bold: true } });
    bob.edit({ op: "style", sheet: 1, range, style: { format: "0%" } });
    settle(ann, bob);
    ann.revert("undo");
    assert.deepEqual(ann.grid.styles[ann.rows[1][0].s], { format: "0%" });
  }
});

test("a comment that crosses another is returned, and undo spares the rules and comments of others", () => {
  const [ann, bob] = threeEditors();
  const comment = (text) => ({ op: "comment", sheet: 1, row: 0, column: 0, text });
  const rule = (bottom, type) => ({ op: "rule", sheet: 1, rule: { kind: "validation", type, ranges: [[0, 0, bottom, 0]] } });
  ann.edit(comment("first"), rule(5, "list"));
  bob.edit(comment("late"));
  settle(ann, bob);
  assert.equal(textOf(bob.returned), "late");
  bob.edit(comment("second"), rule(1, "date"));
  settle(ann, bob);
  ann.revert("undo");
  const [{ comments, rules }] = ann.grid.sheets;
  assert.deepEqual([comments.map(({ text }) => text), rules], [["second"], [rule(1, "date").rule]]);
});

test("a row that a script has appended is not overwritten unseen", () => {
  const ann = new Editor([{ operations: [set(6, 0, "g")], appends: true }]);
  ann.edit(set(6, 0, "mine"));
  ann.receive();
  assert.deepEqual([ann.text, textOf(ann.returned)], ["a b c d e f g", "mine"]);
});

test("a large paste is sent in parts, and undone at once", () => {
  const ann = new Editor([]);
  ann.edit({ op: "set", sheet: 1, cells: Array.from({ length: 200 }, (_, row) => [row, 1, "語".repeat(2000)]) });
  settle(ann);
  assert.ok(ann.log.every((each) => Buffer.byteLength(JSON.stringify(each)) < 200_000) && ann.rows[199][1]);
  ann.revert("undo");
  assert.deepEqual(described(ann.grid), described(newWorkbook()));
});

test("a cell can be followed while it is edited", () => {
  const cell = { sheet: 1, row: 0, column: 1 };
  assert.deepEqual(moveCell(cell, [set(0, 1, "x"), sort([1, 0]), shift("insert", 0)]), { ...cell, row: 2 });
  assert.equal(moveCell(cell, [shift("delete", 0)]), null);
});

test("a sorted formula keeps its references to other sheets, also if it crosses the sort", () => {
  for (const isSortFirst of [false, true]) {
    const [typist, sorter] = threeEditors();
    typist.edit(set(0, 1, { f: "A1&one!A1&Two!A1" }));
    sorter.edit(sort([1, 0]));
    settle(...(isSortFirst ? [sorter, typist] : [typist, sorter]));
    assert.equal(typist.rows[1][1].f, "A2&one!A2&Two!A1");
  }
});
